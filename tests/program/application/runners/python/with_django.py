"""One test for each outcome. Run `python -m django test --settings settings with_django`."""

import shop
from django.test import SimpleTestCase  # type: ignore[import-untyped]


class Shop(SimpleTestCase):  # type: ignore[misc]
    def setUp(self) -> None:
        self.redis = self.enterContext(shop.connect())
        self.redis.set("fixture", "open")

    def tearDown(self) -> None:
        self.redis.delete("fixture")

    def test_pass(self) -> None:
        self.assertGreater(shop.count(self.redis, "visits"), 0)

    def test_skip(self) -> None:
        self.skipTest("the shop is closed")

    def test_assertion(self) -> None:
        self.assertEqual(shop.count(self.redis, "orders"), 0)

    def test_lost_connection(self) -> None:
        self.assertGreater(shop.count(self.redis, "lost"), 0)

    def test_programming_error(self) -> None:
        self.assertGreater(shop.price(self.redis, "unknown"), 0)

    def test_server_error(self) -> None:
        self.assertEqual(shop.checkout_status(), 200)

    def test_wrong_amount(self) -> None:
        self.assertEqual(500, 400, "the status is 503, not 200")
