#!/usr/bin/env python3
"""Times `elenchus check` on correct histories of each model, with 15 clients and 5% timeouts.

usage: models.py PROGRAM [NAME…]         checks 3,000 and 30,000 operations of all cases, or of these
       models.py --print NAME COUNT [SEED]   prints one history

Half of the operations that time out take effect.
"""

import copy
import itertools
import random
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from resources import run

CLIENTS = 15
TIMEOUTS = 0.05
LENGTHS = (3_000, 30_000)
TIME_LIMIT = "20s"


class Refused(Exception):
    """The object declines the operation."""


@dataclass
class Client:
    process: int
    rng: random.Random
    unique: Iterator[int]
    holds: bool = False


Operation = tuple[str, Any]


@dataclass
class Case:
    """`choose` returns a client's next function and argument. `apply` changes the state, and returns the result."""

    flags: str
    choose: Callable[[Client], Operation]
    apply: Callable[[Any, str, Any], Any]
    state: Any = field(default_factory=list)


def mix(**arguments: Callable[[Client], Any]) -> Callable[[Client], Operation]:
    def choose(client: Client) -> Operation:
        f = client.rng.choice(sorted(arguments))
        return f.replace("_", "-"), arguments[f](client)

    return choose


def none(_client: Client) -> None:
    return None


def unique(client: Client) -> int:
    return next(client.unique)


def between(low: int, high: int) -> Callable[[Client], int]:
    return lambda client: client.rng.randint(low, high)


small = between(0, 4)


def cell(state: list[Any], f: str, argument: Any) -> Any:
    before = state[0]
    if f in ("read", "get"):
        return before
    if f == "cas" and before != argument[0]:
        raise Refused
    state[0] = argument[1] if f == "cas" else (before or "") + argument if f == "append" else argument
    return argument


def swap(state: list[Any], f: str, argument: Any) -> Any:
    before = state[0]
    cell(state, f, argument)
    return before


def counter(state: list[int], f: str, amount: int) -> int:
    if f != "read":
        state[0] = amount if f == "reset" else state[0] + amount
    return amount if f in ("add", "reset") else state[0]


def collection(index: Callable[[list[int]], int], has_sizes: bool = False) -> Callable[[Any, str, Any], Any]:
    def apply(items: list[int], _f: str, item: int | None) -> int | None:
        if item is None:
            return items.pop(index(items)) if items else None
        items.append(item)
        return len(items) if has_sizes else item

    return apply


def growing(items: list[int], f: str, argument: int | None) -> Any:
    if f != "read":
        items.append(argument or 0)
        return argument
    return list(items) if argument is None else items[argument] if argument < len(items) else None


def elements(present: set[int], f: str, element: int) -> bool:
    was_present = element in present
    if f != "contains":
        (present.add if f == "add" else present.discard)(element)
    return was_present != (f == "add")


def bank(balances: list[int], f: str, transfer: dict[str, int]) -> Any:
    if f == "read":
        return list(balances)
    if balances[transfer["from"]] < transfer["amount"]:
        raise Refused
    balances[transfer["from"]] -= transfer["amount"]
    balances[transfer["to"]] += transfer["amount"]
    return transfer


def transfer(client: Client) -> dict[str, int]:
    payer, payee = client.rng.sample(range(8), 2)
    return {"from": payer, "to": payee, "amount": client.rng.randint(1, 5)}


def permits(state: dict[str, int], f: str, _argument: None) -> Any:
    if state["free"] == (0 if f == "acquire" else state["all"]):
        raise Refused
    state["free"] += -1 if f == "acquire" else 1


def any_release(client: Client) -> Operation:
    """A lock whose holder has timed out stays held until another client releases it."""
    return "release" if client.holds or client.rng.random() < 0.05 else "acquire", None


