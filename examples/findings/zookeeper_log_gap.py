"""Makes a ZooKeeper server lose acknowledged znodes after one pause and some restarts.

Usage: zookeeper_log_gap.py CLASSPATH

It runs three servers on loopback ports 22181 to 22383, and exits with 1 if a server lacks a znode.
"""

import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

SERVERS = [1, 2, 3]
CREATE = 1
EXISTS = 3
CLOSE_SESSION = -11
# More than the 500 transactions that a leader keeps in memory.
ZNODES = 700
SETTINGS = """
tickTime=2000
initLimit=10
syncLimit=5
admin.enableServer=false
clientPortAddress=127.0.0.1
"""


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def connect(server: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", 22180 + server), timeout=30)


class Session:
    def __init__(self, server: int) -> None:
        self.stream = connect(server).makefile("rwb")
        self.exchange(struct.pack(">iqiq", 0, 0, 40_000, 0) + sized(bytes(16)))

    def exchange(self, request: bytes) -> bytes:
        self.stream.write(sized(request))
        self.stream.flush()
        return self.stream.read(int.from_bytes(self.stream.read(4), "big"))

    def succeeds(self, operation: int, path: str, rest: bytes) -> bool:
        reply = self.exchange(struct.pack(">ii", 1, operation) + sized(path.encode()) + rest)
        (error,) = struct.unpack(">i", reply[12:16])
        return not error

    def create(self, path: str) -> None:
        open_to_all = struct.pack(">ii", 1, 31) + sized(b"world") + sized(b"anyone")
        if not self.succeeds(CREATE, path, sized(b"") + open_to_all + bytes(4)):
            raise RuntimeError(f"cannot create {path}")


def leads(server: int) -> bool:
    """Waits until the server serves requests."""
    for _ in range(300):
        with suppress(OSError), connect(server) as connection:
            connection.sendall(b"srvr")
            status = connection.makefile().read()
            if "Mode:" in status:
                return "Mode: leader" in status
        time.sleep(0.2)
    raise TimeoutError(f"server {server} does not serve requests")


class Cluster:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.running: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, *servers: int) -> None:
        peers = "".join(f"server.{peer}=127.0.0.1:{22280 + peer}:{22380 + peer}\n" for peer in SERVERS)
        main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        for server in servers:
            data = self.directory / str(server)
            data.mkdir(exist_ok=True)
            (data / "myid").write_text(str(server))
            (data / "zoo.cfg").write_text(f"{SETTINGS}{peers}dataDir={data}\nclientPort={22180 + server}\n")
            command = ["java", "-XX:TieredStopAtLevel=1", "-cp", sys.argv[1], main, str(data / "zoo.cfg")]
            with (data / "output.log").open("a") as log:
                self.running[server] = subprocess.Popen(command, stdout=log, stderr=log)
        for server in servers:
            leads(server)

    def kill(self, *servers: int) -> None:
        for server in servers:
            self.running[server].kill()
            self.running.pop(server).wait()


def lost_znodes(cluster: Cluster) -> int:
    cluster.start(*SERVERS)
    gapped = next(filter(leads, SERVERS))
    first = Session(gapped)
    first.create("/first")
    # Otherwise its expiry would be a transaction at an unknown time.
    first.exchange(struct.pack(">ii", 1, CLOSE_SESSION))
    time.sleep(1)

    # The others begin new log files, so the paused server will get a snapshot. Its log then lacks these znodes.
    cluster.running[gapped].send_signal(signal.SIGSTOP)
    others = [server for server in SERVERS if server != gapped]
    cluster.kill(*others)
    cluster.start(*others)
    victim, leader = sorted(others, key=leads)
    session = Session(leader)
    paths = [f"/znode-{number}" for number in range(ZNODES)]
    for path in paths:
        session.create(path)
    cluster.running[gapped].send_signal(signal.SIGCONT)
    while leads(gapped):
        time.sleep(0.2)

    # The victim misses one write, and catches up from the log that has the gap.
    cluster.kill(victim)
    session.create("/missed")
    cluster.kill(leader)
    cluster.start(victim)

    # A write makes the reads after it current.
    session = Session(victim)
    session.create("/last")
    return sum(not session.succeeds(EXISTS, path, b"\0") for path in paths)


def main() -> None:
    cluster = Cluster(Path(tempfile.mkdtemp(prefix="zookeeper-log-gap-")))
    print(f"the servers' data and logs are in {cluster.directory}")
    try:
        lost = lost_znodes(cluster)
    finally:
        cluster.kill(*cluster.running)
    print(f"a serving follower lacks {lost} of {ZNODES} acknowledged znodes")
    sys.exit(1 if lost else 0)


if __name__ == "__main__":
    main()
