# SPDX-License-Identifier: Apache-2.0
"""How backups talk to S3: credentials, addresses, errors, locks and parallel transfers, against a mock that the cases control."""
import json
import random
import signal
import subprocess
import threading
import time

import s3_mock
from cluster import put, wait
from command_case import CommandCase
from s3_mock import Refusal


class Gate:
    """Holds the matching requests until `count` of them wait at once. `peak` is the most that ever did."""

    def __init__(self, matches, count, patience_s=30):
        self.matches, self.count, self.patience_s = matches, count, patience_s
        self.waiting, self.peak, self.mutex, self.open = 0, 0, threading.Lock(), threading.Event()

    def __call__(self, request):
        if self.matches(request) and not self.open.is_set():
            with self.mutex:
                self.waiting += 1
                self.peak = max(self.peak, self.waiting)
            if self.peak < self.count:
                self.open.wait(self.patience_s)
            self.open.set()


class MockCase(CommandCase):
    def setUp(self):
        super().setUp()
        self.bucket = self.enterContext(s3_mock.serve())
        self.environment.update(self.bucket.settings(), TO="s3://bucket/a+b &é")
        put(self.node, self.keyspace, b"first", b"1")

    def ask(self, line):
        return json.loads(self.sh(f"lightcone --format json backup {line}"))

    def refused(self, line, says):
        self.sh(f"lightcone backup {line}", code=1, says=says)

    def create(self, options=""):
        return self.ask(f'create $KS --to "$TO" {options}')["backup"]

    def check_restore(self, options=""):
        copy = f"$KS-{random.getrandbits(32):x}"
        self.ask(f'restore "$TO" --into {copy} {options}')
        self.assertTrue(self.sh(f"lightcone kv export {copy}") == self.sh("lightcone kv export $KS"))

    def refuse(self, matches, *refusal):
        def before(request):
            if matches(request):
                raise Refusal(*refusal)
        self.bucket.before = before

    def write_config(self, access_key, **changes):
        settings = {**self.bucket.settings(access_key), **changes}
        (self.folder / "config").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))

    def follow(self, options=""):
        with open(self.folder / "errors", "a") as errors:
            process = subprocess.Popen(["bash", "-c", f'exec lightcone backup follow $KS --to "$TO" --interval 1s {options}'],
                                       cwd=self.folder, env=self.environment, stderr=errors)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        self.await_segments(1)
        return process

    def errors(self):
        return (self.folder / "errors").read_text()

    def await_segments(self, count):
        goal = len(self.bucket.keys(".log")) + count
        wait(lambda: len(self.bucket.keys(".log")) >= goal, deadline=60 + 3 * count, what="new log segments")

    def fill(self, count, size):
        for number in range(count):
            put(self.node, self.keyspace, b"row-%03d" % number, random.randbytes(size))


