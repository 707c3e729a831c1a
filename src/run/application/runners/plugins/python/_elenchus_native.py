"""Observes drivers whose sockets belong to a C library, such as psycopg and mysqlclient.

Python cannot see their writes, so any call that involves a connection or a cursor counts as a send. An
event too many is harmless, because the next one for its port replaces it. `sys.monitoring` shows each
call site once, and then only those that made such a call.
"""

from __future__ import annotations

import _socket
import sys
from types import BuiltinMethodType, MethodType, MethodWrapperType

from _elenchus_errors import MONITORING_ID
from _elenchus_events import harmless, suite

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, ModuleType
    from typing import Any

# With this flag, wrapping a descriptor leaves its blocking mode alone, whatever the default timeout is.
_SOCKET_TYPE = _socket.SOCK_STREAM | getattr(_socket, "SOCK_NONBLOCK", 0)

# The drivers' classes of connections and cursors, and their functions that connect, by `id`.
# Looking up an `id` runs none of the user's code.
_classes: dict[int, type] = {}
_connectors: dict[int, object] = {}


def observe_driver(module: ModuleType) -> None:
    if sys.hexversion < 0x030C0000 or sys.monitoring.get_tool(MONITORING_ID) != "elenchus":
        return
    for name, value in vars(module).items():
        name = name.lower()
        # An extension's namespace also holds what it has imported.
        is_own = callable(value) and _package(getattr(value, "__module__", None)) in _packages(module)
        if is_own and isinstance(value, type) and name.endswith(("conn", "connection", "cursor")):
            _classes[id(value)] = value
        elif is_own and name.lstrip("_") == "connect":
            _connectors[id(value)] = value
    if _classes or _connectors:
        events = sys.monitoring.events
        sys.monitoring.register_callback(MONITORING_ID, events.CALL, _on_call)
        sys.monitoring.set_events(MONITORING_ID, events.RAISE | events.CALL)


def _package(module_name: object) -> str:
    return str(module_name).partition(".")[0]


def _packages(module: ModuleType) -> tuple[str, str]:
    # The classes of `MySQLdb._mysql` claim to be in `_mysql`.
    return _package(module.__name__), module.__name__.rpartition(".")[2]


def _on_call(_code: CodeType, _offset: int, function: Any, first_argument: object) -> object:
    kind = type(function)
    is_bound = kind is MethodType or kind is BuiltinMethodType or kind is MethodWrapperType
    receiver = function.__self__ if is_bound else first_argument
    if id(function) in _connectors or id(receiver) in _classes:
        _report(None, function if id(function) in _connectors else receiver)
        return None
    for base in type(receiver).__mro__:
        if id(base) in _classes:
            _report(receiver, base)
            return None
    # The next test may call the real driver from here.
    if getattr(kind, "__module__", None) == "unittest.mock":
        return None
    return sys.monitoring.DISABLE


@harmless
def _report(receiver: Any, part_of_driver: object) -> None:
    library = _package(part_of_driver.__module__)
    connection = getattr(receiver, "connection", receiver)
    if hasattr(type(connection), "fileno"):
        suite.send(_local_port(connection.fileno()), library)
    elif hasattr(type(connection), "socket"):
        suite.send(_local_port(connection.socket), library)
    else:
        suite.send(None, library)


def _local_port(descriptor: int) -> int:
    """Fails unless the descriptor is an open TCP socket."""
    borrowed: Any = _socket.socket(_socket.AF_INET, _SOCKET_TYPE, 0, descriptor)
    try:
        _host, port, *_ = borrowed.getsockname()
    finally:
        borrowed.detach()
    if not isinstance(port, int):
        raise TypeError("not a TCP socket")
    return port
