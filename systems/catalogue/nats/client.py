"""A NATS JetStream client for Elenchus (docs/guides/clients.md). It needs no driver.

A log is a stream, and registers are keys in a key-value bucket. Every request goes to the client's
own server, which routes it. No write is sent twice.
"""
from __future__ import annotations

import argparse
import base64
import json
import os
import re
import socket
import ssl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from elenchus import Client, Failed, Node, Refused, Request, handler, serve

TIMEOUT = 2.0
# A read returns what it has after this many seconds.
PAGE_TIME = 0.25
REPLICAS_MAX = 5
NANOSECONDS = 10**9
NO_MESSAGE, NO_STREAM, WRONG_SEQUENCE = (10037,), (10059,), (10071, 10164)
DELETE = {"KV-Operation": "DEL"}


class ApiError(Exception):
    def __init__(self, code: int | None, description: str) -> None:
        super().__init__(f"{code} {description}")
        self.code = code


class Message(NamedTuple):
    subscription: str
    reply: str
    status: str
    headers: dict[str, str]
    body: bytes


def parse_headers(data: bytes) -> tuple[str, dict[str, str]]:
    """Returns the status, as in `NATS/1.0 404 No Messages`, and the fields."""
    first, *lines = data.decode(errors="replace").split("\r\n")
    return first.partition(" ")[2], dict(line.split(": ", 1) for line in lines if ": " in line)


def decode(body: bytes) -> Any:
    try:
        value = json.loads(body)
        if type(value) in (int, str):
            return value
    except ValueError:
        pass
    return body.decode(errors="replace")


def escape(key: str) -> str:
    """Maps distinct keys to distinct names that suit a stream, a bucket and a subject."""
    return re.sub(rb"[^A-Za-z0-9-]", lambda match: b"_%02x" % match[0][0], key.encode()).decode()


class Connection:
    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        host = host.strip("[]")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        info = json.loads(self.read_line().partition(" ")[2])
        if ARGS.tls:
            self.socket = tls_context().wrap_socket(self.socket, server_hostname=host)
            self.input = self.socket.makefile("rb")
        elif info.get("tls_required"):
            raise ConnectionError("the server requires TLS")
        self.server: str = info["server_name"]
        self.inbox, self.requests = "_INBOX." + os.urandom(11).hex(), 0
        options = {"verbose": False, "headers": True, "no_responders": True, **LOGIN}
        self.socket.sendall(f"CONNECT {json.dumps(options)}\r\nPING\r\n".encode())
        while self.read_line() != "PONG":
            pass

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def read_line(self) -> str:
        line = self.input.readline().decode(errors="replace")
        if not line.endswith("\n") or line.startswith("-ERR"):
            raise ConnectionError(line.strip() or "the server closed the connection")
        if line.startswith("PING"):
            self.socket.sendall(b"PONG\r\n")
        return line.strip()

    def send(self, subject: str, body: bytes, headers: dict[str, str] | None = None) -> None:
        """Publishes a request. Its own subscription keeps late replies to earlier ones apart."""
        self.requests += 1
        number, reply = self.requests, f"{self.inbox}.{self.requests}"
        command = f"UNSUB {number - 1}\r\nSUB {reply} {number}\r\n"
        if headers:
            head = "NATS/1.0\r\n" + "".join(f"{name}: {text}\r\n" for name, text in headers.items()) + "\r\n"
            command += f"HPUB {subject} {reply} {len(head)} {len(head) + len(body)}\r\n{head}"
        else:
            command += f"PUB {subject} {reply} {len(body)}\r\n"
        self.socket.sendall(command.encode() + body + b"\r\n")

    def receive(self) -> Message:
        """Returns the next reply to the latest request."""
        while True:
            kind, *fields = self.read_line().split()
            if kind not in ("MSG", "HMSG"):
                continue
            size = int(fields.pop())
            head = int(fields.pop()) if kind == "HMSG" else 0
            data = self.input.read(size + 2)
            if len(data) < size + 2:
                raise ConnectionError("the server closed the connection")
            message = Message(fields[1], "".join(fields[2:]), *parse_headers(data[:head]), data[head:size])
            if message.subscription == str(self.requests):
                if message.status == "503":
                    raise Failed("no responders")
                return message

    def request(self, subject: str, body: bytes, headers: dict[str, str] | None = None) -> dict[str, Any]:
        self.send(subject, body, headers)
        reply: dict[str, Any] = json.loads(self.receive().body)
        if "error" in reply:
            raise ApiError(reply["error"].get("err_code"), reply["error"].get("description"))
        return reply

    def api(self, subject: str, **fields: Any) -> dict[str, Any]:
        return self.request(f"$JS.API.{subject}", json.dumps(fields).encode() if fields else b"")

    def ensure_stream(self, name: str, subject: str, **config: Any) -> None:
        try:
            self.api(f"STREAM.INFO.{name}")
        except ApiError as error:
            if error.code not in NO_STREAM:
                raise
            self.api(f"STREAM.CREATE.{name}", name=name, subjects=[subject], storage="file",
                     num_replicas=ARGS.replicas, **config)

    def get_from_leader(self, stream: str, **query: Any) -> tuple[int, dict[str, str], bytes] | None:
        """Returns the sequence number, headers and body of one message."""
        try:
            found = self.api(f"STREAM.MSG.GET.{stream}", **query)["message"]
        except ApiError as error:
            if error.code in NO_MESSAGE:
                return None
            raise
        head, body = (base64.b64decode(found.get(part, "")) for part in ("hdrs", "data"))
        return found["seq"], parse_headers(head)[1], body


