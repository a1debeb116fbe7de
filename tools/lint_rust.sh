#!/usr/bin/env bash
# Runs rustfmt and clippy on the crate for plugins and on the templates that use it. With --format it applies rustfmt instead.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."

mapfile -t sources < <(tools/list_files.sh '\.rs$')
format=(rustfmt --edition 2024 --config-path sdk/rust/rustfmt.toml)
[ "${1:-}" != --format ] || exec "${format[@]}" "${sources[@]}"
"${format[@]}" --check "${sources[@]}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CARGO_PKG_VERSION=0
clippy() { clippy-driver --edition 2024 --emit metadata --deny warnings "$@"; }
clippy --crate-type lib --crate-name ringfort --out-dir "$work/policy" -C panic=abort sdk/rust/src/lib.rs
clippy --crate-type lib --crate-name ringfort --out-dir "$work/engine" --cfg 'feature="std"' sdk/rust/src/lib.rs
for template in plugins/template/rust/*.rs; do
    crate=policy
    [[ $template != */storage.rs ]] || crate=engine
    clippy --crate-type lib --out-dir "$work" -C panic=abort --extern "ringfort=$work/$crate/libringfort.rmeta" "$template"
done
echo "rust: no findings in ${#sources[@]} files"
