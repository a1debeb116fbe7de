#!/usr/bin/env bash
# Runs YCSB's workloads A, B, C and F against three nodes, and against Redis (a master and two replicas, which sync every write).
# Then runs workload E within key groups, against the nodes alone.
# Usage: tools/bench_ycsb.sh BIN [--json FILE] [--seconds N] [--only E]; --seconds: of each workload and system, after the warm-up
set -euo pipefail
bin=$1 bench=ycsb systems=E
shift
# shellcheck source=tools/bench_lib.sh
. "$(dirname "$(readlink -f "$0")")/bench_lib.sh"
bench_options --seconds 3 "$@"
[[ $seconds =~ ^[1-9][0-9]*$ ]] || { echo "YCSB runs for whole seconds, at least one" >&2; bench_usage; }
[[ $only =~ ^[Ee]?$ ]] || bench_usage
bench_begin
"$here/build_java.sh" bench/ycsb
sources=$here/../bench/ycsb built=$here/../build/ycsb

bench_up --nodes 3
printf 'version: 1\ntable: usertable\n' >"$work/usertable.yaml"
"$bin/ringfort" table apply "$work/usertable.yaml" >/dev/null
printf 'version: 1\ntable: grouped\nkey_groups: {delimiter: "/"}\n' >"$work/grouped.yaml"
"$bin/ringfort" table apply "$work/grouped.yaml" >/dev/null
printf 'version: 1\ntable: merged\nconflict: {plugin: conflict-json-merge}\n' >"$work/merged.yaml"
"$bin/ringfort" table apply "$work/merged.yaml" >/dev/null
beside=()
if [ -z "$only" ]; then
    bench_redis_servers redis $((port + 10)) always "$RINGFORT_DEV_DIR/n1/node"
    beside=(--redis "$redis" "redis.address=127.0.0.1:$((port + 10))" "redis.ca=$RINGFORT_CA")
fi

python3 "$sources/measure.py" --classpath "$built/classes:$(cat "$built/classpath")" --seconds "$seconds" --json "$keep" \
    --ringfort "$(cat "$RINGFORT_DEV_DIR"/n*/pid | paste -sd,)" \
    "ringfort.urls=https://127.0.0.1:$port,https://127.0.0.1:$((port + 2)),https://127.0.0.1:$((port + 4))" \
    "${beside[@]}"
