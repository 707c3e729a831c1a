#!/bin/bash
# A real one-node Slurm for tests, in private namespaces with no route to the outside.
#
#   dir=$(slurm.sh up [DIR])       start it; DIR must not exist yet
#   slurm.sh exec DIR COMMAND…     run a command beside it, with sbatch, squeue and scontrol set up
#   slurm.sh down DIR              stop everything and delete DIR
#
# Needs root, and these Debian packages: slurm-wlm munge iproute2 tini
set -euo pipefail

self=$(realpath "$0")
PATH=$PATH:/usr/sbin

die() { echo "slurm.sh: $*" >&2; exit 1; }

retry() {
    local end=$((SECONDS + 60))
    until ("$@") >"$dir/log/retry" 2>&1; do
        ((SECONDS < end)) || die "gave up on: $*: $(tail -n 3 "$dir/log/retry")"
        sleep 0.5
    done
}

# Prints the cluster's first process. The command line guards against a reused ID.
init() {
    local pid
    pid=$(pgrep -P "$(cat "$dir/pid")") && grep -qzxF "$dir" "/proc/$pid/cmdline" && echo "$pid"
}

inside() {
    local pid
    pid=$(init) || die "no cluster is running in $dir"
    SLURM_CONF=$dir/slurm.conf nsenter -t "$pid" -m -n -p -u -i --wdns="$PWD" "$@"
}

# The node claims eight CPUs, so that four shards run at once on any machine. A requeued task waits for cred_expire.
configure() {
    (umask 077 && head -c 128 /dev/urandom >munge.key)
    printf '127.0.0.1 localhost\n10.0.0.1 node\n' >hosts
    cat >slurm.conf <<END
ClusterName=test
SlurmctldHost=node
AuthInfo=cred_expire=10
StateSaveLocation=$dir/state
SlurmdSpoolDir=$dir/spool
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
SchedulerParameters=sched_interval=2,batch_sched_delay=0
SlurmdParameters=config_overrides
MpiDefault=none
MailProg=/bin/true
NodeName=node CPUs=8 RealMemory=16384
PartitionName=test Nodes=node Default=YES
END
}

boot() {
    [ "$PPID" = 1 ] && [ -z "$(ip route)" ] || die "boot is only for use by up"
    start() { "$@" >"log/$1" 2>&1 & }
    cd "$dir"
    mount -t tmpfs tmpfs /run
    mount --bind hosts /etc/hosts
    hostname node
    ip link set lo up
    # Slurm resolves names with AI_ADDRCONFIG, which ignores loopback addresses.
    ip link add slurm type bridge
    ip address add 10.0.0.1/24 dev slurm
    ip link set slurm up
    mkdir /run/munge
    start munged --foreground --force --key-file "$dir/munge.key" --seed-file "$dir/munge.seed"
    retry munge --no-input
    start slurmctld -D
    start slurmd -D
    touch booted
    wait -n # the cluster ends with any of its servers
}

is_idle() { [ "$(inside sinfo --noheader --format %T)" = idle ]; }

up() {
    local program
    for program in slurmctld slurmd sbatch munged ip tini; do
        command -v "$program" >/dev/null || die "$program is not in PATH"
    done
    mkdir -m 700 "$dir"
    mkdir "$dir"/{log,spool,state}
    (cd "$dir" && configure)
    trap 'tail -n 5 "$dir"/log/* >&2 || true; down' EXIT
    env -i PATH="$PATH" SLURM_CONF="$dir/slurm.conf" setsid unshare --net --mount --uts --ipc --pid --kill-child \
        --mount-proc tini -- "$self" boot "$dir" </dev/null >"$dir/log/boot" 2>&1 &
    echo $! >"$dir/pid"
    until [ -e "$dir/booted" ]; do kill -0 $! && sleep 0.2 || die "the cluster did not start"; done
    retry is_idle
    trap - EXIT
    echo "$dir"
}

down() {
    local pid
    [ -e "$dir/slurm.conf" ] && [ -e "$dir/pid" ] || die "$dir was not made by this script"
    # All processes, mounts and network devices end with the first process.
    if pid=$(init); then
        kill -KILL "$pid"
        retry test ! -e "/proc/$pid"
    fi
    rm -rf --one-file-system "$dir"
}

case ${1:-}:$# in
    up:[12]) dir=$(realpath "${2:-$(mktemp -u)}"); up ;;
    down:2 | boot:2) dir=$(realpath "$2"); "$1" ;;
    exec:[12]) die "too few arguments" ;;
    exec:*) dir=$(realpath "$2"); inside "${@:3}" ;;
    *) die "usage: up [DIR] | exec DIR COMMAND… | down DIR" ;;
esac
