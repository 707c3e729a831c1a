"""Reports the tests of unittest and of Django's runner, and the phases of a `TestCase` under any runner."""

from __future__ import annotations

import sys
from functools import wraps

from _elenchus_errors import describe, describe_text, note_phase
from _elenchus_events import suite

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from _elenchus_events import Fields

# unittest and pytest leave a module with this variable out of their tracebacks.
__unittest = True

_IMPORT_FAILURES = "_elenchus_import_failures"
# Whether the latest class or module fixture to raise an error skipped its tests.
_is_fixture_skipped = False


def observe_unittest(unittest: Any) -> None:
    _observe_phases(unittest.TestCase)
    around(unittest.TestProgram, "__init__", start_runner)
    around(unittest.TestCase, "__call__", run_test)
    around(unittest.TestSuite, "run", _run_selection)
    around(unittest.TestSuite, "_handleClassSetUp", _set_up_class)
    around(unittest.TestSuite, "_addClassOrModuleLevelException", _report_fixture_error)
    around(unittest.TestLoader, "_match_path", _may_have_selected_test)
    around(unittest.loader, "_make_failed_import_test", _keep_import_error)


def observe_async_case(module: Any) -> None:
    _observe_phases(module.IsolatedAsyncioTestCase)


def reports_phases(test_class: Any) -> bool:
    """Tells whether a class is sure to call the methods that `_observe_phases` wraps."""
    return getattr(getattr(test_class, "run", None), "__module__", None) in ("unittest.case", "unittest.async_case")


def around(owner: Any, name: str, wrapper: Callable[..., Any]) -> None:
    """Replaces a function by `wrapper`, which gets the original as its first argument."""
    original = getattr(owner, name)

    @wraps(original)
    def replacement(*arguments: Any, **keywords: Any) -> Any:
        return wrapper(original, *arguments, **keywords)

    setattr(owner, name, replacement)


def _observe_phases(test_class: type) -> None:
    around(test_class, "_callSetUp", lambda run, case: _run_phase("setup", run, case))
    around(test_class, "_callTestMethod", lambda run, case, method: _run_phase("call", run, case, method))


def _run_phase(phase: str, run: Callable[..., Any], case: object, *arguments: Any) -> Any:
    # A test may itself run tests.
    if type(case) is not suite.test_class:
        return run(case, *arguments)
    suite.enter(phase)
    try:
        result = run(case, *arguments)
    except BaseException as error:
        note_phase(error, phase)
        suite.enter("teardown")
        raise
    if phase == "call":
        suite.enter("teardown")
    return result


def _announce_runner() -> None:
    suite.start_runner("django" if "django.test.runner" in sys.modules else "unittest")


def start_runner(run: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
    _announce_runner()
    return run(*arguments, **keywords)


def _run_selection(run: Callable[..., Any], tests: Any, *arguments: Any, **keywords: Any) -> Any:
    if not suite.is_inside_test():
        _announce_runner()
        tests._tests = [test for test in tests._tests if _should_run(test)]
    return run(tests, *arguments, **keywords)


def _may_have_selected_test(matches: Callable[..., bool], loader: Any, name: str, path: str, pattern: str) -> bool:
    """Keeps discovery from importing the other files of tests."""
    if not matches(loader, name, path, pattern):
        return False
    if suite.selection is None or suite.is_inside_test():
        return True
    # A test's name ends with its module, its class and its method.
    files = {"".join(test.split(".")[-3:-2]) + ".py" for test in suite.selection}
    # A module that discovery does not find is imported by some other one.
    return name in files or not all(matches(loader, file, file, pattern) for file in files)


def _should_run(test: Any) -> bool:
    is_suite = not hasattr(test, "id")
    return is_suite or hasattr(test, _IMPORT_FAILURES) or suite.is_selected(test.id())


def run_test(run: Callable[..., Any], case: Any, result: Any = None, *arguments: Any, **keywords: Any) -> Any:
    if result is None or suite.is_inside_test():
        return run(case, result, *arguments, **keywords)
    if hasattr(case, _IMPORT_FAILURES):
        suite.crash(getattr(case, _IMPORT_FAILURES))
        return run(case, result, *arguments, **keywords)
    _announce_runner()
    observer = _Observer(result)
    suite.begin(case.id(), type(case))
    if not reports_phases(type(case)):
        suite.enter("call")
    try:
        returned = run(case, observer, *arguments, **keywords)
    except BaseException as error:
        observer.add_failure(error, suite.phase)
        raise
    finally:
        suite.end(observer.elenchus_failures, observer.elenchus_is_skipped)
    return result if returned is observer else returned


class _Observer:
    """Stands in for the runner's `TestResult` during one test, whatever class that has."""

    elenchus_result: Any
    elenchus_failures: list[Fields]
    elenchus_is_skipped: bool

    def __init__(self, result: Any) -> None:
        vars(self).update(elenchus_result=result, elenchus_failures=[], elenchus_is_skipped=False)

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        """Makes `isinstance` treat this as the runner's result."""
        return self.elenchus_result.__class__

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.elenchus_result, name, value)

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self.elenchus_result, name)
        if name not in ("addError", "addFailure", "addSubTest", "addSkip", "addExpectedFailure", "addUnexpectedSuccess"):
            return attribute

        def add(test: Any, *details: Any, **keywords: Any) -> Any:
            self._note(name, test, details[-1] if details else None)
            return attribute(test, *details, **keywords)

        return add

    def _note(self, method: str, test: Any, detail: Any) -> None:
        if method in ("addSkip", "addExpectedFailure"):
            # A skipped subtest does not skip its test.
            vars(self)["elenchus_is_skipped"] |= type(test) is suite.test_class
        elif method == "addUnexpectedSuccess":
            self.elenchus_failures.extend(describe_text("unexpected success", "call"))
        elif method != "addSubTest":
            self.add_failure(detail[1] if isinstance(detail, tuple) else detail, suite.phase)
        elif detail is not None:
            self.add_failure(detail[1], "call")

    def add_failure(self, error: Any, phase: str | None) -> None:
        self.elenchus_failures.extend(describe(error, phase) or describe_text("the test failed", phase))


def _report_fixture_error(
    run: Callable[..., Any], tests: Any, result: Any, error: BaseException, name: str, *rest: Any, **keywords: Any
) -> Any:
    global _is_fixture_skipped
    if not suite.is_inside_test():
        _is_fixture_skipped = isinstance(error, sys.modules["unittest"].SkipTest)
        if not _is_fixture_skipped:
            suite.crash(describe(error, "teardown" if name.startswith("tearDown") else "setup") or [])
    return run(tests, result, error, name, *rest, **keywords)


def _set_up_class(run: Callable[..., Any], tests: Any, case: Any, result: Any) -> None:
    """Reports a test that a fixture skips. unittest calls this for each test, but then omits such a test."""
    run(tests, case, result)
    is_omitted = getattr(type(case), "_classSetupFailed", False) or getattr(result, "_moduleSetUpFailed", False)
    if is_omitted and _is_fixture_skipped and not suite.is_inside_test():
        suite.begin(case.id(), None)
        suite.end([], is_skipped=True)


def _keep_import_error(run: Callable[..., Any], *arguments: Any) -> Any:
    """Keeps the error of a failed import, of which the test that unittest makes for it has only the text."""
    made = run(*arguments)
    error = sys.exc_info()[1]
    if error is not None:
        for case in made[0]:
            setattr(case, _IMPORT_FAILURES, describe(error, "setup") or [])
    return made
