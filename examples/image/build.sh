#!/bin/sh
# Builds an image with the `elenchus` that is in PATH. README.md has the details.
set -eu

usage() {
    cat >&2 <<END
usage: build.sh [--base IMAGE] NAME [PACKAGE...]   a Debian image, with these packages
       build.sh --local NAME [PROGRAM...]          busybox and these installed programs; needs no registry
END
    exit 254
}

locate() { command -v "$1" || { echo "build.sh: $1 is not in PATH; install it first" >&2; exit 254; }; }

copy_libraries() { ldd "$1" 2>/dev/null | grep -o '/[^ ]*' | xargs -r cp --parents -t "$work/root"; }

# Imports a base image made of this machine's files.
import_base() {
    mkdir -p "$work/root/bin" "$work/root/usr/bin" "$work/root/etc"
    mkdir -m 1777 "$work/root/tmp"
    printf 'root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/tmp:/bin/sh\n' >"$work/root/etc/passwd"
    printf 'root:x:0:\nnogroup:x:65534:\n' >"$work/root/etc/group"
    for program in busybox "$@"; do
        path=$(locate "$program")
        cp "$path" "$work/root/usr/bin/"
        copy_libraries "$path"
    done
    for program in $(busybox --list); do ln -s ../usr/bin/busybox "$work/root/bin/$program"; done
    copy_libraries "$elenchus"
    # The loader finds libraries outside its default directories only through its cache.
    [ ! -e /etc/ld.so.cache ] || cp /etc/ld.so.cache "$work/root/etc/"
    chmod -R a+rX "$work/root"
    tar -C "$work/root" -cf "$work/root.tar" .
    docker import "$work/root.tar" "$base" >/dev/null
}

base='' is_local=''
case ${1:-} in
    --base) [ $# -ge 2 ] || usage; base=$2; shift 2 ;;
    --local) is_local=1; shift ;;
esac
case ${1:--} in -*) usage ;; esac
name=$1
shift

elenchus=$(locate elenchus)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/context"
install -m 755 "$elenchus" "$work/context/elenchus"
cp "$(dirname "$0")/Dockerfile" "$work/context/"
# `elenchus init` does not keep the mode of a file.
install -m 755 "$(dirname "$0")/entrypoint.sh" "$work/context/"
if [ -n "$is_local" ]; then
    base=localhost/elenchus-base:${work##*/}
    import_base "$@"
    trap 'rm -rf "$work"; docker rmi "$base" >/dev/null' EXIT
    set --
fi
docker build ${base:+--build-arg "BASE=$base"} --build-arg "PACKAGES=$*" --tag "$name" "$work/context"
