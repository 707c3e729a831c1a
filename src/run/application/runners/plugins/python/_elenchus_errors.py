"""Describes errors, and watches them being raised to learn the causes that Python does not record.

Only descriptions are kept. An error would keep its frames alive, and so change when a connection is closed.
"""

from __future__ import annotations

import sys
from _thread import get_ident
from _weakref import ref
from errno import errorcode

from _elenchus_events import harmless, places, project_path, stack, suite

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import CodeType, FrameType
    from typing import Any

    from _elenchus_events import Fields

# Of the ids of `sys.monitoring`, 0 to 2 and 5 are reserved, and Hypothesis takes 3.
MONITORING_ID = 4

_MAX_CHAIN = 8
_MAX_MESSAGE = 1000
_MAX_TRACE_LINES = 40
_MAX_EARLIER_ERRORS = 32
# A shorter text could be part of another message by chance.
_MIN_QUOTE = 8
_MAX_NOTES = 4096
_SUCCESSES = range(200, 210)
_SERVER_ERRORS = range(500, 600)
# The HTTP clients and the test clients of web frameworks keep a response's status under one of these.
_STATUS_NAMES = ("status_code", "_status_code", "status")
_PLAIN_TYPES = (str, bytes, int, bool, float, type(None))
# Programs raise these all the time, for control flow.
_ROUTINE = (LookupError, AttributeError, StopIteration, StopAsyncIteration, BlockingIOError, ValueError, TypeError)

# For each thread whose last read found its socket closed: the functions that were reading.
# None stands for an event loop, which reads on behalf of functions that are not on the stack.
_readers: dict[int, set[CodeType] | None] = {}
# What the plugin knows about recent errors, by the `id` of their token. An entry keeps its token alive.
_notes: dict[int, tuple[object, Fields]] = {}


def _token(error: BaseException) -> object:
    """Returns an object that stands for `error`, but does not keep it alive."""
    try:
        # An object has only one reference without a callback.
        return ref(error)
    except TypeError:
        # Built-in errors allow no weak reference.
        return vars(error)


@harmless
def _note(error: BaseException, **facts: object) -> None:
    token = _token(error)
    _notes.setdefault(id(token), (token, {}))[1].update(facts)
    if len(_notes) > _MAX_NOTES:
        del _notes[next(iter(_notes))]


def _noted(error: BaseException) -> Fields:
    entry = _notes.get(id(_token(error)))
    return entry[1] if entry else {}


@harmless
def describe(error: BaseException, phase: str | None) -> list[Fields]:
    """Returns the failure that `error` stands for, or one for each member if it is a group."""
    phase = _noted(error).get("phase", phase)
    return [
        {"phase": phase, "frames": places(lines), "trace": _trace(member), "chain": _chain_with_quotes(member)}
        for member, lines in _members(error, [])
    ]


def describe_text(message: str, phase: str | None) -> list[Fields]:
    return [{"phase": phase, "frames": [], "chain": [{"types": [], "message": _plain(message)}]}]


def _group(error: BaseException) -> list[BaseException]:
    # Before Python 3.11, a package provides this class.
    is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)
    return list(getattr(error, "exceptions", ())) if is_group else []


def _members(
    error: BaseException, outer: list[tuple[FrameType, int]]
) -> Iterator[tuple[BaseException, list[tuple[FrameType, int]]]]:
    """Yields each error that is not a group, with its lines from the innermost to the outermost."""
    lines = list(outer)
    traceback = error.__traceback__
    while traceback is not None:
        lines.insert(0, (traceback.tb_frame, traceback.tb_lineno))
        traceback = traceback.tb_next
    members = _group(error)
    if not members:
        yield error, lines
    for member in members:
        yield from _members(member, lines)


@harmless
def _trace(error: BaseException) -> str:
    from traceback import format_exception

    # The runner's frames come first, and tell the user nothing.
    start = error.__traceback__
    while start is not None and not project_path(start.tb_frame.f_code.co_filename):
        start = start.tb_next
    parts = format_exception(type(error), error, start or error.__traceback__, chain=False)
    lines = "".join(part for part in parts if "/_elenchus_" not in part).splitlines()
    if len(lines) > _MAX_TRACE_LINES:
        half = _MAX_TRACE_LINES // 2
        lines = [*lines[:half], "  ...", *lines[1 - half :]]
    return "\n".join(_plain(line) for line in lines)


