import os
import unittest

import mailer


class Mail(unittest.TestCase):
    def test_welcome(self) -> None:
        mailer.welcome(os.environ["MODE"])
        self.assertEqual(mailer.server.scard("sent"), 1)
