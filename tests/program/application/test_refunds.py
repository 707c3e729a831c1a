"""The tests of refunds.py. One is slow, one needs another, and one may be broken."""

import os
import time
import unittest
import urllib.request
import uuid
from typing import ClassVar

import refunds


class Shop(unittest.TestCase):
    orders: ClassVar[list[str]] = []

    def test_a_slow(self) -> None:
        self.test_c_order()
        self.orders.clear()
        time.sleep(3)

    def test_b_broken(self) -> None:
        self.assertNotIn("BROKEN", os.environ)

    def test_c_order(self) -> None:
        number = uuid.uuid4().hex
        refunds.order(number)
        self.orders.append(number)

    def test_d_refund(self) -> None:
        self.assertTrue(self.orders, "it needs the test before it")
        refunds.refund(self.orders[0])
        with urllib.request.urlopen(f"http://{os.environ['JOBS_URL']}/refunds/{self.orders[0]}", timeout=30) as count:
            self.assertLessEqual(int(count.read()), 1, "refunded twice")
