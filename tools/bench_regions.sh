#!/usr/bin/env bash
# Measures what a second region costs, 80 ms away: latencies, the lag, bytes, and the rebuild of a disk. It needs root.
# Usage: tools/bench_regions.sh BIN
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: ./dev bench regions" >&2; exit 64; }
cd "$(dirname "$(readlink -f "$0")")/.."
RINGFORT_BIN=$1 PYTHONPATH=tests exec python3 tests/fault/bench_regions.py
