#!/usr/bin/env bash
# Compares three nodes, and six, on this machine with Redis (a master and two replicas) and nginx. All of them run all the time, and the
# same client measures them in turns, so that other work on the machine affects them alike. The table has medians.
# Usage: tools/bench_cluster.sh BIN [--json FILE] [--seconds N] [--only SYSTEM]; --seconds: of each turn
set -euo pipefail
bin=$1 bench=cluster systems='ringfort|redis|nginx'
shift
. "$(dirname "$(readlink -f "$0")")/bench_lib.sh"
bench_options --seconds 0.2 "$@"
bench_begin
keys=50000 turns=20 measured=()
declare -A pids at size # of each system: its processes, its first port, its number of nodes

wants() { [ -z "$only" ] || [ "$only" = "$1" ]; }

# NAME PORT SETTINGS [NODES]: starts a cluster whose request threads and durability sed SETTINGS has changed.
ringfort_up() {
    local i nodes=${4:-3}
    export RINGFORT_DEV_DIR=$work/$1
    clusters+=("$RINGFORT_DEV_DIR")
    "$bin/ringfort" dev up --port "$2" --nodes "$nodes" >"$work/$1.env"
    sed -i "$3" "$RINGFORT_DEV_DIR"/n*/ringfort.yaml
    for i in $(seq "$nodes"); do
        "$bin/ringfort" dev stop "n$i" >/dev/null
        "$bin/ringfort" dev start "n$i" >/dev/null
    done
    at[$1]=$2 size[$1]=$nodes pids[$1]=$(cat "$RINGFORT_DEV_DIR"/n*/pid | paste -sd,)
    measured+=("$1")
}
ask_ringfort() ( # NAME ARGS...: the load generator, for one of the clusters
    # shellcheck source=/dev/null
    . "$work/$1.env"
    urls=()
    for ((i = 0; i < ${size[$1]}; i++)); do urls+=(--url "https://127.0.0.1:$((${at[$1]} + 2 * i))"); done
    shift
    "$bin/ringfort" bench "${urls[@]}" --keys $keys --value-bytes "$bytes" "$@"
)

redis_up() { # the arguments of bench_redis_servers
    bench_redis_servers "$@"
    at[$1]=$2 pids[$1]=$redis
    measured+=("$1")
}
ask_redis() { # NAME ARGS...; a write counts when one of two replicas has it (WAIT 1)
    local load=(--address "127.0.0.1:${at[$1]}") name=$1
    shift
    [[ $name != redis-tls* ]] || load+=(--ca "$ca")
    "$bin/bench_redis" "${load[@]}" --keys $keys --value-bytes "$bytes" "$@"
}

ask_nginx() { # ARGS...: it answers with a fixed body
    "$bin/ringfort" bench --url "https://127.0.0.1:${at[nginx]}" --ca "$ca" --path "/api/v1/item?key=bench00000000000" \
        --value-bytes "$bytes" "$@"
}

# The machine's speed changes within seconds. So turns are short, and the loads that are compared follow each other.
loads=(ringfort-6-nodes:{get,get-strong,put-plain,put-keyed,put} ringfort:{put-keyed,put-plain,put} redis-tls-fsync:{put,put-lone} ringfort:put-lone
       ringfort-interval:put-interval redis-tls:put redis-tls:get ringfort:get nginx:get ringfort:get-strong
       "ringfort-$(nproc)-threads:"{get-strong,get,put} redis-plain:{put,get} redis-plain-fsync:put)
measure() { # SYSTEM WORKLOAD: one turn
    local row=(--system "${1%-interval}" --workload "$2" --pids "${pids[$1]}" --json "$keep" --seconds "$seconds")
    [[ $2 != *-lone ]] || row+=(--connections 1)
    case $1:$2 in
    ringfort*:put-keyed) ask_ringfort "$1" "${row[@]}" --mix 0:100 --idempotency-keys ;;
    ringfort*:put-plain) ask_ringfort "$1" "${row[@]}" --mix 0:100 ;;
    ringfort*:put*) ask_ringfort "$1" "${row[@]}" --mix 0:100 --stamps ;; # as the shipped clients write
    ringfort*:get) ask_ringfort "$1" "${row[@]}" --mix 100:0 ;;
    ringfort*:get-strong) ask_ringfort "$1" "${row[@]}" --mix 100:0 --strong ;;
    redis*:put*) ask_redis "$1" "${row[@]}" --put --wait 1 ;;
    redis*:get) ask_redis "$1" "${row[@]}" ;;
    nginx:get) ask_nginx "${row[@]}" ;;
    esac | grep -E '^[a-z]'
}

# The other systems use the certificates of the first cluster.
clusters=()
ringfort_up ringfort "$port" ''
# shellcheck source=/dev/null
. "$work/ringfort.env"
ca=$RINGFORT_CA identity=$RINGFORT_DEV_DIR/n1/node
if wants ringfort; then
    ringfort_up ringfort-interval $((port + 10)) 's/^storage: {/&durability: interval, /'
    ringfort_up "ringfort-$(nproc)-threads" $((port + 20)) "s/threads: 0/threads: $(nproc)/"
    ringfort_up ringfort-6-nodes $((port + 44)) '' 6
fi
if wants redis && command -v redis-server >/dev/null; then
    redis_up redis-tls $((port + 30)) everysec "$identity"
    redis_up redis-tls-fsync $((port + 33)) always "$identity"
    redis_up redis-plain $((port + 36)) everysec
    redis_up redis-plain-fsync $((port + 39)) always
fi
export RINGFORT_DEV_DIR=$work/ringfort # nginx uses its certificates
if wants nginx && command -v nginx >/dev/null; then
    measured+=(nginx) at[nginx]=$((port + 42))
fi

for bytes in 100 1024; do
    for system in "${measured[@]}"; do
        case $system in
        ringfort*) ask_ringfort "$system" --fill ;;
        redis*) ask_redis "$system" --fill --wait 1 ;;
        nginx)
            bench_nginx "${at[nginx]}" "$(head -c $((bytes * 4 / 3 + 150)) /dev/zero | tr '\0' x)"
            pids[nginx]=$(pgrep -P "$nginx" | paste -sd,) ;;
        esac >/dev/null
    done
    for _ in $(seq $turns); do
        for load in "${loads[@]}"; do
            [ -z "${pids[${load%:*}]:-}" ] || measure "${load%:*}" "${load#*:}"
        done
    done
    [ -z "${nginx:-}" ] || { kill "$nginx"; wait "$nginx" 2>/dev/null || true; }
done
"$here/bench_table.py" "$keep"
