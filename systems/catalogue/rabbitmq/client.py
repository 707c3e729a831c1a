"""A RabbitMQ client for Elenchus (docs/guides/clients.md). It needs no driver.

It speaks AMQP 0-9-1 on one channel to its own node, and sends nothing twice.
"""
from __future__ import annotations

import argparse
import os
import socket
import ssl
import struct
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from elenchus import Client, Failed, Node, Refused, Request, handler, serve

TIMEOUT = 4.0
# A receive returns what it has after this many seconds.
BATCH_TIME = 0.5
# It subscribes if the queue has so many times what it wants, which other clients will hardly take first.
SURPLUS = 10
# RabbitMQ 4 drops a message after 20 deliveries by default, and 3 does not take -1 for "no limit".
DELIVERY_LIMIT = 10**9

METHOD_FRAME, HEADER_FRAME, BODY_FRAME = 1, 2, 3
# The class and number of each method. Where a method has a reply, its number is the next one.
Method = tuple[int, int]
START, START_OK, TUNE, TUNE_OK = (10, 10), (10, 11), (10, 30), (10, 31)
CONNECTION_OPEN, CONNECTION_CLOSE, CHANNEL_OPEN, CHANNEL_CLOSE = (10, 40), (10, 50), (20, 10), (20, 40)
DECLARE, QOS, PUBLISH, RETURN, CONFIRM_SELECT = (50, 10), (60, 10), (60, 40), (60, 50), (85, 10)
GET, GET_OK, GET_EMPTY, ACK, NACK = (60, 70), (60, 71), (60, 72), (60, 80), (60, 120)
CONSUME, CANCEL, DELIVER = (60, 20), (60, 30), (60, 60)


class Uncertain(Exception):
    """The request may have had an effect."""


class NotFound(Exception):
    """The server says that the queue does not exist."""


def short_string(text: str) -> bytes:
    return bytes([len(text.encode())]) + text.encode()


