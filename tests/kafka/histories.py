"""Simulates Kafka to test the checker. Written from the guides alone, so that it does not share the checker's mistakes.

    histories.py compare ELENCHUS COUNT    check the histories of COUNT seeds against what the simulator knows
    histories.py write OPERATIONS FILE     write a correct history in Jepsen's dialect, plus final polls
    histories.py show SEED                 print one history of `compare`
"""

import json
import random
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import TextIO

DEFECTS = (
    "torn-transaction", "G1a", "lost-write", "unseen", "unfenced-producer", "precommitted-read", "G1c",
    "nonmonotonic-send", "int-nonmonotonic-send", "poll-skip", "nonmonotonic-poll", "consumed-twice", "never-consumed",
    "duplicate", "inconsistent-offsets", "reordered", "unexpected-value", "wrong-start", "int-poll-skip",
    "int-nonmonotonic-poll",
)
NEED_OUR_STEPS = ("unfenced-producer", "consumed-twice", "never-consumed")
SECOND = 10**9
Task = Iterator[None]  # Any other task may run at each yield.


@dataclass(eq=False)
class Transaction:
    committed: bool = False
    offsets: dict[int, int] = field(default_factory=dict)


@dataclass
class Step:
    """A step of an operation. A send is also the record in the log."""

    kind: str
    key: int = 0
    message: int = 0
    offset: int = -1
    result: str = ""
    transaction: Transaction = field(default_factory=Transaction)
    visible: bool | None = None  # A defect: overrides the outcome of the transaction.
    forced: Sequence[Step] = ()  # A defect: the poll returns these sends, wherever the consumer is.

    def request(self) -> str:
        return f"[:send {self.key} {self.message}]" if self.kind == "send" else f"[:{self.kind}]"


@dataclass
class Partition:
    records: list[Step] = field(default_factory=list)
    undecided: dict[Transaction, int] = field(default_factory=dict)
    group_offset: int = 0
    committing: Transaction | None = None
    owner: int = -1

    def last_stable_offset(self) -> int:
        return min(self.undecided.values(), default=len(self.records))

    def append(self, record: Step, transaction: Transaction) -> None:
        record.transaction = transaction
        if record.offset < 0:  # Only a defect chooses the offset beforehand.
            record.offset = len(self.records)
            self.records.append(record)
        if not transaction.committed:
            self.undecided.setdefault(transaction, record.offset)

    def fetch(self, position: int, limit: int) -> tuple[list[Step], int]:
        batch = self.records[position : min(position + limit, self.last_stable_offset())]
        return [r for r in batch if (r.transaction.committed if r.visible is None else r.visible)], len(batch)


@dataclass
class Client:
    process: int
    positions: dict[int, int] = field(default_factory=dict)
    generation: int = -1


def vector(items: Sequence[object]) -> str:
    return f"[{' '.join(map(str, items))}]"


