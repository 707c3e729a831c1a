import unittest

import pages


class Pages(unittest.TestCase):
    def setUp(self) -> None:
        pages.server.flushall()
        pages.server.rpush("jobs", "render")
        pages.server.set("home", "welcome")

    def test_cached(self) -> None:
        self.assertEqual(pages.cached("home"), "welcome")

    def test_fill(self) -> None:
        pages.store("news", 600)
        self.assertEqual(pages.cached("news"), "new")

    def test_order(self) -> None:
        pages.store("order", None)
        self.assertEqual(pages.cached("order"), "new")

    def test_take(self) -> None:
        self.assertEqual(pages.take(), "render")

    def test_script(self) -> None:
        self.assertEqual([pages.take_by_script(), pages.take_by_script()], ["render", None])

    def test_work(self) -> None:
        pages.work(lambda: pages.server.append("about", "us"))
        self.assertEqual(pages.server.strlen("about"), 2)
