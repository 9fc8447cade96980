# SPDX-License-Identifier: Apache-2.0
"""Single sign-on at real nodes. tests/cluster/etcd/sso_test.py covers the etcd ports, and tests/clients/conformance the clients."""
import hmac
import json
import os
import pathlib
import re
import subprocess
import tempfile
import time
import unittest
import uuid
from typing import Any

import grpc
from cryptography.hazmat.primitives import serialization

from batch_stream import BatchStream
from cluster import LIGHTCONE, ROOT, Cluster, cli, wait
from identity_provider import IdentityProvider, Key, encode, replace_file
from log_lines import line, lines
from secure import SecureCluster
from stubs import pb, rpc

GUIDE = ROOT / "docs/how-to/single-sign-on.md"


def bearer(token: str) -> dict[str, Any]:
    return {"metadata": [("authorization", f"Bearer {token}")]}


def put(key: bytes, **more: Any) -> Any:
    return pb.CommitRequest(keyspace="shop", txn_id=os.urandom(16), mutations=[{"put": {"key": key, "value": b"v"}}], **more)


class SsoCase(unittest.TestCase):
    cluster: SecureCluster
    folder: pathlib.Path
    idp: IdentityProvider

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.idp = IdentityProvider(cls.folder)
        cls.cluster = cls.enterClassContext(SecureCluster(1, extra=f"sso.file: {cls.folder}/providers.yaml")).found()
        cls.cluster.create("shop", shards=1, replicas=1)

    def setUp(self) -> None:
        self.node, self.anonymous = self.cluster.nodes[0], self.cluster.pki.anonymous()
        channel = self.enterContext(self.cluster.channel(self.anonymous))
        self.data, self.admin = rpc.DataStub(channel), rpc.AdminStub(channel)

    def as_root(self, *words: str) -> str:
        return str(cli("--certs", str(self.cluster.root), *words, address=self.cluster.addresses).stdout)

    def signed_in(self, token: str, *words: str) -> subprocess.CompletedProcess[str]:
        replace_file(self.folder / "token", f"{token}\n")
        return subprocess.run([LIGHTCONE, "--address", self.cluster.addresses, "--certs", self.anonymous, *words], text=True, timeout=60,
                              env={"LIGHTCONE_TOKEN_FILE": str(self.folder / "token")}, capture_output=True, check=False)

    def who(self, token: str) -> Any:
        return self.admin.WhoAmI(pb.WhoAmIRequest(), timeout=60, **bearer(token))

    def refusal(self, call: Any, *arguments: Any, **more: Any) -> str:
        with self.assertRaises(grpc.RpcError) as caught:
            call(*arguments, **more)
        return f"{caught.exception.code().name}: {caught.exception.details()}"

    def change(self, event: str, action: Any) -> None:
        """Changes a file, and waits until the node has logged that it noticed."""
        before = len(lines(self.node, event))
        action()
        wait(lambda: len(lines(self.node, event)) > before, 60, event)

    def watch(self, token: str) -> Any:
        stream = self.data.Watch(pb.WatchRequest(keyspace="shop"), timeout=60, **bearer(token))
        self.addCleanup(stream.cancel)
        next(stream)
        return stream


