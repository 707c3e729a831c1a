"""A client for store.py. Replace the socket with your driver; elenchus.py lists the other methods."""

import socket

import elenchus


class StoreClient(elenchus.Client):
    def __init__(self, node: elenchus.Node) -> None:
        self.stream = socket.create_connection((node.ip, node.port), timeout=2).makefile("rwb")

    def close(self) -> None:
        self.stream.close()

    def get(self, key: str) -> str | None:
        return self.call("get", key) or None

    def put(self, key: str, value: str) -> None:
        self.call("put", key, value)

    def cas(self, key: str, expected: str | None, value: str) -> bool:
        return self.call("cas", key, value, expected or "") == (expected or "")

    def delete(self, key: str) -> None:
        self.call("put", key)

    def call(self, op: str, key: str, value: str = "", expected: str = "") -> str:
        self.stream.write(f"{op}\t{key}\t{value}\t{expected}\n".encode())
        self.stream.flush()
        reply = self.stream.readline().decode(errors="replace")  # Damaged data must reach the checker.
        if not reply.endswith("\n"):
            raise ConnectionError("the store hung up")
        return reply[:-1]


elenchus.serve(StoreClient)
