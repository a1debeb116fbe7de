#!/usr/bin/env bash
# Injects faults into a cluster for a long time and checks the clients' history: tools/soak.sh kill [ROUNDS] | freeze
# [ROUNDS] | plugins [FAILURES] | grow [NODES [SEED]] | changes [MINUTES [SEED [NODES]]]. Each round is one fault; 1,000
# kills take about half an hour.
# tools/soak.sh sim [SEEDS] [FIRST] does so with simulated clusters. RINGFORT_BIN selects the build.
# tools/soak.sh upgrade [NODES [SEED]] upgrades a cluster of the last release under load, and racks [NODES] does so rack by rack.
# tools/soak.sh releases [COMMIT...] kills a cluster of each release under load, and upgrades it with all nodes stopped.
# tools/soak.sh fleet [NODES] [--until PHASE] takes the largest cluster that the machine holds through its daily troubles.
# tools/soak.sh clients runs the clients and the command line of the last release against these nodes, and the reverse.
# tools/soak.sh careless [SEQUENCES [FIRST [AT_ONCE]]] lets a careless operator restore, wipe, join and upgrade nodes.
# tools/soak.sh timing runs the tests that compare latencies, rates or CPU times, one at a time. Keep the machine quiet meanwhile.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
case "${1:-}" in
kill | freeze) ;;
plugins) script=soak_plugins.py default=10000 ;;
grow) script=soak_grow.py default=24 ;;
changes) script=soak_changes.py default=10 ;;
upgrade | racks | careless | clients)
    if [ "$1" = upgrade ]; then script=soak_upgrade.py default=5; else script=../cluster/operations/soak_careless.py default=300; fi
    if [ "$1" = racks ]; then script=soak_racks.py default=9; fi
    RINGFORT_OLD_BIN=${RINGFORT_OLD_BIN:-$(tools/build_release.sh "${RINGFORT_OLD:-c3cc3f2f}")}
    export RINGFORT_OLD_BIN ;;
fleet | releases | sim | timing) ;;
*) echo "usage: ./dev soak kill|freeze|plugins|grow|fleet|changes|upgrade|racks|releases|careless|clients|sim|timing [ROUNDS, NODES, MINUTES of changes, SEQUENCES or SEEDS]" >&2; exit 64 ;;
esac
export PYTHONPATH=$PWD/tests RINGFORT_BIN="${RINGFORT_BIN:-$PWD/build/release/bin}"
if [ "$1" = timing ]; then
    rc=0
    mapfile -t programs < <(grep -rl 'cmocka_unit_test(timing_' tests/unit | sed 's,.*/,,; s/\.c$//')
    ./dev build quick programs "${programs[@]}"
    for program in "${programs[@]}"; do RF_TEST='timing_*' "build/quick/bin/$program" || rc=1; done
    for folder in cluster fault; do python3 -m pytest -q -s -m timing "tests/$folder" || rc=1; done
    exit $rc
fi
if [ "$1" = clients ]; then exec python3 tests/fault/soak_clients.py; fi
if [ "$1" = fleet ]; then exec python3 tests/fault/soak_fleet.py "${@:2}"; fi
if [ "$1" = releases ]; then exec python3 tests/fault/soak_releases.py "${@:2}"; fi
if [ "$1" = sim ]; then exec python3 tools/soak_sim.py "${2:-1000}" "${@:3}"; fi
if [ -n "${script:-}" ]; then exec python3 "tests/fault/$script" "${2:-$default}" "${@:3}"; fi
exec python3 tests/fault/soak.py "$1" "${2:-1000}"