class TokenTest(SsoCase):
    def test_the_grants_of_a_user_and_its_groups_add_up(self) -> None:
        self.as_root("grant", "add", "idp:ann@example.com", "writer", "shop", "--prefix", "ann/")
        self.as_root("grant", "add", "group:idp:Équipe EU", "writer", "shop", "--prefix", "eu/")
        token = self.idp.token("ann@example.com", groups=["Everyone", "Équipe EU"])
        for key in ("ann/1", "eu/1"):
            self.assertEqual(self.signed_in(token, "kv", "put", "shop", key, "v").returncode, 0)
        self.assertIn("user 'idp:ann@example.com' may not write", self.signed_in(token, "kv", "put", "shop", "us/1", "v").stderr)
        line(self.node, "audit.refused", user="idp:ann@example.com", reason="needs_writer")
        self.assertIn("PERMISSION_DENIED", self.refusal(self.data.Commit, put(b"eu/1"), **bearer(self.idp.token("ann@example.com"))))
        me = json.loads(self.signed_in(token, "--format", "json", "whoami").stdout)
        self.assertEqual((me["user"], me["proof"], me["groups"], [it["user"] for it in me["grants"]]),
                         ("idp:ann@example.com", "sso", ["group:idp:Everyone", "group:idp:Équipe EU"],
                          ["idp:ann@example.com", "group:idp:Équipe EU"]))
        self.assertRegex(self.signed_in(token, "whoami").stdout, r"single sign-on, expires: 2\d\d\d-")

    def test_an_audited_grant_of_a_group_records_its_members(self) -> None:
        self.as_root("grant", "add", "idp:Sam Lee", "reader", "shop")
        self.as_root("grant", "add", "group:idp:Support", "reader", "shop", "--prefix", "customer/", "--audit")
        for groups in (["Everyone"], ["Everyone", "Support"]):
            self.data.Read(pb.ReadRequest(keyspace="shop", keys=[b"customer/17"]), timeout=60, **bearer(self.idp.token("Sam Lee", groups=groups)))
        self.assertEqual([it["user"] for it in lines(self.node, "audit.access")], ["idp:Sam Lee"])

    def test_a_claim_cannot_name_another_kind_of_user(self) -> None:
        self.as_root("grant", "add", "app", "admin")
        self.as_root("grant", "add", "group:idp:dba", "admin")
        for name in ("root", "app", "node/n1", "group:idp:dba"):
            token = self.idp.token(name, groups=["root", "app"])
            me = self.who(token)
            self.assertEqual((me.user, me.role, list(me.grants)), (f"idp:{name}", pb.ROLE_UNSPECIFIED, []))
            self.assertIn("PERMISSION_DENIED", self.refusal(self.admin.NodeList, pb.NodeListRequest(), **bearer(token)))
            self.assertIn("PERMISSION_DENIED", self.refusal(self.data.Commit, put(b"a"), **bearer(token)))

    def test_each_refusal_has_its_cause(self) -> None:
        claims, key, stranger = self.idp.claims("ann"), self.idp.key, Key()
        pem = key.private.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
        symmetric = f"{encode({'alg': 'HS256', 'kid': key.id})}.{encode(claims)}"
        for token, reason, text in (
                (f"{encode({'alg': 'none'})}.{encode(claims)}.", "token_unsigned", "not signed"),
                (f"{symmetric}.{encode(hmac.digest(pem, symmetric.encode(), 'sha256'))}", "wrong_algorithm", "algorithm"),
                (stranger.sign(claims, kid=key.id, jwk=stranger.jwk()), "wrong_signature", "signature"),
                (stranger.sign(claims), "unknown_key", "signing key"),
                (self.idp.token("ann", aud="billing"), "wrong_audience", "audience"),
                (self.idp.token("ann", iss="https://other.test"), "wrong_issuer", "issuer"),
                (self.idp.token("ann", exp=None), "wrong_claims", "no expiry"),
                (self.idp.token("ann", nbf=time.time() + 600), "token_not_yet_valid", "not valid yet"),
                (self.idp.token("ann", -1), "token_expired", "expired"),
                ("a.b.c", "token_malformed", "well-formed")):
            self.assertRegex(self.refusal(self.who, token), f"^UNAUTHENTICATED: .*{text}")
            self.assertIn(text, self.signed_in(token, "kv", "get", "shop", "a").stderr)
            record = line(self.node, "audit.refused", method="Admin.WhoAmI", reason=reason)
            self.assertEqual(record["user"], "idp:ann" if reason in ("token_expired", "token_not_yet_valid") else "-")
        self.assertNotIn("eyJ", self.node.log_text())

    def test_a_long_name_is_recorded(self) -> None:
        name = f"system:serviceaccount:{'n' * 63}:{'ä' * 60}"
        self.as_root("grant", "add", f"idp:{name}", "admin")
        token = self.idp.token(name)
        added = self.admin.GrantAdd(pb.GrantAddRequest(user="viewer", role=pb.ROLE_OPERATOR), timeout=60, **bearer(token))
        self.assertRegex(added.grant.by, r"^idp:system:serviceaccount:n{16}~[0-9a-f]{20}$")
        self.assertTrue(any("n" * 63 in it["user"] for it in lines(self.node, "audit.admin", method="Admin.GrantAdd")))
        self.data.Commit(put(b"long", note="why"), timeout=60, **bearer(token))
        self.assertIn(added.grant.by, self.as_root("history", "shop", "long"))
        self.as_root("grant", "add", added.grant.by, "writer", "shop")
        self.data.Commit(put(b"lookalike", note="why"), timeout=60, **bearer(self.idp.token(added.grant.by.removeprefix("idp:"))))
        history = self.as_root("history", "shop", "lookalike")
        self.assertRegex(history, r"idp:system:serviceaccount:n{16}~[0-9a-f]{20}")
        self.assertNotIn(added.grant.by, history)

    def test_a_group_needs_its_provider(self) -> None:
        self.as_root("grant", "add", "idp:boss", "admin")
        token = self.idp.token("boss")
        for name in ("group:dba", "group::dba", "group:idp:"):
            refusal = self.refusal(self.admin.GrantAdd, pb.GrantAddRequest(user=name, role=pb.ROLE_OPERATOR), timeout=60, **bearer(token))
            self.assertRegex(refusal, "^INVALID_ARGUMENT: .*group:PROVIDER:GROUP")

    def test_expiry_ends_streams(self) -> None:
        self.as_root("grant", "add", "group:idp:brief", "writer", "shop")
        token = self.idp.token("bob", 5, groups=["brief"])
        watch, batch = self.watch(token), BatchStream(self.data, **bearer(token))
        self.addCleanup(batch.close)
        self.assertTrue(batch.ask({"commit": put(b"batched")}).HasField("commit"))
        for stream in (watch, batch.responses):
            self.assertEqual(self.refusal(list, stream), "UNAUTHENTICATED: the token has expired")
        line(self.node, "audit.refused", user="idp:bob", method="Data.Watch", reason="token_expired")

    def test_removing_the_grant_of_a_group_ends_streams(self) -> None:
        self.as_root("grant", "add", "group:idp:support", "reader", "shop")
        watch = self.watch(self.idp.token("cat", groups=["support"]))
        self.as_root("grant", "remove", "group:idp:support")
        self.assertIn("PERMISSION_DENIED", self.refusal(list, watch))


