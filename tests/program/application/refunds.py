"""An application on the server of counter.py. With RETRIES set, `refund` sends a write again whose reply was lost."""

import http.client
import os


def call(method: str, path: str) -> bytes:
    connection = http.client.HTTPConnection(os.environ["JOBS_URL"], timeout=1)
    connection.request(method, path)
    return connection.getresponse().read()


def order(number: str) -> None:
    call("POST", f"/orders/{number}")


def refund(number: str) -> None:
    try:
        call("POST", f"/refunds/{number}")
    except ConnectionError:
        if "RETRIES" not in os.environ:
            raise
        call("POST", f"/refunds/{number}")
