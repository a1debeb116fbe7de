#!/usr/bin/env bash
# Runs all tests, or the named groups: lint unit sim fuzz cluster fault. The group tsan (cluster tests with the thread
# sanitizer, about 20 minutes) runs only when it is named. The exit code is 0 only if all tests passed.
set -uo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
groups=("$@")
((${#groups[@]})) || groups=(lint unit sim fuzz cluster fault)
export ASAN_OPTIONS=detect_leaks=1:abort_on_error=0 UBSAN_OPTIONS=print_stacktrace=1
failed=() passed=0

build() { printf '\n== building %s (build/%s.log)\n' "$1" "$1"; ./dev build "$1" || exit 1; }
check() { # NAME COMMAND...
    local name=$1 start=$SECONDS; shift
    if "$@"; then passed=$((passed + 1)); printf 'ok    %s (%d s)\n' "$name" $((SECONDS - start))
    else failed+=("$name"); printf 'FAIL  %s\n' "$name"; fi
}
unit() { # PROGRAM: prints its output only when it fails
    local name log start=$SECONDS; name=$(basename "$1") log=$(mktemp)
    if timeout -k 10 600 "$1" >"$log" 2>&1; then printf 'ok    %s (%d s)\n' "$name" $((SECONDS - start))
    else cat "$log"; printf '\nFAIL  %s\n' "$name"; fi
    rm -f "$log"
}
suite() { # FOLDER: tests with real processes; they wait most of the time, so two suites run side by side
    local start=$SECONDS
    if RINGFORT_BIN="$PWD/build/dev/bin" timeout -k 10 3000 /usr/bin/python3 -m pytest -q -rs -p no:cacheprovider "tests/$1"; then
        printf 'ok    %s (%d s)\n' "$1" $((SECONDS - start))
    else printf '\nFAIL  %s\n' "$1"; fi
}
export -f unit suite
count() { # prints the output of programs that ran side by side, and counts their results
    local line
    while IFS= read -r line; do
        printf '%s\n' "$line"
        case $line in 'ok    '*) passed=$((passed + 1)) ;; 'FAIL  '*) failed+=("${line#FAIL  }") ;; esac
    done
}
wants() { local g; for g in "${groups[@]}"; do [ "$g" = "$1" ] && return 0; done; return 1; }

if wants lint; then
    build release
    check lint ./dev lint
    build clang
    passed=$((passed + 1))
fi
if wants unit || wants sim || wants cluster || wants fault; then build dev; fi
if wants fault; then build release; fi # for the test with 24 nodes
if wants unit; then
    count < <(printf 'unit %s\n' build/dev/bin/test_* | tools/side_by_side.sh)
    check abi timeout -k 10 1800 /usr/bin/python3 -m pytest -q -p no:cacheprovider tests/abi
fi
if wants sim; then check sim tools/test_sim.sh; fi
if wants fuzz; then check fuzz tools/test_fuzz.sh; fi
suites=()
for group in cluster fault; do wants $group && suites+=("suite $group"); done
if ((${#suites[@]})); then count < <(printf '%s\n' "${suites[@]}" | tools/side_by_side.sh); fi
if wants tsan; then
    build tsan
    # Threads of libuv's pool end with the process. A plugin's trap ends the process under this sanitizer. Its own memory
    # and its allocator spoil two further tests.
    check tsan env RINGFORT_BIN="$PWD/build/tsan/bin" TSAN_OPTIONS=exitcode=0:report_thread_leaks=0 timeout -k 10 1800 \
        /usr/bin/python3 -m pytest -q -p no:cacheprovider tests/cluster --ignore tests/cluster/test_bench.py \
        --ignore tests/cluster/test_quarantine.py -k "not answers_that_nobody_reads and not (check_finds and bad-address)"
fi
printf '\n%d passed, %d failed\n' "$passed" "${#failed[@]}"
((${#failed[@]} == 0)) || { printf 'failed: %s\n' "${failed[*]}"; exit 1; }
