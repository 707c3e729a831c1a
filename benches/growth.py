#!/usr/bin/env python3
"""Prints how a whole trial of each workload, with its report, grows when it runs ten times as long.

usage: growth.py ELENCHUS [WORKLOAD...]

The CPU time includes that of the nodes. The memory is the peak of the largest process.
"""

import sys
import tempfile
from pathlib import Path

from resources import run

NODES = Path(__file__).resolve().parent.parent / "examples/maelstrom"
SIMULATED = "register set decide bank append wr long-fork write-skew counter".split()
IN_MEMORY = "lock watch revisions lease".split()
MAELSTROM = {
    "echo": "echo.py",
    "unique-ids": "unique_ids.py",
    "broadcast": "broadcast.py",
    "g-set": "broadcast.py g-set",
    "g-counter": "counter.py",
    "pn-counter": "counter.py",
    "lin-kv": "lin_kv.py",
    "kafka": "kafka.py",
    "txn-list-append": "list_append.py",
    "txn-rw-register": "rw_register.py --consistency-models read-committed",
}


def arguments(workload: str, factor: int) -> list[str]:
    if workload in SIMULATED:
        return f"test --sim --seed 1 -w {workload} --rate 200 --time-limit {6 * factor}m".split()
    if workload in IN_MEMORY:
        return f"test --system memory --seed 1 -w {workload} --rate 2000 --time-limit {6 * factor}s".split()
    program, *rest = MAELSTROM[workload].split()
    flags = f"maelstrom test -w {workload} --node-count 2 --concurrency 2n --rate 300 --time-limit {3 * factor}"
    return [*flags.split(), "--bin", str(NODES / program), *rest]


def measure(elenchus: str, workload: str, factor: int) -> list[float]:
    with tempfile.TemporaryDirectory() as directory:
        used = run([elenchus, *arguments(workload, factor)], directory)
        if used.code != 0:
            print(f"{workload} is not valid:\n{used.output}", file=sys.stderr)
        trial = Path(directory, "store/latest").resolve()
        with open(trial / "history.jsonl", "rb") as history:
            operations = sum(b'"type":"invoke"' in line for line in history)
        size = sum(file.stat().st_size for file in trial.rglob("*") if file.is_file())
        return [operations, used.seconds, size / 1e6, used.megabytes]


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    print("| Workload | Operations | CPU time (s) | Disk (MB) | Memory (MB) |\n|---|---|---|---|---|")
    for name in sys.argv[2:] or [*SIMULATED, *IN_MEMORY, *MAELSTROM]:
        short, long = (measure(str(Path(sys.argv[1]).resolve()), name, factor) for factor in (1, 10))
        cells = (f"{more:,.0f} (×{more / less:.1f})" for less, more in zip(short, long))
        print(f"| `{name}` | {' | '.join(cells)} |", flush=True)
