"""Starts Elenchus's plugin in every Python process. docs/internals/test-runners.md has its contract.

Any version of Python may run this file, so it uses no recent syntax.
"""

import os
import sys

# Python 2 would clear this module's variables once the shadowed module has replaced it.
_OWN_MODULE = sys.modules[__name__]


def _run_shadowed():
    # type: () -> None
    """Runs the `sitecustomize` that Python would have run without this one."""
    here = os.path.dirname(os.path.abspath(__file__))
    del sys.modules["sitecustomize"]
    own_entries = [(index, entry) for index, entry in enumerate(sys.path) if os.path.abspath(entry) == here]
    for _, entry in own_entries:
        sys.path.remove(entry)
    try:
        __import__("sitecustomize")
    except ImportError as error:
        if getattr(error, "name", "sitecustomize") != "sitecustomize":
            raise
    finally:
        sys.modules.setdefault("sitecustomize", _OWN_MODULE)
        for index, entry in own_entries:
            sys.path.insert(index, entry)


try:
    _run_shadowed()
finally:
    # This comes second, so that it wraps any `sys.excepthook` that the other file has set.
    if os.environ.get("ELENCHUS_TEST_EVENTS") and sys.hexversion >= 0x03090000:
        if os.environ.get("ELENCHUS_BYTECODE"):
            __import__("_elenchus_bytecode").share_bytecode()
        __import__("_elenchus_start").start()
