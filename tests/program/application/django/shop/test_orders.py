"""Each test needs the row of the migration and that of its class, and no row of another test."""

from django.db import connection
from django.test import TestCase

from shop import orders


class Orders(TestCase):
    @classmethod
    def setUpTestData(cls) -> None:
        connection.cursor().execute("INSERT INTO orders SELECT 'of class'")

    def test_order(self) -> None:
        orders.place("tea")
        self.assertEqual(orders.rows("orders"), ["migrated", "of class", "tea"])

    def test_payment(self) -> None:
        orders.pay(300)
        self.assertEqual(orders.rows("payments"), [300])
        self.assertEqual(orders.rows("orders"), ["migrated", "of class"])


class Rollback(TestCase):
    def test_transaction(self) -> None:
        self.assertTrue(connection.in_atomic_block)
