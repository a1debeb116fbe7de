#!/usr/bin/env bash
# Runs rustfmt and clippy on the crate for plugins and on the templates that use it. With --format it applies rustfmt instead.
# It takes Debian's programs, which are the oldest that the crate supports; newer ones format and warn differently.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
PATH=/usr/bin:$PATH

mapfile -t sources < <(tools/list_files.sh '\.rs$')
format=(rustfmt --edition 2021 --config-path sdk/rust/rustfmt.toml)
[ "${1:-}" != --format ] || exec "${format[@]}" "${sources[@]}"
"${format[@]}" --check "${sources[@]}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CARGO_PKG_VERSION=0 RUSTC_BOOTSTRAP=ringfort
clippy() { clippy-driver --edition 2021 --emit metadata --deny warnings "$@"; }
clippy --out-dir "$work" sdk/rust/build.rs
clippy --crate-type lib --crate-name ringfort --out-dir "$work/policy" -C panic=abort --cfg before_1_68 sdk/rust/src/lib.rs
clippy --crate-type lib --crate-name ringfort --out-dir "$work/engine" --cfg 'feature="std"' sdk/rust/src/lib.rs
for template in plugins/template/rust/*.rs; do
    crate=policy
    [[ $template != */storage.rs ]] || crate=engine
    clippy --crate-type lib --out-dir "$work" -C panic=abort --extern "ringfort=$work/$crate/libringfort.rmeta" "$template"
done
echo "rust: no findings in ${#sources[@]} files"
