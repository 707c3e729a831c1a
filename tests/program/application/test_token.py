"""A correct application whose set-up issues a token. The clock is the number of runs that all trials have made."""

import contextlib
import os
import socket
import unittest
from pathlib import Path

LIFETIME = 4


def count_visit() -> None:
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", int(os.environ["REDIS_PORT"])), 1) as redis:
        redis.sendall(b"*2\r\n$4\r\nINCR\r\n$6\r\nvisits\r\n")
        redis.recv(64)


class Token(unittest.TestCase):
    def test_is_accepted(self) -> None:
        with open("log/runs", "a") as runs:
            runs.write(".")
        count_visit()
        age = Path("log/runs").stat().st_size - int(Path("issued").read_text())
        self.assertLessEqual(age, LIFETIME)
