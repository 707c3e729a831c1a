#!/usr/bin/env python3
"""Shows that an etcd leader which resumes from a pause revokes a lease that its successor has just renewed.

Usage: etcd_lease_after_pause.py ETCD. It starts three members on loopback, and exits with 1 if a lease ends early.
"""

import json
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from contextlib import ExitStack
from typing import Any

HOSTS = ["127.0.92.1", "127.0.92.2", "127.0.92.3"]
TTL_SECONDS = 4
PAUSES_MAX = 40
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def start(program: str, host: str, directory: str) -> subprocess.Popen[bytes]:
    flags = {
        "name": host,
        "data-dir": f"{directory}/{host}",
        "listen-client-urls": f"http://{host}:23790",
        "advertise-client-urls": f"http://{host}:23790",
        "listen-peer-urls": f"http://{host}:23800",
        "initial-advertise-peer-urls": f"http://{host}:23800",
        "initial-cluster": ",".join(f"{peer}=http://{peer}:23800" for peer in HOSTS),
    }
    arguments = [f"--{name}={value}" for name, value in flags.items()]
    return subprocess.Popen([program, *arguments], stderr=subprocess.DEVNULL)


def call(host: str, path: str, **request: object) -> Any:
    with DIRECT.open(f"http://{host}:23790/v3/{path}", json.dumps(request).encode(), timeout=15) as response:
        return json.load(response)


def leads(host: str) -> bool:
    status = call(host, "maintenance/status")
    return bool(status.get("leader") == status["header"]["member_id"])


def loses_lease(members: dict[str, subprocess.Popen[bytes]]) -> bool:
    leader = next(filter(leads, HOSTS))
    other = next(host for host in HOSTS if host != leader)
    lease = call(other, "lease/grant", TTL=TTL_SECONDS)["ID"]

    members[leader].send_signal(signal.SIGSTOP)
    time.sleep(TTL_SECONDS + 0.2)
    renewed_at = time.monotonic()
    is_renewed = "TTL" in call(other, "lease/keepalive", ID=lease).get("result", {})
    members[leader].send_signal(signal.SIGCONT)

    time.sleep(1)
    is_gone: bool = call(other, "lease/timetolive", ID=lease).get("TTL") == "-1"
    return is_renewed and is_gone and time.monotonic() - renewed_at < TTL_SECONDS


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        members = {host: stack.enter_context(start(sys.argv[1], host, directory)) for host in HOSTS}
        for member in members.values():
            stack.callback(member.kill)
        time.sleep(6)
        for pause in range(1, PAUSES_MAX + 1):
            if loses_lease(members):
                sys.exit(f"pause {pause}: a lease of {TTL_SECONDS} s was gone a second after its renewal")
    print(f"no lease ended early in {PAUSES_MAX} pauses")


if __name__ == "__main__":
    main()
