"""A store of one node that knows every request of docs/reference/client-protocol.md, with bugs on request.

Usage: store.py IP PORT [BUG...]

One JSON object a line, over TCP. A lock is released when its connection closes.
"""
import json
import socketserver
import sys
import threading
import time

ip, port, bugs = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
keys, changes, holders, tokens = {}, [], {}, [0]
condition =threading.Condition()


class Refused(Exception):
    pass


def single(request):
    """Carries out a request on one key; the caller holds the lock."""
    op, key = request["op"], request["key"]
    if op in ("get", "peek"):
        return 7 if op == "peek" and "peek" in bugs else keys.get(key)
    if op == "cas" and keys.get(key) != request["from"]:
        raise Refused(keys.get(key))
    if op == "delete":
        keys.pop(key, None)
    elif op == "append":
        held = keys.get(key) or ""
        keys[key] = request["text"] + held if "append" in bugs else held + request["text"]
    else:
        keys[key] = request["to"] if op == "cas" else request["value"]
        changes.append({"revision": len(changes) + 1, "key": key, "value": keys[key]})
    return len(changes) if op == "publish" else None


def transact(requests):
    before = dict(keys)
    try:
        return [single(request) for request in requests]
    except Refused:
        if "txn" not in bugs:
            keys.clear()
            keys.update(before)
        raise


def watch(request):
    shown = [change for change in changes if change["key"].startswith(request["prefix"])]
    shown = [change for change in shown if change["revision"] >= request["from"]]
    if "watch" in bugs:
        shown = shown[1:]
    return {"changes": shown, "next": len(changes) + 1, "end": "complete"}


def hold(request, client):
    key, until = request["key"], time.monotonic() + request["wait_ms"] / 1000
    while holders.get(key) not in (None, client) and "shared" not in bugs:
        if not condition.wait(until - time.monotonic()) and time.monotonic() >= until:
            return {"fail": "another client holds it"}
    holders[key] = client
    tokens[0] += 0 if "token" in bugs else 1
    return {"ok": None if "no-token" in bugs else tokens[0]}


def carry_out(request, client):
    op = request["op"]
    with condition:
        try:
            if op == "lock":
                return hold(request, client)
            if op == "unlock":
                if "unlock" not in bugs:
                    holders.pop(request["key"], None)
                condition.notify_all()
                return {"ok": None}
            if op == "watch":
                return {"ok": watch(request)}
            if op == "txn":
                return {"ok": transact(request["requests"])}
            if op in ("get", "put", "cas", "append", "delete", "peek", "publish"):
                return {"ok": single(request)}
            return {"fail": "no such operation"}
        except Refused as saw:
            return {"refused": saw.args[0]}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        try:
            for line in self.rfile:
                answer = json.dumps(carry_out(json.loads(line), self)) + "\n"
                self.wfile.write(answer.encode())
        finally:
            with condition:
                for key in [key for key, client in holders.items() if client is self and "for-ever" not in bugs]:
                    holders.pop(key)
                condition.notify_all()


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


Server((ip, port), Handler).serve_forever()
