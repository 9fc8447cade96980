# SPDX-License-Identifier: Apache-2.0
"""Streams that outlast the server's time limits. A shim moves the node's monotonic clock forward."""
import os
import pathlib
import unittest

import grpc

from cluster import pb, wait
from etcd_client import DEADLINE, METHODS, Client, Stream, epb
from etcd_servers import KEYSPACE, EtcdCluster, SecureEtcdCluster
from json_client import JsonClient, b64, next_chunk
from scrape import series
from secure import Pki, credentials, install, reload

SHIM = str(pathlib.Path("bazel-bin/tests/upgrade/clock_shim.so").resolve())


def next_code(stream: Stream) -> int:
    """Returns 0 after an event, or the gRPC code that ended the stream."""
    try:
        stream.events(1)
    except grpc.RpcError as error:
        return error.code().value[0]
    return 0


class OldStreamsTest(unittest.TestCase):
    def start(self, cluster: EtcdCluster) -> None:
        self.slept = cluster.nodes[0].config.with_name("slept")
        self.slept.touch()
        cluster.nodes[0].environment = {"LD_PRELOAD": SHIM, "CLOCK_SHIM_SLEPT_FILE": str(self.slept)}
        self.enterContext(cluster).serve()

    def skip_ahead(self, seconds: int) -> None:
        os.truncate(self.slept, self.slept.stat().st_size + seconds)

    # Regression: all streams ended hourly, and quiet watches then resumed at a compacted revision.
    def test_a_stream_lasts_as_long_as_its_certificate(self) -> None:
        cluster = SecureEtcdCluster(1)
        node, folder, retired = cluster.nodes[0], cluster.path / "etcd", Pki(cluster.path / "retired")
        server = cluster.pki.issue("node", "DNS:node.lightcone", "serverAuth")
        install(server, folder, cas=cluster.pki.ca + retired.ca)
        install(retired.client("root"), cluster.path / "former", cas=cluster.pki.ca)
        intermediate = Pki(cluster.path / "intermediate", parent=cluster.pki)
        chained = cluster.path / "chained"
        install(intermediate.client("root"), chained, cas=cluster.pki.ca)
        (chained / "client.crt").write_text((chained / "client.crt").read_text() + intermediate.ca)
        node.config.write_text(f"{node.config.read_text()}etcd: {{tls_dir: {folder}}}\n")
        self.start(cluster)
        # The node checks its oldest stream last, so this one ends after the others were checked.
        native = node.data_service.Watch(pb.WatchRequest(keyspace=KEYSPACE))
        next(native)
        streams, responses = [], []
        for certs in (cluster.path / "former", cluster.root, chained):
            client = self.enterContext(Client(cluster.endpoints[0], credentials(certs)))
            http = self.enterContext(JsonClient(cluster.http_endpoints[0], certs))
            streams.append(self.enterContext(client.watch(key=b"a")))
            responses.append(http.open("watch", {"create_request": {"key": b64(b"a")}}))
            self.assertTrue(streams[-1].receive().created and next_chunk(responses[-1])["result"]["created"])
        install(server, folder)
        reload(node)
        self.skip_ahead(3600)
        self.assertRaisesRegex(grpc.RpcError, "maximum age", list, native)
        cluster.wait_until_served()
        cluster.clients[0].Put(key=b"a")
        expected = [grpc.StatusCode.UNAVAILABLE.value[0], 0, 0]
        self.assertEqual([next_code(stream) for stream in streams], expected)
        self.assertEqual([next_chunk(response).get("error", {}).get("code", 0) for response in responses], expected)

    # Regression: it ended with DEADLINE_EXCEEDED, after which the Go client gives up all its watches.
    def test_a_stalled_stream_ends_with_a_retryable_code(self) -> None:
        cluster = EtcdCluster(1, http=True)
        self.start(cluster)
        revisions = [cluster.clients[0].Put(key=b"a", value=bytes(1 << 20)).header.revision for _ in range(8)]
        channel = self.enterContext(grpc.insecure_channel(cluster.endpoints[0], [("grpc.http2.bdp_probe", 0), ("grpc.enable_http_proxy", 0)]))
        request = epb.WatchRequest(create_request=epb.WatchCreateRequest(key=b"a", start_revision=revisions[0]))
        call = channel.stream_stream(METHODS["Watch"][0])(iter([request.SerializeToString()]))
        for _ in range(2):  # `created` and an event
            next(call)

        def has_ended() -> bool:
            self.skip_ahead(5)
            return series(cluster.nodes[0])["rpc_in_flight_requests"] == 0

        wait(has_ended, DEADLINE, "the end of the stream")
        self.assertRaises(grpc.RpcError, list, call)
        self.assertEqual((call.code(), call.details().split(":")[0]), (grpc.StatusCode.UNAVAILABLE, "STREAM_STALLED"))


if __name__ == "__main__":
    unittest.main()
