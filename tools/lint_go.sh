#!/usr/bin/env bash
# Runs gofmt and go vet on the modules of these Go files. Usage: lint_go.sh FILE...
set -euo pipefail
export GOCACHE=$PWD/build/go/cache GOPATH=$PWD/build/go/path GOPROXY=off GOFLAGS=-buildvcs=false CGO_ENABLED=0
command -v go >/dev/null || { echo "go is not installed: put Go 1.27 or later into the PATH"; exit 1; }
! gofmt -l "$@" | sed 's/$/: not formatted; run gofmt -w/' | grep . || exit 1
dirname "$@" | sort -u | while read -r folder; do
    [ ! -e "$folder/go.sum" ] || continue # its libraries would have to be downloaded
    (cd "$folder" && go vet .)
done
