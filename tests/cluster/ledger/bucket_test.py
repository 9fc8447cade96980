# SPDX-License-Identifier: Apache-2.0
"""A ledger in a mock of S3."""
import itertools
import os
import signal
import subprocess
import threading

import s3_mock
from bucket_case import BucketCase
from cluster import Cluster, cli, wait
from ledger_case import SECRET_KEY, SECRET_VALUE

PREFIX = "a+b/book/"


class MockCase(BucketCase):
    def setUp(self):
        super().setUp()
        self.bucket = self.enterContext(s3_mock.serve())
        self.use(self.bucket.settings())

    def contents(self):
        return b"".join(self.bucket.objects.values())

    def checkpoint(self):
        return self.bucket.objects[PREFIX + "checkpoint"]

    def refused(self, says, *words):
        done = self.attempt(*words)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertRegex(done.stderr, says)

    def running(self, *words):
        follower = self.start(*(word for word in self.follow if word != "--once"), "--format", "json", *words)
        self.assertIn("sealed_until", follower.stdout.readline())
        return follower


class BucketTest(MockCase):
    def test_a_ledger_is_proved_and_erased_and_equals_a_directory(self):
        self.add_rows(300)
        self.write({SECRET_KEY: SECRET_VALUE})
        self.ledger(*self.follow)
        self.refused("still exists", *self.erase)
        self.write({SECRET_KEY: None})
        self.add_rows(300)
        self.ledger(*self.follow)
        self.assertEqual(self.ledger(*self.erase), "erased 2 records\n")
        self.check_erased()
        self.ledger(*self.follow)
        self.assertEqual(self.audit()["erased"], 2)
        (self.folder / "proof").write_text(self.ledger("prove", self.url, "a/10", *self.config))
        self.assertIn("value 10", self.ledger("verify", self.folder / "proof", "--public-key", self.public_key))
        self.assertEqual([key for key in self.bucket.objects if "0/001.p/" in key], [])
        for key, data in self.bucket.objects.items():
            path = self.book / key.removeprefix(PREFIX)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(data)
        self.ledger("follow", self.keyspace, "--to", self.book, "--signing-key", self.key, "--once")
        self.ledger("verify", self.book, "--public-key", self.public_key, "--since", self.folder / "seen")

    def test_a_directory_moves_into_a_bucket(self):
        self.add_rows(3)
        self.ledger("follow", self.keyspace, "--to", self.book, "--signing-key", self.key, "--once")
        self.bucket.objects.update({PREFIX + str(path.relative_to(self.book)): path.read_bytes() for path in self.book.rglob("*") if path.is_file()})
        self.audit()
        self.refused("--moved", *self.erase)
        checkpoint = self.bucket.objects.pop(PREFIX + "checkpoint")
        self.refused("checkpoint: the file is missing", *self.follow)
        self.bucket.objects.update({PREFIX + "checkpoint": checkpoint, PREFIX + "checkpoint.next": b""})
        self.add_rows(3)
        self.ledger(*self.follow)
        self.audit()

    def test_a_seal_uploads_little_and_a_restart_reads_little(self):
        for _ in range(4):
            self.add_rows(800)
            self.ledger(*self.follow)
        before, requests = dict(self.bucket.objects), []
        self.bucket.before = requests.append
        self.ledger(*self.follow)
        self.assertLess(sum(len(data) for key, data in self.bucket.objects.items() if data != before.get(key)), 20000)
        self.assertEqual({it.key for it in requests if it.method == "GET" and it.key in before and "records/" in it.key}, {max(filter(
            lambda key: "records/" in key, before))})
        self.assertLess(len(requests), 40)
        self.ledger(*self.follow)
        self.assertEqual(len(self.bucket.keys(".jsonl")), 5)

    def test_tiles_are_transferred_in_parallel(self):
        for _ in range(3):
            self.add_rows(900)
        for words in self.follow, self.verify:
            barrier = threading.Barrier(8, timeout=30)
            tiles = {f"{PREFIX}tile/entries/00{number}" for number in range(1, 9)}
            self.bucket.before = lambda request: request.key in tiles and barrier.wait()
            self.ledger(*words)
            self.assertFalse(barrier.broken)

    def test_a_service_that_ignores_or_rejects_a_condition_allows_no_takeover(self):
        for ignored in {"if-match"}, {"if-none-match"}, set():
            self.bucket.ignored, self.bucket.rejects_conditions = ignored, not ignored
            self.add_rows(3)
            self.ledger(*self.follow)
            follower = self.running()
            follower.send_signal(signal.SIGSTOP)
            (mark,) = (key for key in self.bucket.objects if "/writers/" in key)
            for words in self.follow, self.erase:
                self.refused(f"no writer can take over.* {mark.removeprefix(PREFIX)}", *words)
            follower.kill()
            follower.wait()
            del self.bucket.objects[mark]
            self.add_rows(3)
            self.ledger(*self.follow)
            self.audit()

    # Regression: the second writer took over, although nothing stops the first one's uploads.
    def test_a_service_that_gains_conditions_allows_no_takeover_from_a_writer_without_them(self):
        self.bucket.rejects_conditions = True
        self.add_rows(3)
        follower = self.running()
        self.bucket.rejects_conditions = False
        self.refused("no writer can take over", *self.follow)
        follower.terminate()
        follower.communicate(timeout=90)
        self.ledger(*self.follow)
        self.audit()

    def test_a_service_that_matches_unquoted_etags_allows_a_takeover(self):
        self.bucket.matches_unquoted = True
        self.add_rows(3)
        follower = self.running()
        self.add_rows(3)
        self.ledger(*self.follow)
        self.assertIn("has taken over", follower.communicate(timeout=90)[1])
        self.audit()

    def test_an_erasure_fails_only_if_old_versions_remain(self):
        for status, sends_ids, rejects, fails in (("", True, False, False), ("Suspended", False, False, True),
                                                  (None, True, False, True), (None, True, True, True)):
            self.bucket.versioning, self.bucket.sends_version_ids, self.bucket.rejects_conditions = status, sends_ids, rejects
            self.write({SECRET_KEY: SECRET_VALUE})
            self.ledger(*self.follow)
            done = self.attempt(*self.erase, "--force")
            self.assertEqual((done.returncode, "noncurrent versions" in done.stderr), (int(fails), fails), done.stderr)
            self.check_erased()
        self.refused("noncurrent versions", *self.erase, "--force")  # as after an interruption

    # Regression: it succeeded, although suspended versioning keeps old versions and sends no version IDs.
    def test_an_erasure_is_refused_if_the_versioning_is_unknown(self):
        self.write({SECRET_KEY: SECRET_VALUE})
        self.ledger(*self.follow)
        self.bucket.versioning = None
        self.refused("s3:GetBucketVersioning", *self.erase, "--force")
        self.bucket.versioning_refusal = 501, "NotImplemented"
        self.ledger(*self.erase, "--force")
        self.check_erased()

    def test_a_replica_at_another_endpoint_is_a_copy(self):
        self.write({SECRET_KEY: SECRET_VALUE})
        self.ledger(*self.follow)
        replica = self.enterContext(s3_mock.serve())
        replica.objects.update(self.bucket.objects)
        config = self.configure("replica", replica.settings())
        self.refused("--moved", *self.erase[:-2], *config, "--force")
        with Cluster(1) as rebuilt:
            rebuilt.found(1).create(self.keyspace, replicas=1)
            self.refused("--since", *self.follow[:-2], *config, "--accept-gap", "--address", rebuilt.addresses)

    def test_a_late_record_file_changes_nothing(self):
        self.check_a_late_record_file()

    def test_the_runner_learns_the_pin_and_the_position(self):
        cli("keyspace", "create", "lightcone-jobs", address=self.node.rpc)  # as a runner does
        with open(self.folder / "reports", "w") as reports:
            environment = {**os.environ, "LIGHTCONE_JOB_FD": "1"}
            subprocess.run(self.command(*self.follow), stdout=reports, env=environment, check=True)
        pin, position = (self.folder / "reports").read_text().splitlines()
        self.assertIn("%x" % int(pin.split()[2]), cli("pin", "list", self.keyspace, address=self.node.rpc).stdout)
        self.assertEqual(position, "position " + self.audit()["sealed_until"])


