"""A job queue in three parts. Usage: jobs.py server IP | front IP SERVER | worker MODE | test | ask REQUEST [ADDRESS]"""

import os
import socket
import socketserver
import sys
import time
import uuid

PORT = 7000
queued = []
done = set()


def connect(address=None):
    host, port = (address or os.environ["JOBS_URL"]).split(":")
    return socket.create_connection((host, int(port)), timeout=1).makefile("rw")


def ask(connection, request):
    print(request, file=connection, flush=True)
    reply = connection.readline()
    if not reply:
        raise ConnectionError("the server has closed the connection")
    return reply.strip()


def answer(request, job=None):
    if request == "put":
        queued.append(job)
    elif request == "take":
        return queued.pop(0) if queued else ""
    elif request == "finish":
        done.add(job)
    elif request == "count":
        return len(queued)
    elif request == "where":
        return f"{sys.argv[2]}:{PORT}"
    return job in done


def forward(*words):
    """Repeats a request once if its reply is lost, so that the server may execute it twice."""
    try:
        return ask(connect(sys.argv[3]), " ".join(words))
    except OSError:
        return ask(connect(sys.argv[3]), " ".join(words))


def serve(ip, respond):
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            try:
                for line in self.rfile:
                    self.wfile.write(f"{respond(*line.decode().split())}\n".encode())
            except OSError:
                pass

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer((ip, PORT), Handler).serve_forever()


def work(mode):
    """A worker that loses its connection exits in one of three ways, or stalls for ever."""
    try:
        connection = connect()
        print("working", flush=True)
        while True:
            if job := ask(connection, "take"):
                ask(connection, f"finish {job}")
            time.sleep(0.02)
    except OSError:
        if mode == "stalls":
            time.sleep(600)
        elif mode == "raises":
            raise
        elif mode == "blunders":
            len(None)
        sys.exit("the server is gone")


def test():
    job = uuid.uuid4().hex
    connection = connect()
    ask(connection, f"put {job}")
    deadline = time.monotonic() + 3
    while ask(connection, f"status {job}") != "True":
        if time.monotonic() > deadline:
            sys.exit("the job was not done")
        time.sleep(0.02)


part, *arguments = sys.argv[1:]
if part == "server":
    serve(arguments[0], answer)
elif part == "front":
    serve(arguments[0], forward)
elif part == "worker":
    work(*arguments)
elif part == "test":
    test()
else:
    print(ask(connect(*arguments[1:]), arguments[0]))
