# SPDX-License-Identifier: Apache-2.0
"""The consumer and runner roles permit their work on a real node, and nothing else."""
import json
import os
import re
import subprocess
from typing import Any

from cluster import LIGHTCONE, cli, put, wait
from stubs import pb
from users_test import ADMIN, DATA, DENIED, OK, OUTBOX, ROWS, Caller, Case, Stream, commit, read, write
from webhook import SECRET, Receiver


class RoleCase(Case):
    def command(self, line: str) -> Any:
        return json.loads(cli("--certs", str(self.cluster.root), "--format", "json", *line.split(), address=self.node.rpc, timeout=120).stdout)

    def emit(self, topic: str, key: bytes, keyspace: str = "shop") -> None:
        self.node.data_service.Commit(commit(write(key, emit=pb.Effect(topic=topic, key=key, payload=key)), keyspace=keyspace), timeout=30)

    def beyond_any_user(self, caller: Caller) -> set[str]:
        """Returns the methods of ROWS that the caller may use, although a user without grants may not."""
        return {path.rsplit(".")[-1] for path, allowed, *requests in ROWS if "removed" not in allowed and caller.verdict(path, *requests) == OK}


class ConsumerTest(RoleCase):
    def test_a_consumer_has_its_topic_and_nothing_else(self) -> None:
        for topic in "mai", "mail2":
            self.command(f"outbox topics create shop {topic}")
        self.command("grant add mailer consumer shop --topic mail")
        mailer = self.user("mailer")
        self.assertEqual(self.beyond_any_user(mailer), {"Outbox/Show", "Outbox/Subscribe", "Outbox/Tally", "Admin/TopicList", "Admin/KeyspaceHomes"})
        for keyspace, topic, expected in ("shop", "mail", OK), ("shop", "mai", DENIED), ("shop", "mail2", DENIED), ("other", "mail", DENIED):
            for name, kind in ("Subscribe", pb.SubscribeRequest), ("Show", pb.OutboxShowRequest), ("Tally", pb.OutboxTallyRequest):
                self.assertEqual(mailer.verdict(OUTBOX + name, kind(keyspace=keyspace, topic=topic)), expected, (name, keyspace, topic))
        self.assertEqual(mailer.verdict(DATA + "Commit", commit(write(b"k", emit=pb.Effect(topic="mail", key=b"k")))), DENIED)

        # It acknowledges a message together with a write of its own, and the CLI delivers the next one.
        self.grant("mailer", "writer", "shop", b"sent/")
        for topic, key in ("mail", b"first"), ("mail", b"second"), ("mail2", b"foreign"):
            self.emit(topic, key)

        listed = cli("--certs", str(self.cluster.pki.client("mailer")), "outbox", "topics", "list", "shop", address=self.node.rpc, check=False)
        self.assertRegex(listed.stdout, r"\nshop +mail +2 ")
        self.assertRegex(listed.stdout, r"\nshop +mail2 +\? ")
        self.assertEqual((listed.returncode, re.findall(r"topic (\w+) in shop: the user may not", listed.stderr)), (4, ["mai", "mail2"]))
        counted = mailer.call(OUTBOX + "Tally", pb.OutboxTallyRequest(keyspace="shop")).topics
        self.assertEqual([(it.topic, it.effects) for it in counted], [("mail", 2)])

        def consume(topic: str) -> str:
            waiting = self.caller(self.cluster.root).call(OUTBOX + "Show", pb.OutboxShowRequest(keyspace="shop", topic=topic)).effects[0]
            done = pb.EffectRef(topic=topic, key=waiting.effect.key, position=waiting.position)
            return str(mailer.status(DATA + "Commit", commit(write(b"sent/1"), write(b"", consume=done))))
        self.assertEqual((consume("mail2"), consume("mail")), (DENIED, "OK"))
        file = self.cluster.path / "mail.jsonl"
        with subprocess.Popen([LIGHTCONE, "--address", self.node.rpc, "--certs", self.cluster.pki.client("mailer"),
                               "outbox", "send", "shop", "mail", "--file", file]) as sender:
            try:
                wait(lambda: not mailer.call(OUTBOX + "Tally", pb.OutboxTallyRequest(keyspace="shop", topic="mail")).topics[0].effects)
            finally:
                sender.terminate()
        self.assertEqual([json.loads(it)["key"] for it in file.read_text().splitlines()], ["second"])

    def test_a_stream_ends_with_the_grant_on_its_topic(self) -> None:
        first = self.command("grant add two consumer * --topic mail")["id"]
        self.command("grant add two consumer other --topic more")
        stream = Stream(self.user("two"), OUTBOX + "Subscribe", pb.SubscribeRequest(keyspace="other", topic="mail"))
        next(stream.call)
        self.remove("two", first)
        self.assertEqual(stream.end()[0], DENIED)

    def test_wrong_grants_name_the_cause(self) -> None:
        for line, says in (("consumer shop", "topic: required"), ("consumer shop --topic mail --prefix a", "prefix: does not apply"),
                           ("consumer --topic mail", "keyspace: required"), ("reader shop --topic mail", "only to the consumer"),
                           ("consumer shop --topic Mail", "a-z, 0-9"), ("runner shop", "whole cluster"), ("reader shop --topic=", "is empty")):
            done = cli("--certs", str(self.cluster.root), "grant", "add", "app", *line.split(), address=self.node.rpc, check=False)
            self.assertIn(says, done.stderr)
        unset = cli("--certs", str(self.cluster.root), "grant", "add", "app", "admin", "", address=self.node.rpc, check=False)
        self.assertIn("KEYSPACE is empty", unset.stderr)
        self.assertEqual(self.command("grant list app")["grants"], [])