def _causes(error: BaseException) -> list[BaseException]:
    """Returns `error` and its causes, including those that `raise ... from None` hides."""
    found = [error]
    for effect in found:
        for cause in (effect.__cause__, *_group(effect), effect.__context__):
            if cause is not None and len(found) < _MAX_CHAIN and all(cause is not other for other in found):
                found.append(cause)
    return found


def _chain_with_quotes(error: BaseException) -> list[Fields]:
    causes = _causes(error)
    chain = [_link(cause) for cause in causes]
    chain[0]["http_status"] = _http_status(error)
    text = "\n".join(_text(cause) or "" for cause in causes)
    # Earlier errors were described in this way, which may give the same error another message.
    known = [_link(cause, _text_of_arguments) for cause in causes]
    for quote, links in reversed(suite.earlier_errors):
        if quote in text and links[0] not in known:
            chain += [link for link in links if link not in known]
            known += links
    if suite.test is not None:
        chain += [link for link in suite.thread_errors if link not in chain]
    return chain[:_MAX_CHAIN]


@harmless
def _http_status(error: BaseException) -> int | None:
    """Returns the HTTP status of 500 or more that a failed assertion is about."""
    # `pytest.fail` raises no `AssertionError`.
    if not isinstance(error, AssertionError) and type(error).__name__ != "Failed":
        return None
    scopes = _innermost_scopes(error)
    values = [member for scope in scopes for value in scope.values() for member in _members_or_self(value)]
    objects = [_attributes(value) or {} for value in values]
    statuses = _integers([owner.get(name) for owner in (*scopes, *objects) for name in _STATUS_NAMES])
    numbers = _integers(values)
    # Without a success beside it, 500 may be an amount.
    if any(number in _SUCCESSES for number in numbers):
        statuses += numbers
    return next((status for status in statuses if status in _SERVER_ERRORS and str(status) in str(error)), None)


def _innermost_scopes(error: BaseException) -> list[dict[str, object]]:
    """Returns the variables of the project's innermost frame, and of the frames that it called.

    They include what an assertion compared: unittest has it in arguments, and pytest in hidden variables.
    """
    from traceback import walk_tb

    scopes = []
    for frame, _ in reversed(list(walk_tb(error.__traceback__))):
        scopes.append(dict(frame.f_locals))
        if project_path(frame.f_code.co_filename):
            break
    return scopes


def _members_or_self(value: Any) -> list[object]:
    return list(value) if type(value) in (tuple, list, set) else [value]


@harmless
def _attributes(value: object) -> dict[str, object]:
    # `getattr` could run the user's code.
    return dict(object.__getattribute__(value, "__dict__"))


def _integers(values: list[Any]) -> list[int]:
    # `int` turns an `HTTPStatus` into its number.
    return [int(value) for value in values if issubclass(type(value), int)]


def _link(error: BaseException, read: Callable[[BaseException], str | None] | None = None) -> Fields:
    kinds = [kind for kind in type(error).__mro__ if kind not in (BaseException, object)] or [BaseException]
    return {
        "types": [f"{kind.__module__}.{kind.__qualname__}".removeprefix("builtins.") for kind in kinds],
        "message": _plain((read or _text)(error) or ""),
        "code": _code(error),
        "is_from_socket": _noted(error).get("is_from_socket"),
    }


@harmless
def _text(error: BaseException) -> str:
    return str(error)


@harmless
def _text_of_arguments(error: BaseException) -> str:
    """Approximates `str(error)` without the user's code, which could query a database or call a mock."""
    is_built_in = type(type(error).__str__) is type(BaseException.__str__)
    files = (error.filename, error.filename2) if isinstance(error, OSError) else ()
    if is_built_in and all(_is_plain(part) for part in (*error.args, *files)):
        return str(error)
    # A driver may wrap the error of its socket.
    parts = [_text_of_arguments(part) if issubclass(type(part), OSError) else part for part in error.args]
    return " ".join(part for part in parts if type(part) is str)


def _is_plain(value: object) -> bool:
    parts = (*value, *value.values()) if type(value) is dict else (value,)
    return all(type(part) in _PLAIN_TYPES for part in parts)


def _plain(text: str) -> str:
    if "\x1b" in text:
        from re import sub

        text = sub(r"\x1b\[[0-9;]*[A-Za-z]", "", text)
    return text[:_MAX_MESSAGE]


@harmless
def _code(error: BaseException) -> str | None:
    if isinstance(error, OSError) and error.errno and error.errno in errorcode and type(error).__module__ != "ssl":
        return errorcode[error.errno]
    if type(error).__module__ == "builtins":
        return None
    first = error.args[0] if error.args else None
    # pg8000 passes the fields of the server's message, and MySQL's drivers pass a number and a text.
    from_arguments = first.get("C") if isinstance(first, dict) else first if isinstance(first, int) else None
    candidates = (from_arguments, getattr(error, "sqlstate", None), getattr(error, "pgcode", None))
    return next((str(code) for code in candidates if code), None)