class Log:
    """A stream with one subject, both named after the key."""

    def __init__(self, nats: Connection, key: str) -> None:
        self.nats, self.name = nats, escape(key)

    def create(self) -> None:
        self.nats.ensure_stream(self.name, self.name)

    def append(self, message: int) -> int:
        # The header keeps the message out of any other stream whose wildcard matches the subject.
        reply = self.nats.request(self.name, json.dumps(message).encode(), {"Nats-Expected-Stream": self.name})
        return int(reply["seq"])

    def read_leader(self, offset: int, limit: int) -> list[tuple[int, Any]]:
        page: list[tuple[int, Any]] = []
        deadline = time.monotonic() + PAGE_TIME
        while found := self.nats.get_from_leader(self.name, seq=offset, next_by_subj=self.name):
            page.append((found[0], decode(found[2])))
            offset = found[0] + 1
            if len(page) >= limit or time.monotonic() > deadline:
                break
        return page

    def local_consumer(self, offset: int) -> dict[str, Any]:
        """Creates a consumer on the client's own server, unless that has no replica.

        NATS cannot address a replica. But a consumer reads the copy on the server that it runs on,
        which is chosen at random. The servers remove the unused ones.
        """
        config = {"deliver_policy": "by_start_sequence", "opt_start_seq": offset, "ack_policy": "none",
                  "num_replicas": 1, "mem_storage": True, "inactive_threshold": 5 * NANOSECONDS}
        servers, deadline = set(), time.monotonic() + TIMEOUT
        while time.monotonic() < deadline:
            consumer = self.nats.api(f"CONSUMER.CREATE.{self.name}", stream_name=self.name, config=config)
            servers.add(consumer.get("cluster", {}).get("leader"))
            if self.nats.server in servers or ARGS.replicas in (1, len(servers - {None})):
                return consumer
        raise Failed("no consumer was placed on this server")

    def read_replica(self, consumer: dict[str, Any], offset: int, limit: int) -> list[tuple[int, Any]]:
        if not consumer["num_pending"]:
            return []
        name, page = f"{self.name}.{consumer['name']}", []
        pull = {"batch": limit, "no_wait": True, "expires": int(PAGE_TIME * NANOSECONDS)}
        self.nats.send(f"$JS.API.CONSUMER.MSG.NEXT.{name}", json.dumps(pull).encode())
        for expected in range(1, limit + 1):
            message = self.nats.receive()
            if message.status:
                break
            # $JS.ACK.[DOMAIN.ACCOUNT.]STREAM.CONSUMER.ATTEMPT.SEQUENCE.DELIVERY.TIME.PENDING
            tokens = message.reply.split(".")
            sequence, delivery = map(int, tokens[5:7] if len(tokens) == 9 else tokens[7:9])
            if delivery != expected:
                raise Failed("a delivery was missed")
            # A replica that was behind `offset` starts at its own end.
            if sequence >= offset:
                page.append((sequence, decode(message.body)))
        if not page:
            # A pull also expires on a busy server. A consumer that has skipped damaged messages has
            # none pending.
            state = self.nats.api(f"CONSUMER.INFO.{name}")
            if state["num_pending"] or state["delivered"]["consumer_seq"]:
                raise Failed("the replica has more messages, but did not deliver them")
        return page


