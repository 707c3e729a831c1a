# Runs servers in private namespaces and cgroups, with no route to the outside. docker.sh, kubernetes.sh and slurm.sh
# source it. They set `$dir`, which holds the servers' state and logs, and define `configure`, which writes files there,
# and `boot`, which starts the servers inside.
# shellcheck shell=bash disable=SC2154

self=$(realpath "$0")

die() { echo "${self##*/}: $*" >&2; exit 1; }

require() {
    local program
    [ "$(id -u)" = 0 ] || die "this needs root"
    for program in "$@" ip nsenter pgrep tini unshare; do
        command -v "$program" >/dev/null || die "$program is not in PATH"
    done
}

# Marks the directories that `launch` has made. No other one is entered or deleted.
marker=made-by-elenchus-test-script

require_own_directory() {
    require
    [ -f "$dir/$marker" ] || die "$dir was not made by this script"
}

has_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# Repeats a command until it succeeds, for at most two minutes.
retry() {
    local end=$((SECONDS + 120))
    until ("$@") >"$dir/log/retry" 2>&1; do
        ((SECONDS < end)) || die "gave up on: $*: $(tail -n 3 "$dir/log/retry")"
        sleep 0.5
    done
}

# The same for a command that asks the servers, which will never answer once they have ended.
await() {
    retry succeeds_or_ended "$@"
    init >/dev/null || die "the servers have ended"
}

succeeds_or_ended() { ("$@") || ! init; }

# Prints the first process of the namespaces. The command line guards against a reused ID.
init() {
    local pid
    [ -s "$dir/pid" ] && pid=$(pgrep -P "$(cat "$dir/pid")") && grep -qzxF "$dir" "/proc/$pid/cmdline" && echo "$pid"
}

# Runs a command in the namespaces. Options of nsenter can precede it.
enter() {
    local pid
    require_own_directory
    pid=$(init) || die "nothing is running in $dir"
    nsenter -t "$pid" -m -n -p -u -i --wdns="$PWD" "$@"
}

# Moves this shell into new cgroups, which become the servers' cgroup root.
create_cgroups() {
    local name=elenchus-test-$BASHPID controllers path
    if has_cgroup_v2; then
        # Below a cgroup with processes, such as this shell's, it would have no controllers.
        create_cgroup "/sys/fs/cgroup/$name"
        mkdir "/sys/fs/cgroup/$name/servers"
        return
    fi
    while IFS=: read -r _ controllers path; do
        [ -z "$controllers" ] || create_cgroup "/sys/fs/cgroup/${controllers#name=}${path%/}/$name"
    done <<<"$(cat /proc/self/cgroup)"
}

create_cgroup() {
    local file
    mkdir "$1"
    echo "$1" >>"$dir/cgroups"
    for file in cpuset.cpus cpuset.mems; do
        has_cgroup_v2 || [ ! -e "$1/$file" ] || cat "$1/../$file" >"$1/$file"
    done
    echo "$BASHPID" >"$1/cgroup.procs"
}

# Moves this shell into the servers' cgroups.
join_cgroups() {
    local group leaf=""
    require_own_directory
    ! has_cgroup_v2 || leaf=/servers
    while read -r group; do echo "$BASHPID" >"$group$leaf/cgroup.procs"; done <"$dir/cgroups"
}

mount_cgroups_v1() {
    local controllers
    mount -t tmpfs tmpfs /sys/fs/cgroup
    for controllers in $(cut -d: -f2 /proc/self/cgroup); do
        mount --mkdir -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/${controllers#name=}"
    done
}

# Only a cgroup without processes can pass controllers on to containers. `launch` has moved them into a leaf.
mount_cgroups_v2() {
    local controllers controller
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    controllers=$(cat /sys/fs/cgroup/cgroup.controllers)
    for controller in $controllers; do
        echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control
    done
}

# Hides the machine's container engine and cgroups, and makes its kernel settings read-only.
isolate() {
    local version=v1
    ! has_cgroup_v2 || version=v2
    [ "$PPID" = 1 ] && [ -z "$(ip route)" ] || die "boot is only for use by up"
    cd "$dir" || exit
    mount -t tmpfs tmpfs /run
    mount --bind lib /var/lib
    mount --bind resolv.conf /etc/resolv.conf
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    umount -l /sys
    mount -t sysfs sysfs /sys
    mount -o remount,bind,ro /sys
    "mount_cgroups_$version"
    mount --make-rshared /
    hostname node
    ip link set lo up
}

# Starts a server in the background, with its own log.
start() { "$@" >"log/$1" 2>&1 & }

# Ends `boot`. Everything in the namespaces ends with any of the servers.
serve() {
    touch booted
    wait -n
}

# Creates the directory and the namespaces, and waits until `boot` has started the servers there. From here on, a
# failure removes everything again, until the caller resets the trap.
launch() {
    mkdir -m 700 "$dir"
    mkdir "$dir"/{lib,log}
    touch "$dir/cgroups" "$dir/$marker"
    trap 'tail -n 5 "$dir"/log/* >&2 || true; down' EXIT
    (cd "$dir" && configure)
    (
        create_cgroups
        leaf=/dev/null
        ! has_cgroup_v2 || leaf=$(cat "$dir/cgroups")/servers/cgroup.procs
        # A cgroup namespace has its root where it is created, so the move into the leaf comes after that.
        exec env -i PATH="$PATH" setsid unshare --cgroup sh -c 'echo $$ >"$0" && exec "$@"' "$leaf" \
            unshare --net --mount --uts --ipc --pid --kill-child --mount-proc tini -- "$self" boot "$dir"
    ) </dev/null >"$dir/log/boot" 2>&1 &
    echo $! >"$dir/pid"
    until [ -e "$dir/booted" ]; do
        kill -0 $! 2>/dev/null || die "the servers did not start"
        sleep 0.2
    done
}

# Ends whatever is still in one of the servers' cgroups, and removes it.
remove_cgroup() {
    local pid
    # A frozen process dies only once it has thawed.
    find "$1" -name freezer.state -exec sh -c 'echo THAWED >"$0"' {} \;
    # A process of another PID namespace is listed as 0, which `kill` would take for this script's own group.
    for pid in $(find "$1" -name cgroup.procs -exec grep -hvx 0 {} +); do kill -KILL "$pid" || true; done
    find "$1" -depth -type d -delete
}

down() {
    local pid group
    require_own_directory
    # A second Ctrl-C must not leave the rest behind.
    trap '' INT TERM HUP
    # All processes, mounts and network devices end with the first process. After an early interrupt, there is only
    # the job that would start it.
    for pid in $(init || true) $(jobs -p); do kill -KILL "$pid" 2>/dev/null || true; done
    disown -a
    # The freezer comes first, since a frozen process keeps all of its cgroups busy.
    while read -r group; do
        [[ $group == /sys/fs/cgroup/*elenchus-test-* ]] || die "$dir/cgroups lists $group, which this script did not make"
        [ ! -d "$group" ] || retry remove_cgroup "$group"
    done < <(grep /freezer/ "$dir/cgroups" || true; cat "$dir/cgroups")
    rm -rf --one-file-system "$dir"
}
