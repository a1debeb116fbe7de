#!/bin/sh
# The image's health check. Docker Swarm updates the next container when this one is healthy, and kills one that turns unhealthy.
# So a container first becomes healthy when its node is ready, and a rebuild that begins later does not make it unhealthy.
was_ready=/dev/shm/ringfort-was-ready # each start of a container gets an empty /dev/shm

if answer=$(curl --silent --show-error --fail-with-body --unix-socket /var/lib/ringfort/admin.sock http://localhost/health/ready); then
    touch "$was_ready"
    exit 0
fi
echo "$answer"
case "$answer" in *'"rebuilding"'*) test -e "$was_ready" ;; *) exit 1 ;; esac
