"""A shop's orders, in the PostgreSQL database that DATABASE_URL names."""

import os
from contextlib import closing
from typing import Any

import psycopg2


def connect() -> Any:
    connection = psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=2)
    connection.autocommit = True
    return connection


def query(statement: str, *values: object) -> list[Any]:
    """Runs one statement on a new connection, and returns the first column of its rows."""
    with closing(connect()) as connection, connection.cursor() as cursor:
        cursor.execute(statement, values)
        return [row[0] for row in cursor] if cursor.description else []


def create_table() -> None:
    query("CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, item text, has_receipt bool DEFAULT false)")


def place(item: str) -> int:
    [order] = query("INSERT INTO orders (item) VALUES (%s) RETURNING id", item)
    return int(order)


def has_receipt(order: int) -> bool:
    return query("SELECT has_receipt FROM orders WHERE id = %s", order) == [True]
