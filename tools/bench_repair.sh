#!/usr/bin/env bash
# Measures:
# * how long a node that was away needs until it is equal to the others, by the number of writes that it missed, beside a
#   comparison of all rows. Hints are off: comparisons do all the work. The bytes are those of all their messages;
# * how fast a node with an empty disk gets its data again, beside a file that is copied over TLS;
# * what both copies cost clients, when these are few and when they use half of what the cluster can serve.
# Usage: tools/bench_repair.sh BIN [--json FILE] [--mib N] [--missed "N N …"] [--full] [--other-disk DIR]
# All nodes share one disk. With --other-disk, a last rebuild goes into DIR, as if the node had a disk of its own.
set -euo pipefail
bin=$1
shift
bench=repair rows='' mib=256 missed="0 1 1000 100000" value=1000 light=500 other=''
here=$(dirname "$(readlink -f "$0")")
# shellcheck source=tools/bench_lib.sh
. "$here/bench_lib.sh"
while (($#)); do
    case $1 in
    --json) rows=$(realpath -m "$2"); shift 2 ;;
    --mib) mib=$2; shift 2 ;;
    --missed) missed=$2; shift 2 ;;
    --other-disk) other=$(realpath "$2"); shift 2 ;;
    --full) mib=10240 missed="0 1 1000 1000000"; shift ;;
    *) echo "usage: ./dev bench repair [--json FILE] [--mib N] [--missed 'N N'] [--full] [--other-disk DIR]" >&2; exit 64 ;;
    esac
done
bench_begin
keys=$((mib * 1024 * 1024 / value))

# Starts the cluster again with hints that nobody will deliver.
bench_up
"$bin/ringfort" dev down --keep >/dev/null
for node in n1 n2 n3; do echo 'repair: {hint_window: 100ms}' >>"$RINGFORT_DEV_DIR/$node/ringfort.yaml"; done
for node in n1 n2 n3; do "$bin/ringfort" dev start $node >/dev/null & done
wait
third=(--url "https://127.0.0.1:$((port + 4))")

pids() { # NODE...
    for node in "$@"; do cat "$RINGFORT_DEV_DIR/$node/pid"; done
}
written() { # bytes that the nodes have written
    for pid in $(pids n1 n2 n3); do cat "/proc/$pid/io"; done | awk '/^(wchar|write_bytes):/ { n += $2 } END { printf "%.0f", n }'
}
wait_for_merges() { # until the nodes write less than 1 MB in three seconds
    local before=-1000000 now
    while now=$(written) && ((now - before >= 1000000)); do
        before=$now
        sleep 3
    done
}
fill() { # KEYS
    "$bin/ringfort" bench --fill --keys "$1" --value-bytes "$value" --connections 32 --pipeline 4 >/dev/null
}
load=("$bin/ringfort" bench --connections 64 --mix 80:20 --keys "$keys" --value-bytes "$value" --json "$work/clients")
of_clients() { # NAME: a figure of the last load
    python3 -c 'import json, sys; print(json.load(open(sys.argv[1]))[sys.argv[2]])' "$work/clients" "$1"
}
start_clients() { # [RATE]: gets and puts through n1 at a constant rate, until stop_clients
    rm -f "$work/clients"
    "${load[@]}" --rate "${1:-$light}" --seed $RANDOM --seconds 86400 >/dev/null &
    clients=$!
    started+=("$clients")
}
stop_clients() { # sets p99, in milliseconds; a failed request ends the script
    kill -INT "$clients"
    wait "$clients"
    unset 'started[-1]'
    p99=$(awk -v us="$(of_clients p99_us)" 'BEGIN { printf "%.1f", us / 1000 }')
}

# started|full: watches n3 until it is equal to its partners up to now. With `started` the node is about to start, and its
# counters begin at 0. With `full` this function starts a full comparison. Prints the seconds until the last row arrived, the
# seconds until the proof, the received rows, and the bytes of all comparison messages from and to n3.
watch_third() {
    python3 - "$1" $((port + 4)) <<'PYTHON'
import http.client, json, os, ssl, sys, time
full, port, begin = sys.argv[1] == "full", int(sys.argv[2]), time.time()
node = http.client.HTTPSConnection("127.0.0.1", port, context=ssl.create_default_context(cafile=os.environ["RINGFORT_CA"]))

def ask(path, body=None):
    node.request("POST" if body else "GET", path, body,
                 {"Authorization": "Bearer " + os.environ["RINGFORT_TOKEN"], "Content-Type": "application/json"})
    answer = node.getresponse()
    text = answer.read().decode()
    if answer.status >= 300:
        raise OSError(f"{path}: {text}")
    return text

def counters():
    metrics = dict(line.rsplit(" ", 1) for line in ask("/metrics").splitlines() if line.startswith("ringfort_repair_"))
    return (int(metrics["ringfort_repair_rows_received_total"]),
            sum(int(metrics[f"ringfort_repair_message_{way}_bytes_total"]) for way in ("sent", "received")))

before = counters() if full else (0, 0)
if full:
    ask("/admin/v1/repairs", '{"full": true}')
rows, there, equal, answered = before[0], 0, False, False
while not equal:
    time.sleep(0.1)
    try:
        status = json.loads(ask("/admin/v1/repairs"))
    except OSError:
        if answered or time.time() > begin + 600:
            raise
        node.close()  # it has not started yet
        continue
    answered, pairs = True, status["comparisons"]
    received = sum(pair["rows_received"] for pair in pairs)
    if received > rows:
        rows, there = received, time.time() - begin
    if full:
        job = status["repairs"][-1]
        if job["state"] not in ("running", "done"):
            sys.exit(f"the full comparison has failed: {job['errors']}")
        equal = job["state"] == "done"
    else:
        equal = pairs and all(pair["equal_until_ms"] >= begin * 1000 for pair in pairs)
print(f"{there:.1f} {time.time() - begin:.1f}", *(now - then for now, then in zip(counters(), before)))
PYTHON
}

