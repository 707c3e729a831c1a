"""A key-value store with a log and a snapshot. The variable BUG switches on a mistake.

Usage: store.py IP PORT DIRECTORY
"""

import json
import os
import sys
import threading
import zlib
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import TCPServer, ThreadingMixIn
from typing import BinaryIO

BUG = os.environ.get("BUG", "")
WRITES_PER_SNAPSHOT = 40


def sync_path(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


class Store:
    def __init__(self, log: BinaryIO) -> None:
        snapshot = Path("snapshot")
        self.values: dict[str, object] = json.loads(snapshot.read_bytes()) if snapshot.exists() else {}
        self.log = log
        self.writes = 0
        self.log.truncate(self.replay())
        # A killed process may have left both unsynced.
        os.fsync(self.log)
        sync_path(".")

    def replay(self) -> int:
        """Applies the intact records, and returns their length."""
        length = 0
        for line in Path("log").read_bytes().splitlines(keepends=True):
            checksum, _, record = line.partition(b" ")
            if checksum != b"%d" % zlib.crc32(record) and BUG != "no-checksum":
                break
            key, value = json.loads(record)
            self.values[key] = value
            self.writes += 1
            length += len(line)
        return length

    def put(self, key: str, value: object) -> None:
        record = json.dumps([key, value]).encode() + b"\n"
        self.log.write(b"%d %s" % (zlib.crc32(record), record))
        self.log.flush()
        try:
            os.fsync(self.log)
        except OSError:
            if BUG != "ignored-sync-error":
                raise
        self.values[key] = value
        self.writes += 1
        if self.writes % WRITES_PER_SNAPSHOT == 0:
            self.take_snapshot()

    def take_snapshot(self) -> None:
        if BUG == "early-truncation":
            self.log.truncate(0)
        Path("snapshot.new").write_text(json.dumps(self.values))
        if BUG != "no-file-sync":
            sync_path("snapshot.new")
        os.rename("snapshot.new", "snapshot")
        if BUG != "no-directory-sync":
            sync_path(".")
        self.log.truncate(0)
        os.fsync(self.log)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with LOCK:
            held = STORE.values.get(self.path)
            is_refused = request.get("from", held) != held
            try:
                if "to" in request and not is_refused:
                    STORE.put(self.path, request["to"])
            except OSError as error:
                print(error, flush=True)
                os._exit(1)
        body = json.dumps({"value": held}).encode()
        self.send_response_only(409 if is_refused else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingMixIn, TCPServer):
    allow_reuse_address = True
    request_queue_size = 128


os.chdir(sys.argv[3])
LOCK = threading.Lock()
with open("log", "ab") as log:
    STORE = Store(log)
    Server((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
