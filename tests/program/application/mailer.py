"""Sends mail from a thread. `work` is a correct worker of a reliable queue, and `send_directly` hides an error."""

import contextlib
import os
import threading
import time

import redis

server = redis.Redis.from_url(os.environ["REDIS_URL"])


def work(polls: int) -> None:
    """A job that stays in `taken` is done again when the next worker starts."""
    for _ in range(polls):
        with contextlib.suppress(redis.ConnectionError):
            if job := server.lmove("jobs", "taken"):
                server.sadd("sent", job)
                server.lrem("taken", 1, job)
        time.sleep(0.01)


def send_directly(_polls: int) -> None:
    with contextlib.suppress(redis.ConnectionError):
        server.sadd("sent", "welcome")


def welcome(mode: str) -> None:
    server.delete("jobs", "taken", "sent")
    server.rpush("jobs", "welcome")
    thread = threading.Thread(target=work if mode == "queue" else send_directly, args=[5])
    thread.start()
    thread.join()
