"""Keeps compiled modules in the hunt's cache, since each trial's copy of the files is discarded with them.

Python compares each entry with the time and the size of its source, as usual. Only sources that are
older than the hunt are cached, because two trials may each write another file to the same path.
"""

from __future__ import annotations

import os
import sys
from _frozen_importlib_external import SourceFileLoader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from pathlib import Path
    from typing import Any

_CACHE = os.environ.get("ELENCHUS_BYTECODE", "")
# The hunt writes the plugin when it begins, and this file last.
_HUNT_BEGAN = os.stat(os.path.join(os.path.dirname(__file__), "sitecustomize.py")).st_ctime_ns
# PYTHONDONTWRITEBYTECODE keeps the user's directories clean, so it need not apply to the cache.
_WRITES_ONLY_TO_CACHE = sys.dont_write_bytecode


def _is_older_than_hunt(source: str | Path) -> bool:
    try:
        return os.path.isabs(source) and os.stat(source).st_ctime_ns <= _HUNT_BEGAN
    except Exception:  # noqa: BLE001
        # Tests mock `os`.
        return False


def share_bytecode() -> None:
    loader_class: Any = SourceFileLoader
    read = loader_class.get_data
    write = loader_class._cache_bytecode

    def get_data(loader: SourceFileLoader, path: Any) -> Any:
        if isinstance(path, str) and path.endswith(".pyc") and _is_older_than_hunt(loader.path):
            try:
                return read(loader, _CACHE + path)
            except OSError:
                pass
        return read(loader, path)

    def cache_bytecode(loader: SourceFileLoader, source: str, path: str, data: bytes) -> None:
        if _is_older_than_hunt(source):
            write(loader, source, _CACHE + path, data)
        elif not _WRITES_ONLY_TO_CACHE:
            write(loader, source, path, data)

    loader_class.get_data = get_data
    loader_class._cache_bytecode = cache_bytecode
    sys.dont_write_bytecode = False


def observe_rewriter(rewrite: Any) -> None:
    """Does the same for the modules whose assertions pytest rewrites."""
    usual_directory = rewrite.get_cache_dir

    def get_cache_dir(source: Path) -> Any:
        usual = usual_directory(source)
        return type(usual)(f"{_CACHE}{usual}") if _is_older_than_hunt(source) else usual

    if _CACHE:
        rewrite.get_cache_dir = get_cache_dir
