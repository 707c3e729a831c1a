import unittest

import pages


class Pages(unittest.TestCase):
    def setUp(self) -> None:
        pages.server.flushall()
        pages.server.rpush("jobs", "render")
        pages.server.set("home", "welcome")

    def test_cached(self) -> None:
        self.assertEqual(pages.cached("home"), "welcome")

    def test_take(self) -> None:
        self.assertEqual(pages.take(), "render")

    def test_work(self) -> None:
        pages.work(lambda: pages.server.append("about", "us"))
        self.assertEqual(pages.server.strlen("about"), 2)
