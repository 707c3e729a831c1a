#!/usr/bin/env python3
"""Times `elenchus check` with a Python model and a Go model, and Porcupine with the same Go functions.

usage: programs.py PROGRAM [NAME…]       checks all cases, or these
       programs.py --print NAME [SEED]   prints one history

Each history has 20,000 seat bookings by 10 clients. A key has 100 operations, and 3 keys are in use at a time.
A cell has the median elapsed time of a whole process, and its CPU time in parentheses. The checkers take turns.
"""

import itertools
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
OPERATIONS = 20_000
CLIENTS = 10
SEATS = 6
RUNS = 5
SECONDS_MAX = 10
VALID = 0
INVALID = 1
UNKNOWN = 2


@dataclass(frozen=True)
class Case:
    """`defect` occurs once, in the second half of the history. Half of the `timeouts` take effect."""

    defect: str | None = None
    timeouts: float = 0
    keys: int = 3
    operations_per_key: int = 100


CASES = {
    "valid": Case(),
    "stale-list": Case(defect="stale-list"),
    "double-reserve": Case(defect="double-reserve"),
    "timeouts": Case(timeouts=0.1),
    "timeouts-stale-list": Case(defect="stale-list", timeouts=0.1),
    "one-key": Case(keys=1, operations_per_key=OPERATIONS),
}


@dataclass
class Show:
    """One key: the server's bookings, and what the clients have learned."""

    key: int
    bookings: dict[int, tuple[int, str]] = field(default_factory=dict)
    invoked: int = 0
    known_ids: list[int] = field(default_factory=list)
    stale_list: object = None
    """The list just before the last acknowledged cancellation."""

    def choose(self, rng: random.Random) -> tuple[str, int | None]:
        """Chooses as the generator of the starter does."""
        self.invoked += 1
        f = rng.choice(["reserve", "list", "pay", "cancel"] if self.known_ids else ["reserve", "list"])
        if f in ("pay", "cancel"):
            return f, rng.choice(self.known_ids[-SEATS:])
        return f, self.invoked if f == "reserve" else None

    def rows(self) -> list[object]:
        return [[id, *booking] for id, booking in self.bookings.items()]

    def execute(self, f: str, argument: int | None, ids: Iterator[int]) -> object:
        if argument is None:
            return self.rows()
        if f == "reserve":
            if len(self.bookings) == SEATS:
                return "sold-out"
            id = next(ids)
            self.bookings[id] = (argument, "held")
            return id
        if argument not in self.bookings:
            return "unknown"
        guest, status = self.bookings[argument]
        if f == "cancel":
            del self.bookings[argument]
            return "refunded" if status == "paid" else "cancelled"
        self.bookings[argument] = (guest, "paid")
        return "already-paid" if status == "paid" else "paid"


@dataclass
class Call:
    """An open operation. Its type is `invoke` until the server has executed or lost it."""

    show: Show
    f: str
    argument: int | None
    stale_list: object
    """The show's stale list when the call began."""
    type: str = "invoke"
    result: object = None
    list_before: object = None

    def event(self, process: int) -> str:
        value = self.result if self.type == "ok" else self.argument
        fields = {"process": process, "type": self.type, "f": self.f, "key": self.show.key, "value": value}
        return json.dumps(fields, separators=(",", ":")) + "\n"

    def execute(self, ids: Iterator[int]) -> None:
        self.list_before = self.show.rows()
        self.result = self.show.execute(self.f, self.argument, ids)

    def inject(self, defect: str, ids: Iterator[int]) -> bool:
        """Makes this executed call wrong in every order, if it is suitable. Returns whether it was."""
        if defect == "stale-list" and self.f == "list" and self.stale_list is not None:
            self.result = self.stale_list
            return True
        # Early in a key, enough lists remain to show the second booking.
        if defect == "double-reserve" and self.f == "reserve" and self.show.invoked < 50:
            return self.show.execute(self.f, self.argument, ids) != "sold-out"
        return False

    def acknowledge(self) -> None:
        if isinstance(self.result, int):
            self.show.known_ids.append(self.result)
        elif self.result in ("cancelled", "refunded"):
            self.show.stale_list = self.list_before


