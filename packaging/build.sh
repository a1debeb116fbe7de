#!/usr/bin/env bash
# Packs build/release and the clients into build/packages. `./dev package` builds the programs first.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
umask 022
root=$PWD out=$PWD/build/packages work=$PWD/build/packaging
version=$(sed -n 's/^CMAKE_PROJECT_VERSION:STATIC=//p' build/release/CMakeCache.txt)
tree=$work/ringfort-$version
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

# What the tarball and the Debian packages have in common, laid out like /usr.
make_tree() {
    local share=$tree/share
    cmake --install build/release --prefix "$tree" --strip
    packaging/make_man_pages.py "$version" "$share/man"
    "$tree/bin/ringfort" completion bash | install -D -m 644 /dev/stdin "$share/bash-completion/completions/ringfort"
    "$tree/bin/ringfort" completion zsh | install -D -m 644 /dev/stdin "$share/zsh/vendor-completions/_ringfort"
    "$tree/bin/ringfort" completion fish | install -D -m 644 /dev/stdin "$share/fish/vendor_completions.d/ringfort.fish"
    if [ -e /usr/share/javascript/lunr ]; then
        build/sphinx/bin/python tools/docs/build.py "$share/doc/ringfort/html"
    else
        echo "no HTML manual: this system lacks Debian's libjs-lunr" >&3
    fi
    chmod -R go-w "$tree" # a node refuses plugins that others may write
}

make_tarball() {
    tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" \
        -czf "$out/ringfort-$version-linux-$(uname -m).tar.gz" "ringfort-$version"
}

make_debs() {
    local source=$work/deb/source packager="${DEBFULLNAME:-Local build} <${DEBEMAIL:-nobody@ringfort.invalid}>"
    mkdir -p "$source"
    cp -r packaging/debian "$source"
    cp -a "$tree" "$source/usr"
    cp etc/ringfort.service etc/ringfort.logrotate "$source/debian"
    for unit in ringfort-backup{,-log}.{service,timer}; do cp "etc/$unit" "$source/debian/ringfort.$unit"; done
    install -D -m 644 etc/ringfort-backup.default "$source/etc/default/ringfort-backup"
    sed -i "s|@PACKAGER@|$packager|" "$source/debian/control"
    printf 'ringfort (%s) stable; urgency=medium\n\n  * See CHANGELOG.md in /usr/share/doc/ringfort.\n\n -- %s  %s\n' \
        "$version" "$packager" "$(date -R -d "@$SOURCE_DATE_EPOCH")" >"$source/debian/changelog"
    (cd "$source" && dpkg-buildpackage --build=binary --no-sign --no-pre-clean)
    mv "$work"/deb/*.deb "$out"
}

# From copies, since the tools leave files beside the sources.
make_clients() {
    cp -r clients/python clients/js "$work"
    cp LICENSE "$work/python"
    cp LICENSE "$work/js"
    python3 -m build --wheel --no-isolation --outdir "$out" "$work/python"
    (cd "$work/js" && npm pack --no-update-notifier --pack-destination "$out")
}

make_jar() {
    tools/build_java.sh
    cp "build/maven/repository/ringfort/ringfort-client/$version/ringfort-client-$version.jar" "$out"
}

rm -rf "$out" "$work"
mkdir -p "$out" "$work"
echo "== packing (build/packaging.log)"
exec 3>&1 >"$root/build/packaging.log" 2>&1
trap '[ $? = 0 ] || tail -n 40 "$root/build/packaging.log" >&3' EXIT
make_tree
make_tarball
if command -v dh >/dev/null; then make_debs; else echo "no Debian packages: this system has no debhelper" >&3; fi
make_clients
if command -v mvn >/dev/null; then make_jar; else echo "no Java client: this system has no Maven" >&3; fi
(cd "$out" && sha256sum -- * >"$work/SHA256SUMS" && mv "$work/SHA256SUMS" .)
printf '%s\n' build/packages/* >&3
