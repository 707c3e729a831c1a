"""The application. Both writes are repeated after a lost connection, and only one is safe to repeat."""

from django.db import OperationalError, connection


def place(item: str) -> None:
    write("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", item)


def pay(cents: int) -> None:
    write("INSERT INTO payments VALUES (%s)", cents)


def write(statement: str, value: object) -> None:
    try:
        connection.cursor().execute(statement, [value])
    except OperationalError:
        connection.close()
        connection.cursor().execute(statement, [value])


def rows(table: str) -> list[object]:
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT * FROM {table} ORDER BY 1")
        return [value for (value,) in cursor.fetchall()]
