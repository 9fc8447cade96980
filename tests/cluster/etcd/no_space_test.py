# SPDX-License-Identifier: Apache-2.0
"""The storage quota on the etcd ports, its metrics, and who may lift it."""
import os
import unittest

import grpc

from cluster import cli, detail, put, wait
from etcd_servers import KEYSPACE, SecureEtcdCluster
from json_client import JsonClient, b64
from scrape import series

NO_SPACE = "etcdserver: mvcc: database space exceeded"


class QuotaTest(unittest.TestCase):
    def test_leases_deletes_and_compaction_outlast_the_quota(self) -> None:
        cluster = self.enterContext(SecureEtcdCluster(1, http=True))
        node = cluster.serve([b"m"]).nodes[0]
        client = self.enterContext(JsonClient(cluster.http_endpoints[0], cluster.root))
        cluster.lightcone("keyspace", "alter", KEYSPACE, "--max-size", "1MiB")
        for lease, ttl, key in ((1, 600, b"revoked"), (2, 6, b"expires")):
            client.call("lease/grant", ID=lease, TTL=ttl)
            client.call("kv/put", key=b64(key), lease=lease)

        def renew_and_put() -> bool:
            self.assertEqual(client.call("lease/keepalive", ID=2)[0]["result"]["TTL"], "6")
            return client.ask("kv/put", {"key": b64(b"blob"), "value": b64(os.urandom(100_000))})[0] == 200
        wait(lambda: not renew_and_put(), 90, "the quota")
        self.assertFalse(renew_and_put())
        for path, body in (("kv/put", {"key": b64(b"a"), "lease": 1}), ("lease/grant", {"TTL": 5}),
                           ("kv/txn", {"success": [{"request_put": {"key": b64(key)}} for key in (b"a", b"z")]})):
            error = client.ask(path, body)[1]
            self.assertEqual((error["code"], error["message"]), (8, NO_SPACE))
        with self.assertRaises(grpc.RpcError) as caught:
            put(node, KEYSPACE, b"a", b"")
        self.assertEqual(detail(caught.exception).reason, "QUOTA_EXCEEDED")
        client.call("lease/revoke", ID=1)
        client.call("kv/compaction", revision=client.call("kv/deleterange", key=b64(b"blob"))["header"]["revision"])
        wait(lambda: "kvs" not in client.call("kv/range", key=b64(b"\0"), range_end=b64(b"\0")), 30, "the expiry")

        used, limit = (f'quota_{name}_bytes{{keyspace="{KEYSPACE}"}}' for name in ("used", "limit"))
        self.assertGreater(series(node)[used], series(node)[limit])
        lift = ("keyspace", "alter", KEYSPACE, "--max-size", "none")
        cluster.lightcone("grant", "add", "tenant", "writer", KEYSPACE)
        self.assertIn("admin", cli("--certs", str(cluster.pki.client("tenant")), *lift, address=node.rpc, check=False).stderr)
        cluster.lightcone(*lift)
        client.call("kv/put", key=b64(b"a"))
        wait(lambda: used not in series(node) and "options:{no_max_size:true}" in node.log_text(), 30, "the metric's end and the audit record")


if __name__ == "__main__":
    unittest.main()
