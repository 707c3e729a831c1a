"""The client of the job server, and a check that each job has run exactly once."""

import json
from collections.abc import Iterator
from http.client import HTTPConnection
from typing import Any

import elenchus

TIMEOUT = 120


def get(node: elenchus.Node, path: str) -> Any:
    connection = HTTPConnection(node.ip, node.port)
    connection.request("GET", path)
    return json.load(connection.getresponse())


class Jobs(elenchus.Client):
    def __init__(self, node: elenchus.Node) -> None:
        self.node = node

    @elenchus.handler
    def submit(self, request: elenchus.Request) -> None:
        get(self.node, f"/submit/{request.value}")


def check(trial: elenchus.Trial) -> Iterator[elenchus.Violation]:
    node = trial.node("n1")
    left = trial.drain(lambda: get(node, "/pending"), stalled=2)
    effects = get(node, "/effects")
    for job in trial.operations("submit"):
        runs = effects.count(job.value)
        if runs > 1:
            yield elenchus.Violation("duplicate-effect", f"job {job.value} ran {runs} times", job)
        elif runs == 0 and job.ok and job.value not in left:
            yield elenchus.Violation("lost-job", f"job {job.value} never ran", job)


elenchus.serve_check(check, timeout=TIMEOUT)
elenchus.serve(Jobs)
