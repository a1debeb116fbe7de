#!/usr/bin/env bash
# What the preset `aarch64` needs in build/aarch64: tools/prepare_aarch64.sh PACKAGE...
# It unpacks the libraries among these Debian packages into a sysroot, and writes the scripts that run the programs under qemu-user.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
place=$PWD/build/aarch64
sysroot=$place/sysroot
mapfile -t libraries < <(printf '%s\n' "$@" | grep '^lib.*-dev$')

# apt gets a state of its own, so it needs no root, and the system does not learn of another architecture.
make_sysroot() {
    local state=$place/apt file
    local options=(-qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o "APT::Sandbox::User=$(id -un)"
                   -o "Dir::State=$state" -o "Dir::State::status=$state/status" -o "Dir::Cache=$state")
    rm -rf "$state" "$sysroot"
    mkdir -p "$state"/{lists,archives}/partial "$sysroot"/usr/lib
    ln -s usr/lib "$sysroot/lib"
    touch "$state/status"
    apt-get "${options[@]}" update
    apt-get "${options[@]}" install -y --download-only --no-install-recommends "${libraries[@]}"
    for file in "$state"/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$file" | tar -x --keep-directory-symlink -C "$sysroot"
    done
    find "$sysroot" -lname '/*' -print0 | while IFS= read -rd '' file; do
        ln -sfn "$sysroot$(readlink "$file")" "$file"
    done
    rm -rf "$state"
    echo "${libraries[*]}" >"$sysroot/packages"
}

[ "$(cat "$sysroot/packages" 2>/dev/null)" = "${libraries[*]}" ] || make_sysroot

# Our programs start each other by name, from their own folder. The kernel can do that only for a registered emulator, which would
# be a change to the whole machine. So bin/NAME is a script that starts bin/NAME.aarch64.
# qemu's default processor has pointer authentication, which makes every call slow. QEMU_CPU chooses another one.
mkdir -p "$place/bin"
cat >"$place/bin/emulate.new" <<'END'
#!/bin/sh
program=$0.aarch64
[ "${0##*/}" != emulate ] || { program=$1; shift; }
exec qemu-aarch64 -L "${0%/*}/../sysroot" -cpu "${QEMU_CPU:-neoverse-n1}" "$program" "$@"
END
sed -i "s|exec qemu-aarch64|exec $(command -v qemu-aarch64)|" "$place/bin/emulate.new"
chmod +x "$place/bin/emulate.new"
mv "$place/bin/emulate.new" "$place/bin/emulate"
for name in ringfort ringfortd ringfort-plugin-host ringfort-sim ringfortd-next ringfortd-featureless; do
    [ -L "$place/bin/$name" ] || ln -s emulate "$place/bin/$name"
done
