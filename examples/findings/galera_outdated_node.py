"""Shows, without Elenchus, that an outdated Galera node becomes primary and lacks acknowledged rows.

usage: python3 galera_outdated_node.py [--control]

It needs Debian's mariadb-server, galera-4 and rsync, a user other than root, and the loopback ports
from 23310 to 23333. With --control, the other nodes are not killed. The exit code is 1 if rows are lost.
"""
from __future__ import annotations

import argparse
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

ROWS = 100
PEERS = "127.0.0.1:23311,127.0.0.1:23321,127.0.0.1:23331"


class Node:
    def __init__(self, root: Path, number: int) -> None:
        self.directory = root / f"n{number}"
        self.port = 23300 + 10 * number
        self.directory.mkdir()
        self.options = ["--no-defaults", f"--datadir={self.directory}/db", f"--tmpdir={self.directory}"]
        install = ["mariadb-install-db", *self.options, "--auth-root-authentication-method=normal"]
        subprocess.run(install, check=True, capture_output=True)
        self.start("" if number == 1 else PEERS)

    def start(self, peers: str) -> None:
        group = f"127.0.0.1:{self.port + 1}"
        self.process = subprocess.Popen([
            "/usr/sbin/mariadbd", *self.options, "--bind-address=127.0.0.1", f"--port={self.port}",
            f"--socket={self.directory}/socket", f"--log-error={self.directory}/error.log", "--binlog-format=ROW",
            "--wsrep-on=ON", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so", "--wsrep-sync-wait=1",
            f"--wsrep-cluster-address=gcomm://{peers}", f"--wsrep-node-address={group}",
            f"--wsrep-provider-options=gmcast.listen_addr=tcp://{group}",
            f"--wsrep-sst-receive-address=127.0.0.1:{self.port + 3}",
        ], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def sql(self, statement: str) -> str:
        """Repeats a statement until the node accepts it."""
        client = ["mariadb", "--no-defaults", "-uroot", f"--socket={self.directory}/socket", "-Ne", statement]
        for _ in range(120):
            done = subprocess.run(client, capture_output=True, text=True, timeout=60, check=False)
            if done.returncode == 0:
                return done.stdout
            time.sleep(1)
        print(f"{self.directory.name} does not answer: {done.stderr}", file=sys.stderr)
        sys.exit(2)


def count_surviving_rows(outdated: Node, others: list[Node], is_control: bool) -> int:
    outdated.process.send_signal(signal.SIGSTOP)
    # The others evict it after 5 s.
    time.sleep(10)
    others[0].sql(f"REPLACE INTO test.t SELECT seq FROM test.seq_1_to_{ROWS}")
    killed = [] if is_control else others
    for node in killed:
        node.kill()
    outdated.process.send_signal(signal.SIGCONT)
    for node in killed:
        time.sleep(7)
        node.start(PEERS)
    # Gives the state transfers time to end.
    time.sleep(20)
    return int(outdated.sql("SELECT COUNT(*) FROM test.t"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--control", action="store_true")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as root, ExitStack() as running:
        nodes = []
        for number in (1, 2, 3):
            node = Node(Path(root), number)
            running.callback(node.kill)
            node.sql("CREATE TABLE IF NOT EXISTS test.t (id INT PRIMARY KEY)")
            nodes.append(node)
        rows = count_surviving_rows(nodes[0], nodes[1:], arguments.control)
    print(f"n1 returns {rows} of {ROWS} acknowledged rows")
    return int(rows != ROWS)


if __name__ == "__main__":
    sys.exit(main())
