"""One test for each outcome. Run `pytest with_pytest.py`."""

from collections.abc import Iterator

import pytest
import redis
import shop


@pytest.fixture
def client() -> Iterator[redis.Redis]:
    with shop.connect() as client:
        client.set("fixture", "open")
        yield client
        client.delete("fixture")


def test_pass(client: redis.Redis) -> None:
    assert shop.count(client, "visits") > 0


def test_skip() -> None:
    pytest.skip("the shop is closed")


def test_assertion(client: redis.Redis) -> None:
    assert shop.count(client, "orders") == 0


def test_lost_connection(client: redis.Redis) -> None:
    assert shop.count(client, "lost") > 0


def test_programming_error(client: redis.Redis) -> None:
    assert shop.price(client, "unknown") > 0


def test_server_error() -> None:
    assert shop.checkout_status() == 200


def test_wrong_amount() -> None:
    balance = 500
    assert balance == 400, "the status is 503, not 200"
