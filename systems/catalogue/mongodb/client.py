"""A MongoDB client for Elenchus (docs/guides/clients.md), for pymongo 3.11 or later.

Each request goes to the client's own node. If that node refuses it as a secondary, which proves
that nothing was executed, the other members are tried. Nothing else is sent twice: the commands are
built here, because pymongo's transactions repeat a commit even with retryWrites=False.
"""
import argparse
import contextlib
import os
import sys

import elenchus
from elenchus import Refused, Step

SYSTEM_PYTHON = "/usr/bin/python3"
try:
    import pymongo
except ImportError:
    # The python3 in PATH may not see the distribution's packages.
    if sys.executable != SYSTEM_PYTHON and os.access(SYSTEM_PYTHON, os.X_OK):
        os.execv(SYSTEM_PYTHON, [SYSTEM_PYTHON, *sys.argv])
    sys.exit("python3 lacks the module pymongo: run `apt install python3-pymongo` or `pip install pymongo`")
if pymongo.version_tuple < (3, 11):
    sys.exit(f"pymongo {pymongo.version} is too old: run `pip install --upgrade pymongo`")

from bson import Int64
from pymongo.errors import ConfigurationError, PyMongoError

COLLECTION = "elenchus"
# NotWritablePrimary, NotPrimaryNoSecondaryOk and NotPrimaryOrSecondary are returned before any
# change. Step-down (189, 11602) and shutdown (91, 11600) errors can come after one.
NOT_PRIMARY = (10107, 13435, 13436)
UNAUTHORIZED = 13


class CommandError(Exception):
    """A command got an error, or no reply. Unless `is_uncertain`, it has had no effect."""

    def __init__(self, text, code=None, is_uncertain=True):
        super().__init__(text)
        self.code, self.is_uncertain = code, is_uncertain


class Member(pymongo.monitoring.CommandListener):
    """The connection to one server."""

    def __init__(self, address):
        self.address, self.sent, self.transactions = address, set(), 0
        self.connect()

    def connect(self):
        self.session = None
        self.client = pymongo.MongoClient(
            self.address, directConnection=True, retryWrites=False, retryReads=False, connectTimeoutMS=2000,
            serverSelectionTimeoutMS=2000, socketTimeoutMS=3000, event_listeners=[self], **LOGIN)

    def started(self, event):
        self.sent.add(event.command_name)

    def succeeded(self, event):
        pass

    def failed(self, event):
        pass

    def run(self, command, database=None):
        self.sent.clear()
        try:
            self.session = self.session or self.client.start_session(causal_consistency=False)
            reply = self.client[database or ARGS.database].command(command, session=self.session)
        except PyMongoError as error:
            details = getattr(error, "details", None)
            details = details if isinstance(details, dict) else {}
            was_sent = next(iter(command)) in self.sent
            text = describe(details) or str(error).partition(", Topology Description")[0]
            # pymongo 4 never uses sessions on a connection that it opened during a rollback, and keeps it.
            if isinstance(error, ConfigurationError):
                self.client.close()
                self.connect()
            raise CommandError(text, details.get("code"), is_uncertain=was_sent)
        # The server has executed the command, so the code must not be mistaken for a rejection.
        if "writeConcernError" in reply:
            raise CommandError("write concern: " + describe(reply["writeConcernError"]))
        return reply


def describe(error):
    return " ".join(str(error[key]) for key in ("code", "codeName", "errmsg") if key in error)


def execute_on_key(member, step, fields):
    """Executes a request on one key, with these additional fields in its command."""
    op, query = step.op, {"_id": step.key}
    if op == "get":
        # Over a direct connection, pymongo would otherwise allow a secondary to answer.
        reply = member.run({"find": COLLECTION, "filter": query, "limit": 1, "singleBatch": True,
                            "$readPreference": {"mode": "primary"}, **fields})
        return next((document.get("value") for document in reply["cursor"]["firstBatch"]), None)
    old = {"$ifNull": ["$value", None]}
    if op == "append":
        new = {"$concat": [{"$toString": {"$ifNull": ["$value", ""]}}, {"$literal": step.value}]}
    elif op == "cas":
        new = {"$cond": [{"$eq": [old, {"$literal": step.expected}]}, {"$literal": step.value}, old]}
    else:
        new = {"$literal": step.value}
    # A no-op update is not replicated, so a deposed primary could acknowledge it, or reject a
    # compare-and-set based on a stale value. The counter turns every update into a change.
    update = [{"$set": {"value": new, "writes": {"$add": [{"$ifNull": ["$writes", 0]}, 1]}}}]
    reply = member.run({"findAndModify": COLLECTION, "query": query, "update": update, "upsert": True,
                        "fields": {"value": op == "cas"}, **fields})
    if op == "cas":
        found = (reply["value"] or {}).get("value")
        if found != step.expected:
            raise Refused(found)
    return None


