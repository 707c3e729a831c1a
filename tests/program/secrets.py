"""A server, a client and a checker that repeat every secret in the file `planted`, in many spellings."""

from __future__ import annotations

import base64
import html
import itertools
import json
import shlex
import socket
import sys
import threading
import urllib.parse
from pathlib import Path

PLANTED = Path(__file__).with_name("planted").read_text(encoding="utf-8").splitlines()


def in_base64(secret: str) -> list[str]:
    logins = [f"{user}:{secret}".encode() for user in ("ab", "abc", "abcd")]
    encoders = (base64.b64encode, base64.urlsafe_b64encode)
    return [encode(login).decode() for login in logins for encode in encoders]


def spellings(secret: str) -> list[str]:
    return [
        secret,
        urllib.parse.quote(secret, safe=""),
        urllib.parse.quote_plus(secret),
        json.dumps(secret),
        json.dumps(json.dumps(secret)),
        html.escape(secret),
        shlex.quote(secret),
        *in_base64(secret),
    ]


def lines(who: str) -> list[str]:
    return [f"{who} says {' '.join(spellings(secret))}" for secret in PLANTED]


def crash() -> None:
    raise RuntimeError(f"postgres listens on 65432; {lines('server')[0]}")


def server() -> None:
    listener = socket.create_server((sys.argv[2], int(sys.argv[3])))
    print("\n".join(lines("server")), flush=True)
    threading.Thread(target=crash).start()
    while True:
        listener.accept()[0].close()


def client() -> None:
    import elenchus

    said = itertools.cycle(lines("client"))

    class Leaking(elenchus.Client):
        def __init__(self, node: elenchus.Node) -> None:
            print("\n".join(lines("client")), file=sys.stderr)

        def get(self, key: str) -> str | None:
            return next(said)

        def put(self, key: str, value: str) -> None:
            if int(value) % 2 == 0:
                raise ConnectionError(next(said))

    elenchus.serve(Leaking)


def checker() -> None:
    print(json.dumps({"validity": "invalid", "why": "; ".join(lines("checker")) or "nothing"}))


def traces() -> None:
    """Prints what no output may contain: the beginning of each secret, and the middle of its Base64."""
    for secret in PLANTED:
        print(secret[:5], *(encoded[7:13] for encoded in in_base64(secret)), sep="\n")


{"server": server, "client": client, "checker": checker, "traces": traces}[sys.argv[1]]()
