"""The application under test. It keeps settings in etcd, through etcd's JSON gateway."""

import json
import os
from base64 import b64decode, b64encode
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection
from typing import Any

READ_SECONDS = 2
WRITE_SECONDS = 10


class Unavailable(Exception):
    """The node cannot answer now."""


class Settings:
    """A client of one node."""

    def __init__(self, address: str) -> None:
        self.address = address

    def put(self, name: str, value: str) -> None:
        """Changes a setting."""
        self._post("/v3/kv/put", {"key": _encode(name), "value": _encode(value)}, WRITE_SECONDS)

    def get(self, name: str) -> str | None:
        """Returns a setting, or `None` if it is not set or the node is unavailable."""
        # This is the defect: a node answers a serializable read from its own copy, which may be stale.
        is_serializable = os.environ.get("SERIALIZABLE_READS") == "1"
        try:
            reply = self._post("/v3/kv/range", {"key": _encode(name), "serializable": is_serializable}, READ_SECONDS)
        except Unavailable:
            return None
        if "kvs" not in reply:
            return None
        return b64decode(reply["kvs"][0]["value"]).decode()

    def _post(self, path: str, request: dict[str, object], timeout: float) -> Any:
        with closing(HTTPConnection(self.address, timeout=timeout)) as connection:
            try:
                connection.request("POST", path, json.dumps(request))
                response = connection.getresponse()
                body = response.read().decode()
            except TimeoutError as error:
                raise Unavailable(f"{self.address} did not answer within {timeout} s") from error
        if response.status == HTTPStatus.SERVICE_UNAVAILABLE:
            raise Unavailable(body)
        if response.status != HTTPStatus.OK:
            raise RuntimeError(f"etcd answered with status {response.status}: {body}")
        return json.loads(body)


def _encode(text: str) -> str:
    return b64encode(text.encode()).decode()
