"""Catches every connection error. That is right for the cache and for a job, but it may lose an item or an order."""

import contextlib
import os
from collections.abc import Callable

import redis

server = redis.Redis.from_url(os.environ["REDIS_URL"], decode_responses=True)


def cached(name: str) -> object:
    with contextlib.suppress(redis.ConnectionError):
        return server.get(name)
    return None


def store(name: str, seconds: int | None) -> None:
    with contextlib.suppress(redis.ConnectionError):
        server.set(name, "new", ex=seconds)


def take() -> object:
    with contextlib.suppress(redis.ConnectionError):
        return server.lpop("jobs")
    return None


def take_by_script() -> object:
    """The driver first sends only the hash of the script."""
    with contextlib.suppress(redis.ConnectionError):
        return server.register_script("return redis.call('LPOP', KEYS[1])")(keys=["jobs"])
    return None


def work(job: Callable[[], object]) -> None:
    if take():
        try:
            job()
        except redis.ConnectionError:
            server.incr("failed")
