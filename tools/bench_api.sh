#!/usr/bin/env bash
# Measures what batches, export, import and waiting clients cost three nodes.
# Batches of 100 and single requests take turns, because the speed of a shared machine changes; figures are medians. 16 clients send the
# batches. Single requests come from as many, and from 64, which lets them share more messages and syncs.
# Export and import count the megabytes of their lines, and the CPU time of the command and all three nodes together.
# Usage: tools/bench_api.sh BIN [--json FILE] [--seconds N]
set -euo pipefail
bin=$1 bench=api
shift
. "$(dirname "$(readlink -f "$0")")/bench_lib.sh"
bench_options "$@"
bench_begin
bench_up --threads 1
pids=$(cat "$RINGFORT_DEV_DIR"/n*/pid | paste -sd,)

# First, while the node has no freed memory that it could use again.
"$here/bench_api.py" watchers "$keep" "${pids%%,*}" 10000

"$bin/ringfort" bench --fill --batch 100 --connections 4 >/dev/null
for workload in 'get --mix 100:0' 'get-strong --mix 100:0 --strong' 'put --mix 0:100'; do
    for _ in $(seq "$seconds"); do
        for system in single 'few --connections 16' 'batch --batch 100 --connections 16'; do
            # shellcheck disable=SC2086
            "$bin/ringfort" bench --bench api --workload $workload --system $system --pids "$pids" --seconds 1 \
                --json "$keep" >/dev/null
        done
    done
done
"$here/bench_api.py" batches "$keep"

for bytes in 1024 100; do
    "$here/bench_api.py" transfer "$keep" "$bin/ringfort" "$work" "$pids" $bytes "$seconds"
done
