"""Uses the network in ways that a guard must not disturb. Usage: traffic.py ECHO_PORT CLOSED_PORT"""

import asyncio
import socket
import sys

SIZE = 5_000_000


async def echo(port: int) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"x" * SIZE)
    writer.write_eof()
    assert await reader.read() == b"x" * SIZE


def refused(port: int) -> None:
    try:
        socket.create_connection(("127.0.0.1", port))
    except ConnectionRefusedError:
        return
    raise AssertionError("a closed port has accepted a connection")


def own_fake_of_redis() -> None:
    with socket.create_server(("", 0)) as server:
        client = socket.create_connection(("127.0.0.1", server.getsockname()[1]))
        client.sendall(b"*1\r\n$4\r\nPING\r\n")
        accepted, peer = server.accept()
        assert peer == client.getsockname() and accepted.recv(2) == b"*1"


asyncio.run(echo(int(sys.argv[1])))
refused(int(sys.argv[2]))
own_fake_of_redis()
