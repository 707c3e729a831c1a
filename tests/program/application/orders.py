"""Tests of an application that uses the server of counter.py. Each class has one bug, or is correct but awkward."""

import contextlib
import http.client
import os
import random
import string
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor


class OrderUnavailableError(Exception):
    pass


class OrderTakenError(Exception):
    pass


def call(method: str, path: str) -> bytes:
    connection = http.client.HTTPConnection(os.environ["JOBS_URL"], timeout=30)
    connection.request(method, path)
    response = connection.getresponse()
    if response.status in (429, 503):
        raise ConnectionRefusedError(response.reason)
    if response.status == http.client.CONFLICT:
        raise OrderTakenError
    return response.read()


def insist(method: str, path: str) -> bytes:
    while True:
        with contextlib.suppress(ConnectionError):
            return call(method, path)
        time.sleep(0.01)


def retried(method: str, path: str) -> bytes:
    try:
        return call(method, path)
    except ConnectionError:
        return call(method, path)


def new_order() -> str:
    return f"/orders/{uuid.uuid4().hex}"


def book_once(path: str) -> None:
    if call("GET", path) == b"0":
        call("POST", path)


class OwnError(unittest.TestCase):
    def test(self) -> None:
        path = new_order()
        retried("POST", path)
        if call("GET", path) != b"1":
            raise OrderUnavailableError("connection refused")


class SameInNextTest(unittest.TestCase):
    path = new_order()

    def test_first(self) -> None:
        call("POST", self.path)

    def test_next(self) -> None:
        call("POST", self.path)


class TwiceOnPurpose(unittest.TestCase):
    def test(self) -> None:
        path = new_order()
        try:
            call("POST", path)
        except ConnectionError:
            is_sure = False
        else:
            is_sure = True
        call("POST", path)
        if not is_sure:
            raise OrderUnavailableError


class Skips(unittest.TestCase):
    def test_always(self) -> None:
        call("GET", "/health")

    def test_with_server(self) -> None:
        try:
            call("POST", new_order())
        except ConnectionError:
            self.skipTest("needs a server")


class Race(unittest.TestCase):
    def test(self) -> None:
        path = new_order()
        with ThreadPoolExecutor() as pool:
            first = pool.submit(book_once, path)
            # Without a delay, that ends the race.
            try:
                first.result(timeout=4)
            except TimeoutError:
                pass
            book_once(path)
        self.assertEqual(call("GET", path), b"1")


class Deadline(unittest.TestCase):
    def test(self) -> None:
        began = time.monotonic()
        book_once(new_order())
        self.assertLess(time.monotonic() - began, 10)


class Retries(unittest.TestCase):
    def test(self) -> None:
        for _ in range(10):
            path = new_order()
            retried("POST", path)
            self.assertEqual(retried("GET", path), b"1")


class KeepsRetrying(unittest.TestCase):
    """Random faults cannot fail it with an error, and one run has enough writes that some are duplicated."""

    def test(self) -> None:
        paths = [new_order() for _ in range(40)]
        for path in paths:
            insist("POST", path)
        for path in paths:
            self.assertEqual(insist("GET", path), b"1")


class FalseError(unittest.TestCase):
    def test(self) -> None:
        insist("PUT", new_order())


class KnowsItsRetry(unittest.TestCase):
    """It takes a conflict for the success of its own first attempt, and expects one for a second order."""

    def test(self) -> None:
        path = new_order()
        with contextlib.suppress(OrderTakenError):
            insist("PUT", path)
        self.assertEqual(call("GET", path), b"1")
        with self.assertRaises(OrderTakenError):
            call("PUT", path)


class Hasty(unittest.TestCase):
    def test(self) -> None:
        began = time.monotonic()
        insist("GET", "/health")
        self.assertLess(time.monotonic() - began, 1)


class KnownToFail(unittest.TestCase):
    @unittest.expectedFailure
    def test(self) -> None:
        retried("POST", new_order())
        self.fail()


class LateAndRandom(unittest.TestCase):
    """The careless write comes after 25 careful ones, and all have a random word in their paths and messages."""

    def path(self) -> str:
        return "/orders/" + "".join(random.choices(string.ascii_lowercase, k=6))

    def setUp(self) -> None:
        retried("POST", "/fixture")

    def test_1_careful(self) -> None:
        for _ in range(25):
            call("POST", self.path())

    def test_2_careless(self) -> None:
        path = self.path()
        retried("POST", path)
        self.assertLessEqual(int(call("GET", path)), 1, path)
