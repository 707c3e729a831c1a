"""A whole test of a seat-booking service: its model, its generator and its client. Each key is one show."""

import http.client
import json
from random import Random
from typing import Any

import elenchus

SEATS = 6
Show = dict[int, tuple[Any, str]]  # guest -> (id, status); the id is None until a reply reveals it
INITIAL: Show = {}


def step(state: Show, f: str, argument: int, result: Any) -> Any:
    """Returns the next state, or None if this result is impossible."""

    def gives(expected: str, after: Show) -> Any:
        return after if result is elenchus.UNKNOWN or result == expected else None

    guests = {id: guest for guest, (id, _) in state.items()}
    if f == "reserve":
        if len(state) == SEATS:
            return gives("sold-out", state)
        if result == "sold-out" or result in guests:
            return None
        return {**state, argument: (None if result is elenchus.UNKNOWN else result, "held")}
    if f == "list":
        seen = {guest: (id, status) for id, guest, status in result}
        expected = {guest: (id or seen.get(guest, [None])[0], status) for guest, (id, status) in state.items()}
        return seen if seen == expected and len(result) == len(state) else None
    if argument not in guests:
        return gives("unknown", state)
    guest = guests[argument]
    is_paid = state[guest][1] == "paid"
    if f == "pay":
        return gives("already-paid" if is_paid else "paid", {**state, guest: (argument, "paid")})
    others = {other: booking for other, booking in state.items() if other != guest}
    return gives("refunded" if is_paid else "cancelled", others)


def generate(random: Random, earlier: list[elenchus.Operation]) -> tuple[str, object]:
    """Chooses the next operation. `pay` and `cancel` use an id that `reserve` has returned."""
    ids = [op.result for op in earlier if op.f == "reserve" and op.ok and op.result != "sold-out"]
    f = random.choice(["reserve", "list", "pay", "cancel"] if ids else ["reserve", "list"])
    if f in ("pay", "cancel"):
        return f, random.choice(ids[-SEATS:])
    return f, len(earlier) if f == "reserve" else None


class Seats(elenchus.Client):
    def __init__(self, node: elenchus.Node) -> None:
        self.http = http.client.HTTPConnection(node.ip, node.port, timeout=3)
        self.http.connect()

    @elenchus.handler
    def reserve(self, request: elenchus.Request) -> object:
        self.http.request("POST", "/", json.dumps([request.fields["op"], request.key, request.value]))
        response = self.http.getresponse()
        if response.status != 200:
            raise TimeoutError(response.read().decode())  # Any exception makes the operation indeterminate.
        return json.load(response)

    pay = cancel = list = reserve


elenchus.serve_model(INITIAL, step)
elenchus.serve_generator(generate, final=["list"])
elenchus.serve(Seats)
