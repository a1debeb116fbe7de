#!/usr/bin/env bash
# Builds an earlier release from git, once, and prints the folder with its programs: tools/build_release.sh COMMIT
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
umask 022 # earlier releases refuse plugins that the group may write
commit=$1
place=$PWD/build/releases/$commit
if [ ! -e "$place/built" ]; then
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "this copy of the sources lacks the commit $commit: use a clone with its history (git fetch --unshallow)" >&2
        exit 1
    fi
    echo "== building $commit ($place/build.log)" >&2
    mkdir -p "$place"
    git archive "$commit" | tar -x -C "$place"
    # Newer compilers have more warnings, and the first release always builds with -Werror.
    (cd "$place" && CFLAGS=-w cmake --preset release && cmake --build --preset release) >"$place/build.log" 2>&1 ||
        { tail -n 40 "$place/build.log" >&2; exit 1; }
    touch "$place/built"
fi
echo "$place/build/release/bin"