def steps(write: str) -> Callable[[Client], list[list[Any]]]:
    def choose(client: Client) -> list[list[Any]]:
        value = unique(client)
        keys = client.rng.sample(range(value // 200, value // 200 + 8), 3)
        return [["r", key, None] if client.rng.random() < 0.5 else [write, key, value] for key in keys]

    return choose


def transaction(state: dict[int, Any], _f: str, all_steps: list[list[Any]]) -> list[list[Any]]:
    for f, key, value in all_steps:
        if f != "r":
            state[key] = value if f == "w" else [*state.get(key, []), value]
    return [[f, key, state.get(key) if f == "r" else value] for f, key, value in all_steps]


def few_steps(client: Client) -> list[list[Any]]:
    keys = client.rng.sample(range(2), client.rng.randint(1, 2))
    return [["r", key, None] if client.rng.random() < 0.5 else ["w", key, small(client)] for key in keys]


def fenced(state: dict[str, int], f: str, _argument: None) -> Any:
    permits(state, f, None)
    state["token"] += 1
    return {"fence": state["token"]} if f == "acquire" else None


def flagged(state: list[Any], f: str, argument: Any) -> Any:
    existed = state[0] is not None
    result = cell(state, f, argument)
    return {"delete": existed, "append": len(str(state[0]))}.get(f, result)


def versioned(state: list[Any], f: str, argument: Any) -> Any:
    if f == "get-versioned":
        return list(state)
    if argument[1] != state[1]:
        raise Refused
    state[:] = [argument[0], argument[1] + 1]
    return argument


def next_version(client: Client) -> list[int]:
    value = unique(client)
    return [value, max(0, value // 8 - client.rng.randrange(8))]


def rarely_read(client: Client) -> Operation:
    return ("read", None) if client.rng.random() < 0.01 else ("add", unique(client))


def text(client: Client) -> str:
    return f"{unique(client)};"


REGISTER = mix(read=none, write=unique)
CAS = mix(read=none, write=small, cas=lambda client: [small(client), small(client)])
QUEUE = mix(enqueue=unique, dequeue=none)
STACK = mix(push=unique, pop=none)
HIGHEST = collection(lambda items: items.index(max(items)))
BANK = mix(read=none, transfer=transfer)
CASES = {
    "register": Case("--model register", REGISTER, cell, [None]),
    "cas-register": Case("--model cas-register", CAS, cell, [None]),
    "previous-values": Case("--model register", REGISTER, swap, [None]),
    "sequential": Case("--model register --condition sequential", REGISTER, cell, [None]),
    "regular": Case("--model register --condition regular", REGISTER, cell, [None]),
    "session": Case("--model register --condition monotonic-reads,read-your-writes", REGISTER, cell, [None]),
    "versioned-kv": Case("", mix(get_versioned=none, put_versioned=next_version), versioned, [None, 0]),
    "deletes": Case("--model kv --nil-reads saw", mix(get=none, put=unique, delete=none), flagged, [None]),
    "lengths": Case("--model kv --nil-reads saw", mix(get=none, put=text, append=text), flagged, [None]),
    "kv": Case("--model kv", mix(get=none, put=text, append=text), cell, [None]),
    "multi-register": Case("--model multi-register --nil-reads saw", mix(txn=steps("w")), transaction, {}),
    "two-registers": Case("--model multi-register --nil-reads saw", mix(txn=few_steps), transaction, {}),
    "rw-register": Case("--consistency strict-serializable", mix(txn=steps("w")), transaction, {}),
    "list-append": Case("--consistency strict-serializable", mix(txn=steps("append")), transaction, {}),
    "bank": Case("--model bank", BANK, bank, [20] * 8),
    "linearizable-bank": Case("--condition linearizable", BANK, bank, [20] * 8),
    "counter": Case("--model counter", mix(read=none, add=small), counter, [0]),
    "signed-counter": Case("--model counter", mix(read=none, add=between(-4, 4)), counter, [0]),
    "large-amounts": Case("--model counter", mix(read=none, add=between(1, 10**6)), counter, [0]),
    "new-counts": Case("--model counter", mix(read=none, inc=between(1, 4)), counter, [0]),
    "reset-counter": Case("--model counter", mix(read=none, add=small, reset=small), counter, [0]),
    "set": Case("--model set", rarely_read, growing),
    "grow-only-set": Case("--model grow-only-set", rarely_read, growing),
    "element-set": Case("--model element-set", mix(add=small, remove=small, contains=small), elements, set()),
    "append-log": Case("--model append-log", mix(append=unique, read=between(0, 999)), growing),
    "fifo-queue": Case("--model fifo-queue", QUEUE, collection(lambda _: 0)),
    "repeating-queue": Case("--model fifo-queue", mix(enqueue=small, dequeue=none), collection(lambda _: 0)),
    "repeating-bag": Case("--model bag", mix(enqueue=small, dequeue=none), collection(lambda _: 0)),
    "repeating-stack": Case("--model stack", mix(push=small, pop=none), collection(lambda _: -1)),
    "repeating-priorities": Case("--model priority-queue", mix(insert=small, poll=none), HIGHEST),
    "queue-sizes": Case("--model fifo-queue", QUEUE, collection(lambda _: 0, True)),
    "bag": Case("--model bag", QUEUE, collection(lambda items: len(items) // 2)),
    "stack": Case("--model stack", STACK, collection(lambda _: -1)),
    "stack-sizes": Case("--model stack", STACK, collection(lambda _: -1, True)),
    "priority-queue": Case("--model priority-queue", mix(insert=between(0, 10**9), poll=none), HIGHEST),
    "mutex": Case("--model mutex", any_release, permits, {"free": 1, "all": 1}),
    "tokens": Case("--model mutex", any_release, fenced, {"free": 1, "all": 1, "token": 0}),
    "semaphore": Case("--model semaphore --initial 3", any_release, permits, {"free": 3, "all": 3}),
}


def edn(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + " ".join(f":{key} {edn(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + " ".join(map(edn, value)) + "]"
    return f'"{value}"' if isinstance(value, str) else "nil" if value is None else str(value).lower()


def history(case: Case, count: int, seed: int) -> Iterator[str]:
    """Each step lets a random client invoke an operation, apply it or complete it."""
    rng = random.Random(seed)
    state = copy.deepcopy(case.state)
    values = itertools.count(1)
    clients = [Client(number, rng, values) for number in range(CLIENTS)]
    invoked: dict[int, Operation] = {}
    applied: dict[int, tuple[str, Any]] = {}
    while count > 0 or invoked:
        number = rng.randrange(CLIENTS)
        client = clients[number]
        if number in applied:
            f, _ = invoked.pop(number)
            kind, result = applied.pop(number)
            yield f"{{:process {client.process}, :type :{kind}, :f :{f}, :value {edn(result)}}}\n"
            client.holds = f == "acquire" and kind == "ok"
            client.process += CLIENTS * (kind == "info")
        elif number in invoked:
            f, argument = invoked[number]
            is_lost = rng.random() < TIMEOUTS
            try:
                result = None if is_lost and rng.random() < 0.5 else case.apply(state, f, argument)
                applied[number] = ("info", argument) if is_lost else ("ok", result)
            except Refused:
                applied[number] = ("info" if is_lost else "fail", argument)
        elif count > 0:
            count -= 1
            f, argument = invoked[number] = case.choose(client)
            yield f"{{:process {client.process}, :type :invoke, :f :{f}, :value {edn(argument)}}}\n"


def measure(program: str, name: str, directory: Path) -> str:
    cells = []
    for count in LENGTHS:
        path = directory / "history.edn"
        with path.open("w") as file:
            file.writelines(history(CASES[name], count, 1))
        usage = run([program, "check", str(path), "--timeout", TIME_LIMIT, *CASES[name].flags.split()])
        verdict = {0: "", 1: " INVALID", 2: " undecided"}.get(usage.code, " REFUSED")
        cells.append(f"{usage.seconds:.2f} s{verdict}")
        if usage.code != 0:
            break
    return f"| {name} | {' | '.join(cells)} |"


def main(arguments: list[str]) -> None:
    if arguments[:1] == ["--print"] and len(arguments) in (3, 4):
        name, count, seed = [*arguments[1:], "1"][:3]
        sys.stdout.writelines(history(CASES[name], int(count), int(seed)))
    elif arguments and set(arguments[1:]) <= set(CASES):
        with tempfile.TemporaryDirectory() as directory:
            for name in arguments[1:] or CASES:
                print(measure(arguments[0], name, Path(directory)), flush=True)
    else:
        sys.exit(f"{__doc__}\nThe cases are {', '.join(CASES)}.")


if __name__ == "__main__":
    main(sys.argv[1:])
