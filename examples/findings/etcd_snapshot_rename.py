#!/usr/bin/env python3
"""Shows that an etcd member on ext4 silently loses writes if the power fails just after it has installed a snapshot.

The member's disk is a loop device. A copy of its image has what a power failure would leave, since it lacks what is
only in the file system's cache. The control first syncs the directory of the database, which etcd omits.

Usage, as root: etcd_snapshot_rename.py ETCD [control]. It needs etcd 3.6 or later, starts three members on loopback,
and exits with 1 if they differ.
"""

import base64
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from etcd_lease_after_pause import HOSTS, call, start

# A leader keeps 5,000 entries for a follower that is behind.
KEYS = 5500
ROUNDS_MAX = 3
# For this long after it has sent a snapshot, a leader keeps its whole log, and so would send no further one.
SNAPSHOT_HOLD_SECONDS = 30
WRITER, OTHER, VICTIM = HOSTS


def state(host: str) -> str:
    """A linearizable read, which waits for the member to start."""
    for _ in range(60):
        with suppress(OSError):
            reply = call(host, "kv/range", key="AA==", range_end="AA==", count_only=True)
            return f"{reply.get('count', 0)} keys at revision {reply['header']['revision']}"
        time.sleep(0.5)
    raise TimeoutError(f"{host} does not answer")


def put(number: int) -> int:
    key = base64.b64encode(str(number).encode()).decode()
    return int(call(WRITER, "kv/put", key=key)["header"]["revision"])


def write_and_compact() -> None:
    """The compaction frees pages. A database that has to grow would make ext4 commit its journal."""
    with ThreadPoolExecutor(32) as pool:
        revision = max(pool.map(put, range(KEYS)))
    call(WRITER, "kv/compaction", revision=revision, physical=True)
    time.sleep(1)


def crash(member: subprocess.Popen[bytes]) -> None:
    member.kill()
    member.wait()


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:

        def shell(script: str) -> None:
            subprocess.run(["sh", "-ec", script], cwd=directory, check=True)

        def own(member: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
            stack.callback(crash, member)
            return member

        shell(f"truncate -s 400M disk; mkfs.ext4 -q -b 4096 disk; mkdir {VICTIM}; mount -o loop disk {VICTIM}")
        stack.callback(shell, f"umount {VICTIM}")
        for host in WRITER, OTHER:
            own(start(sys.argv[1], host, directory))
        state(WRITER)
        victim = own(start(sys.argv[1], VICTIM, directory))
        state(VICTIM)
        for _ in range(30):
            put(0)
            time.sleep(0.1)

        for _ in range(ROUNDS_MAX):
            crash(victim)
            write_and_compact()
            victim = own(subprocess.Popen(victim.args, stderr=subprocess.PIPE))
            next(line for line in victim.stderr or [] if b"closed old backend" in line)
            crash(victim)
            if sys.argv[2:] == ["control"]:
                shell(f"sync {VICTIM}/member/snap")
            shell(f"cp --sparse=always disk copy; umount {VICTIM}; mv copy disk; mount -o loop disk {VICTIM}")
            victim = own(start(sys.argv[1], VICTIM, directory))
            if state(VICTIM) != state(WRITER):
                sys.exit(f"after the power failure, the member has {state(VICTIM)}, and the others {state(WRITER)}")
            time.sleep(SNAPSHOT_HOLD_SECONDS)
    print(f"the members agreed after {ROUNDS_MAX} power failures")


if __name__ == "__main__":
    main()
