# SPDX-License-Identifier: Apache-2.0
"""Backups in a real S3 server on loopback: all that holds for a directory, and faults of the network."""
import hashlib
import itertools
import random
import urllib.parse

import backup_store_test
import s3_server
from cluster import put


class S3Test(backup_store_test.StoreCase):
    def setUp(self):
        super().setUp()
        self.saved = self.folder / "s3/bucket/my backups/é&+"
        self.saved.parents[1].mkdir(parents=True)
        self.proxy = self.enterContext(s3_server.serve(self.folder / "s3", "user", "se/cr+et"))
        self.environment.update(TO="s3://bucket/my backups/é&+/", AWS_ENDPOINT_URL=f"http://127.0.0.1:{self.proxy.server_port}",
                                AWS_ACCESS_KEY_ID="user", AWS_SECRET_ACCESS_KEY="se/cr+et", LIGHTCONE_S3_PAGE_SIZE="2")

    def replace(self, path, content):
        """Goes through the server, which caches its directories."""
        body, method = (b"", "DELETE") if content is None else (content, "PUT --data-binary @- -H content-type:application/octet-stream")
        key = urllib.parse.quote(str(path.relative_to(self.folder / "s3")))
        self.sh(f"curl -fsS -X {method} --aws-sigv4 aws:amz:us-east-1:s3 -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY "
                f"-H x-amz-content-sha256:{hashlib.sha256(body).hexdigest()} $AWS_ENDPOINT_URL/{key}", body)

    def test_one_of_two_followers_gives_way(self):
        self.sh("""follow() { exec lightcone --format json backup follow $KS --to "$TO" --interval 1s; }
                   follow > first &
                   until [ -s first ]; do sleep 0.1; done
                   follow > second &
                   wait -n || lightcone kv put $KS a 1
                   kill $(jobs -pr); wait""", says="another `backup follow`")
        self.assertEqual((len(self.ask('list "$TO"')["backups"]), list(self.rows())), (1, [b"a"]))
        self.check_restore("--until latest")

    def test_listings_have_pages(self):
        ids, requests = [self.create()["id"] for _ in range(5)], []
        self.proxy.fault = requests.append
        self.assertEqual([item["id"] for item in self.ask('list "$TO"')["backups"]], ids)
        self.assertEqual(sum("continuation-token" in request for request in requests), 2)

    def test_the_server_accepts_a_batch_of_deletions(self):
        for number in range(3):
            put(self.node, self.keyspace, b"%d" % number, random.randbytes(1000))
        self.create("--object-size 1000"), self.create()
        requests = []
        self.proxy.fault = requests.append
        self.ask('prune "$TO" --keep 1')
        self.assertEqual([request for request in requests if request.startswith("DELETE") and request.endswith(".rows")], [])
        self.assertEqual(len(list(self.saved.glob("*/*.rows"))), 1)

    def test_errors_and_dropped_connections_are_retried(self):
        for number in range(6):  # more than one range
            put(self.node, self.keyspace, b"%d" % number, random.randbytes(1 << 20))
        faults = itertools.cycle((503, None, "drop", None, "cut", None))
        self.proxy.fault = lambda request: next(faults)
        self.create("--key-file key")
        self.check_restore("--key-file key")

    def test_a_backup_and_a_prune_resume_after_an_outage(self):
        self.environment["AWS_MAX_ATTEMPTS"] = "2"
        self.create(), self.create()
        self.proxy.fault = lambda request: 503 if "/000002" in request else None
        self.refused('create $KS --to "$TO" --object-size 1000', "HTTP 503")
        self.ask('verify "$TO" --clean')
        folder = next(self.saved.glob("*/progress")).parent
        self.proxy.fault = lambda request: 503 if "/000001" in request else None
        self.assertEqual(self.ask('create $KS --to "$TO" --resume')["backup"]["id"], folder.name)
        self.refused('prune "$TO" --keep 1', "HTTP 503")
        self.proxy.fault = lambda request: None
        self.ask('verify "$TO"')
        self.ask('prune "$TO" --keep 1')
        self.assertEqual({path.parent for path in self.saved.glob("*/*")}, {folder})
        self.check_restore()

    def test_a_backup_that_begins_during_a_prune_keeps_its_parent(self):
        parent, _ = self.create(), self.create()

        def overtake(request):
            if request.endswith("/REMOVING"):
                self.proxy.fault = lambda request: None
                self.create(f"--since {parent['id']}")
        self.proxy.fault = overtake
        self.assertEqual(self.ask('prune "$TO" --keep 1')["kept"], 3)
        self.check_restore()

    def test_wrong_settings_are_named(self):
        self.refused("list s3://other", "NoSuchBucket")
        self.sh("env | grep ^AWS > config")
        self.environment["AWS_SECRET_ACCESS_KEY"] = "wrong"
        self.refused('list "$TO"', "HTTP 403")
        self.create("--s3-config config")
        self.refused('verify "$TO" --s3-config config --key-file key', "not encrypted")