class Simulation:
    def __init__(self, rng: random.Random, out: TextIO, jepsen: bool, keys: int) -> None:
        self.rng, self.out, self.jepsen, self.keys = rng, out, jepsen, keys
        self.partitions = [Partition() for _ in range(keys + 1)]  # Ordinary clients leave the last one alone.
        self.messages = [count(1) for _ in self.partitions]  # As in Jepsen, unique only in their partition.
        self.processes, self.indexes = count(), count()
        self.members: dict[int, list[int]] = {}
        self.tasks: list[Task] = []
        self.time = self.generation = self.remaining = 0
        self.final = False

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def pause(self, most: int) -> Task:
        yield from [None] * self.rng.randint(0, most)

    def client(self) -> Client:
        return Client(next(self.processes))

    def send(self, key: int) -> Step:
        return Step("send", key, next(self.messages[key]))

    def emit(self, client: Client, kind: str, f: str, value: str, extra: str = "") -> None:
        self.time += self.rng.randint(1, SECOND // 1000)
        self.remaining -= kind == "invoke"
        extra += ", :final? true" if self.final and not self.jepsen else ""
        self.out.write(f"{{:index {next(self.indexes)}, :time {self.time}, :type :{kind}, "
                       f":process {client.process}, :f :{f}, :value {value}{extra}}}\n")

    def call(self, client: Client, f: str, value: str, outcome: str = "ok", extra: str = "") -> Task:
        self.emit(client, "invoke", f, value, extra)
        yield
        self.emit(client, outcome, f, value, extra)

    def rebalance(self) -> None:
        self.generation += 1
        for key, partition in enumerate(self.partitions):
            partition.owner = self.rng.choice([p for p, keys in self.members.items() if key in keys] or [-1])

    def attach(self, client: Client, f: str, keys: list[int]) -> Task:
        if f == "subscribe":
            self.members[client.process] = keys
            client.positions = {}
            self.rebalance()
        elif f == "assign":
            client.positions = {k: client.positions.get(k, self.partitions[k].group_offset) for k in keys}
        else:
            client.positions = dict.fromkeys(keys, 0)
        if f == "seek" and self.jepsen:
            yield from self.call(client, "assign", vector(keys), extra=", :seek-to-beginning? true")
        else:
            yield from self.call(client, f, vector(keys))

    def poll(self, client: Client, rebalanced: set[int]) -> dict[int, list[Step]]:
        # A member may miss a rebalance for a while, and go on reading partitions that it has lost.
        if client.process in self.members and (client.generation == self.generation or self.chance(0.7)):
            if client.generation != self.generation:
                rebalanced.update(client.positions)
                client.generation, client.positions = self.generation, {}
            for key, partition in enumerate(self.partitions):
                # KIP-447: the group's offset is withheld while a transaction may still change it.
                if partition.owner == client.process and key not in client.positions and not partition.committing:
                    client.positions[key] = partition.group_offset
                    rebalanced.add(key)
        polled = {}
        for key, position in client.positions.items():
            limit = self.rng.randint(0, 8 + min(position // 4, 500) if self.final else 8)
            records, advance = self.partitions[key].fetch(position, limit)
            client.positions[key] += advance
            if records:
                polled[key] = records
        return polled

    def decide(self, transaction: Transaction, commit: bool, delay: int) -> Task:
        yield from self.pause(delay)
        transaction.committed = commit
        # Markers arrive one at a time, and possibly after the producer has its answer.
        for key, partition in self.rng.sample(list(enumerate(self.partitions)), len(self.partitions)):
            if transaction in partition.undecided:
                yield
                del partition.undecided[transaction]
                partition.records.append(Step("marker"))
            if partition.committing is transaction:
                partition.committing = None
                if commit:
                    partition.group_offset = transaction.offsets[key]

    def deliver_late(self, step: Step) -> Task:
        yield from self.pause(60)
        self.partitions[step.key].append(step, Transaction(committed=True))

    def operate(self, client: Client, *steps: Step, outcome: str = "ok", cut: int = -1, plain: bool = False,
                commit: bool | None = None) -> Task:
        """Runs the steps before `cut`, in a transaction unless `plain`. A defect may dictate `commit`."""
        kinds = {step.kind for step in steps}
        f = steps[0].kind if len(kinds) == 1 and (plain or self.jepsen) else "txn"
        request = vector([step.request() for step in steps])
        self.emit(client, "invoke", f, request)
        transaction, before = Transaction(committed=plain), dict(client.positions)
        rebalanced: set[int] = set()
        generations: set[int] = set()
        for step in steps if cut < 0 else steps[:cut]:
            yield from self.pause(2)
            if step.kind == "send":
                self.partitions[step.key].append(step, transaction)
                if self.chance(0.9):
                    step.result = f"[:send {step.key} [{step.offset} {step.message}]]"
            elif step.kind == "poll":
                while any(record.offset < 0 for record in step.forced):
                    yield
                polled = {step.forced[0].key: list(step.forced)} if step.forced else self.poll(client, rebalanced)
                pairs = (f"{k} {vector([f'[{r.offset} {r.message}]' for r in rs])}" for k, rs in polled.items())
                step.result = f"[:poll {{{', '.join(pairs)}}}]"
                transaction.offsets.update({k: records[-1].offset + 1 for k, records in polled.items()})
                generations.add(client.generation)
            elif step.kind == "fence":
                step.result = "[:fence false]" if commit else "[:fence true]"
        member = client.process in self.members
        consumes = member and cut < 0 and not plain and (self.jepsen or "commit-offsets" in kinds)
        while consumes and any(self.partitions[key].committing for key in transaction.offsets):
            yield
        if consumes and generations - {self.generation}:  # The coordinator refuses offsets of an old generation.
            outcome, commit = "info" if outcome == "info" else "fail", False
        elif consumes:
            for key in transaction.offsets:
                self.partitions[key].committing = transaction
        if commit is None:
            asked = cut < 0 and not kinds & {"abort", "fence"}
            commit = asked and (outcome == "ok" or (outcome == "info" and self.chance(0.5)))
        if not plain:
            self.tasks.append(self.decide(transaction, commit, self.rng.choice((0, 80)) if outcome == "info" else 0))
        elif f == "send" and cut == 0 and outcome == "info" and self.chance(0.5):
            self.tasks.append(self.deliver_late(steps[0]))
        yield from self.pause(3)
        if member and not (consumes and commit) and not self.jepsen:
            client.positions = {}  # To consume exactly once, it must resume at the group's offsets.
        elif not member and not commit and not plain and self.chance(0.5):
            client.positions = before  # KAFKA-17582: going back is optional.
        results = vector([step.result or step.request() for step in steps])
        extra = f", :rebalance-log [{{:keys {vector(sorted(rebalanced))}}}]" if rebalanced and self.jepsen else ""
        self.emit(client, outcome, f, request if outcome == "info" and self.chance(0.5) else results, extra)

    def session(self, client: Client, member: bool, faults: float) -> Task:
        """The life of one process, which ends with its first indeterminate operation."""
        rng, attached, outcome = self.rng, False, "ok"
        while self.remaining > 0 and outcome != "info":
            if not attached or self.chance(0.05):
                f = "subscribe" if member else "assign" if self.jepsen or self.chance(0.5) else "seek"
                yield from self.attach(client, f, rng.sample(range(self.keys), rng.randint(1, self.keys)))
                attached = True
            if self.chance(faults / 10):
                yield from self.call(client, "crash", "nil", "info")
                return
            steps = [self.send(rng.randrange(self.keys)) if self.chance(0.5) else Step("poll")
                     for _ in range(rng.randint(1, 4))]
            plain = len(steps) == 1 and self.chance(0.7)
            if not plain and not self.jepsen:
                if member and self.chance(0.9):
                    steps.append(Step("commit-offsets"))
                if self.chance(0.2):
                    steps.append(Step(rng.choice(("abort", "fence"))))
            outcome = rng.choice(("fail", "info")) if self.chance(faults) else "ok"
            interrupted = (plain and outcome == "fail") or (outcome != "ok" and self.chance(0.4))
            cut = rng.randrange(len(steps)) if interrupted else -1
            yield from self.operate(client, *steps, outcome=outcome, cut=cut, plain=plain)

    def worker(self, member: bool, faults: float) -> Task:
        while self.remaining > 0:
            client = self.client()
            yield from self.session(client, member, faults)
            if self.members.pop(client.process, None):
                self.rebalance()

    def inject(self, defect: str) -> Task:
        """Misbehaves among the ordinary clients, and does whatever else is needed to prove it."""
        yield from self.pause(max(self.remaining, 0))
        rng, run, one, two = self.rng, self.operate, self.client(), self.client()
        # On a shared partition, another member might really consume what this one skips.
        key = self.keys if defect == "never-consumed" else rng.randrange(self.keys)
        partition, other = self.partitions[key], self.send(rng.randrange(self.keys))
        a, b, c = self.send(key), self.send(key), self.send(key)

        def poll(*records: Step) -> Step:
            return Step("poll", forced=records)

        if defect == "torn-transaction":
            a.visible = False
            yield from run(one, *rng.sample((a, other), 2), outcome=rng.choice(("ok", "info")), commit=True)
            # A poll proves the commit, so a later send is past a's place even if its offset is not known.
            while self.partitions[other.key].last_stable_offset() <= other.offset:
                yield
            yield from self.attach(two, "assign", [other.key])
            yield from run(two, poll(other), plain=True)
            yield from run(two, b)
        elif defect == "G1a":
            a.visible = True
            ending = [] if self.jepsen else rng.choice(([], [Step("abort")], [Step("fence")]))
            yield from run(one, a, *ending, outcome="ok" if ending else "fail")
        elif defect == "lost-write":
            yield from run(one, a, plain=self.chance(0.5))
            yield from run(two, b)
            yield from self.pause(30)  # Some consumers may get it first.
            a.visible = False
        elif defect == "unseen":
            partition.append(Step("hanging"), Transaction())
            yield from run(one, a, plain=self.chance(0.5))
        elif defect == "unfenced-producer":
            yield from run(one, a, Step("fence"), commit=True)
        elif defect == "precommitted-read":
            yield from self.attach(one, "assign", [key])
            yield from run(one, a, poll(a))
        elif defect == "G1c":
            ring = [a, other, b][: rng.randint(2, 3)]
            for i, step in enumerate(ring):
                yield from self.attach(client := self.client(), "assign", [ring[i - 1].key])
                self.tasks.append(run(client, step, poll(ring[i - 1])))
        elif defect in ("nonmonotonic-send", "int-nonmonotonic-send", "reordered"):
            partition.append(b, hold := Transaction())  # Keeps consumers from passing b's place before it is sent.
            if defect == "int-nonmonotonic-send":
                yield from run(one, a, b)
            else:
                yield from run(one, a, plain=self.chance(0.5))
                yield from run(two if defect == "reordered" else one, b, plain=self.chance(0.5))
            del partition.undecided[hold]
        elif defect in ("duplicate", "unexpected-value"):
            yield from run(one, a, plain=self.chance(0.5))
            partition.append(Step("send", key, a.message) if defect == "duplicate" else b, Transaction(committed=True))
        else:
            for step in (a, b, c):
                yield from run(one, step, plain=self.chance(0.5))
            while partition.last_stable_offset() <= c.offset:
                yield
            if defect in ("consumed-twice", "never-consumed"):
                for client, step in ((one, a), (rng.choice((one, two)), a if defect == "consumed-twice" else c)):
                    yield from self.call(client, "subscribe", vector([key]))
                    yield from run(client, poll(step), Step("commit-offsets"))
                return
            # In Jepsen's dialect a seek begins the final polls, so everything else must be over.
            while defect == "wrong-start" and self.jepsen and len(self.tasks) > 1:
                yield
            yield from self.attach(two, "seek" if defect == "wrong-start" else "assign", [key])
            first, second = (a, c) if defect.endswith("skip") else (b, rng.choice((a, b)))
            if defect == "wrong-start":
                yield from run(two, poll(b), plain=True)
            elif defect == "inconsistent-offsets":
                yield from run(two, poll(Step("send", key, b.message, a.offset)))
            elif defect.startswith("int-"):
                yield from run(two, *rng.choice(([poll(first, second)], [poll(first), poll(second)])))
            else:
                yield from run(two, poll(first), plain=self.chance(0.5))
                yield from run(two, poll(second), plain=self.chance(0.5))

    def warm_up(self) -> Task:
        """The verdict is rightly `unknown` unless a transaction commits and the group consumes something."""
        yield from self.attach(client := self.client(), "subscribe", [0])
        while not self.partitions[0].group_offset:
            ending = [] if self.jepsen else [Step("commit-offsets")]
            yield from self.operate(client, self.send(0), Step("poll"), *ending)
        del self.members[client.process]

    def final_polls(self) -> Task:
        client, keys = self.client(), list(range(len(self.partitions)))
        if self.jepsen:
            yield from self.call(self.client(), "crash", "nil", "info")
            yield from self.call(client, "debug-topic-partitions", vector(keys))
        yield from self.attach(client, "seek", keys)
        while any(client.positions[k] < self.partitions[k].last_stable_offset() for k in keys):
            yield from self.operate(client, Step("poll"), plain=True)
        for _ in range(45 if any(p.undecided for p in self.partitions) else 1):  # Outlasts --loss-timeout.
            self.time += SECOND
            yield from self.operate(client, Step("poll"), plain=True)

    def interleave(self, tasks: list[Task]) -> None:
        self.tasks = tasks
        while tasks:
            task = self.rng.choice(tasks)
            if next(task, True):
                tasks.remove(task)

    def run(self, operations: int, clients: int, faults: float, defect: str = "") -> None:
        self.interleave([self.warm_up()])
        self.remaining = operations
        workers = [self.worker(i % 2 == 0, faults) for i in range(clients)]
        self.interleave(workers + ([self.inject(defect)] if defect else []))
        if not self.jepsen:
            self.interleave([self.operate(self.client(), self.send(k), plain=True) for k in range(self.keys + 1)])
        self.final = True
        self.interleave([self.final_polls() for _ in range(self.rng.randint(1, 2))])


def generate(seed: int, out: TextIO) -> str:
    """Returns the class that must be reported. Even seeds are correct, and have none."""
    rng = random.Random(seed)
    defect = DEFECTS[seed // 2 % len(DEFECTS)] if seed % 2 else ""
    simulation = Simulation(rng, out, rng.random() < 0.5 and defect not in NEED_OUR_STEPS, rng.randint(1, 4))
    operations = rng.choice((0 if defect else 8, 15, 40, 120))
    simulation.run(operations, rng.randint(2, 6), rng.choice((0, 0.1, 0.4)), defect)
    return defect


def compare(elenchus: str, total: int) -> int:
    missing, disagreements = set(DEFECTS), 0
    for start in range(0, total, 200):  # Batches bound the command line and the disk space.
        with tempfile.TemporaryDirectory() as directory:
            expected = {}
            for seed in range(start, min(start + 200, total)):
                with Path(directory, f"{seed}.edn").open("w", encoding="utf-8") as out:
                    expected[out.name] = seed, generate(seed, out)
            command = [elenchus, "check", "--model", "kafka", "--json", *expected]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
        reports = {report["path"]: report for report in map(json.loads, done.stdout.splitlines())}
        for path, (seed, defect) in expected.items():
            report = reports.get(path, {})
            validity = report.get("validity", f"no verdict: {done.stderr}")
            found = [c for v in report.get("verdicts", []) for c in v.get("figures", {}).get("anomalies", {})]
            missing.discard(defect)
            if not (validity == "invalid" and defect in found if defect else validity == "valid"):
                disagreements += 1
                print(f"seed {seed}: expected {defect or 'valid'}, got {validity} {found}")
    print(f"{total} histories, {disagreements} disagreements, defects not tried: {sorted(missing)}")
    return 1 if disagreements or missing else 0


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["compare", binary, number]:
            sys.exit(compare(binary, int(number)))
        case ["write", number, name]:
            with Path(name).open("w", encoding="utf-8") as file:
                Simulation(random.Random(0), file, jepsen=True, keys=8).run(int(number), clients=10, faults=0.03)
        case ["show", number]:
            generate(int(number), sys.stdout)
        case _:
            sys.exit(__doc__)
