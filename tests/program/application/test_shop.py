"""Tests `shop.py` against a stub of its payment service, beside local traffic that is not HTTP."""

import os
import socket
import threading
import unittest
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from multiprocessing.connection import Client, Listener
from typing import ClassVar
from urllib.request import urlopen

import shop


class Payments(BaseHTTPRequestHandler):
    charges: ClassVar[set[str]] = set()

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.charges.add(self.headers["Idempotency-Key"] or uuid.uuid4().hex)
        self.send_response(204)
        self.end_headers()

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(len(self.charges)).encode())


def serve(handler: type[BaseHTTPRequestHandler]) -> str:
    server = HTTPServer(("127.0.0.1", 0), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


class Shop(unittest.TestCase):
    def test_an_order_is_charged_once(self) -> None:
        payments = shop.Api.payments = serve(Payments)
        api = serve(shop.Api)
        urlopen(f"{api}/orders", b"").close()
        with urlopen(f"{payments}/charges") as charges:
            self.assertEqual(charges.read(), b"1")

    def test_a_server_that_speaks_first_gets_its_bytes(self) -> None:
        with Listener(("127.0.0.1", 0), authkey=b"key") as listener:
            threading.Thread(target=lambda: listener.accept().send("hello"), daemon=True).start()
            with Client(listener.address, authkey=b"key") as client:
                self.assertEqual(client.recv(), "hello")

    def test_another_protocol_is_left_alone_once_it_is_known(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            for _ in range(2):
                with socket.create_connection(listener.getsockname()) as client, listener.accept()[0] as server:
                    client.sendall(b"GET key\r\n")
                    self.assertEqual(server.recv(9, socket.MSG_WAITALL), b"GET key\r\n")
                    is_direct = server.getpeername() == client.getsockname()
        self.assertTrue(is_direct)

    def test_a_server_that_does_not_listen_any_more_refuses(self) -> None:
        # The first socket keeps the port, so that no other program can take it.
        with socket.socket() as holder:
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, True)
            holder.bind(("127.0.0.1", 0))
            socket.create_server(holder.getsockname()).close()
            self.assertRaises(ConnectionRefusedError, socket.create_connection, holder.getsockname())

    def test_the_cluster_is_used_too(self) -> None:
        urlopen(f"http://{os.environ['JOBS_URL']}/orders/1").close()
