#!/usr/bin/env python3
"""Shows that a former leader of a NATS stream needs seconds for each entry that it could not commit.

Usage: nats_slow_rollback.py NATS_SERVER [ENTRIES]. It starts three servers on loopback, and exits with 1 if the former
leader is behind for over a minute. The control is 0 entries.
"""

import json
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from contextlib import ExitStack, suppress
from typing import Any

HOSTS = ["127.0.93.1", "127.0.93.2", "127.0.93.3"]
WAIT_SECONDS = 600
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def start(host: str, directory: str, stack: ExitStack) -> subprocess.Popen[bytes]:
    flags = {
        "name": host,
        "store_dir": f"{directory}/{host}",
        "addr": host,
        "port": 14222,
        "http_port": 18222,
        "cluster_name": "test",
        "cluster": f"nats://{host}:16222",
        "routes": ",".join(f"nats://{peer}:16222" for peer in HOSTS),
    }
    arguments = [f"--{name}={value}" for name, value in flags.items()]
    server = stack.enter_context(subprocess.Popen([sys.argv[1], "--jetstream", *arguments], stderr=subprocess.DEVNULL))
    stack.callback(server.kill)
    return server


def request(host: str, subject: str, body: str, seconds: float) -> Any:
    """Returns the reply, or None if there is none in time."""
    with suppress(OSError), socket.create_connection((host, 14222), timeout=5) as link, link.makefile() as lines:
        lines.readline()
        link.sendall(f"CONNECT {{}}\r\nSUB inbox 1\r\nPUB {subject} inbox {len(body)}\r\n{body}\r\n".encode())
        link.settimeout(seconds)
        return next((json.loads(line) for line in lines if line.startswith("{")), None)
    return None


def insist(host: str, subject: str, body: str) -> Any:
    for _ in range(60):
        reply = request(host, subject, body, 2)
        if reply and "error" not in reply:
            return reply
        time.sleep(0.5)
    raise TimeoutError(f"{host} did not accept {subject}")


def messages(host: str) -> int:
    with suppress(OSError), DIRECT.open(f"http://{host}:18222/jsz", timeout=5) as response:
        return int(json.load(response)["messages"])
    return 0


def main() -> None:
    entries = int(sys.argv[2]) if len(sys.argv) > 2 else 50
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        servers = {host: start(host, directory, stack) for host in HOSTS}
        stream = insist(HOSTS[0], "$JS.API.STREAM.CREATE.s", json.dumps({"name": "s", "num_replicas": 3}))
        leader = stream["cluster"]["leader"]
        followers = [host for host in HOSTS if host != leader]
        insist(leader, "s", "committed")
        time.sleep(2)

        for host in followers:
            servers[host].kill()
        for _ in range(entries):
            request(leader, "s", "uncommitted", 0.01)
        servers[leader].kill()

        time.sleep(1)
        for host in followers:
            start(host, directory, stack)
        last = max(insist(followers[0], "s", "committed")["seq"] for _ in range(entries + 100))

        start(leader, directory, stack)
        started = time.monotonic()
        while messages(leader) < last and time.monotonic() - started < WAIT_SECONDS:
            time.sleep(0.5)
        seconds = time.monotonic() - started
        print(f"after {seconds:.0f} s, the former leader has {messages(leader)} of {last} messages")
    sys.exit(1 if seconds > 60 else 0)


if __name__ == "__main__":
    main()
