# SPDX-License-Identifier: Apache-2.0
"""Clients refuse nodes that are too old, and nodes refuse old clients. A relay makes today's node look like an old one."""
import grpc

from case import COMMANDS, LIBRARIES, Case, for_clients
from cluster import detail
from stubs import pb, rpc

C_CORE = "grpc-c/29.0.0 (linux; chttp2)"


def methods(relay):
    return {message.method for message in relay.messages} - {"Check"}


def without_hello(message):
    if message.method == "Hello":
        return message.call.end(grpc.StatusCode.UNIMPLEMENTED)
    return message.forward()


class Releases:
    def node_of(self, release, cluster_version, serving=True):
        def disguise(message):
            if message.method == "Hello" and not message.is_request:
                message.body.serving = serving
            if message.method == "ClusterStatus" and not message.is_request:
                message.body.version, message.body.cluster_version = release, cluster_version
            message.forward()
        relay = self.relay(disguise)
        relay.passes_epoch = False
        return relay

    def test_an_old_node_is_refused_with_its_release_and_the_remedy(self):
        for relays, text in (([self.relay(without_hello)], "release 0.3 or earlier.*upgrade the cluster"),
                             ([self.node_of("0.4", 12)], "release 0.4.*upgrade the cluster"),
                             ([self.node_of("0.4", 12), self.node_of("0.4", 12)], "release 0.4.*upgrade the cluster"),
                             ([self.node_of("0.5", 12)], "release 0.5 at cluster version 12.*lightcone cluster upgrade")):
            with self.subTest(text, addresses=len(relays)):
                refusal = self.fails("NOT_SUPPORTED", lambda: self.connect(*relays).increment(b"a"))
                self.assertRegex(refusal.message, text)
                self.assertNotIn("gave up", refusal.message)
                self.assertLessEqual(methods(relays[0]), {"Hello", "ClusterStatus"})
        self.assertEqual(self.stored.rows(), {})

    def test_an_old_node_is_skipped_if_another_is_supported(self):
        for count, old in enumerate((self.relay(without_hello), self.node_of("0.4", 12)), 1):
            self.assertEqual(self.connect(old, self.relay()).increment(b"a"), count)
            self.assertLessEqual(methods(old), {"Hello", "ClusterStatus"})


class Library(Releases):
    def test_a_starting_or_migrating_node_is_not_refused(self):
        for count, relay in enumerate((self.node_of("0.5", 13), self.node_of("0.5", 1, serving=False), self.node_of("0.6", 12, serving=False)), 1):
            self.assertEqual(self.connect(relay).increment(b"a"), count)

    def test_an_epoch_saves_the_call_for_the_release(self):
        self.connect(relay := self.relay()).increment(b"a")
        self.assertNotIn("ClusterStatus", methods(relay))


class OldClientTest(Case):
    def link(self, user_agent):
        return self.enterContext(grpc.insecure_channel(self.cluster.addresses, [("grpc.primary_user_agent", user_agent)]))

    def read(self, link, *metadata):
        return rpc.DataStub(link).Read(pb.ReadRequest(keyspace=self.stored.name, keys=[b"a"]), timeout=120, metadata=metadata)

    def test_liblightcone_without_an_epoch_is_refused(self):
        with self.assertRaises(grpc.RpcError) as caught:
            self.read(self.link(C_CORE))
        refusal = detail(caught.exception)
        self.assertEqual((refusal.status, refusal.action), ("FAILED_PRECONDITION", pb.ACTION_GIVE_UP))
        self.assertRegex(refusal.message, "0.4 or earlier; upgrade.*primary_user_agent")

    def test_other_programs_are_served(self):
        self.read(self.link(C_CORE), ("lightcone-epoch", "0" * 16))
        self.read(self.link(f"grpc-c++/1.51.1 {C_CORE}"))
        self.assertEqual(self.link(C_CORE).unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=120), b"\x08\x01")


for_clients(globals(), Library, LIBRARIES)
for_clients(globals(), Releases, COMMANDS)