def history(case: Case, seed: int) -> Iterator[str]:
    """Each step lets a random client invoke an operation, execute it or complete it."""
    rng = random.Random(seed)
    ids = itertools.count(1001)
    keys = itertools.count()
    shows = [Show(next(keys)) for _ in range(case.keys)]
    processes = list(range(CLIENTS))
    calls: dict[int, Call] = {}
    defect = case.defect
    left = OPERATIONS
    while left > 0 or calls:
        client = rng.randrange(CLIENTS)
        call = calls.get(client)
        if call is None and left > 0:
            left -= 1
            slot = rng.randrange(case.keys)
            if shows[slot].invoked == case.operations_per_key:
                shows[slot] = Show(next(keys))
            calls[client] = Call(shows[slot], *shows[slot].choose(rng), shows[slot].stale_list)
            yield calls[client].event(processes[client])
        elif call is not None and call.type == "invoke":
            call.type = "info" if rng.random() < case.timeouts else "ok"
            if call.type == "ok" or rng.random() < 0.5:
                call.execute(ids)
            if defect and call.type == "ok" and left < OPERATIONS // 2 and call.inject(defect, ids):
                defect = None
        elif call is not None:
            yield calls.pop(client).event(processes[client])
            if call.type == "ok":
                call.acknowledge()
            else:
                processes[client] += CLIENTS


class Timing(NamedTuple):
    code: int
    seconds: float
    cpu_seconds: float


def run(command: list[str]) -> Timing:
    """Both checkers stop themselves at their time limit. The CPU time includes that of the model's processes."""
    start = time.perf_counter()
    child = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    _, status, used = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    return Timing(child.returncode, time.perf_counter() - start, used.ru_utime + used.ru_stime)


def medians(commands: list[list[str]], expected: int) -> list[Timing]:
    """A checker that reaches its time limit is not run again."""
    runs: list[list[Timing]] = [[] for _ in commands]
    for _ in range(RUNS):
        for command, timings in zip(commands, runs):
            if timings and timings[-1].code == UNKNOWN:
                continue
            timing = run(command)
            timings.append(timing)
            has_timed_out = timing.code == UNKNOWN and timing.seconds > SECONDS_MAX / 2
            if timing.code != expected and not has_timed_out:
                sys.exit(f"`{' '.join(command)}` exited with {timing.code} instead of {expected}")
    return [
        Timing(timings[-1].code, median(it.seconds for it in timings), median(it.cpu_seconds for it in timings))
        for timings in runs
    ]


def cell(timing: Timing) -> str:
    if timing.code == UNKNOWN:
        return f"over {SECONDS_MAX} s"
    return f"{timing.seconds:.3f} s ({timing.cpu_seconds:.3f})"


def ratio(own: Timing, peer: Timing) -> str:
    if own.code == UNKNOWN:
        return "undecided"
    bound = "< " if peer.code == UNKNOWN else ""
    return f"{bound}{own.seconds / peer.seconds:.2f} ({own.cpu_seconds / peer.cpu_seconds:.2f})"


def measure(program: str, name: str, directory: Path) -> str:
    path = directory / f"{name}.jsonl"
    path.write_text("".join(history(CASES[name], 1)))
    check = [program, "check", str(path), "--timeout", f"{SECONDS_MAX}s", "--model"]
    commands = [
        [*check, str(ROOT / "examples/starters/python-workload/seats.py")],
        [*check, str(directory / "model")],
        [str(directory / "peer"), str(path), f"{SECONDS_MAX}s"],
    ]
    python, go, peer = medians(commands, INVALID if CASES[name].defect else VALID)
    return f"| {name} | {cell(python)} | {cell(go)} | {cell(peer)} | {ratio(go, peer)} |"


def main(arguments: list[str]) -> None:
    if arguments[:1] == ["--print"] and len(arguments) in (2, 3) and arguments[1] in CASES:
        name, seed = [*arguments[1:], "1"][:2]
        sys.stdout.writelines(history(CASES[name], int(seed)))
    elif arguments and arguments[0] != "--print" and set(arguments[1:]) <= set(CASES):
        with tempfile.TemporaryDirectory() as directory:
            build = ["go", "build", "-buildvcs=false", "-o", directory, "./model", "./peer"]
            subprocess.run(build, cwd=ROOT / "benches/programs", check=True)
            print("| history | Python model | Go model | Porcupine | Go / Porcupine |\n|---|---|---|---|---|")
            for name in arguments[1:] or CASES:
                print(measure(arguments[0], name, Path(directory)), flush=True)
    else:
        sys.exit(f"{__doc__}\nThe cases are {', '.join(CASES)}.")


if __name__ == "__main__":
    main(sys.argv[1:])