# Prints the result of watch_third and p99 as a line of the table.
report() { # NAME
    local there equal received bytes
    read -r there equal received bytes <"$work/watched"
    printf '%-20s %14s %16s %10s %12s %9s\n' "$1" "$there" "$equal" "$received" "$bytes" "$p99"
    printf '{"bench":"repair","workload":"%s","mib":%s,"rows_there_seconds":%s,"seconds":%s,"rows":%s,"bytes":%s,"p99_ms":%s,"calm_p99_ms":%s}\n' \
        "$1" "$mib" "$there" "$equal" "$received" "$bytes" "$p99" "$calm" >>"$keep"
}
calm_down() { # all replicas are equal, and no merge runs
    rm -rf "$work/lost"
    "$bin/ringfort" repair start "${third[@]}" >"$work/repair" 2>&1 || { cat "$work/repair" >&2; exit 1; }
    wait_for_merges
}

fill "$keys"
calm_down
start_clients
sleep 10
stop_clients
calm=$p99
printf 'data: %s MiB in %s rows on each node; p99 of clients when nothing is repaired: %s ms\n\n' "$mib" "$keys" "$calm"
printf '%-20s %14s %16s %10s %12s %9s\n' 'missed writes' 'rows there, s' 'proven equal, s' 'rows' 'bytes' 'p99 ms'

# The seconds count from the start of the process. Nobody starts a repair.
for count in $missed; do
    calm_down
    "$bin/ringfort" dev stop n3 >/dev/null
    ((count == 0)) || fill "$count"
    watch_third started >"$work/watched" &
    watcher=$!
    started+=("$watcher")
    "$bin/ringfort" dev start n3 >/dev/null
    start_clients
    wait "$watcher"
    stop_clients
    unset 'started[-1]'
    report "$count"
done
calm_down
start_clients
watch_third full >"$work/watched"
stop_clients
report 'all rows compared'

# ---- An empty disk ----------------------------------------------------------------------------

