# SPDX-License-Identifier: Apache-2.0
"""`grant add --audit` on a real node: each way to a key is recorded, or refused if it cannot be."""
import hashlib
import json
import signal
from typing import Any

from cluster import Cluster, cli, get, put, wait
from log_lines import Line
from scrape import series
from stubs import pb
from users_test import ADMIN, DATA, OUTBOX, ROWS, Caller, Case, Stream, batch, commit, read, write


def hashed(key: bytes) -> str:
    return hashlib.sha256(key).hexdigest()[:16]


class AuditCase(Case):
    def command(self, line: str) -> Any:
        return json.loads(cli("--certs", str(self.cluster.root), "--format", "json", *line.split(), address=self.node.rpc).stdout)

    def member(self, name: str, *grants: str) -> Caller:
        for grant in grants:
            self.command(f"grant add {name} {grant}")
        return self.user(name)

    def records(self, caller: Caller, path: str, *requests: Any) -> list[Line]:
        """Returns what the call adds to the audit log."""
        before = len(self.audited("audit.access"))
        self.assertEqual(caller.verdict(path, *requests), "passes")
        return list(self.audited("audit.access")[before:])


class RecordTest(AuditCase):
    def test_each_method_for_readers_and_writers_is_recorded(self) -> None:
        caller = self.member("all", "writer shop --audit")
        rows = [row for row in ROWS if "writer" in row[1] and "operator" not in row[1]]
        scan, documents = pb.ScanRequest(keyspace="shop"), {"keyspace": "shop", "collection": "c"}
        rows += [(DATA + "Batch", set(), batch(**item)) for item in (
            {"scan": scan}, {"doc_find": pb.DocFindRequest(**documents)}, {"doc_get": pb.DocGetRequest(**documents, keys=[pb.DocKey(text="k")])})]
        self.assertGreater(len(rows), 25)
        for path, _, *requests in rows:
            with self.subTest(path=path, requests=requests):
                self.assertEqual({(it["user"], it["keyspace"]) for it in self.records(caller, path, *requests)}, {("all", "shop")})

    def test_a_record_names_what_was_asked_for_but_no_key_or_value(self) -> None:
        caller = self.member("support", "writer shop", "reader shop --prefix eu/ --audit", "reader other")
        grant = str(self.command("grant list support")["grants"][1]["id"])

        def asked(path: str, request: Any) -> list[dict[str, str]]:
            found = self.records(caller, path, request)
            self.assertLessEqual({(it["grant"], it["method"]) for it in found}, {(grant, path.removeprefix("lightcone.v1.").replace("/", "."))})
            return [{name: it[name] for name in ("use", "keys", "range", "topic") if name in it} for it in found]
        secret = write(b"", put=pb.Put(key=b"eu/planted-key", value=b"planted-value"))
        self.assertEqual(asked(DATA + "Commit", commit(secret, write(b"us/1"), conditions=[pb.Condition(key=b"eu/2", absent=True)])),
                         [{"use": "write", "keys": hashed(b"eu/planted-key")}, {"use": "read", "keys": hashed(b"eu/2")}])
        keys = [b"eu/%d" % number for number in range(40)]
        self.assertEqual([it["keys"] for it in asked(DATA + "Read", read(*keys))],
                         [",".join(map(hashed, keys[at:at + 15])) for at in (0, 15, 30)])
        self.assertEqual(asked(DATA + "Scan", pb.ScanRequest(keyspace="shop", start=b"a")), [{"use": "read", "range": f"{hashed(b'a')}.."}])
        self.assertEqual(asked(OUTBOX + "Subscribe", pb.SubscribeRequest(keyspace="shop", topic="mail")), [{"use": "consume", "topic": "mail"}])
        for path, request in (("Read", read(b"eu", b"eu0")), ("Read", read(b"eu/1", keyspace="other")),
                              ("Count", pb.CountRequest(keyspace="shop", end=b"eu/")), ("Count", pb.CountRequest(keyspace="shop", start=b"eu0"))):
            self.assertEqual(asked(DATA + path, request), [])
        self.assertNotIn("planted", self.audit.read_text())

    def test_documents_are_recorded_by_collection_and_key(self) -> None:
        caller = self.member("clerk", "writer other --audit")
        keys = [pb.DocKey(text="ann"), pb.DocKey(integer=-7)]
        writes = [pb.DocMutation(collection=name, key=key, put='{"a": "planted"}') for name, key in zip(("users", 'a "b"\n'), keys)]
        found = self.records(caller, DATA + "DocWrite", pb.DocWriteRequest(keyspace="other", writes=writes))
        found += self.records(caller, DATA + "DocGet", pb.DocGetRequest(keyspace="other", collection="users", keys=keys))
        self.assertEqual([(it["use"], it["collection"], it["keys"]) for it in found],
                         [("write", "users", hashed(b"ann")), ("write", "a%20%22b%22%0A", hashed(b"-7")),
                          ("read", "users", f"{hashed(b'ann')},{hashed(b'-7')}")])

    def test_a_cluster_wide_role_is_recorded_everywhere(self) -> None:
        boss, oncall = self.member("boss", "admin --audit"), self.member("oncall", "operator --audit")
        self.assertEqual([it["keys"] for it in self.records(boss, DATA + "Read", read(b"k"))], [hashed(b"k")])
        self.assertEqual([(it["method"], it["target"]) for it in self.records(oncall, ADMIN + "GrantList", pb.GrantListRequest(user="boss"))],
                         [("Admin.GrantList", "user:boss")])

    def test_an_open_stream_does_not_escape_a_new_flag(self) -> None:
        caller = self.member("late", "writer other")
        watch = Stream(caller, DATA + "Watch", pb.WatchRequest(keyspace="other"))
        consumer = Stream(caller, OUTBOX + "Subscribe", pb.SubscribeRequest(keyspace="other", topic="mail"))
        items = Stream(caller, DATA + "Batch", batch(read=read(b"k", keyspace="other")))
        self.addCleanup(items.call.cancel)
        for stream in watch, consumer, items:
            next(stream.call)
        again = self.command("grant add late writer other --audit")
        self.assertEqual((again["existed"], again["audit"], self.command("grant add late writer other")["audit"]), (True, True, True))
        put(self.node, "other", b"unseen", b"v")
        status, messages = watch.end()
        self.assertEqual((status, "unseen" in str(messages), consumer.end()[0]), ("UNAVAILABLE", False, "UNAVAILABLE"))
        items.ask(batch(read=read(b"k", keyspace="other")))
        self.assertEqual([it["method"] for it in self.audited("audit.access", user="late")], ["Data.Batch"])


