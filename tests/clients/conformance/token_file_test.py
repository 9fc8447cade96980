# SPDX-License-Identifier: Apache-2.0
"""Tokens in a file, which is renewed while streams are open."""
import pathlib
import tempfile
import time

from case import BATCHED, LIBRARIES, MIB, Keyspace, add, for_clients, put
from cluster import cli, wait
from identity_provider import IdentityProvider, Key, replace_file
from log_lines import lines
from secure import SecureCluster


class TokenFile:
    def setUp(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.idp, self.file = IdentityProvider(folder), folder / "token"
        self.cluster = self.enterContext(SecureCluster(1, extra=f"sso.file: {folder}/providers.yaml")).found()
        self.stored = Keyspace(self.cluster)
        cli("--certs", str(self.cluster.root), "grant", "add", "group:idp:shop", "writer", self.stored.name, address=self.cluster.addresses)
        self.db = self.start(wrapper=["env", f"LIGHTCONE_TOKEN_FILE={self.file}"])

    def renew(self, seconds=3600):
        replace_file(self.file, self.idp.token("app", seconds, groups=["shop"]) + "\n")

    def sign_in(self, **options):
        self.db("connect", url=f"{self.url()}?tls={self.cluster.pki.anonymous()}", timeout_ms=120000, **options)

    def refusals(self, **fields):
        return lines(self.cluster.nodes[0], "audit.refused", **fields)

    def test_streams_resume_after_their_token_expires(self):
        self.fails("INVALID_ARGUMENT", self.sign_in)  # The file is missing. This also keeps the driver's start out of the token's lifetime.
        self.renew(6)
        self.sign_in()
        db = self.db
        db("watch", name="watch", key=b"w")
        db("consume", name="mails", topic="mails", room=1)
        db("lock", name="lock", key=b"lock", text="", ttl_ms=30000, wait_ms=0)
        self.stored.emit(b"first")
        self.assertEqual(db.next("mails")["key"], b"first")
        db("answer", on="mails", how="done")
        self.stored.write({b"w": b"1"})

        def outlast_the_token(ask):
            ask("get", key=b"count", for_update=True)
            self.renew()
            wait(lambda: self.refusals(method="Data.Watch", reason="token_expired"), 60, "the expiry")
            ask("write", mutations=[add(b"count")])
        self.assertEqual(db.transact(outlast_the_token)[1], 2)
        self.stored.write({b"w": b"2"})
        self.stored.emit(b"second")
        self.assertEqual([db.next("watch")["value"] for _ in range(2)], [b"1", b"2"])
        self.assertEqual((db.next("mails")["key"], db("held", on="lock")["held"], db.increment(b"count")), (b"second", True, 2))

    def test_a_scan_and_a_lock_wait_resume(self):
        rows = {b"row%02d" % number: bytes(MIB // 2) for number in range(48)}  # more than the buffers of a stream hold
        for key, value in rows.items():
            self.stored.write({key: value})
        holder = self.start("Python")
        holder("connect", url=f"{self.url()}?tls={self.cluster.root}", timeout_ms=120000)
        holder("lock", name="lock", key=b"lock", text="", ttl_ms=60000, wait_ms=0)
        self.fails("INVALID_ARGUMENT", self.sign_in)
        self.renew(6)
        self.sign_in()
        self.db("scan", name="scan", prefix=b"row")
        first = self.db.next("scan")
        self.db.send("lock", name="lock", key=b"lock", text="", ttl_ms=60000, wait_ms=120000)
        time.sleep(1)
        self.renew()
        time.sleep(6.5)  # past the expiry. Most clients wait for a lock in short calls, which leave no refusal to wait for.
        holder("close", on="lock")
        self.assertIn("token", self.db.receive())
        self.assertEqual([first["key"], *(key for key, _ in self.db.rest("scan"))], list(rows))

    def test_a_renewal_in_time_causes_no_refusal(self):
        self.fails("INVALID_ARGUMENT", self.sign_in)
        self.renew(6)
        end, count = time.monotonic() + 7.5, 1
        self.sign_in()
        self.assertEqual(self.db.increment(b"a"), count)
        self.renew()
        while time.monotonic() < end:
            time.sleep(0.2)
            self.assertEqual(self.db.increment(b"a"), count := count + 1)
            self.assertEqual(self.db.transact(lambda ask: ask("get", key=b"a"))[1], 1)
        self.assertEqual(self.refusals(), [])

    def test_a_token_in_place_of_its_path_is_not_quoted(self):
        jwt, secret = self.idp.token("app"), "lc_1_" + "5" * 64
        for token in jwt, secret, f'"{jwt}"', f"Bearer {secret}":
            option = {"token": f"file:{token}"} if self.client in ("C", "BatchedC") else {"token_file": token}
            message = self.fails("INVALID_ARGUMENT", self.sign_in, **option).message
            self.assertIn("expected the path of a file", message)
            self.assertNotIn(token[-20:], message)

    def test_a_refusal_is_final_until_the_file_changes(self):
        self.file = self.file.with_name("option")  # It overrides the environment's file, which is missing.
        self.renew()
        self.sign_in(**{"token": f"file:{self.file}"} if self.client in ("C", "BatchedC") else {"token_file": str(self.file)})
        self.db.commit(put(b"a", b"1"))
        self.file.write_text("")
        time.sleep(1.1)
        self.assertEqual(self.db.get(b"a"), b"1")
        self.idp.key = Key("ES256")
        self.idp.publish(self.idp.key)
        wait(lambda: len(lines(self.cluster.nodes[0], "sso.keys.loaded")) == 2, 60, "the new key")
        self.assertIn("signing key", self.fails("UNAUTHENTICATED", self.db.commit, put(b"a", b"2")).message)
        self.renew()
        self.assertEqual(self.db.get(b"a"), b"1")


for_clients(globals(), TokenFile, LIBRARIES + BATCHED)