class FilesTest(SsoCase):
    def test_a_rotation(self) -> None:
        self.as_root("grant", "add", "idp:ann", "writer", "shop")
        old, new = self.idp.key, Key("ES256")
        tokens = [key.sign(self.idp.claims("ann")) for key in (old, new)]
        self.change("sso.keys.loaded", lambda: self.idp.publish(old, new))
        watches = [self.watch(token) for token in tokens]
        self.change("sso.reload.refused", lambda: replace_file(self.folder / "idp.json", "<html>Bad gateway"))
        self.assertEqual([self.who(token).user for token in tokens], ["idp:ann"] * 2)
        self.change("sso.keys.loaded", lambda: self.idp.publish(new))
        self.assertIn("signing key was removed", self.refusal(list, watches[0]))
        self.assertIn("signing key (kid)", self.refusal(self.who, tokens[0]))
        self.data.Commit(put(b"rotated"), timeout=60, **bearer(tokens[1]))
        self.assertTrue(any(b"rotated" in it.SerializeToString() for it in watches[1]))
        self.change("sso.keys.none", lambda: replace_file(self.folder / "idp.json", json.dumps({"keys": [{**old.jwk(), "use": "enc"}]})))
        self.assertIn("signing key was removed", self.refusal(list, watches[1]))

    def test_a_refused_file_is_a_health_finding_until_it_is_fixed(self) -> None:
        for file in self.folder / "idp.json", self.folder / "providers.yaml":
            valid = file.read_text()
            replace_file(file, "<html>Bad gateway")
            wait(lambda: re.search(r"degraded\n(?s:.*)warning +node 1 cannot load its sso.file", self.as_root("cluster", "status")), 10, "a finding")
            replace_file(file, valid)
            wait(lambda: re.search("health +healthy", self.as_root("cluster", "status")), 10, "health")


