#!/usr/bin/env bash
# Runs fuzz targets: tools/test_fuzz.sh [NAME|all] [SECONDS]. `peers` sends random and wrong frames to a real cluster.
# `replay` only gives each target its seeds, after `./dev build dev fuzzers`. That needs no clang.
#
# Without SECONDS, each target runs its seeds and a few seconds of other inputs, about half a minute for all. These are the
# same in each run, so that the test run depends on the code only; RF_FUZZ_SEED=SEED takes others.
#
# With SECONDS, the inputs are random. New ones are kept in build/fuzz/corpus/NAME and crashes in build/fuzz/crashes.
set -uo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
name=${1:-all} seconds=${2:-}
if [ "$name" = peers ]; then
    ./dev build dev programs || exit 1
    RINGFORT_BIN=$PWD/build/dev/bin RF_FUZZ_SECONDS=${seconds:-60} exec python3 -m pytest -q -s -p no:cacheprovider tests/cluster/security/test_hostile_peers.py -k lying
fi
export ASAN_OPTIONS=detect_leaks=1 UBSAN_OPTIONS=print_stacktrace=1
failed=0
if [ "$name" = replay ]; then
    for source in tests/fuzz/fuzz_*.c; do
        this=$(basename "$source" .c)
        "${RINGFORT_BIN:-build/dev/bin}/$this" "tests/fuzz/corpus/${this#fuzz_}"/* || { failed=1; echo "$this FAILED"; }
    done
    exit $failed
fi
./dev build fuzz fuzzers || exit 1
seed=${RF_FUZZ_SEED:-1}
targets=(build/fuzz/bin/fuzz_*)
each=$((30 / ${#targets[@]} > 1 ? 30 / ${#targets[@]} : 1)) # seconds
printf '  seed %s\n' "$seed"
mkdir -p build/fuzz/crashes
for target in "${targets[@]}"; do
    [ -x "$target" ] || continue
    this=${target##*/fuzz_}
    [ "$name" = all ] || [ "$name" = "$this" ] || continue
    found=build/fuzz/corpus/$this
    mkdir -p "$found"
    if [ -n "$seconds" ]; then
        options=(-max_total_time="$seconds" "$found" "tests/fuzz/corpus/$this")
    else
        scratch=$(mktemp -d)
        options=(-seed="$seed" -max_total_time="$each" "$scratch" "tests/fuzz/corpus/$this")
    fi
    log=build/fuzz/$this.log
    if "$target" -timeout=5 -rss_limit_mb=1024 -max_len=16384 -artifact_prefix="build/fuzz/crashes/$this-" \
        "${options[@]}" >"$log" 2>&1; then
        printf '  %-10s %s\n' "$this" "$(grep -o 'Done .*' "$log")"
    else
        failed=1
        printf '  %-10s FAILED (build/fuzz/%s.log; again with RF_FUZZ_SEED=%s)\n' "$this" "$this" "$seed"
        grep -m 12 -E 'ERROR|SUMMARY|#[0-9]+ .*src/|Test unit written' "$log"
    fi
    [ -z "${scratch:-}" ] || rm -rf "$scratch"
done
exit $failed
