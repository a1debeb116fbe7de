#!/usr/bin/env bash
# Runs tests. The exit code is 0 only if all of them passed. Each argument is one of these:
#   a group      lint unit abi sim fuzz cluster fault (together the default), check, large, engines, s3, tsan, clang, packages
#   a file       tests/unit/storage/test_wal.c, tests/cluster/test_items.py, tests/cluster/test_items.py::test_ttl
#   a name       test_wal, test_ttl: all unit programs, cases of them, Python files and Python functions of that name
set -uo pipefail
shopt -s globstar
cd "$(dirname "$(readlink -f "$0")")/.."
export ASAN_OPTIONS=detect_leaks=1:abort_on_error=0 UBSAN_OPTIONS=print_stacktrace=1
export RINGFORT_BIN=$PWD/build/dev/bin
cores=$(nproc)
# Tests with real processes wait most of the time, so more of them run at once than there are cores.
workers=${RF_TEST_WORKERS:-$((cores < 8 ? cores : 8))}
results=$(mktemp)
trap 'rm -f "$results"' EXIT
mkdir -p build/test

build() { printf '== building %s (build/%s.log)\n' "$*" "$1"; ./dev build "$@" || exit 1; }
check() { # NAME COMMAND...: keeps the output in build/test, and prints it only when the command fails
    local name=$1 start=$SECONDS log=build/test/${1//[^a-zA-Z0-9_.-]/_}.log
    shift
    if "$@" >"$log" 2>&1 </dev/null; then
        grep -E '^(SKIPPED|WARNING)' "$log"
        printf 'ok    %s (%d s) %s\n' "$name" $((SECONDS - start)) "$(grep -Eo '^[0-9]+ passed.* in|tests passed.*' "$log" | sed 's/ in$//; s/.*out of \(.*\)/\1 passed/')"
        echo "ok $name" >>"$results"
    else
        cat "$log"
        printf 'FAIL  %s\n' "$name"
        echo "failed $name" >>"$results"
    fi
}
run_pytest() { timeout --foreground -k 10 4200 /usr/bin/python3 -m pytest -q -rsfE --durations=20 "$@"; }
run_ctest() { ctest --test-dir build/dev --output-on-failure --no-tests=error -j "$cores" "$@"; }
suite() { run_pytest -n "$workers" --dist loadfile "$@"; } # the tests of a file may share a cluster

# Work that keeps the cores busy. What has no time limit of its own yields to the tests that have one.
busy_groups() {
    if wants unit || wants check; then check unit run_ctest; fi
    if wants lint || wants check; then check lint nice -n 19 ./dev lint; fi
    if wants check; then check "sim (some seeds)" tools/test_sim.sh quick; fi
    if wants abi; then check abi run_pytest tests/abi; fi
    if wants fuzz; then check fuzz fuzz; fi
    if wants sim; then check sim nice -n 19 tools/test_sim.sh; fi
    if wants large; then check "sim (all with sanitizers)" nice -n 19 tools/test_sim.sh sanitized; fi
    if wants clang; then check clang nice -n 19 ./dev build clang; fi
}
fuzz() { nice -n 19 ./dev build fuzz fuzzers && tools/test_fuzz.sh; }
waiting_group() { # cluster|fault
    [ "$1" = fault ] || workers=$((workers * 3 / 2)) # the longer suite; both would otherwise not end together
    if wants "$1"; then check "$1" suite "tests/$1"
    elif wants check; then check "$1 (smoke)" suite -m smoke "tests/$1"; fi
    if [ "$1" = fault ] && wants cluster; then check "engines (sample)" on_engines sample; fi # here, since `fault` ends first
    if wants large; then check "$1 (large)" suite -m large "tests/$1"; fi
}
on_engines() { # all|sample: cluster tests whose tables keep their rows in each shipped storage engine
    local engine rc=0
    for engine in storage-lmdb storage-memory; do
        PYTHONPATH=tests suite -p harness.on_engine --engine $engine --choose "$1" tests/cluster || rc=1
    done
    return $rc
}
tsan() {
    # Threads of libuv's pool end with the process. A plugin's trap ends the process under this sanitizer. Its own memory
    # and its allocator spoil two further tests.
    RINGFORT_BIN="$PWD/build/tsan/bin" TSAN_OPTIONS=exitcode=0:report_thread_leaks=0 suite tests/cluster \
        --ignore tests/cluster/test_bench.py --ignore tests/cluster/test_quarantine.py \
        -k "not answers_that_nobody_reads and not (check_finds and bad-address)"
}

find_tests() { # FILE or NAME: prints FILE or FILE::CASE for each test that it means
    if [ -f "${1%%::*}" ]; then echo "$1"; return; fi
    [[ $1 =~ ^[a-z0-9_]+$ ]] || return
    compgen -G "tests/*/$1.py"
    compgen -G "tests/unit/**/$1.c"
    grep -lE "^def $1\(|cmocka_unit_test\w*\($1[,)]" tests/*/test_*.py tests/unit/**/test_*.c | sed "s/\$/::$1/"
}
one_test() { # FILE or FILE::CASE
    local file=${1%%::*} program case=
    [ "$file" = "$1" ] || case=${1#*::}
    if [[ $file != *.c ]]; then
        if [[ $file == tests/packages/* ]]; then ./dev package || exit 1; else build dev programs; fi
        if [ -n "$case" ]; then check "$1" run_pytest -m "" "$1"; else check "$1" run_pytest "$1"; fi
    elif [ -n "$case" ] && ! grep -qw -- "$case" "$file"; then
        echo "$file has no test $case" >&2
        exit 64
    else
        program=$(basename "$file" .c)
        build dev programs "$program"
        RF_TEST=$case check "$1" run_ctest -R "^$program\$"
    fi
}

groups=() tests=()
(($#)) || set -- lint unit abi sim fuzz cluster fault
for word in "$@"; do
    case $word in
    lint | unit | abi | sim | fuzz | cluster | fault | check | large | engines | s3 | tsan | clang | packages) groups+=("$word") ;;
    *)
        mapfile -t found < <(find_tests "$word")
        ((${#found[@]})) || { echo "there is no group, file or test '$word'; see the top of tools/test.sh" >&2; exit 64; }
        tests+=("${found[@]}") ;;
    esac
done
wants() { [[ " ${groups[*]} " == *" $1 "* ]]; }

if wants unit || wants check; then build dev
elif wants lint || wants abi || wants sim || wants cluster || wants fault || wants large || wants engines || wants s3; then build dev programs; fi
if wants sim || wants fault || wants large; then build release; fi # for large clusters, simulated and real
# The parts of a pipeline run side by side, and Ctrl-C reaches all of them. Nothing flows through this one.
{ busy_groups >&3 | waiting_group cluster >&3 | waiting_group fault; } 3>&1
if wants engines; then check engines on_engines all; fi
if wants s3; then check s3 run_pytest -m s3 tests/cluster/test_backup_s3.py; fi
if wants tsan; then build tsan programs; check tsan tsan; fi
if wants packages; then ./dev package || exit 1; check packages run_pytest tests/packages; fi
for one in "${tests[@]}"; do one_test "$one"; done

printf '\n%d passed, %d failed, in %d s\n' "$(grep -c '^ok' "$results")" "$(grep -c '^failed' "$results")" "$SECONDS"
! grep '^failed' "$results" && [ -s "$results" ]
