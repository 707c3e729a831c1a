#!/bin/bash
# A real one-node Slurm for tests, in private namespaces with no route to the outside.
#
#   dir=$(slurm.sh up [DIR])       start it; DIR must not exist yet
#   slurm.sh exec DIR COMMAND…     run a command beside it, with sbatch, squeue and scontrol set up
#   slurm.sh down DIR              stop everything and delete DIR
#
# Needs root, and these Debian packages: slurm-wlm munge iproute2 tini
set -euo pipefail

. "$(dirname "$0")/private.sh"

PATH=$PATH:/usr/sbin

inside() { SLURM_CONF=$dir/slurm.conf enter "$@"; }

# The node claims eight CPUs, so that four shards run at once on any machine. A requeued task waits for cred_expire.
configure() {
    mkdir spool state
    touch resolv.conf
    (umask 077 && head -c 128 /dev/urandom >munge.key)
    printf '127.0.0.1 localhost\n10.0.0.1 node\n' >hosts
    cat >slurm.conf <<END
ClusterName=test
SlurmctldHost=node
AuthInfo=cred_expire=10
StateSaveLocation="$dir/state"
SlurmdSpoolDir="$dir/spool"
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
    isolate
    export SLURM_CONF=$dir/slurm.conf
    mount --bind hosts /etc/hosts
    # Slurm resolves names with AI_ADDRCONFIG, which ignores loopback addresses.
    ip link add slurm type bridge
    ip address add 10.0.0.1/24 dev slurm
    ip link set slurm up
    mkdir /run/munge
    start munged --foreground --force --key-file "$dir/munge.key" --seed-file "$dir/munge.seed"
    retry munge --no-input
    start slurmctld -D
    start slurmd -D
    serve
}

is_idle() { [ "$(inside sinfo --noheader --format %T)" = idle ]; }

up() {
    require slurmctld slurmd sbatch munged
    launch
    await is_idle
    trap - EXIT
    echo "$dir"
}

case ${1:-}:$# in
    up:[12]) dir=$(realpath "${2:-$(mktemp -u)}"); up ;;
    down:2 | boot:2) dir=$(realpath "$2"); "$1" ;;
    exec:[12]) die "too few arguments" ;;
    exec:*) dir=$(realpath "$2"); inside "${@:3}" ;;
    *) die "usage: up [DIR] | exec DIR COMMAND… | down DIR" ;;
esac
