"""An API that charges each order at a payment service. `MODE` says whether its retry has an idempotency key."""

import os
import uuid
from http.server import BaseHTTPRequestHandler
from urllib.request import Request, urlopen


def charge(payments: str) -> None:
    headers = {"Idempotency-Key": uuid.uuid4().hex} if os.environ["MODE"] == "with-key" else {}
    request = Request(f"{payments}/charges", b"cents=500", headers)
    try:
        urlopen(request).close()
    except OSError:
        urlopen(request).close()


class Api(BaseHTTPRequestHandler):
    payments = ""

    def do_POST(self) -> None:
        charge(self.payments)
        self.send_response(204)
        self.end_headers()
