#!/usr/bin/env python3
"""Compares the CPU time of `check` for 100,000 transactions of `predicate` and of `append`, recorded on PostgreSQL.

usage: predicates.py ELENCHUS [DIRECTORY]

The histories are kept in DIRECTORY, and used again. The user `postgres` must be able to enter it.
"""

import sys
import tempfile
from itertools import islice
from pathlib import Path
from statistics import median

from resources import run

EVENTS = 200_000
LEVELS = {"serializable": "serializable", "repeatable-read": "snapshot-isolation"}


def record(elenchus: str, directory: Path, workload: str, sessions: str) -> Path:
    history = directory / f"{workload}-{sessions}.jsonl"
    seconds = 60
    while not history.exists():
        flags = f"--system postgres -w {workload} --nemesis none --rate 0 --time-limit {seconds}s"
        levels = f"--session-isolation {sessions} --consistency {LEVELS[sessions]}"
        trial = run([elenchus, "test", *flags.split(), *levels.split()], str(directory))
        if trial.code != 0:
            sys.exit(trial.output)
        with open(directory / "store/latest/history.jsonl") as whole:
            lines = list(islice(whole, EVENTS + 1))
        if len(lines) > EVENTS and not any('"final"' in line for line in lines):
            history.write_text("".join(lines))
        seconds *= 2
    return history


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    program = str(Path(sys.argv[1]).resolve())
    with tempfile.TemporaryDirectory() as temporary:
        Path(temporary).chmod(0o755)
        place = Path(sys.argv[2] if len(sys.argv) > 2 else temporary).resolve()
        print("| Level | `append` | `predicate` | Ratio |\n|---|---|---|---|")
        for sessions, level in LEVELS.items():
            files = [record(program, place, workload, sessions) for workload in ("append", "predicate")]
            rounds = [[run([program, "check", str(file), "--consistency", level]) for file in files] for _ in range(7)]
            assert all(used.code == 0 for pair in rounds for used in pair), rounds[0]
            times = [median(used.seconds for used in runs) for runs in zip(*rounds)]
            cells = [f"{time:.2f} s, {used.megabytes:.0f} MB" for time, used in zip(times, rounds[0])]
            print(f"| `{level}` | {' | '.join(cells)} | {times[1] / times[0]:.1f} |")
