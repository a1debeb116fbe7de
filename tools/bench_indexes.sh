#!/usr/bin/env bash
# Measures secondary indexes on three nodes, beside PostgreSQL. It uses the modules of bench/growth and bench/large.
# Usage: tools/bench_indexes.sh BIN [OPTIONS]; --help lists the options.
set -euo pipefail
bench=$(dirname "$(readlink -f "$0")")/../bench
PYTHONPATH=$bench/growth:$bench/large exec python3 "$bench/indexes/index_costs.py" "$@"
