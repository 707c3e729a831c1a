"""Adapts Django's runner and test cases: one process, and real commits in the selected tests.

pytest-django's `db` fixture uses the same `TestCase`.
"""

from __future__ import annotations

import os
import sys

from _elenchus_databases import are_renewed, reset
from _elenchus_events import suite
from _elenchus_unittest import around, run_test, start_runner

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# unittest and pytest leave a module with this variable out of their tracebacks.
__unittest = True


def observe_runner(module: Any) -> None:
    around(module.DiscoverRunner, "run_tests", start_runner)
    around(module.DiscoverRunner, "__init__", _in_one_process)


def observe_cases(module: Any) -> None:
    # Django loads fixtures and flushes the database around unittest's `__call__`.
    around(module.SimpleTestCase, "__call__", run_test)
    around(module.TransactionTestCase, "_fixture_teardown", _flush_if_needed)
    if "ELENCHUS_REAL_COMMITS" in os.environ:
        _RealCommits(module.TestCase)


def _in_one_process(run: Callable[..., None], runner: Any, /, *arguments: Any, **keywords: Any) -> None:
    """A fault finds its call by counting, so the calls must come in the same order in every run."""
    run(runner, *arguments, **keywords)
    if runner.parallel and not suite.is_inside_test():
        runner.parallel = 1


def _aliases(test_class: Any) -> list[str]:
    return list(test_class._databases_names(include_mirrors=False))


def _flush_if_needed(flush: Callable[..., None], case: Any) -> None:
    """A flush often takes longer than the test."""
    if suite.may_have_tests_left() or not are_renewed(_aliases(case)):
        flush(case)


class _RealCommits:
    """Leaves out the transactions around a `TestCase` and around each of its tests.

    Everything else happens in its usual order, which it would not if the database claimed to have no transactions.
    """

    def __init__(self, base: Any) -> None:
        self._enter_atomics = base._enter_atomics.__func__
        self._rollback_atomics = base._rollback_atomics.__func__
        # The class whose own data was removed with that of its latest test.
        self._emptied: type | None = None
        base._enter_atomics = classmethod(lambda test_class: self._enter(test_class))
        base._rollback_atomics = classmethod(lambda test_class, atomics: self._leave(test_class, atomics))

    def _enter(self, test_class: Any) -> Any:
        if not are_renewed(_aliases(test_class)):
            return self._enter_atomics(test_class)
        if self._emptied is test_class:
            _load_class_data(test_class)
        self._emptied = None
        return {}

    def _leave(self, test_class: Any, atomics: dict[str, Any]) -> None:
        if atomics:
            self._rollback_atomics(test_class, atomics)
        elif self._emptied is test_class:
            # The class ends, right after its last test.
            self._emptied = None
        elif suite.may_have_tests_left():
            reset(_aliases(test_class))
            self._emptied = test_class


def _load_class_data(test_class: Any) -> None:
    call_command = sys.modules["django.core.management"].call_command
    for alias in _aliases(test_class) if test_class.fixtures else []:
        call_command("loaddata", *test_class.fixtures, verbosity=0, database=alias)
    test_class.setUpTestData()
