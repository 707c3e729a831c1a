"""Python twins of built-in models, and histories for both: `twins.py MODEL COUNT` writes MODEL-0.jsonl and so on.

As a model program, it takes the model from its own file name, such as `counter_twin.py`.
"""

from __future__ import annotations

import json
import random
import sys
from pathlib import Path
from typing import Any

REFUSED = "refused"
FUNCTIONS = {"cas-register": ["read", "write", "cas"], "fifo-queue": ["enqueue", "dequeue"], "counter": ["read", "add"]}
INITIAL: dict[str, Any] = {"cas-register": (None,), "fifo-queue": (), "counter": 0}


def execute(model: str, state: Any, f: str, argument: Any) -> tuple[Any, Any]:
    """Returns the result and the next state. An update returns its argument, as in Jepsen."""
    if model == "counter":
        return (state, state) if f == "read" else (argument, state + argument)
    if model == "fifo-queue":
        return (argument, (*state, argument)) if f == "enqueue" else (next(iter(state), None), state[1:])
    if f == "cas":
        return (argument, (argument[1],)) if state[0] == argument[0] else (REFUSED, state)
    return (state[0], state) if f == "read" else (argument, (argument,))


def history(model: str, seed: int) -> list[dict[str, object]]:
    """Four clients use two objects. One operation in ten times out, and every other history has a changed result."""
    rng = random.Random(seed)
    states = [INITIAL[model]] * 2
    events: list[dict[str, Any]] = []
    running: dict[int, dict[str, Any]] = {}
    processes = list(range(4))
    while len(events) < 100:
        slot = rng.randrange(4)
        call = running.get(slot)
        if call is None:
            f = rng.choice(FUNCTIONS[model])
            values = {"write": rng.randrange(4), "add": rng.randrange(1, 4), "enqueue": len(events)}
            value = [rng.randrange(4), rng.randrange(4)] if f == "cas" else values.get(f)
            key = rng.randrange(len(states))
            running[slot] = {"process": processes[slot], "type": "invoke", "f": f, "key": key, "value": value}
            events.append(running[slot])
        elif rng.random() < 0.05:
            events.append({**running.pop(slot), "type": "info", "value": None, "error": "timeout"})
            processes[slot] += 4
        elif call["type"] == "invoke":
            result, states[call["key"]] = execute(model, states[call["key"]], call["f"], call["value"])
            refusal = {"type": "fail", "error": [REFUSED]}
            running[slot] = {**call, **(refusal if result == REFUSED else {"type": "ok", "value": result})}
        else:
            events.append(running.pop(slot))
    reads = [event for event in events if event["type"] == "ok" and event["f"] in ("read", "dequeue")]
    if seed % 2:
        rng.choice(reads)["value"] = rng.choice(reads)["value"]
    return events


def serve(model: str) -> None:
    import elenchus

    def step(state: Any, f: str, argument: Any, result: Any) -> Any:
        expected, after = execute(model, state, f, argument)
        found = REFUSED if isinstance(result, elenchus.Refused) else result
        return after if result is elenchus.UNKNOWN or found == expected else None

    elenchus.serve_model(INITIAL[model], step)


if len(sys.argv) == 3:
    for number in range(int(sys.argv[2])):
        lines = [json.dumps(event) + "\n" for event in history(sys.argv[1], number)]
        Path(f"{sys.argv[1]}-{number}.jsonl").write_text("".join(lines))
else:
    serve(Path(sys.argv[0]).name.removesuffix("_twin.py"))