class WriterTest(MockCase):
    def test_a_follower_wakes_at_every_request(self):
        self.check_waking_at_every_request()

    def test_followers_race(self):
        self.check_a_race()

    def test_a_late_upload_arrives_at_every_step_of_the_successor(self):
        self.ledger(*self.follow)
        for late, step in itertools.product((".jsonl", "tile/", "/checkpoint"), range(12)):
            self.add_rows(260)
            stale, frozen = self.freeze(self.follow, lambda number, path: path.endswith(late) or late == "tile/" and late in path)
            frozen.kill()
            proxy, words = self.proxied(self.follow)
            proxy.before = lambda number, path: number == step and stale.deliver()
            self.ledger(*words)
            stale.deliver()
            self.audit()

    def test_a_late_commit_arrives_at_every_step_of_the_successor(self):
        self.ledger(*self.follow)
        for step in range(10):
            self.add_rows(3)
            paths = [""]
            stale, frozen = self.freeze(self.follow, lambda number, path: paths.append(path) or "tile/" in paths[-2] and path.endswith(".next"))
            frozen.kill()
            proxy, words = self.proxied(self.follow)
            proxy.before = lambda number, path: number == step and stale.deliver()
            self.ledger(*words)
            stale.deliver()
            self.audit()

    def test_every_response_to_an_upload_is_lost_once(self):
        seen = set()

        def lose(request, body):
            if request.method == "PUT" and (request.key, body) not in seen:
                seen.add((request.key, body))
                raise s3_mock.Refusal(500, "InternalError")
        self.bucket.after = lose
        for _ in range(2):
            self.add_rows(260)
            self.assertEqual(self.attempt(*self.follow).stderr, "")
            self.audit()

    def test_an_erasure_pauses_a_follower_which_a_second_one_replaces(self):
        first = self.running("--interval", "1h")
        self.write({SECRET_KEY: SECRET_VALUE})
        self.write({SECRET_KEY: None})
        self.assertEqual(self.ledger(*self.erase), "erased 2 records\n")
        self.check_erased()
        for _ in range(2):
            self.assertIn("sealed_until", first.stdout.readline())
        second = self.running()
        self.assertIn("has taken over", first.communicate(timeout=90)[1])
        self.add_rows(3)
        second.terminate()
        self.assertEqual((first.returncode, second.wait(90)), (1, 0))
        self.assertEqual(self.audit()["live_rows"], 3)

    def test_an_erasure_outlasts_a_frozen_follower_and_is_finished_after_a_crash(self):
        self.write({SECRET_KEY: SECRET_VALUE})
        follower = self.running("--interval", "1h")
        follower.send_signal(signal.SIGSTOP)
        self.settings["LIGHTCONE_S3_LOCK_SECONDS"] = "2"
        published = self.checkpoint()
        _, eraser = self.freeze((*self.erase[:-2], "--force", "--moved", *self.config),
                                lambda number, path: self.checkpoint() != published and ".jsonl" in path)
        eraser.kill()
        self.assertIn(SECRET_VALUE.encode(), self.contents())
        follower.send_signal(signal.SIGCONT)
        self.assertIn("sealed_until", follower.stdout.readline())
        self.check_erased()

    def test_a_follower_outlasts_a_refusal_and_an_outage_during_its_snapshot(self):
        def refuse(matches, *refusal):
            def before(request):
                if matches(request):
                    raise s3_mock.Refusal(*refusal)
            self.bucket.before = before
        self.configure("direct", {**self.settings, "AWS_MAX_ATTEMPTS": "1"})
        self.add_a_file_of_rows()
        self.add_rows(3)
        uploads = itertools.count()
        refuse(lambda request: request.method == "PUT" and request.key.endswith(".jsonl") and next(uploads) == 1, 503, "SlowDown")
        follower = self.running("--interval", "1s")
        refuse(lambda request: True, 403, "AccessDenied")
        wait(lambda: "AccessDenied" in follower.stderr.readline(), 60)
        refuse(lambda request: False)
        self.add_rows(3)
        follower.terminate()
        self.assertEqual(follower.wait(90), 0)
        self.assertEqual(self.audit()["live_rows"], 8)

    def test_only_the_original_bucket_continues_in_a_rebuilt_cluster(self):
        self.ledger(*self.follow)
        self.bucket.objects.update({key.replace(PREFIX, "copy/"): data for key, data in self.bucket.objects.items()})
        self.ledger(*self.follow)
        self.audit()
        with Cluster(1) as rebuilt:
            rebuilt.found(1).create(self.keyspace, replicas=1)
            words = *self.follow, "--accept-gap", "--address", rebuilt.addresses
            self.refused("old copy.*--since", *words, "--to", "s3://bucket/copy")
            self.refused("would fork", *words, "--to", "s3://bucket/copy", "--since", self.folder / "seen")
            self.ledger(*words)
        self.assertIn("1 gap", self.ledger(*self.verify, "--since", self.folder / "seen"))
