#!/usr/bin/env python3
"""Shows that a watch from "now" can deliver events that do not follow the revision in its creation response.

Usage: etcd_watch_before_start.py ETCD. It starts three members on loopback, and exits with 1 if a watch does so.
"""

import json
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, suppress

from etcd_lease_after_pause import DIRECT, HOSTS, call, start

KEY = "eA=="
WRITERS = 8
WATCHES_PER_STREAM = 20
STREAMS_MAX = 5000


def keep_writing() -> None:
    with suppress(OSError):
        while True:
            call(HOSTS[0], "kv/put", key=KEY)


def early_event() -> str | None:
    """Opens a stream of watches, and reads the first event of each."""
    requests = json.dumps({"create_request": {"key": KEY}}) * WATCHES_PER_STREAM
    created: dict[str, int] = {}
    fired: set[str] = set()
    with DIRECT.open(f"http://{HOSTS[0]}:23790/v3/watch", requests.encode(), timeout=15) as stream:
        while not fired or len(fired) < len(created):
            response = json.loads(stream.readline())["result"]
            watch = response.get("watch_id", "0")
            if response.get("created"):
                created[watch] = int(response["header"]["revision"])
                continue
            revision = int(response["events"][0]["kv"]["mod_revision"])
            if revision <= created[watch]:
                return f"a watch that was created at revision {created[watch]} delivered revision {revision}"
            fired.add(watch)
    return None


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        for host in HOSTS:
            member = stack.enter_context(start(sys.argv[1], host, directory))
            stack.callback(member.kill)
        time.sleep(8)
        for _ in range(WRITERS):
            threading.Thread(target=keep_writing, daemon=True).start()
        for number in range(1, STREAMS_MAX + 1):
            if found := early_event():
                sys.exit(f"stream {number}: {found}")
    print(f"no early event in {STREAMS_MAX} streams")


if __name__ == "__main__":
    main()
