#!/bin/sh
# The readiness probe. Kubernetes makes a pod only when those before it are ready, but a node that starts waits for the others.
# So such a node passes while a later pod does not exist. No pod is updated while one is missing.
answer=$(curl --silent --show-error --fail-with-body --unix-socket /var/lib/ringfort/admin.sock http://localhost/health/ready) && exit 0
echo "$answer"
case "$answer" in *'"starting"'* | *'"clock_unknown"'* | *'"names_unresolved"'* | *'"cluster_state_lost"'*) ;; *) exit 1 ;; esac

# shellcheck disable=SC2046  # this pod's name in DNS, and the later ones
set -- $(sed -n "/^$RINGFORT_NODE\./,\$p" /etc/ringfort/config/pods)
getent ahosts "$1" >/dev/null || exit 1 # DNS fails, and tells nothing of the others
! getent ahosts "$@" >/dev/null
