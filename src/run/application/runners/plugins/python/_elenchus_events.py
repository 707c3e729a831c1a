"""Tracks the test that this process is running, and writes the events."""

from __future__ import annotations

import os
import sys

# Tests mock `json`, and importing it takes 10 ms.
from _json import encode_basestring_ascii
from os import O_APPEND, O_CREAT, O_WRONLY, environ

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from types import FrameType
    from typing import Any, ParamSpec, TypeVar

    Parameters = ParamSpec("Parameters")
    Result = TypeVar("Result")
    Fields = dict[str, Any]

_MAX_FRAMES = 12
_EVENTS = environ.get("ELENCHUS_TEST_EVENTS", "")
# Set during a test, so that a runner that the test starts knows that its tests are not the suite's.
_INSIDE_TEST = "ELENCHUS_INSIDE_TEST"

_PROJECT = environ.get("ELENCHUS_PROJECT") or "."
_ROOTS = [os.path.join(resolve(_PROJECT), "") for resolve in (os.path.abspath, os.path.realpath)]
# The interpreter, its scripts and this plugin may all be below the project's root.
_FOREIGN = tuple(
    os.path.join(directory, "")
    for directory in (os.path.dirname(os.__file__), os.path.join(sys.prefix, "bin"), os.path.dirname(__file__))
)
_paths: dict[str, str | None] = {}


class _Real:
    """Functions that tests mock. Globals would not do, because pyfakefs replaces those of every module."""

    open = os.open
    write = os.write
    close = os.close
    getpid = os.getpid
    normpath = os.path.normpath


def harmless(function: Callable[Parameters, Result]) -> Callable[Parameters, Result | None]:
    """Makes `function` return None if it fails, because the plugin must never change a test's result."""

    def guarded(*arguments: Parameters.args, **keywords: Parameters.kwargs) -> Result | None:
        try:
            return function(*arguments, **keywords)
        except Exception:  # noqa: BLE001
            return None

    return guarded


def project_path(filename: str) -> str | None:
    """Returns the path relative to the project's root, if the file is the project's own code."""
    if filename not in _paths:
        path = _Real.normpath(filename)
        is_installed = "/site-packages/" in path or "/dist-packages/" in path or path.startswith(_FOREIGN)
        roots = [] if is_installed else [root for root in _ROOTS if path.startswith(root)]
        _paths[filename] = path[len(roots[0]) :] if roots else None
    return _paths[filename]


def stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def places(lines: Iterable[tuple[FrameType, int]]) -> list[str]:
    found = ((project_path(frame.f_code.co_filename), line) for frame, line in lines)
    return [f"{path}:{line}" for path, line in found if path and line][:_MAX_FRAMES]


def _library(frame: FrameType) -> str | None:
    """Returns the innermost installed package in a stack, unless the project's own code is further in."""
    for caller in stack(frame):
        filename = caller.f_code.co_filename
        if project_path(filename):
            break
        if "-packages/" in filename:
            return filename.rpartition("-packages/")[2].partition("/")[0].removesuffix(".py")
    return None


def _encode(value: object) -> str:
    if isinstance(value, str):
        # A lone surrogate would make the line invalid for the reader.
        return encode_basestring_ascii(value.encode(errors="replace").decode())
    if isinstance(value, dict):
        return "{" + ",".join([f'"{key}":{_encode(item)}' for key, item in value.items() if item is not None]) + "}"
    if isinstance(value, list):
        return "[" + ",".join([_encode(item) for item in value]) + "]"
    return str(value).lower()


@harmless
def _emit(event: str, **fields: object) -> None:
    line = _encode({"event": event, "pid": _Real.getpid(), **fields}) + "\n"
    # A daemon closes all descriptors, so one that was kept open could come to mean another file.
    descriptor = _Real.open(_EVENTS, O_WRONLY | O_APPEND | O_CREAT, 0o600)
    try:
        _Real.write(descriptor, line.encode())
    finally:
        _Real.close(descriptor)


@harmless
def _read_selection() -> set[str]:
    with open(environ["ELENCHUS_TEST_SELECTION"], encoding="utf-8") as file:
        return set(file.read().split("\n")) - {""}


def end_if_only_preparing() -> None:
    """Ends the process if the hunt wants only what precedes the first test, for its snapshot."""
    if "ELENCHUS_ONLY_PREPARE" in environ:
        os._exit(0)


class Suite:
    """The state of this process's runner. A process runs one test at a time, with all its threads."""

    def __init__(self) -> None:
        self.runner: str | None = None
        self.test: str | None = None
        self.phase: str | None = None
        # The current test's class, if it is a `unittest.TestCase`.
        self.test_class: type | None = None
        # Descriptions of the errors that were raised during the current test, with the text that quotes each.
        self.earlier_errors: list[tuple[str, list[Fields]]] = []
        # Descriptions of the errors that ended a thread during the current test, and of their causes.
        self.thread_errors: list[Fields] = []
        self.is_child_of_test = _INSIDE_TEST in environ
        self.selection = _read_selection()
        self._not_begun = set(self.selection or ())
        self._last_send: object = None

    def is_inside_test(self) -> bool:
        return self.is_child_of_test or self.test is not None

    def is_selected(self, test: str) -> bool:
        return self.selection is None or test in self.selection

    def may_have_tests_left(self) -> bool:
        return self.selection is None or bool(self._not_begun)

    def start_runner(self, name: str) -> None:
        if self.runner is None and not self.is_inside_test():
            self.runner = name
            self.phase = "setup"
            _emit("runner", name=name)

    def begin(self, test: str, test_class: type | None) -> None:
        self.test = test
        self.test_class = test_class
        self.phase = None
        self._not_begun.discard(test)
        self.earlier_errors.clear()
        self.thread_errors.clear()
        environ[_INSIDE_TEST] = "1"
        self.enter("setup")

    def enter(self, phase: str) -> None:
        if phase == "call":
            end_if_only_preparing()
        if self.test is not None and phase != self.phase:
            self.phase = phase
            _emit("phase", test=self.test, phase=phase)

    def end(self, failures: list[Fields], is_skipped: bool) -> None:
        # A test that forks may return in the child too.
        if self.test is None:
            return
        outcome = "failed" if failures else "skipped" if is_skipped else "passed"
        _emit("end", test=self.test, outcome=outcome, failures=failures)
        self.test = None
        self.test_class = None
        self.phase = "setup"
        environ.pop(_INSIDE_TEST, None)

    def crash(self, failures: list[Fields]) -> None:
        # A test may expect its child to crash.
        if not self.is_child_of_test:
            _emit("crash", failures=failures)

    def send(self, port: int | None, native_library: str | None = None) -> None:
        # Finding a frame's line is slow, so this is done for the project's frames only.
        own = [frame for frame in stack(sys._getframe()) if project_path(frame.f_code.co_filename)]
        frames = places((frame, frame.f_lineno) for frame in own)
        library = native_library or _library(sys._getframe())
        send = (port, self.test, self.phase, frames, library)
        if send != self._last_send:
            _emit("send", port=port, test=self.test, phase=self.phase, frames=frames, library=library)
            self._last_send = send

    def leave_parent(self) -> None:
        """Forgets the test after a fork: a worker that a fixture starts outlives the fixture's phase."""
        self.is_child_of_test = self.is_inside_test()
        self.runner = None
        self.test = None
        self.test_class = None
        self.phase = None
        self._last_send = None


suite = Suite()
os.register_at_fork(after_in_child=suite.leave_parent)
