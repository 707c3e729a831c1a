import time

import orders


def setup_module() -> None:
    orders.create_table()


def test_each_order_has_its_own_number() -> None:
    assert orders.place("tea") != orders.place("tea")


def test_receipt_is_sent() -> None:
    order = orders.place("tea")
    deadline = time.monotonic() + 3
    while not orders.has_receipt(order):
        assert time.monotonic() < deadline, "no receipt was sent"
        time.sleep(0.05)
