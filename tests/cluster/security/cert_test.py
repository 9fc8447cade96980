# SPDX-License-Identifier: Apache-2.0
"""`lightcone cert`, judged by the openssl program: what it makes, the exchange of a CA, what it shows, and bad input."""
import calendar
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shlex
import shutil
import socket
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

from cluster import LIGHTCONE, free_ports
from secure import Pki

DAY = 86400


class CertCase(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.certs = self.home / "certs"

    def start(self, *words):
        return subprocess.run(list(map(str, words)), cwd=self.home, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120,
                              check=False, umask=0o022)

    def cert(self, *words, code=0):
        done = self.start(LIGHTCONE, "cert", *words)
        self.assertEqual(done.returncode, code, (words, done.stdout, done.stderr))
        return done

    def listed(self, *words):
        return json.loads(self.cert(*words, "--format", "json").stdout)["certificates"]

    def states(self, *words):
        return [(it["kind"] if it["kind"] == "ca" else it["name"], it["state"]) for it in self.listed("show", *words)]

    def refused(self, words, code, text):
        """Checks the error, and that no file has changed."""
        before = self.files()
        done = self.cert(*words, code=code)
        self.assertIn(text, done.stderr)
        self.assertEqual((done.stdout, self.files()), ("", before))
        return done.stderr

    def files(self):
        return {str(path.relative_to(self.home)): path.read_bytes() for path in self.home.rglob("*") if path.is_file()}

    def openssl(self, *words):
        done = self.start("openssl", *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def sign_expired(self, *words):
        output = self.openssl("x509", *words, "-days", 0)  # OpenSSL 3.5 rejects a negative number
        time.sleep(1.1)
        return output

    def field(self, file, *words):
        return self.openssl("x509", "-noout", "-in", file, *words).strip()

    def extension(self, file, name):
        return self.field(file, "-ext", name).splitlines()[-1].strip()

    def dates(self, file):
        return [calendar.timegm(time.strptime(line.partition("=")[2], "%b %d %H:%M:%S %Y GMT")) for line in self.field(file, "-dates").splitlines()]

    def verifies(self, ca, file, *words):
        return self.start("openssl", "verify", "-x509_strict", "-no-CApath", "-no-CAstore", "-CAfile", ca, *words, file).returncode == 0

    def fit(self, stem):
        return self.field(f"{stem}.crt", "-pubkey") == self.openssl("pkey", "-pubout", "-in", f"{stem}.key").strip()

    def make(self, *words):
        self.cert("ca", "prod-eu", *words)
        self.cert("node", "n1", "*", *words)
        self.cert("client", "root", *words)


class MakeTest(CertCase):
    def test_the_layout_and_its_modes(self):
        self.make()
        modes = {name: (self.home / name).stat().st_mode & 0o777 for name in self.files()}
        public = ["ca.crt", "n1/ca.crt", "n1/node.crt", "any/ca.crt", "any/node.crt", "root/ca.crt", "root/client.crt"]
        secret = ["ca.key", "n1/node.key", "any/node.key", "root/client.key"]
        self.assertEqual(modes, {f"certs/{name}": 0o600 if name in secret else 0o644 for name in public + secret})
        for stem in "ca", "n1/node", "any/node", "root/client":
            self.assertTrue(self.fit(f"certs/{stem}"), stem)
            self.assertIn("P-256", self.field(f"certs/{stem}.crt", "-text"))
        serials = {self.field(f"certs/{name}", "-serial") for name in public}
        self.assertEqual([len(serial) for serial in serials], [len("serial=") + 32] * 4)

    def test_a_ca_from_another_tool_signs(self) -> None:
        self.certs.mkdir()
        no_key_id = ["-addext", "subjectKeyIdentifier=none", "-addext", "authorityKeyIdentifier=none"]
        for options, signature in ((["ed25519"], "ED25519"), (["ec", "-pkeyopt", "ec_paramgen_curve:P-256", *no_key_id], "ecdsa-with-SHA256")):
            with self.subTest(signature):
                self.openssl("req", "-x509", "-newkey", *options, "-nodes", "-keyout", "certs/ca.key", "-out", "certs/ca.crt", "-subj", "/CN=own",
                             "-days", 900, "-addext", "subjectAltName=URI:lightcone://prod-eu")
                self.cert("client", "root")
                self.assertEqual(self.states(), [("ca", "valid"), ("root", "valid")])
                self.assertIn(signature, self.field("certs/root/client.crt", "-text"))

    def test_each_is_good_for_its_use_only(self):
        self.make()
        ca, node, client = "certs/ca.crt", "certs/n1/node.crt", "certs/root/client.crt"
        self.assertTrue(self.verifies("certs/n1/ca.crt", node, "-purpose", "sslserver", "-verify_hostname", "node.lightcone"))
        self.assertTrue(self.verifies(ca, node, "-purpose", "sslclient"))
        self.assertTrue(self.verifies("certs/root/ca.crt", client, "-purpose", "sslclient"))
        self.assertFalse(self.verifies(ca, client, "-purpose", "sslserver"))
        self.assertEqual([self.extension(file, "basicConstraints") for file in (ca, node, client)], ["CA:TRUE, pathlen:0", "CA:FALSE", "CA:FALSE"])
        self.assertEqual([self.extension(file, "subjectAltName") for file in (node, "certs/any/node.crt", client)],
                         ["URI:lightcone://prod-eu/node/n1, DNS:node.lightcone", "URI:lightcone://prod-eu/node/*, DNS:node.lightcone",
                          "URI:lightcone://prod-eu/user/root"])
        self.assertEqual(self.extension(node, "authorityKeyIdentifier"), self.extension(ca, "subjectKeyIdentifier"))
        self.cert("ca", "prod-eu", "--dir", "deep/er")
        self.assertFalse(self.verifies("deep/er/ca.crt", node))

    def test_they_begin_a_day_back_and_end_with_their_ca(self):
        first = int(time.time())
        self.make()
        self.cert("client", "app", "--days", 7)
        for file, days in ("ca.crt", 3650), ("n1/node.crt", 365), ("root/client.crt", 365), ("app/client.crt", 7):
            begins, ends = self.dates(self.certs / file)
            self.assertTrue(first - 1 <= begins + DAY <= time.time(), file)
            self.assertEqual(ends - begins, (days + 1) * DAY)
        self.cert("ca", "short", "--dir", "short", "--days", 30)
        self.assertIn("the CA expires in", self.cert("node", "n1", "--dir", "short").stderr)
        self.assertEqual(self.dates("short/n1/node.crt")[1], self.dates("short/ca.crt")[1])

    def test_hosts_stay_until_others_are_given(self):
        self.cert("ca", "c" * 63)
        hosts = ["db.example.com", "*.example.org", "192.0.2.4", "2001:db8::4"]
        name = "n" * 63
        self.cert("node", name, *(f"--host={host}" for host in hosts))
        self.assertEqual(self.listed("node", name)[0]["hosts"], hosts)
        file = f"certs/{name}/node.crt"
        for check in "-verify_hostname=db.example.com", "-verify_hostname=a.example.org", "-verify_ip=192.0.2.4", "-verify_ip=2001:db8::4":
            self.assertTrue(self.verifies("certs/ca.crt", file, check), check)
        self.cert("node", name, "--host", "other")
        self.assertFalse(self.verifies("certs/ca.crt", file, "-verify_hostname=db.example.com"))

    def test_files_are_replaced_and_never_rewritten(self):
        self.make()
        key = self.certs / "n1/node.key"
        for before, after in (0o440, 0o640), (0o644, 0o600):
            key.chmod(before)
            old = key.read_bytes()
            with key.open("rb") as reader:
                self.cert("node", "n1")
                self.assertEqual(reader.read(), old)
            self.assertNotEqual(key.read_bytes(), old)
            self.assertEqual(key.stat().st_mode & 0o777, after)

    def test_commands_at_once_take_turns(self):
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            codes = pool.map(lambda _: self.start(LIGHTCONE, "cert", "ca", "c").returncode, range(8))
            self.assertEqual(sorted(codes), [0] + [1] * 7)
            list(pool.map(lambda words: self.cert(*words), [("node", "n1"), ("ca", "--renew")] * 4))
        self.assertEqual((self.certs / "n1/ca.crt").read_text().count("BEGIN"), 5)
        self.assertTrue(self.fit("certs/n1/node") and self.verifies("certs/n1/ca.crt", "certs/n1/node.crt"))


class ExchangeTest(CertCase):
    def follow(self, text):
        """Runs the commands that a step has printed, and returns the output of the last."""
        lines = [line for line in text.splitlines() if line.startswith("    lightcone cert ")]
        self.assertTrue(lines, text)
        return [self.cert(*shlex.split(line)[2:]).stdout for line in lines][-1]

    def test_the_printed_steps_lead_through_it(self):
        self.certs = self.home / "the CA's"
        self.make("--dir", self.certs)
        (self.certs / "token").mkdir()
        shutil.copy(self.certs / "ca.crt", self.certs / "token")
        old = shutil.copytree(self.certs, self.home / "old")
        trusts = [self.certs / folder / "ca.crt" for folder in (".", "n1", "any", "root", "token")]
        leaves = ["n1/node.crt", "any/node.crt", "root/client.crt"]

        renewed = self.cert("ca", "--renew", "--dir", self.certs).stdout
        self.assertEqual({path.read_text() for path in trusts}, {trusts[0].read_text()})
        self.assertEqual(self.states(self.certs), [("ca", "old-ca"), ("ca", "valid"), ("*", "old-ca"), ("n1", "old-ca"), ("root", "old-ca")])
        both = shutil.copy(trusts[0], self.home / "both.crt")
        issued = self.follow(renewed)
        for leaf in leaves:
            self.assertTrue(self.verifies(both, old / leaf) and self.verifies(both, self.certs / leaf), leaf)
            self.assertFalse(self.verifies(old / "ca.crt", self.certs / leaf))

        self.assertIn("complete the rotation", self.follow(issued))
        for path in trusts:
            self.assertEqual(path.read_text().count("BEGIN"), 1)
            self.assertTrue(self.verifies(path, self.certs / leaves[0]))
            self.assertFalse(self.verifies(path, old / leaves[0]))
        self.assertNotEqual(self.field(trusts[0], "-subject"), self.field(old / "ca.crt", "-subject"))
        self.assertEqual([path.name for path in self.certs.glob("*.key")], ["ca.key"])

    def test_retire_names_what_it_would_break(self):
        self.make()
        self.cert("ca", "prod-eu", "--renew")
        self.cert("node", "n1")
        error = self.refused(["ca", "--retire"], 1, "certs/any/node.crt certs/root/client.crt")
        self.assertNotIn("n1", error)
        self.follow(error)
        self.cert("ca", "--retire")

    def test_folders_of_other_clusters_are_left_alone(self):
        self.make()
        self.make("--dir", "certs/staging")
        shutil.copytree(self.certs / "staging/root", self.certs / "guest")
        (self.certs / "empty").mkdir()

        def theirs():
            return {name: data for name, data in self.files().items() if name.split("/")[1] in ("staging", "guest", "empty")}
        before = theirs()
        self.cert("ca", "--renew")
        self.cert("node", "n1", "*")
        self.cert("client", "root")
        self.cert("ca", "--retire")
        self.assertEqual(theirs(), before)

    def test_a_renewal_can_be_taken_back(self):
        self.make()
        before = self.files()
        self.cert("ca", "--renew")
        kept, = self.certs.glob("ca-*.key")
        self.assertEqual(kept.stat().st_mode & 0o777, 0o600)
        kept.rename(self.certs / "ca.key")
        self.cert("ca", "--retire")
        self.assertEqual(self.files(), before)

    def test_a_renewal_needs_no_old_key(self):
        self.make()
        (self.certs / "ca.key").unlink()
        self.refused(["node", "n2"], 1, "certs/ca.key: No such file")
        self.cert("ca", "--renew")
        self.assertEqual(self.listed("node", "n2")[0]["uri"], "lightcone://prod-eu/node/n2")
        self.assertTrue(self.verifies("certs/n1/ca.crt", "certs/n2/node.crt"))

    def test_a_renewal_that_breaks_off_signs_with_the_old_ca(self):
        self.make()
        old = shutil.copy(self.certs / "ca.crt", self.home)
        (self.certs / "root/.ca.crt.new").mkdir()
        self.assertIn("certs/root/ca.crt", self.cert("ca", "--renew", code=1).stderr)
        self.cert("node", "n2")
        self.assertTrue(self.verifies(old, "certs/n2/node.crt"))
        (self.certs / "root/.ca.crt.new").rmdir()
        self.follow(self.follow(self.cert("ca", "--renew").stdout))
        self.assertEqual({state for _, state in self.states()}, {"valid"})


class ShowTest(CertCase):
    def serve(self, answer):
        """Returns the address of a server for one connection."""
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

        def run():
            with contextlib.suppress(OSError), listener.accept()[0] as connection:
                answer(connection)
        threading.Thread(target=run, daemon=True).start()
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def test_it_agrees_with_openssl(self):
        self.make()
        file = "certs/n1/node.crt"
        shown, = self.listed("show", file)
        begins, ends = (time.strftime("%FT%TZ", time.gmtime(moment)) for moment in self.dates(file))
        self.assertIn(shown.pop("days_left"), (364, 365))
        self.assertEqual(shown, {
            "source": file, "kind": "node", "cluster": "prod-eu", "name": "n1", "uri": "lightcone://prod-eu/node/n1", "hosts": [],
            "issuer": self.field(file, "-issuer").rpartition("=")[2].strip(), "serial": self.field(file, "-serial").partition("=")[2].lower(),
            "sha256": self.field(file, "-fingerprint", "-sha256").partition("=")[2].replace(":", "").lower(),
            "begins": begins, "expires": ends, "state": "valid"})
        rows = [line.split() for line in self.cert("show", "certs/n1").stdout.splitlines()]
        self.assertEqual([row[0] for row in rows], ["KIND", "ca", "node"])
        self.assertEqual(rows[2][1:5] + rows[2][6:], ["n1", "prod-eu", shown["issuer"], ends[:10], "valid", file, "-"])

    def test_it_tells_what_is_wrong_with_a_folder(self):
        self.make()
        self.cert("ca", "other", "--dir", "other")
        shutil.copy(self.certs / "n1/node.key", self.certs / "any")
        shutil.copy(self.home / "other/ca.crt", self.certs / "root")
        self.openssl("req", "-new", "-key", "certs/n1/node.key", "-subj", "/CN=n1", "-out", "request")
        self.sign_expired("-req", "-in", "request", "-CA", "certs/ca.crt", "-CAkey", "certs/ca.key", "-out", "certs/n1/node.crt")
        self.assertEqual(self.states(), [("ca", "valid"), ("*", "wrong-key"), ("n1", "expired"), ("root", "unknown-ca")])

    def test_it_asks_a_port_that_wants_a_certificate(self):
        self.make()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certs / "n1/node.crt", self.certs / "n1/node.key")
        context.verify_mode = ssl.CERT_REQUIRED
        address = self.serve(lambda connection: context.wrap_socket(connection, server_side=True).close())
        served, = self.listed("show", address)
        self.assertEqual((served["source"], served["sha256"]), (address, self.listed("show", "certs/n1/node.crt")[0]["sha256"]))

    def test_ports_without_tls(self):
        self.refused(["show", self.serve(lambda connection: connection.sendall(b"hello, world\n"))], 1, "does not use TLS")
        self.refused(["show", self.serve(lambda connection: connection.makefile("rb").read()), "--timeout", 500], 1, "handshake in time")
        self.refused(["show", f"127.0.0.1:{free_ports(1)[0]}"], 1, "Connection refused")
        for address in "127.0.0.1:0", "127.0.0.1:65536", "127.0.0.1:", "127.0.0.1:x", ":7401":
            self.refused(["show", address], 2, "or a HOST:PORT")


class BadInputTest(CertCase):
    def test_wrong_lines(self):
        self.make()
        for words, text in [
            (["ca"], "expected CLUSTER"), (["ca", "a b", "--dir", "new"], "name of a cluster"), (["ca", "c" * 64], "1 to 63"),
            (["ca", "--renew", "--retire"], "--retire cannot be used with"), (["ca", "c", "--dir", ""], "empty"),
            (["ca", "c", "--dir", "d/" * 2000], "too long"),
            (["node"], "expected NAME"), (["node", "n2", "../n3"], "name of a node"), (["node", ".."], "begin with a dot"), (["node", ""], "1 to 63"),
            (["node", "n2", "n2"], "specified twice"), (["client", "*"], "name of a user"), (["client", "zoë"], "name of a user"),
            (["node", "n2", "--days", 0], "days"), (["node", "n2", "--days", 36501], "days"), (["client", "app", "--host", "h"], "host"),
            *((["node", "n2", "--host", host], "a host must be") for host in ("h:7401", "a,URI:b", "", "a..b", "192.0.2.256", "192.0.2.4 x", "*")),
            (["show", "certs", "--dir", "certs"], "either"),
        ]:
            with self.subTest(words):
                self.refused(words, 2, text)

    def test_nothing_is_overwritten_by_accident(self):
        self.make()
        self.refused(["ca", "prod-eu"], 1, "lightcone cert ca --renew")
        self.refused(["ca", "staging", "--renew"], 1, "of cluster prod-eu, not of staging")
        self.refused(["ca", "--renew", "--dir", "certs/n1"], 1, "node or client directory")
        self.refused(["client", "app", "n1"], 1, "certs/n1 is already a node directory")
        self.refused(["node", "root"], 1, "certs/root is already a client directory")
        self.refused(["node", "any"], 1, "lightcone://prod-eu/node/*")
        self.refused(["node", "ca.key"], 1, "certs/ca.key: Not a directory")
        (self.certs / "ca.crt").unlink()
        self.refused(["ca", "prod-eu"], 1, "already contains a CA")

    def test_missing_and_damaged_files(self):
        for words in ["node", "n1"], ["ca", "--renew"], ["ca", "--retire"]:
            self.refused(words, 1, "create one with `lightcone cert ca CLUSTER`")
        self.refused(["show"], 1, "certs: No such file")
        self.refused(["show", "."], 1, "contains no ca.crt")
        os.mkfifo(self.home / "pipe")
        self.refused(["show", "pipe"], 1, "not a regular file")
        self.make()
        ca, key = (self.certs / "ca.crt").read_text(), (self.certs / "ca.key").read_text()
        for name, content, text in [
            ("ca.crt", "", "no certificate"), ("ca.crt", ca + ca[:200], "corrupt certificate"), ("ca.key", ca, "key in PEM format"),
            ("ca.key", self.openssl("pkey", "-in", "certs/ca.key", "-aes128", "-passout", "pass:secret"), "no unencrypted key"),
            ("ca.key", (self.certs / "n1/node.key").read_text(), "does not match any certificate"),
            ("ca.crt", self.openssl("req", "-x509", "-key", "certs/ca.key", "-subj", "/CN=foreign"), "URI of the form"),
            ("ca.crt", self.sign_expired("-in", "certs/ca.crt", "-key", "certs/ca.key"), "has expired"),
        ]:
            with self.subTest(text):
                (self.certs / "ca.crt").write_text(ca)
                (self.certs / "ca.key").write_text(key)
                (self.certs / name).write_text(content)
                self.refused(["node", "n2"], 1, text)


class ChainTest(CertCase):
    def test_an_intermediate_in_the_certificate_file_is_listed_once(self):
        # Regression: only the first certificate of node.crt was listed, although its intermediate expired sooner.
        root = Pki(self.home / "root")
        team = Pki(self.home / "team", parent=root)
        for name in "n1", "n2":
            folder = shutil.copytree(team.node(name), self.certs / name)
            (folder / "node.crt").write_text((folder / "node.crt").read_text() + team.ca)
            (folder / "ca.crt").write_text(root.ca)
        (self.certs / "ca.crt").write_text(root.ca)
        self.assertEqual(sorted((it["name"], it["state"]) for it in self.listed("show", self.certs)),
                         [(name, "valid") for name in ("CA root", "CA team", "n1", "n2")])


if __name__ == "__main__":
    unittest.main()
