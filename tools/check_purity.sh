#!/usr/bin/env bash
# Proves that the core performs no I/O: linked alone (base, format, store_api, ring, core), it may use only the external symbols in
# docs/core-symbols.txt.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The build `quick` has no link-time optimization and no sanitizer, so its libraries contain the real symbols.
./dev build quick rf_core
ld -r -o "$work/core.o" --whole-archive build/quick/librf_{base,format,store_api,ring,core}.a
nm -u "$work/core.o" | awk '$2 != "_GLOBAL_OFFSET_TABLE_" {print $2}' | sort >"$work/needed"
grep -v '^#' docs/core-symbols.txt | sort >"$work/allowed"
extra=$(comm -23 "$work/needed" "$work/allowed")
if [ -n "$extra" ]; then
    printf 'the core needs symbols that docs/core-symbols.txt does not list:\n%s\n' "$extra" >&2
    exit 1
fi
echo "purity: the core needs $(wc -l <"$work/needed") symbols from outside, all of them listed"