class SettingsTest(MockCase):
    # Regression: libcurl 8.14 signed the + in a continuation token as a space.
    def test_pages_with_a_session_token(self):
        self.environment.update(LIGHTCONE_S3_PAGE_SIZE="1", AWS_SESSION_TOKEN="a+b/" * 600)
        ids = [self.create()["id"] for _ in range(3)]
        self.assertEqual([item["id"] for item in self.ask('list "$TO"')["backups"]], ids)

    def test_https_with_both_styles_of_addressing(self):
        bucket, hosts = self.enterContext(s3_mock.serve(s3_mock.make_certificate(self.folder))), set()
        bucket.before = lambda request: hosts.add(request.host.split(":")[0])
        self.environment.update(AWS_ENDPOINT_URL=f"https://localhost:{bucket.server_port}")
        self.refused('list "$TO"', "AWS_CA_BUNDLE")
        self.environment.update(AWS_CA_BUNDLE="public.crt")
        self.create()
        self.assertEqual(hosts, {"localhost"})
        hosts.clear()
        self.environment.update(LIGHTCONE_S3_ADDRESSING="virtual")
        self.create("--since last")
        self.check_restore()
        self.assertEqual(hosts, {"bucket.localhost"})

    # Regression: AWS_DEFAULT_REGION was ignored, and the error had no advice.
    def test_regions(self):
        self.bucket.region = "eu-west-1"
        self.create()
        self.sh('AWS_DEFAULT_REGION=eu-north-1 lightcone backup verify "$TO"')
        self.sh('AWS_REGION=eu-north-1 lightcone backup list "$TO"', code=1, says="the bucket is in region eu-west-1: set AWS_REGION")
        self.refuse(lambda request: True, 301, "PermanentRedirect", "ap-south-1")
        self.refused('list "$TO"', "ap-south-1: set AWS_REGION and AWS_ENDPOINT_URL")

    # Regression: the error was a bare NoSuchKey.
    def test_an_endpoint_that_includes_the_bucket(self):
        for url in f"127.0.0.1:{self.bucket.server_port}/bucket", f"bucket.localhost:{self.bucket.server_port}":
            self.sh(f'AWS_ENDPOINT_URL=http://{url} lightcone backup create $KS --to "$TO"', code=1, says="seems to include the bucket")

    # Regression: the quotes became part of the values.
    def test_a_config_in_shell_syntax_and_from_a_pipe(self):
        self.create("""--s3-config <(env | sed -n '/^AWS/s/\\(.*\\)=\\(.*\\)/export \\1="\\2"/p')""")

    # Regression: the advice was to check the credentials.
    def test_an_archived_object(self):
        self.create("--compress")
        for suffix in ".rows", "MANIFEST":
            self.refuse(lambda request: request.key.endswith(suffix), 403, "InvalidObjectState")
            self.refused('verify "$TO"', r"is archived: restore it from its storage class.* try again")
            self.sh('lightcone --format json backup verify "$TO"', code=1, says="NOT_SUPPORTED")

    # Regression: the log went on, although nothing could be restored.
    def test_an_archived_base_backup_is_replaced(self):
        follower = self.follow("--check-interval 1s")
        for suffix in ".rows", "MANIFEST":
            old = {it["id"] for it in self.ask('list "$TO"')["backups"]}
            self.refuse(lambda request: request.method == "GET" and request.key.endswith(suffix) and request.key.split("/")[-2] in old,
                        403, "InvalidObjectState")
            wait(lambda: self.errors().count(" rows\n") > len(old), 60, "a new backup")
            self.bucket.before = lambda request: None
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        self.check_restore("--until latest")


class CredentialsTest(MockCase):
    def expire(self, access_key):
        self.refuse(lambda request: request.access_key == access_key, 400, "ExpiredToken")

    def test_a_request_that_is_refused_during_a_renewal_is_repeated(self):
        def before(request):
            if request.access_key == "old" and request.key.endswith(".rows"):
                self.write_config("new")
                raise Refusal(400, "ExpiredToken")
        self.write_config("old", AWS_MAX_ATTEMPTS=1)
        self.bucket.before = before
        self.create("--s3-config config")

    # Regression: `backup follow` retried forever with the credentials that it had at its start.
    def test_follow_ends_when_credentials_from_the_environment_expire(self):
        follower = self.follow()
        self.expire("user")
        self.assertEqual(follower.wait(60), 1)
        self.assertRegex(self.errors(), "the credentials have expired; new credentials need a restart")

    # Regression: as above.
    def test_follow_uses_a_renewed_file(self):
        self.write_config("old")
        follower = self.follow("--s3-config config")
        (self.folder / "config").write_text("AWS_ENDP")
        self.await_segments(2)
        self.write_config("new")
        self.expire("old")
        self.await_segments(2)
        self.assertNotIn("HTTP", self.errors())
        self.expire("new")
        put(self.node, self.keyspace, b"during the outage", b"1")
        wait(lambda: "go into the --s3-config file" in self.errors(), what="the advice")
        self.write_config("late")
        self.await_segments(1)
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        self.check_restore("--until latest")

    # Regression: any 403, such as for a full quota, ended the command. Release 0.3 retried.
    def test_follow_outlasts_a_refusal_that_new_credentials_would_not_end(self):
        follower = self.follow()
        for code in "QuotaExceeded", "AccessDenied":
            self.refuse(lambda request: request.method == "PUT", 403, code)
            wait(lambda: code in self.errors(), 60, "the error")
            self.bucket.before = lambda request: None
            self.assertNotIn("need a restart", self.errors())
            self.await_segments(2)
        self.assertIsNone(follower.poll())

    # Regression: credentials that expired after the listing made the base backup seem lost, so a new one left a gap in the log.
    def test_refused_credentials_do_not_replace_the_base_backup(self):
        self.write_config("user")
        self.follow("--s3-config config")
        for suffix in "MANIFEST", ".rows":
            def before(request):
                if request.key.endswith(".log") and not refused or request.method == "GET" and request.key.endswith(suffix):
                    refused.append(request.key)
                    raise Refusal(400, "ExpiredToken")
            refused = []
            self.bucket.before = before
            wait(lambda: refused, what="a refused segment")
            between = put(self.node, self.keyspace, b"between", suffix.encode()).timestamp
            wait(lambda: f"{suffix}: HTTP 400" in self.errors() or "new backup" in self.errors(), 60, "the next attempt")
            self.bucket.before = lambda request: None
            self.await_segments(2)
            self.assertNotIn("new backup", self.errors())
        self.check_restore(f"--until {between}")

    def test_credentials_for_another_endpoint_are_not_sent(self):
        def before(request):
            seen.add(request.access_key)
            if request.key.endswith(".rows"):
                self.write_config("foreign", AWS_ENDPOINT_URL=f"http://localhost:{self.bucket.server_port}")
                raise Refusal(400, "ExpiredToken")
        seen, self.bucket.before = set(), before
        self.write_config("old")
        self.refused('create $KS --to "$TO" --s3-config config', "another endpoint")
        self.assertEqual(seen, {"old"})


