"""Tests of writes that a server may refuse. Usage: refusals.py SERVER MODE

In the mode `retries`, the code handles the error. In `dies`, it does not. In `ignores`, it loses the write.
"""

import os
import sys
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable

server, mode = sys.argv[1:]
order = uuid.uuid4().hex


def attempt(write: Callable[[], object], error_type: type[Exception], recover: Callable[[], object]) -> None:
    try:
        write()
    except error_type:
        if mode == "dies":
            raise
        if mode == "retries":
            recover()
            write()


def count_in_postgres() -> float:
    import psycopg2.errors

    connection = psycopg2.connect(os.environ["DATABASE_URL"])
    cursor = connection.cursor()
    cursor.execute("CREATE TABLE IF NOT EXISTS orders (id text)")
    connection.commit()
    cursor.execute("INSERT INTO orders (id) VALUES (%s)", [order])
    cursor.execute("SAVEPOINT copy")
    attempt(
        lambda: cursor.execute(
            "INSERT INTO orders SELECT id FROM orders WHERE id = %s", [order]
        ),
        psycopg2.errors.DeadlockDetected,
        lambda: cursor.execute("ROLLBACK TO copy"),
    )
    # This rolls back if the transaction is aborted.
    connection.commit()
    cursor.execute("SELECT count(*) / 2.0 FROM orders WHERE id = %s", [order])
    return float(cursor.fetchone()[0])


def count_in_redis() -> float:
    import redis

    client = redis.Redis.from_url(os.environ["REDIS_URL"])
    # Only a new connection can write again.
    attempt(
        lambda: client.incr(f"order:{order}"),
        redis.ReadOnlyError,
        client.connection_pool.disconnect,
    )
    return int(client.get(f"order:{order}") or 0)


def count_in_http() -> float:
    url = f"http://{os.environ['JOBS_URL']}/orders/{order}"
    attempt(
        lambda: urllib.request.urlopen(url, b""), urllib.error.HTTPError, lambda: None
    )
    return int(urllib.request.urlopen(url).read())


counters = {"postgres": count_in_postgres, "redis": count_in_redis, "http": count_in_http}
count = counters[server]()
assert count == 1, f"{count:g} orders"
