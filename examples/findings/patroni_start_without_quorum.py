#!/usr/bin/env python3
"""Shows that Patroni crashes if it starts while etcd has no quorum, although it waits for an etcd that is down.

Usage: patroni_start_without_quorum.py PATRONI ETCD. It starts three members of etcd on loopback, and exits with 1 if
Patroni crashes. Patroni never gets as far as PostgreSQL.
"""

import json
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from etcd_lease_after_pause import HOSTS, start

WAIT_SECONDS = 45


def last_words(patroni: str, directory: Path) -> str | None:
    """Starts Patroni with its default timeouts. Returns its last line, unless it keeps running."""
    configuration = {
        "scope": "test",
        "name": "a",
        "etcd3": {"hosts": [f"{host}:23790" for host in HOSTS]},
        "restapi": {"listen": f"{HOSTS[0]}:18008"},
        "postgresql": {"listen": f"{HOSTS[0]}:15432", "data_dir": str(directory / "postgres")},
        "watchdog": {"mode": "off"},
    }
    path = directory / "patroni.yml"
    path.write_text(json.dumps(configuration))
    try:
        ended = subprocess.run([patroni, path], capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        return None
    return ended.stderr.splitlines()[-1]


def main() -> None:
    patroni, etcd = sys.argv[1:]
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        print("control, without etcd:", last_words(patroni, Path(directory)) or "Patroni waits")

        members = [stack.enter_context(start(etcd, host, directory)) for host in HOSTS]
        for member in members:
            stack.callback(member.kill)
        time.sleep(8)
        for member in members[1:]:
            member.kill()
        error = last_words(patroni, Path(directory))
    print("with one member of three:", error or "Patroni waits")
    sys.exit(1 if error else 0)


if __name__ == "__main__":
    main()
