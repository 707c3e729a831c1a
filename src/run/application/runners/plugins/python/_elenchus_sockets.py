"""Observes Python's own sockets, which pure-Python drivers and asyncio use."""

from __future__ import annotations

from _socket import SO_TYPE, SOCK_STREAM, SOL_SOCKET
from functools import wraps

from _elenchus_errors import note_socket_closed, note_socket_error, note_socket_in_use
from _elenchus_events import harmless, suite

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


def observe_socket(module: Any) -> None:
    _observe(module.socket, sends=("send", "sendall", "sendmsg"), reads=("recv", "recv_into"))
    _wrap(module.socket, "connect", before=_before_connect)


def observe_ssl(module: Any) -> None:
    # Its other methods call these two.
    _observe(module.SSLSocket, sends=("send",), reads=("read",))


def _observe(kind: type, sends: tuple[str, ...], reads: tuple[str, ...]) -> None:
    for name in sends:
        _wrap(kind, name, before=_before_send)
    for name in reads:
        _wrap(kind, name, if_empty=note_socket_closed)


def _wrap(
    kind: type, name: str, before: Callable[[Any], None] | None = None, if_empty: Callable[[], None] | None = None
) -> None:
    original = getattr(kind, name)

    @wraps(original)
    def method(self: Any, /, *arguments: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        if before is not None:
            before(self)
        try:
            result = original(self, *arguments, **keywords)
        except OSError as error:
            note_socket_error(error)
            raise
        # A read of zero bytes is empty on an open socket too.
        if if_empty is not None and not result and arguments[:1] != (0,):
            if_empty()
        return result

    setattr(kind, name, method)


@harmless
def _before_send(connection: Any) -> None:
    note_socket_in_use()
    address = connection.getsockname()
    if isinstance(address, tuple) and connection.getsockopt(SOL_SOCKET, SO_TYPE) == SOCK_STREAM:
        suite.send(address[1])


def _before_connect(_connection: Any) -> None:
    note_socket_in_use()
