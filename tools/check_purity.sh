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
# Compilers add names of their own: for the stack protector, for atomics on aarch64, and for fortified or simpler forms of a function.
nm -u "$work/core.o" | awk '{print $2}' |
    sed -E '/^(_GLOBAL_OFFSET_TABLE_|__stack_chk_(fail|guard)|__aarch64_(cas|swp|ld[a-z]+)[0-9]+_[a-z_]+)$/d; s/^__(.+)_chk$/\1/; s/^bcmp$/memcmp/' |
    sort -u >"$work/needed"
grep -v '^#' docs/core-symbols.txt | sort >"$work/allowed"
extra=$(comm -23 "$work/needed" "$work/allowed")
if [ -n "$extra" ]; then
    printf 'the core needs symbols that docs/core-symbols.txt does not list:\n%s\n' "$extra" >&2
    exit 1
fi
echo "purity: the core needs $(wc -l <"$work/needed") symbols from outside, all of them listed"
