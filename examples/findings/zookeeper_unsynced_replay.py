"""Shows that a crash, and a power failure soon after the restart, leave a hole in a ZooKeeper server's log on ext4.

The server's disk is a loop device, and a copy of its image has what a power failure would leave. The control syncs the
log before the restart, which ZooKeeper omits.

Usage, as root: zookeeper_unsynced_replay.py CLASSPATH [control]

It needs strace, runs three servers on loopback, and exits with 1 if one does not start again or lacks a znode.
"""

import subprocess
import sys
import tempfile
import time
from pathlib import Path

from zookeeper_log_gap import EXISTS, Cluster, Session

VICTIM = 1


def shell(cluster: Cluster, script: str) -> None:
    subprocess.run(["sh", "-ec", script], cwd=cluster.directory, check=True)


def failure(cluster: Cluster) -> str | None:
    cluster.start(2, 3)
    cluster.start(VICTIM)
    session = Session(2)
    session.create("/first")
    time.sleep(1)
    shell(cluster, f"sync --file-system {VICTIM}")

    # The victim dies between writing a transaction and syncing it.
    kill_at_sync = ["strace", "-qf", "-o/dev/null", "-efdatasync", "-einject=fdatasync:error=EIO:signal=KILL"]
    with subprocess.Popen([*kill_at_sync, f"-p{cluster.running[VICTIM].pid}"]):
        time.sleep(2)
        session.create("/unsynced")
    cluster.kill(VICTIM)
    if sys.argv[2:] == ["control"]:
        shell(cluster, f"sync {VICTIM}/version-2/log.*")

    cluster.start(VICTIM)
    Session(VICTIM).create("/in-the-next-file")
    time.sleep(1)
    cluster.kill(VICTIM)
    shell(cluster, f"cp --sparse=always disk copy; umount {VICTIM}; mv copy disk; mount -o loop disk {VICTIM}")

    try:
        cluster.start(VICTIM)
    except TimeoutError:
        lines = (cluster.directory / f"{VICTIM}/output.log").read_text().splitlines()
        return "the server does not start: " + next(line for line in reversed(lines) if "Exception" in line)
    return None if Session(VICTIM).succeeds(EXISTS, "/unsynced", b"\0") else "the server lacks an acknowledged znode"


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(Path(directory))
        shell(cluster, f"truncate -s 400M disk; mkfs.ext4 -q -b 4096 disk; mkdir {VICTIM}; mount -o loop disk {VICTIM}")
        try:
            found = failure(cluster)
        finally:
            cluster.kill(*cluster.running)
            shell(cluster, f"umount {VICTIM}")
    print(found or "the server recovered")
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    main()
