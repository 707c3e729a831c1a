"""The client that ../transcripts describes."""

from __future__ import annotations

import sys
import threading
from collections.abc import Sequence

import elenchus

CLOSED = threading.Event()
NEVER = threading.Event()


class Fixture(elenchus.Client):
    def __init__(self, node: elenchus.Node) -> None:
        if node.name == "down":
            raise ConnectionRefusedError
        if node.name == "stuck":
            NEVER.wait()
        self.node = node
        self.survives_info = node.name == "survivor"
        self.values: dict[str, str | None] = {}

    def close(self) -> None:
        CLOSED.set()

    def get(self, key: str) -> str | None:
        return self.values.get(key)

    def put(self, key: str, value: str) -> None:
        if key == "error":
            raise TimeoutError
        if key == "panic":
            sys.exit(1)
        if key == "failed":
            raise elenchus.Failed("not sent")
        if key == "refused":
            raise elenchus.Refused(b"7")
        if key == "print":
            print(value, end="", flush=True)
        if key == "stuck":
            NEVER.wait()
        if key == "closed":
            CLOSED.wait()
        self.values[key] = value

    def cas(self, key: str, expected: str | None, value: str) -> bool:
        if self.get(key) != expected:
            return False
        self.put(key, value)
        return True

    def txn(self, steps: Sequence[elenchus.Step]) -> list[str | None]:
        results = []
        for step in steps:
            if step.op == "put":
                self.values[step.key] = step.value
            results.append(self.get(step.key) if step.op == "get" else None)
        return results

    def lock(self, key: str, ttl: float, wait: float) -> int:
        return int((ttl - wait) * 1000)

    def leader(self) -> bool:
        return True

    @elenchus.handler
    def echo(self, request: elenchus.Request) -> object:
        return request.value

    @elenchus.handler
    def describe_node(self, request: elenchus.Request) -> object:
        request.answered_by = "n2"
        return [self.node.name, self.node.ip, self.node.port, self.node.process]

    @elenchus.handler
    def not_json(self, request: elenchus.Request) -> object:
        return float("nan")


print("starting", end="", flush=True)
elenchus.serve(Fixture)
