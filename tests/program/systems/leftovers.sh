#!/usr/bin/env bash
# Fails if a trial leaves anything behind. It must be the first process of new mount, IPC and PID namespaces.
# Usage: leftovers.sh PROGRAM SYSTEM USER_ID STORE
set -euo pipefail
[ $$ = 1 ] || exit 2
system=$2 user=$3

# The program and the store may be below the directories that are about to be hidden.
exec 3<"$1" 4<"$4"
temporary=(/tmp /var/tmp /dev/shm)
for directory in "${temporary[@]}"; do mount -t tmpfs -o mode=1777 tmpfs "$directory"; done
mkdir -m 777 /tmp/own /tmp/own/store /tmp/home
touch /tmp/own/elenchus
mount --no-canonicalize --bind /proc/self/fd/3 /tmp/own/elenchus
mount --no-canonicalize --bind /proc/self/fd/4 /tmp/own/store
exec 3<&- 4<&-
cd /tmp/own
unset TMPDIR
export HOME=/tmp/home
elenchus=(setpriv --reuid="$user" --regid="$user" --clear-groups /tmp/own/elenchus)

machine() {
    find "${temporary[@]}" -path /tmp/own -prune -o -print | sort
    cat /proc/sysvipc/* /proc/self/mountinfo
    pgrep -l . | grep -v ' \(bash\|diff\|pgrep\|grep\)$' || true
    # Cgroups are not private, but have the token of their trial in their names.
    for token in $(cat store/*/*/journal.jsonl 2>/dev/null | grep -o '"token":"[0-9a-f]\{8\}' | cut -d'"' -f4); do
        find /sys/fs/cgroup -type d -name "*$token*" 2>/dev/null || true
    done
}

# Every call of Consul creates this empty directory, even `consul version`.
mkdir /tmp/consul-test
before=$(machine)
expect_same() {
    for _ in {1..50}; do
        [ "$(machine)" != "$before" ] || return 0
        sleep 0.2
    done
    echo "left after $1:"
    diff <(echo "$before") <(machine)
    exit 1
}

# So short a trial may have checked too little.
"${elenchus[@]}" test --system "$system" --time-limit 1s --nemesis none || [ $? = 2 ]
expect_same "a trial"

"${elenchus[@]}" up --system "$system" >up.log &
until grep -qs 'The cluster is up' up.log; do
    kill -0 $!
    sleep 0.2
done
# In this namespace, that is every process of the trial at once, so none can clean up after the others.
kill -9 -1
wait || true
"${elenchus[@]}" heal
expect_same "kill -9 and heal"
