"""A stand-in for your server: server.py IP PORT [--stale-list] [--double-reserve]. It books seats over HTTP."""

import itertools
import json
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

SEATS = 6
shows: dict[str, dict[int, tuple[int, str]]] = {}  # show -> id -> (guest, status)
ids = itertools.count(1001)
lock = threading.Lock()


def execute(op: str, show: str, argument: Any) -> object:
    seats = shows.setdefault(show, {})
    if op == "list":
        return [[id, *booking] for id, booking in seats.items()]
    if op == "reserve":
        if len(seats) == SEATS:
            return "sold-out"
        id = next(ids)
        seats[id] = (argument, "held")
        return id
    if argument not in seats:
        return "unknown"
    guest, status = seats[argument]
    if op == "cancel":
        del seats[argument]
        return "refunded" if status == "paid" else "cancelled"
    seats[argument] = (guest, "paid")
    return "already-paid" if status == "paid" else "paid"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        self.cache: dict[str, object] = {}
        with suppress(ConnectionError, json.JSONDecodeError):  # The client has hung up.
            super().handle()

    def do_POST(self) -> None:
        op, show, argument = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with lock:
            reply = execute(op, show, argument)
            if op == "reserve" and argument % 10 == 9 and "--double-reserve" in sys.argv:
                execute(op, show, argument)
        if op == "list" and "--stale-list" in sys.argv:
            reply = self.cache.setdefault(show, reply)
        body = json.dumps(reply).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
