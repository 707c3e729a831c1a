#!/usr/bin/env python3
"""Measures how much CPU time a trial of a hunt takes beyond its one short test, on PostgreSQL and Redis.

    benches/trial.py target/release/elenchus

It needs both servers, pytest, psycopg2 and redis-py. The result is the median of the first trials with a fault.
"""

import os
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
from itertools import islice, pairwise
from pathlib import Path

import resources

BENCHES = Path(__file__).resolve().parent
ROUNDS = 5
# The first trials of a hunt only record.
SKIPPED = 2
TRIALS = 5
WRITES = {
    "postgres": """
import psycopg2
def write():
    with psycopg2.connect("") as connection, connection.cursor() as cursor:
        for table in "abcd":
            cursor.execute(f"INSERT INTO {table} VALUES (1)")
""",
    "redis": """
import os, redis
def write():
    client = redis.Redis.from_url(os.environ["REDIS_URL"])
    for key in "abcd":
        client.set(key, 1)
""",
}
SETUPS = {"postgres": ["--setup", "psql -Xc '" + "".join(f"CREATE TABLE {name} (n int);" for name in "abcd") + "'"], "redis": []}
# It passes with any fault, since pytest takes long to print a failure.
TEST = """
import contextlib, shop
def test_write():
    with open("runs/count", "a") as runs:
        runs.write(".")
    with contextlib.suppress(Exception):
        shop.write()
"""
PYTEST = [sys.executable, "-m", "pytest", "-q"]


def seconds_of_test(elenchus: str, system: str, project: str) -> float:
    """The median without Elenchus's plugin. Only the server is its own."""
    rounds = f"sorted(resources.run({PYTEST}).seconds for _ in range({ROUNDS}))"
    script = f"import sys; sys.path.append({str(BENCHES)!r}); import resources; print('median', {rounds}[{ROUNDS // 2}])"
    used = resources.run([elenchus, "up", "--system", system, *SETUPS[system], "--", sys.executable, "-c", script], project)
    return float(used.output.rpartition("median")[2].split()[0])


def seconds_so_far(pid: int) -> float:
    """The CPU time of a process and of the children that it has waited for."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(int(ticks) for ticks in fields[11:15]) / os.sysconf("SC_CLK_TCK")


def measure(elenchus: str, system: str) -> None:
    with tempfile.TemporaryDirectory() as project:
        Path(project, "shop.py").write_text(WRITES[system])
        Path(project, "test_shop.py").write_text(TEST)
        runs = Path(project, "runs/count")
        runs.parent.mkdir()
        own = seconds_of_test(elenchus, system, project)

        flags = ["--jobs", "1", "--json", "--set", "application.shared-paths=runs", *SETUPS[system]]
        command = [elenchus, "hunt", "--system", system, *flags, "--", *PYTEST]
        with subprocess.Popen(command, cwd=project, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as hunt:
            # The hunt prints a line after each trial.
            rows = islice(hunt.stdout or [], SKIPPED, SKIPPED + TRIALS + 1)
            beyond_tests = [seconds_so_far(hunt.pid) - own * runs.stat().st_size for _ in rows]
            hunt.send_signal(signal.SIGINT)
            hunt.communicate()
        if len(beyond_tests) < 2:
            sys.exit(f"too few trials have run: {shlex.join(command)}")
        extra = statistics.median(later - earlier for earlier, later in pairwise(beyond_tests))
        print(f"{system:8} the test takes {own:.2f} CPU-seconds, and its trial {extra:.2f} more")


if __name__ == "__main__":
    for name in WRITES:
        measure(str(Path(sys.argv[1]).resolve()), name)