def watch_raised_errors() -> None:
    if sys.hexversion >= 0x030C0000 and sys.monitoring.get_tool(MONITORING_ID) is None:
        sys.monitoring.use_tool_id(MONITORING_ID, "elenchus")
        sys.monitoring.register_callback(MONITORING_ID, sys.monitoring.events.RAISE, _on_raise)
        sys.monitoring.set_events(MONITORING_ID, sys.monitoring.events.RAISE)
        _yield_id_on_request()


def _yield_id_on_request() -> None:
    """Stops monitoring if the program asks for the same id, which would otherwise be an error."""
    monitoring: Any = sys.monitoring
    claim = monitoring.use_tool_id

    def use_tool_id(tool_id: int, name: str, /) -> None:
        if tool_id == MONITORING_ID and monitoring.get_tool(tool_id) == "elenchus":
            monitoring.set_events(tool_id, 0)
            for event in (monitoring.events.RAISE, monitoring.events.CALL):
                monitoring.register_callback(tool_id, event, None)
            monitoring.free_tool_id(tool_id)
        claim(tool_id, name)

    monitoring.use_tool_id = use_tool_id


def _on_raise(code: CodeType, _offset: int, error: BaseException) -> None:
    """Runs for each frame that an error passes through."""
    if _readers:
        _attribute_to_closed_socket(code, error)
    if not issubclass(type(error), _ROUTINE) and project_path(code.co_filename):
        _remember(error)


@harmless
def _remember(error: BaseException) -> None:
    if not isinstance(error, Exception) or isinstance(error, AssertionError):
        return
    # The first line of the longest argument appears in both the `str` and the `repr` of an error.
    texts = [part for part in error.args if type(part) is str] or [_text_of_arguments(error) or ""]
    quote = max(texts, key=len).partition("\n")[0]
    entry = (quote, [_link(cause, _text_of_arguments) for cause in _causes(error)])
    if len(quote) >= _MIN_QUOTE and suite.earlier_errors[-1:] != [entry]:
        suite.earlier_errors.append(entry)
        del suite.earlier_errors[:-_MAX_EARLIER_ERRORS]


def note_phase(error: BaseException, phase: str) -> None:
    """Notes the phase of an error that the runner reports in a later phase."""
    _note(error, phase=phase)


@harmless
def note_thread_error(error: BaseException | None) -> None:
    """Notes the error that ended a thread, which may explain a later failure of the current test."""
    if isinstance(error, Exception) and suite.test is not None:
        links = [_link(cause) for cause in _causes(error)]
        suite.thread_errors += [link for link in links if link not in suite.thread_errors]
        del suite.thread_errors[_MAX_CHAIN:]


def note_socket_error(error: BaseException) -> None:
    _note(error, is_from_socket=True)


def note_socket_in_use() -> None:
    _readers.pop(get_ident(), None)


@harmless
def note_socket_closed() -> None:
    """Notes the functions whose next error is about this: a closed socket itself raises none."""
    readers: set[CodeType] = set()
    is_read_directly = True
    for frame in stack(sys._getframe()):
        module = frame.f_globals.get("__name__", "")
        if module == "asyncio.selector_events":
            _readers[get_ident()] = None
            return
        if project_path(frame.f_code.co_filename):
            # If a library did the reading and raised nothing, the end of the stream was expected.
            if is_read_directly:
                readers.add(frame.f_code)
            break
        readers.add(frame.f_code)
        is_read_directly &= module in ("socket", "ssl") or module.startswith("_elenchus_")
    _readers[get_ident()] = readers


@harmless
def _attribute_to_closed_socket(code: CodeType, error: BaseException) -> None:
    thread = get_ident()
    if thread not in _readers or not isinstance(error, Exception) or isinstance(error, (AssertionError, *_ROUTINE)):
        return
    readers = _readers[thread]
    is_from_reader = not project_path(code.co_filename) if readers is None else code in readers
    if is_from_reader:
        note_socket_error(error)
    # asyncio's `readline` catches its own error, and leaves it to the driver to raise one.
    if "/asyncio/streams.py" in code.co_filename:
        return
    # Once the project has seen another error, the read is over.
    if is_from_reader or project_path(code.co_filename):
        del _readers[thread]
