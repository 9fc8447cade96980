# SPDX-License-Identifier: Apache-2.0
"""How backups talk to S3: credentials, addresses, errors, locks and parallel transfers, against a mock that the cases control."""
import http.server
import json
import random
import re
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

    def __init__(self, matches, count, timeout_s=30):
        self.matches, self.count, self.timeout_s = matches, count, timeout_s
        self.waiting, self.peak, self.mutex, self.open = 0, 0, threading.Lock(), threading.Event()

    def __call__(self, request):
        if self.matches(request) and not self.open.is_set():
            with self.mutex:
                self.waiting += 1
                self.peak = max(self.peak, self.waiting)
            if self.peak < self.count:
                self.open.wait(self.timeout_s)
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
        self.sh('SSL_CERT_FILE=public.crt lightcone backup list "$TO"')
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

    # Regression: AWS_CREDENTIAL_EXPIRATION was an unknown setting.
    def test_exported_credentials(self):
        self.write_config("user", AWS_SESSION_TOKEN="token", AWS_CREDENTIAL_EXPIRATION="2099-01-01T00:00:00+00:00")
        self.create("--s3-config config")
        self.write_config("user", AWS_SECRET_KEY="misspelled")
        self.refused('list "$TO" --s3-config config', "line 4: unknown setting")

    def test_the_endpoint_for_s3_is_a_fallback(self):
        self.sh('AWS_ENDPOINT_URL_S3=$AWS_ENDPOINT_URL AWS_ENDPOINT_URL= lightcone backup list "$TO"')
        self.sh('AWS_ENDPOINT_URL_S3=invalid lightcone backup list "$TO"')

    # Regression: no setting sent the header, and the advice was only to check the credentials.
    def test_a_bucket_that_requires_encryption(self):
        self.refuse(lambda request: request.method == "PUT" and request.encryption[0] is None, 403, "AccessDenied")
        self.refused('create $KS --to "$TO"', "requires LIGHTCONE_S3_SSE")
        for kind, key, sent in ("AES256", "", ("AES256", None)), ("", "alias/backups", ("aws:kms", "alias/backups")):
            requests = []
            self.bucket.before = requests.append
            self.environment.update(LIGHTCONE_S3_SSE=kind, LIGHTCONE_S3_SSE_KMS_KEY_ID=key)
            self.create()
            self.assertEqual({(request.method == "PUT", request.encryption) for request in requests}, {(True, sent), (False, (None, None))})
        for kind in "AES256", "kms":
            self.sh(f'LIGHTCONE_S3_SSE={kind} lightcone backup list "$TO"', code=1, says="LIGHTCONE_S3_SSE: expected")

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
            wait(lambda: len(re.findall(r" rows?\n", self.errors())) > len(old), 60, "a new backup")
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
        self.follow("--s3-config config --check-interval 1s")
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


class Agent(http.server.BaseHTTPRequestHandler):
    """Stands in for the agent of EKS Pod Identity, on loopback. The token is the access key that it hands out."""

    def do_GET(self):
        key = self.headers["Authorization"]
        self.server.tokens.append(key)
        expires = time.strftime("%FT%TZ", time.gmtime(time.time() + self.server.lifetime_s))
        fields = dict(AccessKeyId=key, SecretAccessKey=f"{key}/+secret", Token=f"session-{key}", Expiration=expires)
        status, body = self.server.answer or (200, json.dumps(fields))
        self.send_response(status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *arguments):
        pass


