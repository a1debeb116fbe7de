#!/usr/bin/env bash
# Prints the project's files, relative to its root, also those that are not committed yet. With a regular expression it
# prints only the paths that match. It needs no git: an unpacked archive has no repository.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
if [ -e .git ] && git rev-parse --git-dir >/dev/null 2>&1; then
    git -c core.quotePath=false ls-files --cached --others --exclude-standard
else
    find . -type d \( -path ./build -o -name __pycache__ -o -name '.?*' ! -name .ci \) -prune -o -type f -printf '%P\n'
fi | { grep -E -- "${1:-.}" || true; } | LC_ALL=C sort -u | while IFS= read -r path; do
    [ ! -f "$path" ] || printf '%s\n' "$path"
done
