#!/usr/bin/env bash
# Takes three nodes through a table's life at several sizes, beside RocksDB. It starts its clusters with bench/growth/rig.py.
# Usage: tools/bench_large.sh BIN [OPTIONS]; --help lists the options.
set -euo pipefail
bench=$(dirname "$(readlink -f "$0")")/../bench
PYTHONPATH=$bench/growth exec python3 "$bench/large/large.py" "$@"
