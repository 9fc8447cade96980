# SPDX-License-Identifier: Apache-2.0
"""The commands of docs/how-to/production-checklist.md show what the page says, on a cluster with TLS and one user."""
import unittest

from cluster import ROOT, cli, get
from page import PATIENCE_S, Reader
from secure import SecureCluster


class GoLiveTest(unittest.TestCase):
    def test_the_checklist(self):
        with SecureCluster() as cluster:
            cluster.found(deadline=PATIENCE_S).create("shop", shards=2)
            one, two, _ = cluster.nodes
            for line in ("cluster settings disks.low_percent=0 disks.full_percent=0", "grant add app writer shop"):
                cli("--certs", str(cluster.root), *line.split(), address=one.rpc)
            (cluster.path / "certs").mkdir()
            cluster.pki.client("app").rename(cluster.path / "certs/app")
            book = Reader((ROOT / "docs/how-to/production-checklist.md").read_text(), cluster.path)
            book.variables.update(LIGHTCONE_ADDRESS=cluster.addresses, LIGHTCONE_CERTS=str(cluster.root), NODE=one.rpc)
            for words in ("--check", "node skew", "cert show", "grant list", "cluster settings", "kv put", "node list", "keyspace alter", "op why"):
                book.look(words)
            for words in ("backup create", "backup verify", "backup restore"):
                book.act(words)
            self.assertEqual(get(one, "drill", b"go-live", PATIENCE_S), b"yes")
            book.act("keyspace delete")
            book.look("node drain")
            self.assertEqual(two.stop(), 0)
            two.start()
            book.act("--wait-healthy")
            book.finish()
