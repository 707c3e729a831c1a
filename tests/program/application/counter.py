"""A counter behind HTTP, and its test. Usage: counter.py server IP | counter.py test MODE"""

import http.client
import http.server
import os
import sys
import time
import uuid
from pathlib import Path

PORT = 7000
orders = []


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        orders.append(self.path)
        self.send_response(204)
        self.end_headers()

    def do_PUT(self):
        is_taken = self.path in orders
        orders.extend([] if is_taken else [self.path])
        self.send_response(409 if is_taken else 201)
        self.end_headers()

    def do_GET(self):
        count = orders.count(self.path)
        self.send_response(200)
        self.send_header("Content-Length", "1")
        self.end_headers()
        self.wfile.write(str(count).encode())

    def log_message(self, *_):
        pass


def call(method, path):
    connection = http.client.HTTPConnection(os.environ["JOBS_URL"], timeout=1)
    connection.request(method, path)
    response = connection.getresponse()
    if response.status in (429, 503):
        raise ConnectionRefusedError(response.reason)
    return response.read()


def count_orders(path, mode):
    """In the mode `waits`, it asks until the server is back."""
    while True:
        try:
            return int(call("GET", path))
        except ConnectionError:
            if mode != "waits":
                raise
            time.sleep(0.1)


def is_ordered(path):
    """The bug is that an error counts as a no."""
    try:
        return call("GET", path) != b"0"
    except ConnectionError:
        return False


def test(mode):
    """In the mode `retries`, it sends an order twice. In `checks`, it first asks whether the order has arrived.

    In `shares`, it is correct but cannot run beside a copy.
    """
    path = f"/orders/{uuid.uuid4().hex}"
    if mode == "shares":
        Path("order").write_text(path)
        time.sleep(1)
        assert Path("order").read_text() == path, "another order"
    try:
        call("POST", path)
    except ConnectionError:
        if mode not in ("retries", "checks"):
            raise
        if mode == "retries" or not is_ordered(path):
            call("POST", path)
    count = count_orders(path, mode)
    assert count == 1, f"{count} orders"


part, argument = sys.argv[1:]
if part == "server":
    http.server.ThreadingHTTPServer((argument, PORT), Handler).serve_forever()
else:
    test(argument)