class LossTest(AuditCase):
    def test_a_request_that_cannot_be_recorded_is_refused(self) -> None:
        audited, boss = self.member("support", "writer shop --audit"), self.member("boss", "admin --audit")
        plain = self.member("app", "writer shop")
        self.audit.unlink()
        self.audit.symlink_to("/dev/full")
        self.node.process.send_signal(signal.SIGHUP)
        wait(lambda: audited.status(DATA + "Read", read(b"k")) == "UNAVAILABLE", 60, "the refusal")
        for path, allowed, *requests in ROWS:
            if "writer" in allowed and "operator" not in allowed:
                self.assertEqual(audited.status(path, *requests), "UNAVAILABLE", (path, requests))
        self.assertIsNone(get(self.node, "shop", b"k"))
        self.assertEqual((boss.status(ADMIN + "NodeList", b""), plain.status(DATA + "Read", read(b"k"))), ("UNAVAILABLE", "OK"))
        self.assertGreater(series(self.node)['rpc_refused_total{reason="audit"}'], 25)
        self.audit.unlink()
        self.node.process.send_signal(signal.SIGHUP)
        wait(lambda: audited.status(DATA + "Read", read(b"k")) == "OK", 60, "the recovery")
        self.assertTrue(self.audited("audit.access", user="support"))


class BackupTest(AuditCase):
    def test_restores_keep_flags_and_topics(self) -> None:
        def held(run: Any, keyspace: str) -> set[tuple[str, str, str, bool]]:
            return {(it["user"], it["role"], it["topic"], it["audit"]) for it in run("grant list")["grants"] if it["keyspace"] in (keyspace, None)}
        for grant in "support reader other --audit", "mailer consumer other --topic mail", "jobs runner --audit", "app writer other":
            self.command(f"grant add {grant}")
        saved, folder = held(self.command, "other"), self.cluster.path / "backups"
        self.command(f"backup create --all --to {folder}")
        with Cluster(1) as fresh:
            def run(line: str) -> Any:
                return json.loads(cli("--format", "json", *line.split(), address=fresh.nodes[0].rpc).stdout)
            fresh.found()
            run(f"backup restore {folder} --all")
            self.assertEqual(held(run, "other"), saved)
        self.command("grant add app writer other --audit")
        self.command(f"backup restore {folder} --keyspace other --into other --replace --swap")
        self.assertEqual(held(self.command, "other"), saved - {("app", "writer", None, False)} | {("app", "writer", None, True)})

    def test_version_13_refuses_what_release_0_5_cannot_read(self) -> None:
        with Cluster(1, extra="dev_max_cluster_version: 13") as old:
            old.found()
            for line in "add app admin --audit", "add app runner", "add app consumer * --topic mail", "add a:b admin", "remove a:b":
                self.assertIn("requires cluster version 14", cli("grant", *line.split(), address=old.nodes[0].rpc, check=False).stderr, line)
            request = pb.GrantAddRequest(user="app", role=pb.ROLE_ADMIN, audit=True)
            self.assertEqual(old.nodes[0].admin.GrantAdd.future(request, timeout=30).code().name, "FAILED_PRECONDITION")
