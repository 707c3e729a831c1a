"""Installs each part of the plugin when the process imports the module that the part observes.

Every Python process of a trial pays for this file, so it imports next to nothing.
"""

from __future__ import annotations

import sys
from _frozen_importlib_external import ExtensionFileLoader

from _elenchus_errors import describe, note_thread_error, watch_raised_errors
from _elenchus_events import harmless, suite

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from importlib.machinery import ModuleSpec
    from types import ModuleType, TracebackType
    from typing import Any

# For each module of interest: the plugin's module, and its function that takes the imported module.
_OBSERVERS = {
    "socket": ("_elenchus_sockets", "observe_socket"),
    "gevent.socket": ("_elenchus_sockets", "observe_socket"),
    "ssl": ("_elenchus_sockets", "observe_ssl"),
    # Without its binary package, psycopg 3 calls libpq through ctypes.
    "psycopg.pq.pq_ctypes": ("_elenchus_native", "observe_driver"),
    "threading": ("_elenchus_start", "observe_threading"),
    "unittest": ("_elenchus_unittest", "observe_unittest"),
    "unittest.async_case": ("_elenchus_unittest", "observe_async_case"),
    "django.test.testcases": ("_elenchus_django", "observe_cases"),
    "django.test.runner": ("_elenchus_django", "observe_runner"),
    "django.test.utils": ("_elenchus_databases", "observe_test_utils"),
    "_pytest.assertion.rewrite": ("_elenchus_bytecode", "observe_rewriter"),
    "_pytest.config": ("_elenchus_start", "add_pytest_plugin"),
}


@harmless
def start() -> None:
    for name in _OBSERVERS.keys() & sys.modules.keys():
        _observe(sys.modules[name], *_OBSERVERS[name])
    sys.meta_path.insert(0, _Finder())
    _watch_extensions()
    _watch_crashes()
    watch_raised_errors()


def add_pytest_plugin(config: Any) -> None:
    # A child process would inherit PYTEST_PLUGINS, and fail if it had another PYTHONPATH.
    config.default_plugins += ("_elenchus_pytest",)


def observe_threading(threading: Any) -> None:
    # pytest replaces `threading.excepthook`, so this wraps the function through which a thread calls it.
    make_invoker = threading._make_invoke_excepthook

    def make_observing_invoker() -> Callable[[object], None]:
        invoke = make_invoker()

        def observe_and_invoke(thread: object) -> None:
            note_thread_error(sys.exc_info()[1])
            invoke(thread)

        return observe_and_invoke

    threading._make_invoke_excepthook = make_observing_invoker


@harmless
def _observe(module: ModuleType, plugin: str, function: str) -> None:
    getattr(__import__(plugin), function)(module)


class _Finder:
    """Lets the other finders find a module of interest, and observes the module once it has run."""

    def __init__(self) -> None:
        # Other import hooks delegate in the same way, and would call this one again.
        self._searching: set[str] = set()

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name not in _OBSERVERS or name in self._searching:
            return None
        self._searching.add(name)
        try:
            for finder in sys.meta_path:
                spec = finder.find_spec(name, path, target) if hasattr(finder, "find_spec") else None
                if spec is not None:
                    _observe_after_loading(spec.loader, name)
                    return spec
            return None
        finally:
            self._searching.discard(name)


@harmless
def _observe_after_loading(loader: Any, name: str) -> None:
    execute = loader.exec_module

    def exec_module(module: ModuleType) -> None:
        execute(module)
        # Some loaders serve many modules.
        if module.__name__ == name:
            _observe(module, *_OBSERVERS[name])

    loader.exec_module = exec_module


def _watch_extensions() -> None:
    execute = ExtensionFileLoader.exec_module

    def exec_module(self: ExtensionFileLoader, module: ModuleType) -> None:
        execute(self, module)
        _observe_extension(module)

    ExtensionFileLoader.exec_module = exec_module  # type: ignore[method-assign]


@harmless
def _observe_extension(module: ModuleType) -> None:
    is_standard = "/lib-dynload/" in (module.__file__ or "")
    if not is_standard and any("conn" in name.lower() for name in vars(module)):
        _observe(module, "_elenchus_native", "observe_driver")


def _watch_crashes() -> None:
    print_error = sys.excepthook

    def excepthook(kind: type[BaseException], error: BaseException, traceback: TracebackType | None) -> None:
        # Elenchus itself interrupts workers when a trial ends.
        if not isinstance(error, KeyboardInterrupt):
            suite.crash(describe(error, suite.phase) or [])
        print_error(kind, error, traceback)

    sys.excepthook = excepthook
