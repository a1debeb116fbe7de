#!/usr/bin/env bash
# Sends three nodes more requests than they can serve. Half of the processors run the nodes, the other half
# the clients: one process for each of them, and at least two.
# The peak is the rate at which clients get answers when each sends its next request after an answer. Then requests
# come at 1, 2, 3 and 5 times that rate, whatever the answers are. Those answered within a second count as served.
# Clients of the peak send 8 requests in one TLS record; the others send each request when it is due. That costs a node more at
# any load. So the load "x3 burst" has clients like those of the peak: their requests fall due 8 at a time.
# The speed of a shared machine changes by a third within seconds. So each round has all loads in random order, for 3 s each, and
# the table has means. The peak and 3 times its rate come twice in a round. --seconds is the number of rounds.
# Usage: tools/bench_overload.sh BIN [--json FILE] [--seconds N]
set -euo pipefail
shopt -s inherit_errexit
bin=$1 bench=overload
shift
. "$(dirname "$(readlink -f "$0")")/bench_lib.sh"
bench_options "$@"
bench_begin
half=$((($(nproc) + 1) / 2))
nodes=0-$((half - 1)) client=$half-$(($(nproc) - 1))
[ "$(nproc)" -gt 1 ] || client=0
taskset -c "$nodes" "$bin/ringfort" dev up --port "$port" >"$work/env"
# shellcheck source=/dev/null
. "$work/env"
pids=$(cat "$RINGFORT_DEV_DIR"/n*/pid | paste -sd,)
urls=()
for i in 0 1 2; do urls+=(--url "https://127.0.0.1:$((port + 2 * i))"); done
clients=$((half > 2 ? half : 2)) turn=3
load() { # WORKLOAD MIX CONNECTIONS PIPELINE [RATE [BURST]]: shares the load among the client processes, and adds one row to the file
    local i running=()
    for i in $(seq $clients); do
        taskset -c "$client" "$bin/ringfort" bench --bench overload --workload "$1" "${urls[@]}" --pids "$pids" --mix "$2" \
            --connections $(($3 / clients)) --pipeline "$4" ${5:+--rate $(($5 / clients)) --burst "${6:-1}"} \
            --seconds $turn --seed "$i" --json "$work/client$i" >/dev/null 2>&1 &
        running+=($!)
    done
    wait "${running[@]}" || true # failures are expected
    # Rates and counts add up. Latencies are those of the slowest client. Each client has seen the CPU time of all requests.
    cat "$work"/client* | python3 -c '
import json, sys
rows = [json.loads(line) for line in sys.stdin]
if len(rows) != int(sys.argv[1]):
    sys.exit("a client could not connect")
row = {**rows[0], **{name: sum(one[name] for one in rows) for name in ("threads", "ops_per_s", "errors", "refused", "good_per_s")},
       **{name: max(one[name] for one in rows) for name in ("p50_us", "p99_us", "p999_us")}}
row["cpu_us_per_op"] = round(rows[0]["cpu_us_per_op"] * rows[0]["ops_per_s"] / max(row["ops_per_s"], 1), 2)
print(json.dumps(row, separators=(",", ":")))' $clients >>"$keep"
    rm "$work"/client*
}
mean_peak() { # MIX
    python3 -c '
import json, statistics, sys
print(round(statistics.mean(row["good_per_s"] for row in map(json.loads, sys.stdin) if row["workload"] == sys.argv[1])))' "$1 peak" <"$keep"
}
report() { # MIX
    python3 - "$keep" "$1" $turn "$pids" <<'PYTHON'
import json, re, statistics, sys
file, mix, seconds, pids = sys.argv[1:]
rows = [json.loads(line) for line in open(file)]
loads = {name: [row for row in rows if row["workload"] == f"{mix} {name}"] for name in ("peak", "x1", "x2", "x3", "x5", "x3 burst")}
best = max(statistics.mean(row["good_per_s"] for row in turns) for turns in loads.values())
for name, turns in loads.items():
    mean = {field: statistics.mean(row[field] for row in turns) for field in ("good_per_s", "refused", "errors", "p50_us", "p99_us")}
    error = statistics.pstdev(row["good_per_s"] for row in turns) / max(len(turns) - 1, 1) ** 0.5
    print(f"{mix + ' ' + name:15} {mean['good_per_s']:9.0f} {mean['good_per_s'] / best:8.0%} {error / best:6.0%}",
          f"{mean['refused'] / int(seconds):9.0f} {(mean['errors'] - mean['refused']) / int(seconds):9.0f}",
          f"{mean['p50_us'] / 1000:7.0f} {mean['p99_us'] / 1000:7.0f}")
kib = max(int(re.search(r"VmHWM:\s*(\d+)", open(f"/proc/{pid}/status").read())[1]) for pid in pids.split(","))
print(f"most memory of a node so far: {kib // 1024} MiB")
PYTHON
}

printf '%-15s %9s %8s %6s %9s %9s %7s %7s\n' 'GET:PUT load' 'served/s' 'of best' 'error' 'refused/s' 'others/s' 'p50 ms' 'p99 ms'
for mix in 0:100 50:50; do
    "$bin/ringfort" bench "${urls[@]}" --fill >/dev/null
    load "$mix peak" $mix 256 8
    for _ in $(seq "$seconds"); do
        for offer in $(shuf -e peak peak 1 2 3 3 5 burst burst); do
            if [ "$offer" = peak ]; then
                load "$mix peak" $mix 256 8
            elif [ "$offer" = burst ]; then
                load "$mix x3 burst" $mix 1024 64 $(($(mean_peak $mix) * 3)) 8
            else
                load "$mix x$offer" $mix 1024 64 $(($(mean_peak $mix) * offer))
            fi
        done
    done
    report $mix
done
