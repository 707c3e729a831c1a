"""Gives each run of Django's tests a new test database, without migrating it again.

The first run migrates as usual. On PostgreSQL it then saves the result as a template, which later runs
copy. A hunt's snapshot has that template. Keeping the database itself would not do, because a run that
commits, or that a fault ends, leaves rows behind, and a flush also removes those of the migrations.

Only the trial's own servers are treated like this.
"""

from __future__ import annotations

import os
import socket
import sys
import zlib
from contextlib import contextmanager
from functools import partial

from _elenchus_events import end_if_only_preparing, harmless, suite
from _elenchus_unittest import around

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from typing import Any

# unittest and pytest leave a module with this variable out of their tracebacks.
__unittest = True

_SETUP_FLAG = os.environ.get("ELENCHUS_SETUP_FLAG")
# The databases that each run gets anew, by alias.
_renewed: dict[str, _Database] = {}


def observe_test_utils(utils: Any) -> None:
    if _SETUP_FLAG:
        around(utils, "setup_databases", _set_up_databases)


def are_renewed(aliases: Iterable[str]) -> bool:
    """Tells whether the next run gets these databases anew, so that this one need not clean them."""
    return all(alias in _renewed for alias in aliases)


def reset(aliases: Iterable[str]) -> None:
    """Removes what the tests so far have committed."""
    with _setting_up():
        for alias in aliases:
            _renewed[alias].reset()


@contextmanager
def _setting_up() -> Iterator[None]:
    """Tells the proxy that the calls meanwhile are set-up. They may be part of `--setup`, which goes on."""
    assert _SETUP_FLAG
    size_before = os.stat(_SETUP_FLAG).st_size
    os.truncate(_SETUP_FLAG, 1)
    try:
        yield
    finally:
        os.truncate(_SETUP_FLAG, size_before)


def _set_up_databases(run: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
    # A test may itself run tests.
    if suite.is_child_of_test or suite.phase not in (None, "setup"):
        return run(*arguments, **keywords)
    with _setting_up():
        for connection in sys.modules["django.db"].connections.all():
            creation = connection.creation
            creation.create_test_db = partial(_create, connection, creation.create_test_db)
        configuration = run(*arguments, **keywords)
        # The migrations of one database may write to another, so the templates come last.
        for alias, database in list(_renewed.items()):
            database.save_template()
            database.connection.ensure_connection()
            if keywords.get("keepdb") and not database.has_template:
                del _renewed[alias]
    end_if_only_preparing()
    return configuration


def _create(connection: Any, create: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
    # With `--keepdb`, workers may be connected to the test database, and only a template could bring its rows back.
    must_stay = keywords.get("keepdb") and ("ELENCHUS_HAS_WORKERS" in os.environ or connection.vendor != "postgresql")
    if arguments or must_stay or not _is_of_trial(connection):
        return create(*arguments, **keywords)
    database = _renewed[connection.alias] = _Database(connection)
    # Dropping it makes the server write a checkpoint, and the next run replaces it anyway.
    connection.creation._destroy_test_db = lambda *_arguments, **_keywords: None
    if not database.has_template:
        return create(**{**keywords, "autoclobber": True})
    database.copy_template()
    with _without_migrations():
        return create(**{**keywords, "keepdb": True})


@harmless
def _is_of_trial(connection: Any) -> bool:
    """Tells by the connection's peer, since Elenchus may have redirected the address in the settings."""
    if connection.vendor not in ("postgresql", "mysql"):
        return False
    with connection._nodb_cursor() as cursor:
        driver = cursor.db.connection
        # PyMySQL has no `fileno`.
        descriptor = getattr(driver, "_sock", driver).fileno()
        with socket.socket(fileno=os.dup(descriptor)) as duplicate:
            host, port, *_ = duplicate.getpeername()
    addresses = [address for name, address in os.environ.items() if name.startswith("ELENCHUS_")]
    return f"{host.removeprefix('::ffff:')}:{port}" in addresses


@contextmanager
def _without_migrations() -> Iterator[None]:
    """Even with nothing to apply, `migrate` loads all migrations, which takes longer than most tests."""
    management: Any = sys.modules["django.core.management"]
    call_command = management.call_command

    def call_others(name: Any, /, *arguments: Any, **keywords: Any) -> Any:
        return None if name == "migrate" else call_command(name, *arguments, **keywords)

    management.call_command = call_others
    try:
        yield
    finally:
        management.call_command = call_command


class _Database:
    """A test database on one of the trial's servers."""

    def __init__(self, connection: Any) -> None:
        self.connection = connection
        self._name = connection.creation._get_test_db_name()
        # One command may test several projects or settings with the same database name.
        settings = sys.modules["django.conf"].settings
        schema = (self._name, os.getcwd(), sys.prefix, settings.SETTINGS_MODULE, list(settings.INSTALLED_APPS))
        self._template = f"elenchus_template_{zlib.crc32(repr(schema).encode()):08x}"
        self.has_template = connection.vendor == "postgresql" and self._finds(
            "SELECT 1 FROM pg_database WHERE datname = %s", self._template
        )

    @harmless
    def save_template(self) -> None:
        if self.has_template or self.connection.vendor != "postgresql":
            return
        # A copy lacks the settings of `ALTER DATABASE`.
        with_settings = "SELECT 1 FROM pg_db_role_setting JOIN pg_database ON oid = setdatabase WHERE datname = %s"
        if not self._finds(with_settings, self._name):
            self._disconnect()
            with self.connection._nodb_cursor() as cursor:
                self._copy(cursor, self._name, self._template)
            self.has_template = True

    def copy_template(self) -> None:
        self._disconnect()
        with self.connection._nodb_cursor() as cursor:
            # A fault may have left a session of an earlier run behind.
            force = " WITH (FORCE)" if cursor.db.pg_version >= 130000 else ""
            cursor.execute(f"DROP DATABASE IF EXISTS {self.connection.ops.quote_name(self._name)}{force}")
            self._copy(cursor, self._template, self._name)

    def reset(self) -> None:
        if self.has_template:
            self.copy_template()
        else:
            flush = partial(sys.modules["django.core.management"].call_command, "flush")
            flush(verbosity=0, interactive=False, database=self.connection.alias, reset_sequences=False)
        self.connection.ensure_connection()

    def _copy(self, cursor: Any, source: str, target: str) -> None:
        quoted = self.connection.ops.quote_name
        cursor.execute(f"CREATE DATABASE {quoted(target)} TEMPLATE {quoted(source)}")

    def _finds(self, query: str, name: str) -> bool:
        with self.connection._nodb_cursor() as cursor:
            cursor.execute(query, [name])
            return cursor.fetchone() is not None

    def _disconnect(self) -> None:
        self.connection.close()
        if hasattr(self.connection, "close_pool"):
            self.connection.close_pool()