class ContainerTest(MockCase):
    def setUp(self):
        super().setUp()
        self.agent = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Agent))
        self.agent.tokens, self.agent.answer, self.agent.lifetime_s = [], None, 3600
        threading.Thread(target=self.agent.serve_forever).start()
        self.addCleanup(self.agent.shutdown)
        self.used = []
        self.bucket.before = lambda request: self.used.append((request.access_key, request.session_token))
        self.keys = {name: self.environment.pop(name) for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
        self.environment.update(AWS_CONTAINER_CREDENTIALS_FULL_URI=f"http://127.0.0.1:{self.agent.server_port}/v1/credentials",
                                AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="token", AWS_CONTAINER_AUTHORIZATION_TOKEN="variable")
        (self.folder / "token").write_text("role\n")

    def test_they_apply_without_keys_and_to_a_file_only_on_request(self):
        self.create()
        self.assertEqual((self.agent.tokens, set(self.used)), (["role"], {("role", "session-role")}))
        (self.folder / "config").write_text(f"AWS_ENDPOINT_URL={self.environment['AWS_ENDPOINT_URL']}\n")
        self.refused('list "$TO" --s3-config config', "or LIGHTCONE_S3_CREDENTIAL_SOURCE")
        self.environment.update(self.keys)
        self.ask('list "$TO"')
        self.assertEqual((self.agent.tokens, self.used[-1]), (["role"], ("user", None)))
        del self.environment["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"]
        self.sh("echo LIGHTCONE_S3_CREDENTIAL_SOURCE=container >>config")
        self.ask('list "$TO" --s3-config config')
        self.assertEqual(self.used[-1], ("variable", "session-variable"))

    def test_they_are_renewed_with_the_new_token_and_outlast_a_failure(self):
        self.agent.lifetime_s = 4
        self.follow()
        self.sh("echo new >next; mv next token")
        wait(lambda: ("new", "session-new") in self.used, 60, "the renewal")
        self.agent.answer = 500, ""
        asked = len(self.agent.tokens)
        wait(lambda: len(self.agent.tokens) > asked, 60, "the failure")
        self.await_segments(2)
        self.assertNotIn("retrying", self.errors())

    def test_failures_are_named(self):
        for answer, says in (((401, "hidden"), "HTTP 401"), ((302, ""), "HTTP 302"), ((200, "hidden"), "must be JSON"),
                             ((200, "x" * 70000), "too long")):
            self.agent.answer = answer
            self.refused('list "$TO"', f"(?s)\\A(?!.*hidden).*container credentials: .*{says}")
        self.sh("echo second >>token")
        self.refused('list "$TO"', "expected a single line")
        # The host is still the stand-in's. Only the scheme is wrong.
        self.environment["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = f"ftp://127.0.0.1:{self.agent.server_port}/"
        self.refused('list "$TO"', "expected an https URL")
        self.environment["LIGHTCONE_S3_CREDENTIAL_SOURCE"] = "other"
        self.refused('list "$TO"', "expected container")
        self.assertEqual((len(self.agent.tokens), self.used), (4, []))


class ProcessTest(MockCase):
    def setUp(self):
        super().setUp()
        self.used = []
        self.bucket.before = lambda request: self.used.append(request.access_key)
        self.environment["LIGHTCONE_S3_CREDENTIAL_PROCESS"] = "sh 'get credentials'"

    def provide(self, access_key, lifetime_s=3600):
        fields = dict(Version=1, AccessKeyId=access_key, SecretAccessKey=f"{access_key}/+secret", SessionToken="token", Expiration="%s")
        self.write_script(f"printf '{json.dumps(fields)}' $(date -uIs -d '{lifetime_s} seconds')")

    def write_script(self, line):
        (self.folder / "new").write_text(f"echo >> runs; {line}")
        (self.folder / "new").replace(self.folder / "get credentials")

    def runs(self):
        return len((self.folder / "runs").read_text())

    def test_it_runs_once_and_replaces_static_keys(self):
        self.provide("role")
        follower = self.follow()  # It opens several stores.
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        (self.folder / "config").write_text(f"AWS_ENDPOINT_URL={self.environment['AWS_ENDPOINT_URL']}\n"
                                            'credential_process = "sh" "get credentials"\n')
        self.ask('verify "$TO" --s3-config config')
        self.assertEqual((set(self.used), self.runs()), ({"role"}, 2))

    def test_credentials_are_renewed_before_they_expire_and_outlast_a_failure(self):
        self.provide("old", 4)
        self.follow()
        self.provide("new", 4)
        wait(lambda: "new" in self.used, 60, "the renewal")
        self.write_script("exit 1")
        runs = self.runs()
        wait(lambda: self.runs() > runs, 60, "the failure")
        self.await_segments(3)
        self.assertNotIn("retrying", self.errors())

    def test_a_hung_process_ends_with_the_command(self):
        self.write_script("sleep 100 & touch started; wait")
        with subprocess.Popen(["bash", "-c", 'exec lightcone backup list "$TO"'], cwd=self.folder, env=self.environment,
                              stderr=subprocess.PIPE) as process:
            wait((self.folder / "started").exists)
            process.terminate()
            process.communicate(timeout=60)  # The script and its child hold the same pipe.
        self.assertEqual(process.returncode, -signal.SIGTERM)

    def test_a_refusal_renews_them_early(self):
        def before(request):
            if request.access_key == "old" and request.key.endswith(".rows"):
                self.provide("new")
                raise Refusal(403, "AccessDenied")  # as for a revoked session
        self.provide("old")
        self.bucket.before = before
        self.create()
        self.refuse(lambda request: True, 400, "ExpiredToken")
        self.refused('list "$TO"', "have expired; new credentials come from the credential_process")
        self.assertEqual(self.runs(), 4)

    def test_its_credentials_do_not_go_to_a_new_endpoint(self):
        other, requests = self.enterContext(s3_mock.serve()), []
        other.before = requests.append
        self.provide("role")
        self.write_config("unused", credential_process="sh 'get credentials'")
        follower = self.follow("--s3-config config --check-interval 1s")
        self.write_config("unused", credential_process="sh 'get credentials'", AWS_ENDPOINT_URL=other.settings()["AWS_ENDPOINT_URL"])
        self.assertEqual((follower.wait(60), requests), (1, []))
        self.assertIn("restart the command", self.errors())

    def test_it_does_not_see_the_endpoint_or_our_token(self):
        self.write_script("env > seen")
        self.sh('LIGHTCONE_TOKEN=secret AWS_PROFILE=backups lightcone backup list "$TO"', code=1, says="it must print JSON")
        names = {line.partition("=")[0] for line in (self.folder / "seen").read_text().splitlines()}
        self.assertEqual(names & {"AWS_ENDPOINT_URL", "LIGHTCONE_TOKEN", "AWS_PROFILE"}, {"AWS_PROFILE"})

    def test_an_agent_may_keep_the_output_open(self):
        self.write_script("""(while [ -e runs ]; do sleep 0.1; done 2>&- &)
                             echo '{"Version": 1, "AccessKeyId": "role", "SecretAccessKey": "role/+secret"}'""")
        self.ask('list "$TO"')
        (self.folder / "runs").unlink()

    def test_failures_are_named(self):
        for line, says in (("echo run the login >&2; exit 7", "(?s)run the login.*credential_process: it exited with 7"),
                           ("echo AWS_SECRET_ACCESS_KEY=hidden", "it must print JSON"), ("exec yes", "it printed more than"),
                           ("""echo '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "b", "Expiration": "soon"}'""", "Expiration must be")):
            self.write_script(line)
            self.refused('list "$TO"', says)
        for command, says in ("./missing", "cannot run ./missing: No such file"), ("a | b", "put pipes"):
            self.environment["LIGHTCONE_S3_CREDENTIAL_PROCESS"] = command
            self.refused('list "$TO"', says)
        self.assertEqual(self.used, [])


class PruneTest(MockCase):
    def setUp(self):
        """Leaves a backup that is due for removal."""
        super().setUp()
        self.environment["TO"] = "s3://bucket/<a>\t&é"
        self.create()
        first, = self.bucket.keys(".rows")
        self.doomed = [first.replace("/000001", f"/{number:06}") for number in range(2, 1502)]
        self.bucket.objects.update(dict.fromkeys(self.doomed, b""))
        self.create()

    def prune(self):
        self.ask('prune "$TO" --keep 1')
        self.assertEqual(len(self.bucket.keys(".rows")), 1)
        self.check_restore()

    # Regression: each object took a round trip.
    def test_objects_are_deleted_in_batches(self):
        requests = []
        self.bucket.before = requests.append
        self.prune()
        self.assertEqual([request.method for request in requests if request.method == "POST" or request.key in self.doomed], ["POST"] * 2)

    def test_a_server_without_batches_gets_parallel_requests(self):
        def before(request):
            if request.method == "POST":
                raise Refusal(501, "NotImplemented")
            gate(request)
        gate, self.bucket.before = Gate(lambda request: request.key in self.doomed, 32), before
        self.prune()
        self.assertGreaterEqual(gate.peak, 32)

    def test_a_key_that_fails_in_a_batch_is_named(self):
        self.bucket.protected.add(self.doomed[7])
        self.refused('prune "$TO" --keep 1', "000009.*AccessDenied")
        self.bucket.protected.clear()
        self.prune()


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
        self.bucket.before = lambda request: request.method == "PUT" and request.key == lock and self.bucket.objects.update({lock: b"30 other 0"})
        self.refused('create $KS --to "$TO" --resume', "is being written")
        self.assertEqual(self.bucket.objects[lock], b"30 other 0")

    # Regression: a live holder lost its lock if the server's Date was ahead of its Last-Modified.
    def test_the_clocks_of_the_server_do_not_expire_a_lock(self):
        lock = self.interrupt()
        self.bucket.modified[lock] = time.time() - 2000
        self.bucket.before = lambda request: self.bucket.objects.update({lock: b"30 other %d" % time.time_ns()})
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
        self.bucket.objects[lock] = b"30 other 0"
        for methods in ["GET"], ["GET", "PUT"]:
            self.refuse(lambda request: request.method in methods and request.key == lock, 400, "ExpiredToken")
            self.refused('create $KS --to "$TO" --resume', "have expired")
            self.assertEqual(self.bucket.objects[lock], b"30 other 0")

    def test_a_server_may_reject_conditions_or_locks(self):
        for matches in (lambda request: request.conditional), (lambda request: request.key.endswith("LOCK")):
            self.refuse(matches, 501, "NotImplemented")
            self.create()
        requests = []
        self.bucket.before, self.environment["LIGHTCONE_S3_LOCK_SECONDS"] = requests.append, "0"
        self.create()
        self.assertEqual([request for request in requests if request.key.endswith("LOCK")], [])

    def test_only_a_higher_fencing_token_takes_a_live_lock(self):
        lock = self.interrupt()
        for theirs, ours in (b" 7", "7"), (b" 7", "6"), (b" 7", ""), (b" 0", "8"), (b"", "8"):
            self.environment["LIGHTCONE_FENCE"] = ours
            self.bucket.before = lambda request: self.bucket.objects.update({lock: b"1000 other %d%s" % (time.time_ns(), theirs)})
            self.refused('create $KS --to "$TO" --resume', "is being written")
        self.bucket.before, self.bucket.objects[lock] = lambda request: None, b"1000 other 0 7"
        self.create("--resume")

    def test_a_higher_fencing_token_outlasts_a_late_renewal(self):
        self.environment.update(LIGHTCONE_S3_LOCK_SECONDS="3", LIGHTCONE_FENCE="7")
        self.follow()
        lock, = (key for key in self.bucket.keys("LOCK") if "/log-" in key)

        def overwrite(content):
            with self.bucket.mutex:
                self.bucket.objects[lock] = content
        overwrite(b"3 other 0 6\n")
        wait(lambda: self.bucket.objects[lock].endswith(b" 7\n"), what="a renewal")
        self.assertNotIn("taken over", self.errors())
        wait(lambda: overwrite(b"3 other %d 8\n" % time.time_ns()) or "taken over the lock" in self.errors(), 60, "the follower giving way")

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
            self.bucket.objects[lock] = b"9 other %d" % time.time_ns()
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
        wait(lambda: f"retrying: keyspace {self.keyspace}: another `backup follow`" in self.errors(), 60, "the refusal")
        second.kill()
        second.wait()
        put(self.node, self.keyspace, b"later", b"1")
        wait(lambda: first.poll() is not None or self.errors().count("saving the changes") == 3, 60, "the takeover")
        first.terminate()
        self.assertEqual((first.wait(60), len(self.bucket.keys("MANIFEST"))), (0, 1))
        self.check_restore("--until latest")


class KeepTest(MockCase):
    def test_pruning_outlasts_a_refusal_and_leaves_nothing_behind(self):
        self.refuse(lambda request: request.key.endswith("REMOVING"), 403, "AccessDenied")
        follower = self.follow("--keep 4s")
        first = min(self.bucket.keys("MANIFEST")).removesuffix("MANIFEST")
        wait(lambda: "cannot prune" in self.errors(), 60, "the refusal")
        self.await_segments(2)
        self.bucket.before = lambda request: None
        wait(lambda: not any(key.startswith(first) for key in self.bucket.keys("")), 60, "the removal")
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        self.check_restore("--until latest")


class ScrubTest(MockCase):
    def refuse_reads(self, matches, *refusal):
        """Returns a list of the refused segments, which grows."""
        def is_refused(request):
            if request.method == "GET" and request.key.endswith(".log") and matches(request.key, refused):
                refused.append(request.key)
                return True
            return False
        refused = []
        self.refuse(is_refused, *refusal)
        return refused

    # Regression: every read error counted as damage, so each check took a full backup.
    def test_a_refused_read_is_not_damage(self):
        self.follow("--check-interval 1s")
        for matches, count in (lambda key, refused: not refused, 1), (lambda key, refused: True, 6):
            refused = self.refuse_reads(matches, 403, "AccessDenied")
            wait(lambda: len(refused) >= count, 60, "refused reads")
            self.await_segments(3)
            self.assertEqual(len(self.bucket.keys("MANIFEST")), 1, self.errors())
        self.assertRegex(self.errors(), "cannot read back the log.*AccessDenied")

    def saved_until(self):
        return int(self.ask("status $KS")["backups"][0]["saved_until"])

    # Regression: it only warned, so no alert showed that a restore would fail.
    def test_a_log_that_cannot_be_read_back_counts_as_lag(self):
        self.follow("--check-interval 1s")
        self.await_segments(2)
        refused = self.refuse_reads(lambda key, refused: True, 403, "AccessDenied")
        wait(lambda: "cannot read back the log" in self.errors(), 60, "the refusal")
        self.await_segments(3)
        stalled = self.saved_until()
        self.assertEqual(stalled, int(refused[0].rpartition("/")[2][:16], 16))
        self.await_segments(2)
        self.assertEqual(self.saved_until(), stalled)
        newest = int(max(self.bucket.keys(".log")).rpartition("/")[2][:16], 16)
        self.bucket.before = lambda request: None
        wait(lambda: self.saved_until() > newest, 60, "the end of the lag")
        self.assertEqual(len(self.bucket.keys("MANIFEST")), 1)

    def test_the_reads_are_proportional_to_the_writes(self):
        reads = []
        self.bucket.before = lambda request: request.method == "GET" and request.key.endswith(".log") and reads.append(request.key)
        self.follow("--check-interval 1s")
        self.await_segments(15)
        self.assertLessEqual(len(reads), 3 * len(self.bucket.keys(".log")))
        self.assertGreater(reads.count(min(reads)), 2)

    def test_a_segment_that_alone_stays_unreadable_is_damage(self):
        self.follow("--check-interval 1s")
        first = min(self.bucket.keys(".log"))
        self.refuse_reads(lambda key, refused: key == first, 403, "InvalidObjectState")
        wait(lambda: len(self.bucket.keys("MANIFEST")) == 2, 60, "a new backup")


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
            gate = self.bucket.before = Gate(lambda request: request.method == method and request.key.endswith(".rows"), 4, timeout_s=2)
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
