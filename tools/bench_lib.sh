# Common functions of the scripts bench_*.sh. Sets: seconds, rows (output file or ''), only;
# here, work (a temporary folder), keep, port; started (pids). A script may start
# several development clusters, whose directories it adds to `clusters`.

# ARGS...: --json FILE, --seconds N and, if `systems` is not empty, --only SYSTEM.
bench_options() {
    seconds=3 rows='' only=''
    while (($#)); do
        case $1 in
        --json) rows=$(realpath -m "$2"); shift 2 ;;
        --seconds) seconds=$2; shift 2 ;;
        --only) [ -n "${systems:-}" ] || bench_usage; only=$2; shift 2 ;;
        *) bench_usage ;;
        esac
    done
}

bench_usage() {
    echo "usage: ./dev bench $bench [--json FILE] [--seconds N]${systems:+ [--only $systems]}" >&2
    exit 64
}

# Creates the working folder. At the end of the script all started processes are stopped and the folder is deleted.
bench_begin() {
    here=$(dirname "$(readlink -f "$0")")
    work=$(mktemp -d "${TMPDIR:-/tmp}/ringfort-bench.XXXXXX")
    keep=${rows:-$work/rows.json}
    : >"$keep"
    export RINGFORT_DEV_DIR=$work/cluster
    port=${RINGFORT_BENCH_PORT:-18400} started=()
    trap bench_end EXIT
}

bench_end() {
    for pid in ${started[@]+"${started[@]}"}; do kill "$pid" 2>/dev/null || true; done
    local dir
    for dir in ${clusters[@]+"${clusters[@]}"} "$RINGFORT_DEV_DIR"; do
        "$bin/ringfort" dev down --dir "$dir" >/dev/null 2>&1 || true
    done
    rm -rf "$work"
}

# ARGS...: runs `ringfort dev up` on `port` and sets its variables.
bench_up() {
    "$bin/ringfort" dev up --port "$port" "$@" >"$work/env"
    # shellcheck source=/dev/null
    . "$work/env"
}

# NAME PORT FSYNC [IDENTITY]: starts a master and two replicas, and waits until these have caught up. Sets redis to their pids, with
# commas. With IDENTITY they use TLS, with the files IDENTITY.crt and IDENTITY.key.
bench_redis_servers() {
    local i all=()
    for i in 0 1 2; do
        local dir=$work/$1$i listen=(--port $(($2 + i)))
        mkdir "$dir"
        if [ -n "${4:-}" ]; then
            listen=(--port 0 --tls-port $(($2 + i)) --tls-cert-file "$4.crt" --tls-key-file "$4.key"
                    --tls-ca-cert-file "$RINGFORT_CA" --tls-auth-clients no --tls-replication yes)
        fi
        ((i == 0)) || listen+=(--replicaof 127.0.0.1 "$2")
        redis-server --bind 127.0.0.1 "${listen[@]}" --dir "$dir" --save '' --appendonly yes \
            --appendfsync "$3" --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0 --logfile "$dir/log" --daemonize no &
        all+=($!)
        started+=($!)
    done
    redis=$(IFS=,; echo "${all[*]}")
    for i in 1 2; do
        for _ in $(seq 200); do
            ! grep -q 'MASTER <-> REPLICA sync: Finished with success' "$work/$1$i/log" 2>/dev/null || break
            sleep 0.1
        done
    done
}

# PORT BODY: starts nginx, which answers every request with BODY over TLS. Sets nginx to its pid and waits until it
# answers.
bench_nginx() {
    mkdir -p "$work/nginx"
    cat >"$work/nginx/conf" <<CONF
worker_processes 1;
user $(id -un);
daemon off;
pid $work/nginx/pid;
error_log $work/nginx/log;
events { worker_connections 1024; }
http {
    access_log off;
    keepalive_requests 1000000000;
    client_body_temp_path $work/nginx/body; proxy_temp_path $work/nginx/proxy;
    fastcgi_temp_path $work/nginx/fastcgi; uwsgi_temp_path $work/nginx/uwsgi; scgi_temp_path $work/nginx/scgi;
    server {
        listen 127.0.0.1:$1 ssl;
        ssl_certificate $RINGFORT_DEV_DIR/n1/node.crt; ssl_certificate_key $RINGFORT_DEV_DIR/n1/node.key;
        ssl_protocols TLSv1.3;
        location / { default_type application/json; return 200 '$2'; }
        location /file { root $work/nginx; }
    }
}
CONF
    nginx -c "$work/nginx/conf" -e "$work/nginx/log" &
    nginx=$!
    started+=("$nginx")
    for _ in $(seq 100); do
        ! curl -s --cacert "$RINGFORT_CA" "https://127.0.0.1:$1/" >/dev/null || break
        sleep 0.1
    done
}
