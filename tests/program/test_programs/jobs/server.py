"""A job server whose worker starts only when the check first asks for the backlog.

usage: server.py IP PORT MODE
"""

import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

MODE = sys.argv[3]
pending: list[int] = []
effects: list[int] = []


def work() -> None:
    """Runs one job for each question, so that the backlog shrinks at the same pace on any machine."""
    if MODE == "endless":
        pending.append(max(pending) + 1)
    if not pending or MODE == "stalled" and len(pending) == 1:
        return
    job = pending.pop(0)
    runs = {1: 0, 2: 2}.get(job, 1) if MODE == "broken" else 1
    effects.extend([job] * runs)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path.startswith("/submit/"):
            pending.append(int(self.path.removeprefix("/submit/")))
        elif self.path == "/pending":
            work()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(effects if self.path == "/effects" else pending).encode())


HTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