cpu() { # PID...: seconds of CPU that the processes have used
    local stat=("${@/#//proc/}")
    awk '{ n += $14 + $15 } END { printf "%.2f", n / 100 }' "${stat[@]/%//stat}"
}
set_bandwidth() { # RATE: repair.bandwidth of all nodes
    for i in 0 1 2; do
        sed -i "s|^repair: .*|repair: {hint_window: 100ms, bandwidth: $1}|" "$RINGFORT_DEV_DIR/n$((i + 1))/ringfort.yaml"
        "$bin/ringfort" config reload --url "https://127.0.0.1:$((port + 2 * i))" >/dev/null
    done
}
since() { # BEFORE NOW
    awk -v a="$1" -v b="$2" 'BEGIN { print b - a }'
}
report_copy() { # NAME: the result of copy_disk or copy_file
    python3 - "$keep" "$1" $((mib * 1048576 / 1000000)) "$seconds" "$sources" "$target" <<'PYTHON'
import json, sys
file, name = sys.argv[1:3]
mb, seconds, sources, target = map(float, sys.argv[3:])
row = {"bench": "copy", "workload": name, "mb": mb, "seconds": round(seconds, 1), "mb_per_s": round(mb / seconds),
       "mb_per_cpu_s_from": round(mb / max(sources, 0.01)), "mb_per_cpu_s_to": round(mb / max(target, 0.01))}
open(file, "a").write(json.dumps(row) + "\n")
print(f"{name:24} {seconds:9.1f} {row['mb_per_s']:9} {row['mb_per_cpu_s_from']:15} {row['mb_per_cpu_s_to']:15}")
PYTHON
}
lose_disk() { # of n3
    "$bin/ringfort" dev stop n3 >/dev/null
    mv "$RINGFORT_DEV_DIR/n3/data" "$work/lost" # calm_down deletes it: that stalls the disk, which all nodes share here
}
copy_disk() { # BANDWIDTH: n3 loses its disk. Sets seconds, and the CPU of sources and target
    local before begin
    set_bandwidth "$1"
    lose_disk
    before=$(cpu $(pids n1 n2)) begin=$(date +%s.%N)
    "$bin/ringfort" dev replace n3 >/dev/null 2>&1
    seconds=$(since "$begin" "$(date +%s.%N)") sources=$(since "$before" "$(cpu $(pids n1 n2))") target=$(cpu $(pids n3))
}
fetch=(curl -s --cacert "$RINGFORT_CA" "https://127.0.0.1:$((port + 30))/file")
copy_file() { # as much data over TLS with nginx and curl, onto the disk. Sets the same as copy_disk
    local begin workers=("$nginx" $(pgrep -P "$nginx"))
    sources=$(cpu "${workers[@]}") begin=$(date +%s.%N)
    TIMEFORMAT='%U %S'
    { time "${fetch[@]}" -o "$work/copy"; } 2>"$work/curl"
    sync "$work/copy"
    seconds=$(since "$begin" "$(date +%s.%N)") sources=$(since "$sources" "$(cpu "${workers[@]}")")
    target=$(awk '{ print $1 + $2 }' "$work/curl")
    rm "$work/copy"
}
copy_file_slowly() { # from the disk and onto it, at the default of repair.bandwidth, for 20 s at most
    dd if="$work/nginx/file" iflag=nocache count=0 status=none
    { "${fetch[@]}" --limit-rate 50M --max-time 20 || true; } | dd of="$work/copy" bs=256K iflag=fullblock oflag=dsync status=none
}
# A write waits for both remaining nodes while the third has no data. So clients are also measured while the copy stands still.
cost_for_clients() { # RATE [DIR]; DIR: the new data directory
    local stopped rebuilt whole begin
    calm_down
    set_bandwidth 1KiB/s
    lose_disk
    [ -z "${2:-}" ] || sed -i "s|data_dir: data|data_dir: $2|" "$RINGFORT_DEV_DIR/n3/ringfort.yaml"
    "$bin/ringfort" dev replace n3 >/dev/null 2>&1 &
    local replacing=$!
    started+=("$replacing")
    until "$bin/ringfort" status "${third[@]}" >/dev/null 2>&1; do sleep 1; done
    start_clients "$1"; sleep 60; stop_clients; stopped=$p99
    begin=$SECONDS
    start_clients "$1"; set_bandwidth 50MiB/s; wait "$replacing"; stop_clients; rebuilt=$p99
    seconds=$((SECONDS - begin))
    unset 'started[-1]'
    calm_down
    start_clients "$1"; sleep 60; stop_clients; whole=$p99
    start_clients "$1"; copy_file_slowly; stop_clients
    rm "$work/copy"
    printf '%-12s %14s %18s %18s %18s %12s\n' "$1${2:+, other}" "$whole" "$p99" "$stopped" "$rebuilt" "$seconds"
    printf '{"bench":"copy","workload":"%s","mib":%s,"rate":%s,"calm_p99_ms":%s,"file_p99_ms":%s,"stopped_p99_ms":%s,"p99_ms":%s,"seconds":%s}\n' \
        "clients${2:+, other disk}" "$mib" "$1" "$whole" "$p99" "$stopped" "$rebuilt" "$seconds" >>"$keep"
}

bench_nginx $((port + 30)) ok
head -c "$((mib * 1048576))" /dev/urandom >"$work/nginx/file"
sync "$work/nginx/file"
printf '\n%-24s %9s %9s %15s %15s\n' 'empty disk' 'seconds' 'MB/s' 'MB/CPU s, from' 'MB/CPU s, to'
copy_file
report_copy 'file, nginx and curl'
calm_down
copy_disk none
report_copy 'no limit'
# What streaming alone costs: the merges that follow it wait.
sed -i 's/^storage: {/&compaction: off, /' "$RINGFORT_DEV_DIR/n3/ringfort.yaml"
calm_down
copy_disk none
report_copy 'no limit, merges off'
sed -i 's/compaction: off, //' "$RINGFORT_DEV_DIR/n3/ringfort.yaml"
"$bin/ringfort" config reload "${third[@]}" >/dev/null

calm_down
rm -f "$work/clients"
"${load[@]}" --seconds 10 >/dev/null
half=$(awk -v peak="$(of_clients ops_per_s)" 'BEGIN { printf "%.0f", peak / 2 }')
printf '\n%-12s %14s %18s %18s %18s %12s\n' 'requests/s' 'p99 ms alone' 'beside the file' 'rebuild stopped' 'rebuild running' 'its seconds'
cost_for_clients "$light"
cost_for_clients "$half"
if [ -n "$other" ]; then
    other=$(mktemp -d "$other/ringfort-bench.XXXXXX")
    trap 'bench_end; rm -rf "$other"' EXIT
    cost_for_clients "$light" "$other"
fi