class NoGrantTest(RoleCase):
    def test_a_command_for_one_node_is_denied(self) -> None:
        for words in "node show 1", "node skew 1", "node show 9":
            done = cli("--certs", str(self.cluster.pki.client("nobody")), *words.split(), address=self.node.rpc, check=False)
            self.assertIn("user 'nobody' needs the operator role", done.stderr, words)
        self.assertIn("unknown node 9", cli("--certs", str(self.cluster.root), "node", "show", "9", address=self.node.rpc, check=False).stderr)


class PredecessorTest(RoleCase):
    def test_a_runner_reads_only_the_deleted_keyspaces_that_its_job_has_followed(self) -> None:
        runner, ids = self.user("jobs", "runner"), {}

        def create(label: str, name: str) -> None:
            self.command(f"keyspace create {name} --shards 1 --replicas 1")
            ids[label] = self.command(f"keyspace show {name}")["id"]

        def follow(name: str, option: str = "--replace") -> None:
            self.command(f"job create backup one --keyspace {name} --to {self.cluster.path}/one {option}")

        def readable() -> set[str]:
            return {label for label, id in ids.items() if runner.status(DATA + "Watch", pb.WatchRequest(keyspace_id=id, allow_deleted=True)) == "OK"}
        create("first", "a")
        follow("a", "")
        for name in "b", "c":
            create(f"old {name}", name)
            self.command(f"keyspace delete {name}")
        create("second", "b")
        follow("b")
        self.assertEqual(readable(), {"second"})
        self.command("keyspace alter b --name c")
        self.assertEqual(readable(), {"second"})

        self.command("keyspace delete c")
        create("third", "c")
        follow("c")
        self.assertEqual(readable(), {"second", "third"})
        follow("a")
        self.assertEqual(readable(), {"first"})


