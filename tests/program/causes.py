"""A key-value store behind HTTP, with a log. Usage: causes.py IP LOG_FILE

The variable MODE can be `forgets`, a bug of its restart, or `slow`, which answers 503 to writes that still happen.
With `compacts` it rewrites its log now and then. With `unlinks` it also removes the old log too early.
"""

import http.server
import json
import os
import sys
import threading
from pathlib import Path

MODE = os.environ.get("MODE")
SLOW_INTERVAL = 3
COMPACTION_INTERVAL = 20
address = sys.argv[1]
log = Path(sys.argv[2])
lock = threading.Lock()


def load():
    """It reads the log for each request, so that two servers with one log would disturb each other."""
    return dict(json.loads(line) for line in log.read_text().splitlines())


def compact():
    new = log.with_suffix(".new")
    new.write_text("".join(json.dumps(entry) + "\n" for entry in load().items()))
    if MODE == "unlinks":
        log.unlink()
    new.replace(log)


class Handler(http.server.BaseHTTPRequestHandler):
    writes = 0

    def do_GET(self):
        with lock:
            value = load().get(self.path)
        self.answer(404 if value is None else 200, value)

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with lock:
            held = load().get(self.path)
            if request.get("from", held) != held:
                self.answer(409, held)
                return
            with log.open("a") as file:
                file.write(json.dumps([self.path, request["to"]]) + "\n")
            Handler.writes += 1
            if MODE in ("compacts", "unlinks") and Handler.writes % COMPACTION_INTERVAL == 0:
                compact()
            self.answer(503 if MODE == "slow" and Handler.writes % SLOW_INTERVAL == 0 else 200, None)

    def answer(self, status, value):
        body = json.dumps({"value": value}).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if MODE == "forgets" and log.exists():
    print(f"skipping {log.stat().st_size} bytes of the log", flush=True)
    log.unlink()
log.touch()
print("listening", flush=True)
http.server.ThreadingHTTPServer((address, 7000), Handler).serve_forever()
