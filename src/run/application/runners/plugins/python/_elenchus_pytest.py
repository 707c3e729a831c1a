"""Reports the tests of pytest.

The wrappers use `hookwrapper`, because `wrapper` needs a recent pluggy.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Any

import pytest
from _elenchus_errors import describe, describe_text
from _elenchus_events import end_if_only_preparing, suite
from _elenchus_unittest import reports_phases

if TYPE_CHECKING:
    from pathlib import Path

    from _elenchus_events import Fields

Wrapper = Generator[None, Any, None]


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    """Starts reporting. This is the first hook, so it precedes the calls of any `conftest.py`."""
    if not suite.is_inside_test():
        suite.start_runner("pytest")
        pluginmanager.register(_Reporter(), "elenchus-reporter")


def _report_crash(error: BaseException) -> None:
    is_wrapper = type(error).__name__ in ("CollectError", "ConftestImportFailure")
    cause = error.__cause__ if is_wrapper else None
    suite.crash(describe(cause or error, "setup") or [])


class _Reporter:
    def __init__(self) -> None:
        self._failures: list[Fields] = []
        self._is_skipped = False

    @pytest.hookimpl(hookwrapper=True)
    def pytest_load_initial_conftests(self, early_config: pytest.Config) -> Wrapper:
        # No other plugin prepares anything that a snapshot keeps.
        if not early_config.pluginmanager.hasplugin("django"):
            end_if_only_preparing()
        outcome = yield
        if outcome.excinfo is not None:
            _report_crash(outcome.excinfo[1])

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_cmdline_main(self, config: pytest.Config) -> Wrapper:
        """Turns pytest-xdist off. A fault finds its call by counting, so the calls must come in the same order."""
        if hasattr(config.option, "numprocesses"):
            vars(config.option).update(numprocesses=0, dist="no", distload=False, tx=[])
        yield

    if int(pytest.__version__.partition(".")[0]) >= 7:

        def pytest_ignore_collect(self, collection_path: Path, config: pytest.Config) -> bool | None:
            """Keeps pytest from importing the other files of tests. Every `conftest.py` is still loaded."""
            if suite.selection is None or collection_path.suffix != ".py" or collection_path.name == "__init__.py":
                return None
            files = {config.rootpath / test.partition("::")[0] for test in suite.selection}
            # The name of a test outside the root directory does not lead to its file.
            if collection_path in files or not all(file.is_file() for file in files):
                return None
            return True

    def pytest_exception_interact(self, call: pytest.CallInfo[Any]) -> None:
        if call.when == "collect" and call.excinfo is not None:
            _report_crash(call.excinfo.value)

    def pytest_internalerror(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        _report_crash(excinfo.value)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        deselected = [item for item in items if not suite.is_selected(item.nodeid)]
        if deselected:
            items[:] = [item for item in items if suite.is_selected(item.nodeid)]
            config.hook.pytest_deselected(items=deselected)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Wrapper:
        self._failures = []
        self._is_skipped = False
        # pytest-forked runs each test in a new process.
        suite.start_runner("pytest")
        suite.begin(item.nodeid, getattr(item, "cls", None))
        yield

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_call(self) -> Wrapper:
        # For pytest, the call of a `TestCase` includes its `setUp` and `tearDown`.
        if not reports_phases(suite.test_class):
            suite.enter("call")
        yield

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_teardown(self) -> Wrapper:
        suite.enter("teardown")
        yield

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[Any]) -> Wrapper:
        """Runs after each phase, and after each subtest."""
        outcome = yield
        if outcome.excinfo is not None:
            return
        report = outcome.get_result()
        if report.failed:
            # A failure may have no error, as when a test passes although it must fail.
            failures = describe(call.excinfo.value, suite.phase or call.when) if call.excinfo else None
            self._failures += failures or describe_text(str(report.longrepr), call.when)
        if call.when == "teardown":
            suite.end(self._failures, self._is_skipped)
        else:
            # The test's own report follows those of its subtests, and so replaces a subtest's skip.
            self._is_skipped = report.skipped
