"""Write an Elenchus client with your system's own driver.

Subclass `Client`, implement the requests that your system has, and pass the class to `serve`. Any
exception makes a request indeterminate, except `Failed` and `Refused`.
"""

from __future__ import annotations

import inspect
import json
import os
import queue
import re
import sys
import threading
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NoReturn, TypeVar

__all__ = ["Client", "Failed", "Node", "Refused", "Request", "Step", "handler", "serve"]


class Failed(Exception):
    """The request has had no effect, and never will. A timeout does not prove that."""


class Refused(Exception):
    """The store has refused the request because of its state. Pass the value that it found, if it says."""

    def __init__(self, found: object = True) -> None:
        super().__init__(found)
        self.found = found


@dataclass(frozen=True)
class Node:
    """The node that a client connects to. `addresses` has `host:port` for each port of the campaign."""

    name: str
    ip: str
    addresses: Mapping[str, str]
    process: int

    @property
    def address(self) -> str:
        """`host:port` of the port named `client`."""
        return self.addresses["client"]

    @property
    def port(self) -> int:
        """The number of that port."""
        return int(self.address.rpartition(":")[2])


@dataclass(frozen=True)
class Step:
    """A `get`, `put`, `cas`, `append` or `delete` in a transaction. `value` is what it writes."""

    op: str
    key: str
    value: str | None = None
    expected: str | None = None


@dataclass
class Request:
    """A request as JSON. Set `answered_by` to the node whose data you return, if you know it."""

    key: Any
    value: Any
    fields: Mapping[str, Any]
    answered_by: str | None = None


class Client:
    """One connection, which has its own thread. Values are text, and `None` stands for an absent key.

    Send each write once: turn off the driver's retries, unless it promises that they are safe.
    """

    survives_info = False
    """Whether to keep the client after an exception. Its driver must then never mix up replies."""

    def __init__(self, node: Node) -> None:
        """Connects to the node."""

    def close(self) -> None:
        """Disconnects, and stops background work such as renewing a lease."""

    def get(self, key: str, /) -> str | bytes | int | None:
        """Reads a key."""
        raise NotImplementedError

    def put(self, key: str, value: str, /) -> None:
        """Sets a key."""
        raise NotImplementedError

    def cas(self, key: str, expected: str | None, value: str, /) -> bool:
        """Sets a key if it has the expected value, and returns whether it had."""
        raise NotImplementedError

    def delete(self, key: str, /) -> None:
        """Removes a key."""
        raise NotImplementedError

    def append(self, key: str, text: str, /) -> None:
        """Adds text to the end of a key's value."""
        raise NotImplementedError

    def peek(self, key: str, /) -> str | bytes | int | None:
        """Reads this node's own copy of a key, even if it is stale."""
        raise NotImplementedError

    def txn(self, steps: Sequence[Step], /) -> Sequence[str | bytes | int | None]:
        """Executes all steps atomically, and returns one result for each. If a `cas` fails, raise `Refused`."""
        raise NotImplementedError

    def lock(self, key: str, ttl: float, wait: float, /) -> int | None:
        """Acquires a lock and keeps its lease alive. Times are in seconds. Returns the fencing token, if any."""
        raise NotImplementedError

    def unlock(self, key: str, /) -> None:
        """Releases the lock."""
        raise NotImplementedError

    def leader(self) -> bool:
        """Returns whether this node is the leader."""
        raise NotImplementedError

    def digest(self) -> str:
        """Returns the position and a hash of this node's own copy, such as `17 9f2c`."""
        raise NotImplementedError

    def members(self) -> Sequence[str]:
        """Returns the members that this node knows."""
        raise NotImplementedError


_Handler = TypeVar("_Handler", bound=Callable[[Any, Request], object])
_handlers: list[object] = []


def handler(method: _Handler) -> _Handler:
    """Marks a method that takes any other `Request` and returns JSON: `read_log` handles `read-log`."""
    _handlers.append(method)
    return method


def serve(client: type[Client]) -> NoReturn:
    """Serves requests until standard input ends. From now on, standard output goes to the log."""
    _Server(client).run()


def _text(value: object) -> str | None:
    if value is None or isinstance(value, str):
        return value
    return json.dumps(value)


