#!/bin/sh
# Makes an image of programs that are installed here, with their libraries and nothing else. It needs no registry.
#
#   ./image.sh etcd:local etcd etcdctl
set -eu
image=$1
shift
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
mkdir -p "$root/usr/bin"
mkdir -m 1777 "$root/tmp"
for program; do
    path=$(command -v "$program") || { echo "$program is not installed" >&2; exit 1; }
    # It stays in its directory, since it may look for its libraries next to that.
    real=$(readlink -f "$path")
    cp --parents -t "$root" "$real"
    [ "$real" = "/usr/bin/${program##*/}" ] || ln -sf "$real" "$root/usr/bin/${program##*/}"
    ldd "$real" 2>/dev/null | grep -o '/[^ ]*' | xargs -r cp --parents -t "$root"
done
# The loader finds libraries outside its default directories only through its cache.
[ ! -e /etc/ld.so.cache ] || cp --parents -t "$root" /etc/ld.so.cache
tar -C "$root" -c . | docker import - "$image"
