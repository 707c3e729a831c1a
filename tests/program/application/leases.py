"""A job queue behind HTTP, with leases. Usage: leases.py server IP LEASE_SECONDS | worker | test | hasty-test"""

import contextlib
import http.client
import http.server
import os
import sys
import threading
import time
import uuid

PORT = 7000
POLLS = 15
POLL_SECONDS = 0.2
# The time from which each unfinished job may be taken.
due = {}
done = set()
lock = threading.Lock()


def take(lease):
    for job, moment in due.items():
        if moment <= time.monotonic():
            due[job] = time.monotonic() + lease
            return job
    return ""


def answer(verb, job=""):
    if verb == "take":
        return take(float(sys.argv[3]))
    if verb == "put" and job not in done:
        due.setdefault(job, 0)
    elif verb == "finish":
        due.pop(job, None)
        done.add(job)
    return "done" if job in done else "open"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with lock:
            body = answer(*self.path.split("/")[1:]).encode()
        self.send_response(200 if body else 204)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def call(path):
    connection = http.client.HTTPConnection(os.environ["JOBS_URL"], timeout=1)
    connection.request("POST", path)
    response = connection.getresponse()
    if response.status in (429, 503):
        raise ConnectionRefusedError(response.reason)
    return response.read().decode()


def work():
    while True:
        with contextlib.suppress(OSError):
            if job := call("/take"):
                call(f"/finish/{job}")
        time.sleep(0.2)


def test(is_hasty):
    """It counts its polls, which a pause does not use up. A hasty one also has a deadline, and looks at that first."""
    job = uuid.uuid4().hex
    call(f"/put/{job}")
    deadline = time.monotonic() + POLLS * POLL_SECONDS
    for _ in range(POLLS):
        time.sleep(POLL_SECONDS)
        if is_hasty and time.monotonic() > deadline:
            break
        if call(f"/status/{job}") == "done":
            return
    raise AssertionError("the job was not done")


if sys.argv[1] == "server":
    # A test that is paused between connecting and sending must not block the worker's requests.
    http.server.ThreadingHTTPServer((sys.argv[2], PORT), Handler).serve_forever()
elif sys.argv[1] == "worker":
    work()
else:
    test(sys.argv[1] == "hasty-test")