class LockTest(MockCase):
    def interrupt(self):
        """Leaves an unfinished backup, and returns the key of its lock."""
        self.refuse(lambda request: request.key.endswith(".rows"), 400, "Broken")
        self.refused('create $KS --to "$TO"', "Broken")
        self.bucket.before = lambda request: None
        self.assertEqual(self.bucket.keys("LOCK"), [])
        return self.bucket.keys("progress")[0].replace("progress", "LOCK")

    def test_the_loser_of_a_race_is_refused(self):
        lock = self.interrupt()
        self.bucket.before = lambda request: request.method == "PUT" and request.key == lock and self.bucket.objects.update({lock: b"30 rival 0"})
        self.refused('create $KS --to "$TO" --resume', "is being written")
        self.assertEqual(self.bucket.objects[lock], b"30 rival 0")

    # Regression: a live holder lost its lock if the server's Date was ahead of its Last-Modified.
    def test_the_clocks_of_the_server_do_not_expire_a_lock(self):
        lock = self.interrupt()
        self.bucket.modified[lock] = time.time() - 2000
        self.bucket.before = lambda request: self.bucket.objects.update({lock: b"30 rival %d" % time.time_ns()})
        self.refused('create $KS --to "$TO" --resume', "is being written")

    def test_an_old_or_archived_lock_is_taken_over(self):
        for archived in False, True:
            lock = self.interrupt()
            self.bucket.objects[lock] = b"%d crashed 0" % (1000 if archived else 1)
            self.refuse(lambda request: archived and request.method == "GET" and request.key == lock, 403, "InvalidObjectState")
            self.assertIn(self.create("--resume")["id"], lock)
            self.assertNotIn(b"crashed", self.bucket.objects.pop(lock, b""))

    # Regression: a lock that could not be read with expired credentials was overwritten, or the command ran without one.
    def test_refused_credentials_do_not_bypass_a_lock(self):
        lock = self.interrupt()
        self.bucket.objects[lock] = b"30 rival 0"
        for methods in ["GET"], ["GET", "PUT"]:
            self.refuse(lambda request: request.method in methods and request.key == lock, 400, "ExpiredToken")
            self.refused('create $KS --to "$TO" --resume', "have expired")
            self.assertEqual(self.bucket.objects[lock], b"30 rival 0")

    def test_a_server_may_reject_conditions_or_locks(self):
        for matches in (lambda request: request.conditional), (lambda request: request.key.endswith("LOCK")):
            self.refuse(matches, 501, "NotImplemented")
            self.create()
        requests = []
        self.bucket.before, self.environment["LIGHTCONE_S3_LOCK_SECONDS"] = requests.append, "0"
        self.create()
        self.assertEqual([request for request in requests if request.key.endswith("LOCK")], [])

    def test_a_second_follower_is_refused_until_the_first_has_crashed(self):
        self.environment["LIGHTCONE_S3_LOCK_SECONDS"] = "9"
        first = self.follow()
        self.refused('follow $KS --to "$TO"', "another `backup follow`")
        first.kill()
        first.wait()
        self.follow()
        with self.bucket.mutex:
            lock, = (key for key in self.bucket.objects if key.startswith("a+b &é/log-") and key.endswith("LOCK"))

        def take_over():
            self.bucket.objects[lock] = b"9 rival %d" % time.time_ns()
            return "taken over the lock" in self.errors()
        wait(take_over, deadline=60, what="the follower giving way")

    # Regression: it waited while the other one ran, and exited when that one died, which left no follower.
    def test_a_follower_that_was_paused_takes_over_again(self):
        self.environment["LIGHTCONE_S3_LOCK_SECONDS"] = "3"
        first = self.follow()
        lock, = (key for key in self.bucket.keys("LOCK") if "/log-" in key)
        content = self.bucket.objects[lock]
        wait(lambda: self.bucket.objects[lock] != content, what="a renewal")
        first.send_signal(signal.SIGSTOP)
        second = self.follow()
        self.await_segments(2)
        first.send_signal(signal.SIGCONT)
        wait(lambda: "retrying: another `backup follow`" in self.errors(), 60, "the refusal")
        second.kill()
        second.wait()
        put(self.node, self.keyspace, b"later", b"1")
        wait(lambda: first.poll() is not None or self.errors().count("saving the changes") == 3, 60, "the takeover")
        first.terminate()
        self.assertEqual((first.wait(60), len(self.bucket.keys("MANIFEST"))), (0, 1))
        self.check_restore("--until latest")


