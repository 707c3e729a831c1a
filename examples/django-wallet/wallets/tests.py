from django.test import TestCase


class WalletTest(TestCase):
    def test_a_new_wallet_is_empty(self) -> None:
        self.assertEqual(self.client.get("/ada").json()["cents"], 0)

    def test_a_top_up_counts_once(self) -> None:
        self.client.post("/ada/credits", {"cents": 500})
        self.assertEqual(self.client.get("/ada").json()["cents"], 500)
