"""The resources that a command uses."""

import os
import subprocess
from typing import NamedTuple


class Usage(NamedTuple):
    code: int
    output: str
    seconds: float
    """The CPU time of the process and its children."""
    megabytes: float
    """The peak memory of the largest of them."""


def run(command: list[str], directory: str | None = None) -> Usage:
    child = subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    output = child.stdout.read()
    _, status, used = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    return Usage(child.returncode, output, used.ru_utime + used.ru_stime, used.ru_maxrss * 1024 / 1e6)