def execute_transaction(member, steps):
    member.transactions += 1
    inside = {"txnNumber": Int64(member.transactions), "autocommit": False}
    # Transactions have no read concern "linearizable".
    level = "snapshot" if ARGS.read_concern == "linearizable" else ARGS.read_concern
    first = {**inside, "startTransaction": True, "readConcern": {"level": level}}
    try:
        results = [execute_on_key(member, one, inside if n else first) for n, one in enumerate(steps)]
    except Refused:
        with contextlib.suppress(CommandError):
            member.run({"abortTransaction": 1, **inside}, "admin")
        raise
    except CommandError as error:
        # Without a commit it never takes effect. The session's next transaction aborts it.
        raise CommandError(str(error), error.code, is_uncertain=False)
    try:
        if steps:
            member.run({"commitTransaction": 1, "writeConcern": WRITE_CONCERN, **inside}, "admin")
    except CommandError as error:
        raise CommandError(f"commit: {error}", is_uncertain=error.is_uncertain)
    return results


def execute_alone(member, steps):
    [step] = steps
    if step.op == "get":
        return execute_on_key(member, step, {"readConcern": {"level": ARGS.read_concern}, "maxTimeMS": 2500})
    return execute_on_key(member, step, {"writeConcern": WRITE_CONCERN})


class Mongo(elenchus.Client):
    def __init__(self, node):
        self.own = node.address
        self.others = [address for address in ARGS.members.split(",") if address not in ("", self.own)]
        self.connections = {}
        try:
            self.member(self.own).run({"ping": 1})
        except CommandError as error:
            self.close()
            raise elenchus.Failed(error) from error

    def close(self):
        for member in self.connections.values():
            member.client.close()

    def member(self, address):
        if address not in self.connections:
            self.connections[address] = Member(address)
        return self.connections[address]

    def on_primary(self, execute, *steps):
        for address in [self.own, *self.others]:
            try:
                return execute(self.member(address), steps)
            except CommandError as error:
                # Members that fail move to the end, which leaves the primary first.
                if address != self.own:
                    self.others.remove(address)
                    self.others.append(address)
                if error.code in NOT_PRIMARY:
                    continue
                if all(step.op == "get" for step in steps) or not error.is_uncertain or error.code == UNAUTHORIZED:
                    raise elenchus.Failed(error) from error
                raise
        raise elenchus.Failed("no member is the primary")

    def get(self, key):
        return self.on_primary(execute_alone, Step("get", key))

    def put(self, key, value):
        self.on_primary(execute_alone, Step("put", key, value))

    def cas(self, key, expected, value):
        self.on_primary(execute_alone, Step("cas", key, value, expected))
        return True

    def append(self, key, text):
        self.on_primary(execute_alone, Step("append", key, text))

    def delete(self, key):
        self.on_primary(execute_alone, Step("delete", key))

    def txn(self, steps):
        return self.on_primary(execute_transaction, *steps)


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--version", action="version", version=f"pymongo {pymongo.version} in {sys.executable}")
    parser.add_argument("--members", default="", help="host:port of each member, separated by commas")
    parser.add_argument("--read-concern", default="linearizable", choices=["linearizable", "majority", "local"])
    parser.add_argument("--write-concern", default="majority", help="`majority`, or a number of members")
    parser.add_argument("--database", default="elenchus")
    parser.add_argument("--auth-source", default="admin", help="the database that has the user")
    for key in ("user", "password-env", "tls", "tls-ca", "tls-cert", "tls-key"):
        parser.add_argument(f"--{key}", help="added by Elenchus, from [cluster.client]")
    args = parser.parse_args()
    if args.write_concern == "0":
        parser.error("--write-concern 0 has no acknowledgements to check")
    if bool(args.user) != bool(args.password_env):
        parser.error("a login needs both a user and a password")
    return args


def login_options():
    options = {}
    if ARGS.user:
        options.update(username=ARGS.user, password=os.environ[ARGS.password_env], authSource=ARGS.auth_source)
    if ARGS.tls:
        options.update(tls=True, tlsInsecure=ARGS.tls == "require")
    if ARGS.tls_ca:
        options.update(tlsCAFile=ARGS.tls_ca)
    if ARGS.tls_cert:
        # pymongo wants both in one file. This one is in memory, so a killed client leaves no key behind.
        both = os.memfd_create("certificate")
        for path in (ARGS.tls_cert, ARGS.tls_key):
            with open(path, "rb") as file:
                os.write(both, file.read() + b"\n")
        options.update(tlsCertificateKeyFile=f"/proc/self/fd/{both}")
    return options


ARGS = parse_arguments()
LOGIN = login_options()
WRITE_CONCERN = {"w": int(ARGS.write_concern) if ARGS.write_concern.isdigit() else ARGS.write_concern}
elenchus.serve(Mongo)