def long_string(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


def table(fields: dict[str, Any]) -> bytes:
    def encode(value: Any) -> bytes:
        if isinstance(value, dict):
            return b"F" + table(value)
        if isinstance(value, str):
            return b"S" + long_string(value.encode())
        return struct.pack(">c?", b"t", value) if isinstance(value, bool) else struct.pack(">ci", b"I", value)

    return long_string(b"".join(short_string(name) + encode(value) for name, value in fields.items()))


def frame(kind: int, payload: bytes, channel: int = 1) -> bytes:
    return struct.pack(">BH", kind, channel) + long_string(payload) + b"\xce"


def method_frame(method: Method, arguments: bytes) -> bytes:
    return frame(METHOD_FRAME, struct.pack(">HH", *method) + arguments, channel=int(method[0] != START[0]))


class Connection:
    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        host = host.strip("[]")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if ARGS.tls:
            self.socket = tls_context().wrap_socket(self.socket, server_hostname=host)
        self.input = self.socket.makefile("rb")
        self.published = 0
        # The delivery tags of each message that is neither acknowledged nor released.
        self.held: defaultdict[int | str, list[int]] = defaultdict(list)

        self.socket.sendall(b"AMQP\0\0\x09\x01")
        self.expect(START)
        properties = table({"product": "Elenchus", "capabilities": {"authentication_failure_close": True}})
        login = short_string("PLAIN") + long_string(f"\0{ARGS.user}\0{PASSWORD}".encode())
        self.socket.sendall(method_frame(START_OK, properties + login + short_string("en_US")))
        # No heartbeats: the program runs only while it has a request.
        self.socket.sendall(method_frame(TUNE_OK, self.expect(TUNE)[1][:6] + b"\0\0"))
        self.call(CONNECTION_OPEN, short_string(ARGS.database) + b"\0\0")
        self.call(CHANNEL_OPEN, b"\0")
        self.call(CONFIRM_SELECT, b"\0")

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def read(self, size: int) -> bytes:
        data = self.input.read(size)
        if len(data) < size:
            raise ConnectionError("the server closed the connection")
        return data

    def read_frame(self) -> bytes:
        kind, _, size = struct.unpack(">BHI", self.read(7))
        if kind not in (METHOD_FRAME, HEADER_FRAME, BODY_FRAME):
            raise ConnectionError("the server does not speak AMQP 0-9-1, or requires TLS")
        return self.read(size + 1)[:-1]

    def read_body(self) -> bytes:
        body, (size,) = b"", struct.unpack_from(">Q", self.read_frame(), 4)
        while len(body) < size:
            body += self.read_frame()
        return body

    def expect(self, *methods: Method) -> tuple[Method, bytes]:
        """Returns the next method and its arguments."""
        payload = self.read_frame()
        method, arguments = struct.unpack_from(">HH", payload), payload[4:]
        if method in methods:
            return method, arguments
        if method not in (CONNECTION_CLOSE, CHANNEL_CLOSE):
            raise ConnectionError(f"unexpected method {method}")
        reason = arguments[3:3 + arguments[2]].decode(errors="replace")
        # A queue that is merely unavailable has the same error code.
        raise NotFound if reason.startswith("NOT_FOUND - no queue") else ConnectionError(reason)

    def call(self, method: Method, arguments: bytes) -> bytes:
        self.socket.sendall(method_frame(method, arguments))
        return self.expect((method[0], method[1] + 1))[1]

    def declare(self, queue: str) -> None:
        options: dict[str, Any] = {"x-queue-type": "classic"} if ARGS.transient else {
            "x-queue-type": "quorum", "x-quorum-initial-group-size": ARGS.members, "x-delivery-limit": DELIVERY_LIMIT}
        durable = b"\x02"
        self.call(DECLARE, b"\0\0" + short_string(queue) + durable + table(options))

    def publish(self, queue: str, messages: list[int]) -> None:
        """Sends all messages through the default exchange, and then waits for their confirms."""
        mandatory, has_delivery_mode, mode = b"\x01", 0x1000, 1 if ARGS.transient else 2
        method = method_frame(PUBLISH, b"\0\0" + short_string("") + short_string(queue) + mandatory)
        frames = []
        for body in (str(message).encode() for message in messages):
            header = struct.pack(">HHQHB", PUBLISH[0], 0, len(body), has_delivery_mode, mode)
            frames += [method, frame(HEADER_FRAME, header), frame(BODY_FRAME, body)]
        pending = {self.published + 1 + index for index in range(len(messages))}
        self.published += len(messages)
        self.socket.sendall(b"".join(frames))
        returned, is_rejected = 0, False
        while pending:
            reply, arguments = self.expect(ACK, NACK, RETURN)
            if reply == RETURN:
                self.read_body()
                returned += 1
                continue
            tag, is_multiple = struct.unpack(">QB", arguments)
            pending = {other for other in pending if (other > tag if is_multiple & 1 else other != tag)}
            is_rejected |= reply == NACK
        if returned and returned == len(messages):
            raise NotFound
        # A message that got a nack may still be in a replica's log.
        if returned or is_rejected:
            raise Uncertain("a message was returned or got a nack")

    def read_delivery(self, tag: bytes) -> int | str:
        text = self.read_body().decode("ascii", errors="replace")
        message = int(text) if text.removeprefix("-").isdigit() else text
        self.held[message].append(int.from_bytes(tag, "big"))
        return message

    def consume(self, queue: str, count: int) -> list[int | str]:
        """Subscribes for exactly `count` messages, so that none is in flight when it cancels."""
        self.call(QOS, struct.pack(">IHB", 0, count, 0))
        consumer = self.call(CONSUME, b"\0\0" + short_string(queue) + b"\0\0" + table({}))
        messages = [self.read_delivery(self.expect(DELIVER)[1][len(consumer):][:8]) for _ in range(count)]
        self.call(CANCEL, consumer + b"\0")
        return messages

    def receive(self, queue: str, limit: int) -> list[int | str]:
        """Only basic.get reports an empty queue, but it takes a round of consensus for each message."""
        messages: list[int | str] = []
        deadline = time.monotonic() + BATCH_TIME
        while len(messages) < limit and not (messages and time.monotonic() > deadline):
            self.socket.sendall(method_frame(GET, b"\0\0" + short_string(queue) + b"\0"))
            reply, arguments = self.expect(GET_OK, GET_EMPTY)
            if reply == GET_EMPTY:
                break
            messages.append(self.read_delivery(arguments[:8]))
            wanted, waiting = limit - len(messages), int.from_bytes(arguments[-4:], "big")
            if wanted and waiting >= SURPLUS * wanted:
                messages += self.consume(queue, wanted)
        return messages

    def settle(self, messages: list[int | str], method: Method) -> None:
        tags = [self.held[message].pop(0) for message in messages if self.held.get(message)]
        if messages and not tags:
            raise Failed("not received on this connection")
        requeue = 2 if method == NACK else 0
        self.socket.sendall(b"".join(method_frame(method, struct.pack(">QB", tag, requeue)) for tag in tags))
        # Neither method has a reply. That of the next one shows that the channel has processed them.
        self.call(QOS, bytes(7))
        if len(tags) < len(messages):
            raise Uncertain("some were not received on this connection")


class RabbitMQ(Client):
    def __init__(self, node: Node) -> None:
        self.address = node.address
        self.connection: Connection | None = Connection(self.address)

    def close(self) -> None:
        """The server then requeues what the client held."""
        if self.connection:
            self.connection.close()
        self.connection = None

    @contextmanager
    def connected(self) -> Iterator[Connection]:
        try:
            self.connection = self.connection or Connection(self.address)
        except OSError as error:
            raise Failed(error) from error
        try:
            yield self.connection
        except NotFound:
            self.close()
            raise Refused("not-found") from None

    @handler
    def create_queue(self, request: Request) -> None:
        with self.connected() as broker:
            broker.declare(request.key)

    @handler
    def publish(self, request: Request) -> None:
        with self.connected() as broker:
            broker.publish(request.key, request.value)

    @handler
    def receive(self, request: Request) -> list[int | str]:
        with self.connected() as broker:
            return broker.receive(request.key, request.value)

    @handler
    def acknowledge(self, request: Request) -> None:
        with self.connected() as broker:
            broker.settle(request.value, ACK)

    @handler
    def release(self, request: Request) -> None:
        with self.connected() as broker:
            broker.settle(request.value, NACK)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--members", type=int, default=3, help="the number of nodes that hold a quorum queue")
    parser.add_argument("--transient", action="store_true", help="transient messages in a classic queue")
    parser.add_argument("--database", default="/", help="the virtual host")
    for key in ("user", "password-env", "tls", "tls-ca", "tls-cert", "tls-key"):
        parser.add_argument(f"--{key}", help="added by Elenchus, from [cluster.client]")
    args = parser.parse_args()
    if bool(args.user) != bool(args.password_env):
        parser.error("a login needs both a user and a password")
    args.user = args.user or "guest"
    return args


def tls_context() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=ARGS.tls_ca)
    if ARGS.tls == "require":
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if ARGS.tls_cert:
        context.load_cert_chain(ARGS.tls_cert, ARGS.tls_key)
    return context


ARGS = parse_arguments()
PASSWORD = os.environ[ARGS.password_env] if ARGS.password_env else "guest"
serve(RabbitMQ)