class RunnerTest(RoleCase):
    def catch_up(self) -> None:
        now = put(self.node, "shop", b"eu/marker", b"1").timestamp
        try:
            wait(lambda: all(int(it.get("position", 0)) >= now for it in self.command("job list")["jobs"]), 120, "the jobs")
        except AssertionError as error:
            self.fail(f"{error}: {self.command('job list')}")

    def test_a_runner_may_do_what_its_jobs_need(self) -> None:
        folder, receiver = self.cluster.path, self.enterContext(Receiver())
        (folder / "hook.secret").write_text(SECRET)
        self.command(f"ledger keygen example.com/shop --out {folder}/shop")
        runner = self.user("jobs", "runner")
        always = {"Admin/JobList", "Admin/NodeList"}
        self.assertEqual(self.beyond_any_user(runner), always)
        self.assertEqual(runner.verdict(ADMIN + "KeyspaceCreate", pb.KeyspaceCreateRequest(name="lightcone-jobs", shard_count=2)), DENIED)
        self.grant("runner", "runner")  # a second user, so that the audit log shows only the refusals of the jobs
        process = self.enterContext(subprocess.Popen([LIGHTCONE, "--address", self.node.rpc, "--certs", self.cluster.pki.client("runner"),
                                                      "job", "run", "--secrets", folder], env={**os.environ, "no_proxy": "*"}))
        self.addCleanup(process.terminate)
        keyspaces = {name: self.command(f"keyspace show {name}")["id"] for name in ("shop", "other")}

        def reach() -> set[str]:
            calls = {f"read {name} {key}": (DATA + "Read", read(key.encode(), keyspace=name)) for name in keyspaces for key in ("eu/", "us/")}
            calls |= {f"pins {name}": (ADMIN + "ShardRetain", pb.ShardRetainRequest(keyspace_id=id, release=1)) for name, id in keyspaces.items()}
            calls |= {f"consume {name}": (OUTBOX + "Show", pb.OutboxShowRequest(keyspace=name, topic="mail")) for name in keyspaces}
            calls |= {"export": (ADMIN + "RecordExport", pb.RecordExportRequest(keyspace_id=keyspaces["shop"])), "grants": (ADMIN + "GrantList", b""),
                      "hashes": (ADMIN + "TokenList", pb.TokenListRequest(hashes=True)), "write": (DATA + "Commit", commit(write(b"eu/")))}
            return {name for name, call in calls.items() if runner.verdict(*call) == OK}
        hook, expected = "--secret-file hook.secret", set()
        put(self.node, "shop", b"eu/old", b"1")
        for job, more in ((f"outbox mail --keyspace other --topic mail --to {receiver.url}/mail {hook}", {"consume other"}),
                          (f"feed users --keyspace shop --scan --collection users --to {receiver.url}/users {hook}", {"pins shop"}),
                          (f"feed eu --keyspace shop --scan --prefix eu/ --to {receiver.url}/eu {hook}", {"read shop eu/"}),
                          (f"ledger book --keyspace shop --to {folder}/ledger --signing-key shop.key --interval 1s",
                           {"read shop us/", "consume shop", "export"}),
                          (f"backup one --keyspace shop --to {folder}/one --interval 1s", {"grants"})):
            self.command(f"job create {job}")
            # Only the runner can create the keyspace of the jobs for the first one.
            wait(lambda: all(it["runner"] for it in self.command("job list")["jobs"]), 60, "the runner")
            expected |= more
            self.assertEqual(reach(), expected, job)
        self.emit("mail", b"letter", "other")
        self.catch_up()
        wait(lambda: receiver.bodies("/mail") == [b"letter"])
        self.assertLessEqual({"eu/old", "eu/marker"}, {it.get("key") for it in receiver.events("/eu")})
        self.command(f"job create backup all --all --to {folder}/all --interval 1s")
        self.assertEqual(reach() - expected, {"read other eu/", "read other us/", "pins other", "hashes"})
        self.catch_up()

        # The backups complete the log of a keyspace that a swap has deleted, and continue with its successor.
        for name in "users", "eu", "book":
            self.command(f"job delete {name}")
        self.command(f"backup restore {folder}/all --keyspace shop --into drill")
        self.command("job delete all")
        self.command(f"backup restore {folder}/one --into shop --replace --swap")
        self.catch_up()
        self.assertEqual(self.audited("audit.refused", user="runner"), [])
        self.assertEqual(self.beyond_any_user(runner) - self.beyond_any_user(self.user("reader", "reader", "shop")), always | {"Admin/GrantList"})
        predecessor = pb.WatchRequest(keyspace_id=keyspaces["shop"], allow_deleted=True)
        self.assertEqual(runner.status(DATA + "Watch", predecessor), "OK")
        for name in "one", "mail":
            self.command(f"job delete {name}")
        self.assertEqual(reach(), set())

        # A later job has nothing to do with the deleted keyspace of the same name.
        self.command(f"job create backup later --keyspace shop --to {folder}/later --interval 1s")
        self.catch_up()
        self.assertEqual(reach(), {"read shop eu/", "read shop us/", "consume shop", "grants"})
        self.assertEqual(Stream(runner, DATA + "Watch", predecessor).end()[0], "NOT_FOUND")
