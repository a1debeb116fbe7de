#!/usr/bin/env bash
# Measures guarded calls into plugins, and what a failing plugin of one table costs the others (C6).
# Usage: tools/bench_guard.sh BIN [--json FILE] [--seconds N]
set -euo pipefail
bin=$1 bench=guard
shift
. "$(dirname "$(readlink -f "$0")")/bench_lib.sh"
bench_options "$@"
bench_begin
"$bin/bench_guard" "$bin/../lib/ringfort/plugins" --json "$keep"
