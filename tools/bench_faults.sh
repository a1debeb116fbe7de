#!/usr/bin/env bash
# Measures what one bad node costs the clients, beside etcd. It needs root.
# Usage: tools/bench_faults.sh BIN [OPTIONS]; --help lists them
set -euo pipefail
root=$(dirname "$(readlink -f "$0")")/..
RINGFORT_BIN=$(readlink -f "$1") PYTHONPATH=$root/tests exec python3 "$root/tests/fault/bench_faults.py" "${@:2}"
