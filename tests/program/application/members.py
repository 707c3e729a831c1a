"""Signs a member up in PostgreSQL, and queues a greeting in Redis. The argument says whom a repeated sign-up greets."""

import os
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Callable


def sql(statement: str) -> str:
    words = ["psql", "-XAtq", os.environ["DATABASE_URL"], "-c", statement]
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()


def redis(*words: str) -> int:
    with socket.create_connection((os.environ["REDIS_HOST"], int(os.environ["REDIS_PORT"]))) as connection:
        connection.sendall((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
        reply = connection.makefile().readline()
    # A server that is still loading answers with an error.
    if not reply.startswith(":"):
        raise ConnectionError(reply)
    return int(reply[1:])


def sign_up(member: str) -> None:
    is_new = sql(f"INSERT INTO members VALUES ('{member}') ON CONFLICT DO NOTHING RETURNING name")
    if is_new or sys.argv[1] == "greets-all":
        redis("SADD", "greetings", member)


def patiently[T](action: Callable[..., T], *arguments: str) -> T:
    while True:
        try:
            return action(*arguments)
        except ConnectionError:
            time.sleep(0.3)


sql("CREATE TABLE IF NOT EXISTS members (name text PRIMARY KEY)")
member = uuid.uuid4().hex
patiently(sign_up, member)
assert patiently(redis, "SISMEMBER", "greetings", member), "the member is never greeted"
