"""The application that the sample suites test. Its client never retries."""

import os

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry


def connect() -> redis.Redis:
    return redis.Redis.from_url(os.environ["REDIS_URL"], retry=Retry(NoBackoff(), 0))


def count(client: redis.Redis, key: str) -> int:
    total = client.incr(key)
    assert isinstance(total, int)
    return total


def price(client: redis.Redis, item: str) -> int:
    """Has a bug: it raises a `TypeError` if the item has no price."""
    return int(client.get(f"price:{item}"))  # type: ignore[arg-type]


def checkout_status() -> int:
    """Answers like an HTTP handler whose database is down."""
    return 503
