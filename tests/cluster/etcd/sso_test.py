# SPDX-License-Identifier: Apache-2.0
"""Single sign-on on both etcd ports."""
import pathlib
import tempfile
import uuid

import grpc

from access_test import DENIED, INVALID_TOKEN, OK, AccessCase, outcome
from etcd_servers import SecureEtcdCluster
from identity_provider import IdentityProvider
from json_client import b64, next_chunk
from log_lines import line


class SsoTest(AccessCase):
    idp: IdentityProvider

    @classmethod
    def setUpClass(cls) -> None:
        folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.idp = IdentityProvider(folder)
        cls.cluster = SecureEtcdCluster(1, extra=f"sso.file: {folder}/providers.yaml")
        cls.enterClassContext(cls.cluster).serve()
        cls.cluster.lightcone("grant", "add", "group:idp:team", "writer", "etcd", "--prefix", "team/")

    def test_grants_and_refusals(self) -> None:
        token = self.idp.token("root", groups=[*(str(uuid.uuid4()) for _ in range(200)), "team"])
        anonymous = self.cluster.pki.anonymous()
        for folder, secret in ((anonymous, token), (anonymous, f"Bearer {token}"), (self.cluster.root, token)):
            self.assertEqual((self.put(folder, b"team/1", secret), self.put(folder, b"other/1", secret)), (OK, DENIED))
        line(self.cluster.nodes[0], "audit.refused", user="idp:root", method="etcd.KV.Put", reason="needs_writer")
        self.assertEqual(self.put(self.cluster.root, b"team/1", self.idp.token("ann", groups=["team"], aud="billing")), INVALID_TOKEN)
        line(self.cluster.nodes[0], "audit.refused", method="etcd.KV.Put", reason="wrong_audience")

    def test_login(self) -> None:
        token, (client, http) = self.idp.token("ann"), self.clients(self.cluster.pki.anonymous())
        self.assertEqual(http.call("auth/authenticate", name="idp:ann", password=token)["token"], token)
        for name, password in (("ann", token), ("root", self.idp.token("root")), ("idp:ann", self.idp.token("ann", -1))):
            self.assertEqual(outcome(client.future("Authenticate", name=name, password=password)),
                             (3, "etcdserver: authentication failed, invalid user ID or password"))

    def test_expiry_ends_watches(self) -> None:
        client, http = self.clients(self.cluster.pki.anonymous(), self.idp.token("ann", 5, groups=["team"]))
        watch = self.enterContext(client.watch(key=b"team/2"))
        response = http.open("watch", {"create_request": {"key": b64(b"team/2")}})
        self.assertTrue(watch.receive().created and next_chunk(response)["result"]["created"])
        self.assertRaises(grpc.RpcError, watch.receive)
        self.assertEqual((outcome(watch.call), next_chunk(response)["error"]["message"]), (INVALID_TOKEN, INVALID_TOKEN[1]))
