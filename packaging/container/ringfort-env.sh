#!/bin/sh
# Waits for the development node, and prints shell commands that give the host's clients its URL, CA certificate and token.
# usage: eval "$(docker exec CONTAINER ringfort-env [PUBLISHED_PORT])"
image=$(dirname "$(readlink -f "$0")")
# shellcheck source=packaging/container/common.sh
. "$image/common.sh"
port=${1:-7443}
case $port in *[!0-9]*) fail "usage: ringfort-env [PUBLISHED_PORT]" ;; esac

give_up=$(($(date +%s) + 120))
until problem=$("$image/healthcheck.sh" 2>&1); do
    [ "$(date +%s)" -lt "$give_up" ] || fail "the node is not ready after two minutes: $problem"
    sleep 0.1
done
[ -e /client/token ] || fail "this is no development node. For a production cluster, use the profile.yaml of \`ringfort init\`"
cat <<END
RINGFORT_CA=\$(mktemp) && printf '%s\\n' '$(cat /client/ca.crt)' >"\$RINGFORT_CA" &&
export RINGFORT_CA RINGFORT_URL=https://127.0.0.1:$port RINGFORT_URLS=https://127.0.0.1:$port RINGFORT_TOKEN='$(cat /client/token)'
END
