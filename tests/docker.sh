#!/bin/bash
# A real container engine for tests, in private namespaces with no route to the outside.
#
#   docker.sh run [ENGINE] COMMAND…       start an engine, run a command beside it, and delete the engine
#   dir=$(docker.sh up [ENGINE])          start an engine for several commands
#   docker.sh exec DIR COMMAND…           run a command beside it
#   docker.sh down DIR                    stop everything and delete DIR
#
# ENGINE is --podman, or --rootless for Podman as the user nobody. The default is Docker.
#
# The command finds the engine at /var/run/docker.sock. A client outside, which cannot reach the containers, finds it
# with DOCKER_HOST=unix://DIR/docker.sock. No image can be pulled, so make one from local files, as
# examples/compose/image.sh does.
#
# Needs root, and these programs in PATH:
#   Debian:      docker.io iproute2 iptables tini; for Podman, also podman netavark aardvark-dns
#                and without root, uidmap slirp4netns
#   conda-forge: docker-compose, for compose files
# Inside, /run, /var/lib, /dev/shm and /etc/docker are private, so keep the programs elsewhere.
set -euo pipefail

. "$(dirname "$0")/private.sh"

# Joins the cgroups too, so that `down` finds the ones that the command creates.
inside() (
    join_cgroups
    unset DOCKER_HOST DOCKER_CONTEXT
    DOCKER_CONFIG=$dir/client enter --cgroup -- "$@"
)

configure() {
    local compose
    echo "$engine" >engine
    echo "nameserver 127.0.0.1" >resolv.conf
    mkdir -p client/cli-plugins
    if compose=$(command -v docker-compose); then
        ln -s "$compose" client/cli-plugins/
    fi
    cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
END
    cat >containers.conf <<END
[containers]
# Podman's own defaults can be higher than this process may set.
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=$(ulimit -Hu):$(ulimit -Hu)"]
[engine]
# There is no systemd in the namespaces.
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "/var/lib/containers/networks"
END
}

start_docker() {
    local options=(--containerd /run/containerd/containerd.sock)
    # Before version 25, the engine lowers its OOM score, which root may not do in a sandbox.
    if dockerd --help | grep -e --oom-score-adjust >/dev/null; then
        options+=(--oom-score-adjust 0)
    fi
    [ ! -d /etc/docker ] || mount -t tmpfs tmpfs /etc/docker
    start containerd --config containerd.toml
    start dockerd "${options[@]}"
}

start_podman() {
    export CONTAINERS_CONF=$dir/containers.conf
    start podman system service --time 0 unix:///run/docker.sock
    start run_health_checks
}

# Podman leaves that to systemd's timers.
run_health_checks() {
    while sleep 3; do
        podman ps --quiet --filter health=starting | xargs -r -n 1 podman healthcheck run || true
    done
}

start_rootless() {
    local home=/var/lib/nobody runtime=/run/nobody
    install -d -o nobody -m 700 "$home" "$runtime"
    grep -v network_config_dir containers.conf >"$home/containers.conf"
    echo nobody:100000:65536 >"$home/ids"
    mount --bind "$home/ids" /etc/subuid
    mount --bind "$home/ids" /etc/subgid
    # udev would have given the device this mode.
    mount -t tmpfs tmpfs /dev/net
    mknod -m 666 /dev/net/tun c 10 200
    # Without root, /proc can be mounted only if some mount of it has nothing covered.
    mkdir -m 700 /run/whole-proc
    mount -t proc proc /run/whole-proc
    # Otherwise Podman hides all of /var/lib from itself.
    mkdir /var/lib/cni
    ln -s "$runtime/podman.sock" /run/docker.sock
    HOME=$home XDG_RUNTIME_DIR=$runtime CONTAINERS_CONF=$home/containers.conf \
        start setpriv --reuid nobody --regid nogroup --clear-groups \
        env -C / podman system service --time 0 "unix://$runtime/podman.sock"
}

boot() {
    isolate
    mount -t tmpfs tmpfs /dev/shm
    "start_$(cat engine)"
    serve
}

# Leaves a trap that removes the engine.
start_engine() {
    case $engine in
        docker) require docker dockerd containerd runc iptables ;;
        podman) require docker podman runc iptables ;;
        rootless) require docker podman runc iptables newuidmap slirp4netns ;;
    esac
    dir=$(realpath "$(mktemp -u -t elenchus-test-engine-XXXXXX)")
    launch
    await inside docker info
    ln -s "/proc/$(init)/root/run/docker.sock" "$dir/"
    trap down EXIT
}

verb=${1:-}
shift || true
engine=docker
if [ "${1:-}" = --podman ] || [ "${1:-}" = --rootless ]; then
    engine=${1#--}
    shift
fi
case $verb:$# in
    up:0) start_engine; trap - EXIT; echo "$dir" ;;
    down:1 | boot:1) dir=$(realpath "$1"); "$verb" ;;
    run:0 | exec:[01]) die "the command is missing" ;;
    run:*) start_engine; inside "$@" ;;
    exec:*) dir=$(realpath "$1"); inside "${@:2}" ;;
    *) die "usage: run [ENGINE] COMMAND… | up [ENGINE] | exec DIR COMMAND… | down DIR" ;;
esac