class CommandsTest(SsoCase):
    def test_a_watch_resumes_with_the_renewed_token(self) -> None:
        self.as_root("grant", "add", "idp:ann", "writer", "shop")
        start = self.data.Commit(put(b"before"), timeout=60, **bearer(self.idp.token("ann"))).timestamp
        replace_file(file := self.folder / "renewed", self.idp.token("ann", 4))
        words = [LIGHTCONE, "--address", self.cluster.addresses, "--certs", self.anonymous, "watch", "shop", "--after", str(start)]
        with subprocess.Popen(words, env={"LIGHTCONE_TOKEN_FILE": str(file)}, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as watch:
            try:
                self.as_root("kv", "put", "shop", "first", "v")
                self.assertIn("first", watch.stdout.readline())
                replace_file(file, self.idp.token("ann"))
                line(self.node, "audit.refused", method="Data.Watch", reason="token_expired")
                self.as_root("kv", "put", "shop", "second", "v")
                self.assertIn("second", watch.stdout.readline())
            finally:
                watch.terminate()
            self.assertNotRegex(watch.stderr.read(), "warning|lightcone watch:")


class ProvidersTest(SsoCase):
    def test_the_settings_of_the_guide_accept_the_tokens_of_each_provider(self) -> None:
        """The claims and keys have the shapes that the providers document."""
        key, tenant, now = Key(), "11111111-2222-3333-4444-555555555555", int(time.time())
        bare = {name: value for name, value in key.jwk().items() if name != "alg"}
        for name, keys in {"k8s": [key.jwk()], "okta": [key.jwk()], "entra": [{**bare, "x5t": key.id, "x5c": ["MIIC"], "issuer": "x"}],
                           "keycloak": [{**Key().jwk(), "use": "enc", "alg": "RSA-OAEP"}, key.jwk()]}.items():
            replace_file(self.folder / f"{name}.json", json.dumps({"keys": keys}))
        blocks = [it for it in re.findall(r"(?s)```yaml\n(.*?)```", GUIDE.read_text()) if "jwks_file" in it]
        self.change("sso.providers.loaded", lambda: replace_file(self.folder / "providers.yaml", "".join(blocks).replace("TENANT_ID", tenant)))
        wait(lambda: len(lines(self.node, "sso.keys.loaded")) == 5, 60, "the keys")
        teams = sorted(str(uuid.uuid4()) for _ in range(200))
        for claims, user, groups in (
                ({"iss": "https://kubernetes.default.svc.cluster.local", "aud": ["lightcone"], "nbf": now,
                  "sub": "system:serviceaccount:shop:checkout", "kubernetes.io": {"namespace": "shop"}},
                 "k8s:system:serviceaccount:shop:checkout", ["k8s:shop"]),
                ({"iss": "https://example.okta.com/oauth2/default", "aud": "api://lightcone", "ver": 1, "sub": "ann@example.com", "scp": ["openid"],
                  "groups": ["Everyone"]}, "okta:ann@example.com", ["okta:Everyone"]),
                ({"iss": f"https://sts.windows.net/{tenant}/", "aud": "api://lightcone", "nbf": now, "sub": "pairwise", "oid": teams[0], "ver": "1.0",
                  "groups": teams}, f"entra:{teams[0]}", [f"entra:{it}" for it in teams]),
                ({"iss": "https://keycloak.example.com/realms/main", "aud": ["lightcone", "account"], "typ": "Bearer", "sub": teams[1],
                  "preferred_username": "ann", "realm_access": {"roles": ["dba"]}}, "keycloak:ann", ["keycloak:dba"])):
            token = key.sign({"iat": now, "exp": now + 3600, **claims}, typ="JWT", x5t=key.id)
            me = json.loads(self.signed_in(token, "--format", "json", "whoami").stdout)
            self.assertEqual((me["user"], me["groups"]), (user, [f"group:{it}" for it in groups]))
        self.as_root("grant", "add", "billing", "writer", "shop")
        token = key.sign({"iss": "https://kubernetes.default.svc.cluster.local", "aud": "lightcone", "exp": now + 3600,
                          "sub": "system:serviceaccount:shop:billing"})
        self.data.Commit(put(b"alias"), timeout=60, **bearer(token))


class WithoutSsoTest(unittest.TestCase):
    def test_a_node_without_providers_says_so(self) -> None:
        cluster = self.enterContext(SecureCluster(1)).found()
        with cluster.channel(cluster.pki.anonymous()) as channel, self.assertRaises(grpc.RpcError) as caught:
            rpc.AdminStub(channel).WhoAmI(pb.WhoAmIRequest(), timeout=60, **bearer(Key("ES256").sign({})))
        self.assertIn("sso.file is not set", caught.exception.details())

    def test_a_node_does_not_start_with_a_mistake(self) -> None:
        for kind, cause in ((Cluster, "sso.file: requires tls.dir"), (SecureCluster, "sso.file: /missing.yaml: No such file")):
            cluster = kind(1, extra="sso.file: /missing.yaml")
            self.addCleanup(cluster.directory.cleanup)
            done = subprocess.run([cluster.nodes[0].program, "--config", cluster.nodes[0].config], capture_output=True, text=True,
                                  timeout=60, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn(cause, done.stderr)