class Register:
    """A key in a bucket, which is named after the key's directory and so belongs to one trial."""

    def __init__(self, nats: Connection, key: str) -> None:
        directory, _, name = key.rpartition("/")
        bucket = escape(directory) or "elenchus"
        self.nats, self.stream, self.subject = nats, f"KV_{bucket}", f"$KV.{bucket}.{escape(name)}"
        if bucket not in BUCKETS:
            # The settings of NATS's own clients (ADR-8).
            nats.ensure_stream(self.stream, f"$KV.{bucket}.>", max_msgs_per_subject=1, discard="new",
                               allow_rollup_hdrs=True, deny_delete=True, allow_direct=True)
            BUCKETS.add(bucket)

    def entry(self) -> tuple[int, Any]:
        """Returns the key's revision and value."""
        if ARGS.direct_gets:
            self.nats.send(f"$JS.API.DIRECT.GET.{self.stream}.{self.subject}", b"")
            reply = self.nats.receive()
            if reply.status and not reply.status.startswith("404"):
                raise Failed(reply.status)
            found = None if reply.status else (int(reply.headers["Nats-Sequence"]), reply.headers, reply.body)
        else:
            found = self.nats.get_from_leader(self.stream, last_by_subj=self.subject)
        if not found:
            return 0, None
        revision, headers, body = found
        return revision, None if "KV-Operation" in headers else decode(body)

    def put(self, value: Any, condition: dict[str, str] | None = None) -> None:
        body, headers = (b"", DELETE) if value is None else (json.dumps(value).encode(), {})
        self.nats.request(self.subject, body, {**headers, **(condition or {})})

    def compare_and_set(self, expected: Any, new: Any) -> None:
        revision, value = self.entry()
        if value != expected:
            raise Refused(value)
        try:
            self.put(new, {"Nats-Expected-Last-Subject-Sequence": str(revision)})
        except ApiError as error:
            # The key has another revision, but may have the same value.
            if error.code in WRONG_SEQUENCE:
                raise Failed("the key changed after it was read") from error
            raise


class Nats(Client):
    def __init__(self, node: Node) -> None:
        self.name = node.name
        self.address = node.address
        self.connection: Connection | None = Connection(self.address)

    def close(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None

    @contextmanager
    def connected(self, is_read: bool = False) -> Iterator[Connection]:
        try:
            self.connection = self.connection or Connection(self.address)
            yield self.connection
        except (ApiError, OSError) as error:
            is_certain = is_read or not self.connection
            if isinstance(error, OSError):
                self.close()
            if is_certain:
                raise Failed(error) from error
            raise

    @contextmanager
    def log(self, request: Request, is_read: bool = False) -> Iterator[Log]:
        with self.connected(is_read) as nats:
            try:
                yield Log(nats, request.key)
            except ApiError as error:
                if error.code in NO_STREAM:
                    raise Refused("not-found") from error
                raise

    def get(self, key: str) -> Any:
        with self.connected(is_read=True) as nats:
            return Register(nats, key).entry()[1]

    def put(self, key: str, value: str | None) -> None:
        with self.connected() as nats:
            Register(nats, key).put(value)

    def cas(self, key: str, expected: str | None, value: str) -> bool:
        with self.connected() as nats:
            Register(nats, key).compare_and_set(expected, value)
        return True

    def delete(self, key: str) -> None:
        self.put(key, None)

    @handler
    def create_log(self, request: Request) -> None:
        with self.log(request) as log:
            log.create()

    @handler
    def append_message(self, request: Request) -> int:
        with self.log(request) as log:
            return log.append(request.value)

    @handler
    def read_log(self, request: Request) -> list[tuple[int, Any]]:
        offset = max(request.value["offset"], 1)
        limit = request.value["limit"]
        with self.log(request, is_read=True) as log:
            if not request.value["local"]:
                return log.read_leader(offset, limit)
            consumer = log.local_consumer(offset)
            if consumer.get("cluster", {}).get("leader") == log.nats.server:
                request.answered_by = self.name
            return log.read_replica(consumer, offset, limit)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--replicas", type=int, default=3, help=f"of each stream; at most {REPLICAS_MAX} are used")
    parser.add_argument("--direct-gets", action="store_true", help="read keys from any replica, not the leader")
    for key in ("user", "password-env", "tls", "tls-ca", "tls-cert", "tls-key"):
        parser.add_argument(f"--{key}", help="added by Elenchus, from [cluster.client]")
    args = parser.parse_args()
    if args.user and not args.password_env:
        parser.error("a user needs a password")
    args.replicas = min(args.replicas, REPLICAS_MAX)
    return args


def login_options() -> dict[str, str]:
    """A password without a user is a token."""
    if not ARGS.password_env:
        return {}
    secret = os.environ[ARGS.password_env]
    return {"user": ARGS.user, "pass": secret} if ARGS.user else {"auth_token": secret}


def tls_context() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=ARGS.tls_ca)
    if ARGS.tls == "require":
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if ARGS.tls_cert:
        context.load_cert_chain(ARGS.tls_cert, ARGS.tls_key)
    return context


ARGS = parse_arguments()
LOGIN = login_options()
BUCKETS: set[str] = set()
serve(Nats)
