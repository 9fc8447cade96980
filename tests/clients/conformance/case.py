# SPDX-License-Identifier: Apache-2.0
"""The base of all cases. Each gets a keyspace of three shards with the topic `mails`, and checks stored results with plain gRPC stubs."""
import atexit
import contextlib
import functools
import itertools
import os
import unittest

from cli_driver import CliDriver
from cluster import Cluster, get
from drivers import Driver, Failure
from relay import Message, Relay
from stubs import pb, rpc
from tunnel import Tunnel

LIBRARIES = ("C", "Python", "Asyncio", "JavaScript", "Go")
BATCHED = tuple(f"Batched{client}" for client in LIBRARIES)
COMMANDS = ("Cli", "RoutingCli")
LONG = 600000  # milliseconds, for what must not end by itself
SHORT = 3000  # milliseconds, for calls that are meant to time out
MIB = 1 << 20

_numbers = itertools.count()


def put(key, value=b"", **more):
    return {"kind": "put", "key": key, "value": value, **more}


def add(key, amount=1, **bounds):
    return {"kind": "add", "key": key, "amount": amount, **bounds}


def emit(key, payload=b"", **more):
    return {"kind": "emit", "topic": "mails", "key": key, "payload": payload, **more}


def item(kind, key, **more):
    """Returns any other mutation, or a condition."""
    return {"kind": kind, "key": key, **more}


def start_cluster(stack, count=1, program=None, **more):
    cluster = Cluster(count, **more)
    for node in cluster.nodes:
        node.program = program or node.program
    return stack(cluster).found()


@functools.cache
def shared_cluster(count, program=None, purpose=""):
    stack = contextlib.ExitStack()
    cluster = start_cluster(stack.enter_context, count, program)
    atexit.register(stack.close)  # Last, so that the nodes stop before their directory is removed.
    return cluster


class Keyspace:
    def __init__(self, cluster, name=None):
        self.name, self.node = name or f"test{next(_numbers)}", cluster.nodes[-1]
        cluster.create(self.name, shards=3, splits=[b"h", b"p"], replicas=len(cluster.nodes))
        self.node.admin.TopicCreate(pb.TopicCreateRequest(keyspace=self.name, name="mails"), timeout=60)

    def alter_topic(self, **settings):
        self.node.admin.TopicAlter(pb.TopicAlterRequest(keyspace=self.name, name="mails", **settings), timeout=60)

    def write(self, rows):
        """Commits puts, and deletions for None."""
        mutations = [{"delete": {"key": key}} if value is None else {"put": {"key": key, "value": value}} for key, value in rows.items()]
        request = pb.CommitRequest(keyspace=self.name, txn_id=os.urandom(16), mutations=mutations)
        return self.node.data_service.Commit(request, timeout=120).timestamp

    def emit(self, *keys, topic="mails"):
        """The payloads are 0, 1 and so on."""
        mutations = [{"emit": {"topic": topic, "key": key, "payload": b"%d" % number}} for number, key in enumerate(keys)]
        self.node.data_service.Commit(pb.CommitRequest(keyspace=self.name, mutations=mutations), timeout=120)

    def get(self, key):
        return get(self.node, self.name, key, timeout=120)

    def rows(self):
        return {row.key: row.value for page in self.node.data_service.Scan(pb.ScanRequest(keyspace=self.name), timeout=120) for row in page.rows}

    def messages(self, topic="mails", **more):
        request = pb.OutboxShowRequest(keyspace=self.name, topic=topic, **more)
        return [(it.effect.key, it.effect.payload) for it in rpc.OutboxStub(self.node.channel).Show(request, timeout=120).effects]


class Case(unittest.TestCase):
    client = ""
    nodes = 1
    program = None  # of the nodes, if they are not today's

    def setUp(self):
        self.cluster = shared_cluster(self.nodes, self.program)
        self.stored = Keyspace(self.cluster)

    def keep(self, thing):
        return self.enterContext(contextlib.closing(thing))

    def url(self, *routes):
        """A route is an address, a relay or a tunnel."""
        return f"lightcone://{','.join(getattr(route, 'address', route) for route in routes) or self.cluster.addresses}/{self.stored.name}"

    def start(self, client=None, wrapper=()):
        client = client or self.client
        if client in BATCHED:
            client, wrapper = client.removeprefix("Batched"), ["env", "LIGHTCONE_BATCH=always", *wrapper]
        return self.keep((CliDriver if client in COMMANDS else Driver)(client, wrapper))

    def connect(self, *routes, timeout_ms=120000, client=None, wrapper=()):
        db = self.start(client, wrapper)
        db("connect", url=self.url(*routes), timeout_ms=timeout_ms)
        return db

    def relay(self, rule=Message.forward):
        return self.keep(Relay(self.cluster.nodes[0].rpc, rule))

    def tunnel(self, target=None, **more):
        return self.keep(Tunnel(target or self.cluster.nodes[0].rpc, **more))

    def standby(self, target=None):
        """Returns a second route that is silent until `open`. Otherwise a client may rightly prefer it to a first one that is slow to greet."""
        return self.tunnel(target, is_open=False)

    def fails(self, statuses, call, *arguments, **fields):
        """Returns the failure of a call, which must have one of the statuses, separated by spaces."""
        with self.assertRaises(Failure) as caught:
            call(*arguments, **fields)
        self.assertIn(caught.exception.status, statuses.split(), caught.exception.message)
        return caught.exception


def for_clients(namespace, cases, clients=LIBRARIES, suffix="", **attributes):
    """Defines one class per client, such as `GoTest`."""
    for client in clients:
        name = f"{client}{suffix}Test"
        namespace[name] = type(name, (cases, Case), {"client": client, "__module__": namespace["__name__"], **attributes})