class TransferTest(MockCase):
    def check_parallel(self, method, suffix, count, run):
        gate = self.bucket.before = Gate(lambda request: request.method == method and request.key.endswith(suffix), count)
        run()
        self.assertGreaterEqual(gate.peak, count)

    def test_objects_and_manifests_are_transferred_in_parallel(self):
        self.fill(40, 1000)
        self.check_parallel("PUT", ".rows", 16, lambda: self.create("--object-size 1000"))
        self.check_parallel("GET", ".rows", 32, self.check_restore)
        self.create("--since last"), self.create("--since last")
        self.check_parallel("GET", "MANIFEST", 3, lambda: self.ask('verify "$TO"'))

    def test_progress_names_only_objects_that_have_arrived(self):
        def before(request):
            if "/000021-" in request.key and request.key.endswith(".rows"):
                wait(lambda: any("/000030-" in key for key in self.bucket.keys(".rows")), what="later objects")
                raise Refusal(400, "Broken")
        self.fill(60, 1000)
        self.bucket.before = before
        self.refused('create $KS --to "$TO" --object-size 1000', "Broken")
        unfinished, = self.ask('list "$TO"')["backups"]
        self.assertEqual(unfinished["objects"], 20)
        self.bucket.before = lambda request: None
        self.assertEqual(self.create("--resume")["id"], unfinished["id"])
        self.check_restore()

    def test_transfers_stay_within_the_buffer(self):
        self.fill(12, 900_000)
        self.environment["LIGHTCONE_S3_BUFFER_MB"] = "3"
        for method, line in ("PUT", 'create $KS --to "$TO" --object-size 900000'), ("GET", 'verify "$TO"'):
            gate = self.bucket.before = Gate(lambda request: request.method == method and request.key.endswith(".rows"), 4, patience_s=2)
            self.ask(line)
            self.assertLessEqual(gate.peak, 3)

    def test_the_ranges_of_a_large_object_are_read_in_parallel(self):
        self.fill(14, 1_000_000)
        self.create()
        self.check_parallel("GET", ".rows", 4, self.check_restore)
        key, = self.bucket.keys(".rows")
        self.bucket.objects[key] *= 2
        self.refused('verify "$TO"', "damaged|does not match")

    # Regression: the log was read one segment at a time.
    def test_the_log_is_read_in_parallel(self):
        follower = self.follow()
        for number in range(25):
            put(self.node, self.keyspace, b"%d" % (number % 7), b"%d" % number)
            self.await_segments(1)
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        last = self.bucket.keys(".log")[-1]  # a restore first reads this one alone, to find its fences
        for run in (lambda: self.ask('verify "$TO"')), (lambda: self.check_restore("--until latest")):
            gate = self.bucket.before = Gate(lambda request: request.key.endswith(".log") and request.key != last, 16)
            run()
            self.assertGreaterEqual(gate.peak, 16)
        self.environment["LIGHTCONE_S3_BUFFER_MB"] = "1"
        self.check_restore("--until latest")