def _stored(value: object) -> object:
    """Turns text back into the number that it was written as."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        value = bytes(value).decode(errors="replace")
    if isinstance(value, str) and re.fullmatch(r"0|-?[1-9][0-9]{0,18}", value) and -(2**63) <= int(value) < 2**63:
        return int(value)
    return value


def _step(fields: Mapping[str, Any]) -> Step:
    written = fields.get("to", fields.get("text", fields.get("value")))
    return Step(fields["op"], _text(fields.get("key")) or "", _text(written), _text(fields.get("from")))


def _finished(result: object) -> None:
    if inspect.isawaitable(result) or hasattr(result, "add_done_callback"):
        raise TypeError("the client returned a future: wait for its result")


def _swapped(result: object) -> None:
    if result is False:
        raise Refused
    if result is not True:
        raise TypeError(f"cas must return True or False, not {result!r}")


_STANDARD: dict[str, Callable[[Any, Step, Mapping[str, Any]], object]] = {
    "get": lambda client, step, _: _stored(client.get(step.key)),
    "put": lambda client, step, _: _finished(client.put(step.key, step.value)),
    "cas": lambda client, step, _: _swapped(client.cas(step.key, step.expected, step.value)),
    "delete": lambda client, step, _: _finished(client.delete(step.key)),
    "append": lambda client, step, _: _finished(client.append(step.key, step.value)),
    "peek": lambda client, step, _: _stored(client.peek(step.key)),
    "txn": lambda client, _, fields: list(map(_stored, client.txn(list(map(_step, fields["requests"]))))),
    "lock": lambda client, step, fields: client.lock(step.key, fields["ttl_ms"] / 1000, fields["wait_ms"] / 1000),
    "unlock": lambda client, step, _: _finished(client.unlock(step.key)),
    "leader": lambda client, *_: client.leader(),
    "digest": lambda client, *_: client.digest(),
    "members": lambda client, *_: list(client.members()),
}

# These are usually mistakes in the client, so the log gets their traceback.
_MISTAKES = (AttributeError, LookupError, NameError, TypeError)
_EXIT_SECONDS_MAX = 1.0


def _describe(error: BaseException) -> str:
    if isinstance(error, _MISTAKES):
        traceback.print_exc()
    return str(error) if isinstance(error, Failed) else f"{type(error).__name__}: {error}"


class _Server:
    """Reads the requests, and hands each to the thread of its connection."""

    def __init__(self, client: type[Client]) -> None:
        if not (inspect.isclass(client) and issubclass(client, Client)):
            raise TypeError("pass a subclass of elenchus.Client to serve")
        self.client = client
        methods = inspect.getmembers(client, callable)
        self.handlers = {name.replace("_", "-"): name for name, method in methods if method in _handlers}
        implemented = {name for name in _STANDARD if getattr(client, name) is not getattr(Client, name)}
        self.requests = implemented | self.handlers.keys()
        self.connections: dict[int, _Connection] = {}
        self.writing = threading.Lock()
        # Moving the descriptor also covers C libraries and subprocesses.
        self.output = os.fdopen(os.dup(1), "w")
        os.dup2(2, 1)
        sys.stdout.flush()
        sys.stdout = sys.stderr

    def write(self, line: str) -> None:
        with self.writing:
            self.output.write(line + "\n")
            self.output.flush()

    def respond(self, request: Mapping[str, Any], outcome: Mapping[str, object]) -> None:
        header = {"id": request["id"], "connection": request.get("connection", request["id"])}
        try:
            line = json.dumps({**header, **outcome}, allow_nan=False)
        except (TypeError, ValueError) as error:
            line = json.dumps({**header, "info": f"the result is not JSON: {error}"})
        self.write(line)

    def run(self) -> NoReturn:
        self.write("\n" + json.dumps({"multiplex": True, "requests": sorted(self.requests)}))
        for line in sys.stdin.buffer:
            try:
                self.dispatch(json.loads(line))
            except (LookupError, TypeError, ValueError):
                print(f"not a request: {line!r}")
        deadline = time.monotonic() + _EXIT_SECONDS_MAX
        for connection in self.connections.values():
            connection.inbox.put(None)
        for connection in self.connections.values():
            connection.join(deadline - time.monotonic())
        sys.stderr.flush()
        # A driver's exit handlers may wait for servers that do not answer.
        os._exit(0)

    def dispatch(self, request: dict[str, Any]) -> None:
        if request["op"] == "open":
            request["connection"] = request["id"]
            self.connections[request["id"]] = _Connection(self)
        connection = self.connections.get(request["connection"])
        if connection is None:
            self.respond(request, {"fail": "the connection is not open"})
        elif request["op"] == "close":
            del self.connections[request["connection"]]
            self.respond(request, {"ok": None})
            connection.inbox.put(None)
        else:
            connection.inbox.put(request)


class _Connection(threading.Thread):
    def __init__(self, server: _Server) -> None:
        super().__init__(daemon=True)
        self.server = server
        self.client: Client | None = None
        self.inbox: queue.SimpleQueue[dict[str, Any] | None] = queue.SimpleQueue()
        self.start()

    def run(self) -> None:
        while request := self.inbox.get():
            self.server.respond(request, self.outcome(request))
        try:
            if self.client is not None:
                self.client.close()
        except Exception as error:  # noqa: BLE001
            print(f"close: {_describe(error)}")

    def outcome(self, fields: dict[str, Any]) -> dict[str, object]:
        try:
            return self.execute(fields)
        except Refused as refusal:
            return {"refused": refusal.found if fields["op"] in self.server.handlers else _stored(refusal.found)}
        except BaseException as error:  # noqa: BLE001
            if isinstance(error, Failed) or self.client is None:
                return {"fail": _describe(error)}
            survives = {"survives": True} if self.client.survives_info else {}
            return {"info": _describe(error), **survives}

    def execute(self, fields: dict[str, Any]) -> dict[str, object]:
        op = fields["op"]
        if op == "open":
            self.client = self.server.client(Node(fields["node"], fields["ip"], fields["addresses"], fields["process"]))
            return {"ok": None}
        if self.client is None:
            raise Failed("the connection is not open")
        if op not in self.server.requests:
            raise Failed(f"the client does not implement `{op}`")
        if op not in self.server.handlers:
            return {"ok": _STANDARD[op](self.client, _step(fields), fields)}
        request = Request(fields.get("key"), fields.get("value"), fields)
        result = getattr(self.client, self.server.handlers[op])(request)
        return {"ok": result, "answered_by": request.answered_by} if request.answered_by else {"ok": result}
