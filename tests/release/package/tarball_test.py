# SPDX-License-Identifier: Apache-2.0
"""The tarball works in a root that has only the oldest supported runtime libraries, and RHEL's path for CA certificates."""
import os
import shutil
import signal
import socket
import ssl
import unittest
from pathlib import Path

import s3_mock
from artifacts import CURRENT, SOURCE, isolate, oldest_root, pinned, running_versions, scratch, start, tarball
from programs import PATIENCE_S, documented, run, until

PREFIX = "/any where"
HOST = "node.test"  # only the test's DNS server knows it


class Tarball(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = oldest_root("amd64")
        isolate()
        shutil.copytree(tarball("amd64"), cls.root / PREFIX[1:], symlinks=True)
        (cls.root / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
        log = start("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/", f"--host-record={HOST},127.0.0.1")
        until("DNS", lambda: "started" in log.read_text())
        cls.tls = cls.root / "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", scratch() / "key"
        cls.tls[0].parent.mkdir(parents=True)
        run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={HOST}", "-out", cls.tls[0], "-keyout", cls.tls[1])
        cls.enter = ("env", "-i", "HOME=/tmp", "unshare", "--mount-proc", f"--root={cls.root}")
        start(*cls.enter, f"{PREFIX}/bin/lightconed", "dev", "--rpc", "127.0.0.1:9401", "--peer", "127.0.0.1:9400", "--data", "/data")
        cls.cli = (*cls.enter, f"{PREFIX}/bin/lightcone", "--address", f"{HOST}:9401", "--timeout", "2m")
        until("the node", lambda: run("ss", "-Hltn", "sport = 9401"))
        run(*cls.cli, "cluster", "status", "--wait-healthy")
        run(*cls.cli, "keyspace", "create", "hello")

    def saved(self, text):
        (self.root / self.id()).write_text(text)
        return f"/{self.id()}"

    def send(self, option, target, *words, environment=()):
        """Starts a sender with one message. Returns its first connection and its log."""
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(PATIENCE_S)
        port = server.getsockname()[1]
        run(*self.cli, "outbox", "topics", "create", "hello", f"t{port}")
        run(*self.cli, "shell", input=f"use hello\nemit t{port} key payload\n")
        cli = (*self.cli[:2], *environment, *self.cli[2:])
        log = start(*cli, "outbox", "send", "hello", f"t{port}", option, target.format(f"{HOST}:{port}"), *words)
        self.addCleanup(lambda: print(log.read_text()))
        return self.enterContext(server.accept()[0]), log

    def first_request(self, connection):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*self.tls)
        with context.wrap_socket(connection, server_side=True) as stream:
            return stream.recv(4096)

    def test_the_root_has_the_oldest_glibc(self):
        self.assertIn("version 2.34", run(*self.enter, "/lib64/ld-linux-x86-64.so.2", "--version"))

    def test_the_node_runs_on_the_pinned_libraries(self):
        pid = run("ss", "-Hltnp", "sport = 9401").split("pid=")[1].split(",")[0]
        options = "".join(file.read_text() for file in self.root.glob("data/**/OPTIONS-*"))
        self.assertEqual(running_versions(tarball("amd64"), Path(f"/proc/{pid}/maps").read_text(), options), pinned(*CURRENT))

    def test_every_symbol_resolves(self):
        top = tarball("amd64")
        trace = dict.fromkeys(("LD_TRACE_LOADED_OBJECTS", "LD_BIND_NOW", "LD_WARN"), "1")  # as `ldd -r`
        for file in (*top.glob("bin/*"), top / "lib/liblightcone.so.0", *top.glob("lib/lightcone/modules/*/*")):
            text = run("/lib64/ld-linux-x86-64.so.2", f"{PREFIX}/{file.relative_to(top)}", env=trace, preexec_fn=lambda: os.chroot(self.root))
            self.assertIn(f"{PREFIX}/", text)
            self.assertNotRegex(text, "undefined symbol|not found|no version information")

    def test_nothing_refers_to_the_build_prefix(self):
        run("grep", "-rlF", run(SOURCE / "deploy/conda/prefix").strip(), tarball("amd64"), code=1)

    def test_a_secure_development_cluster(self):
        cli = (*self.enter, f"{PREFIX}/bin/lightcone", "--timeout", "2m")
        run(*cli, "dev", "up", "--secure")
        self.addCleanup(run, *cli, "dev", "down")
        run(*cli, "keyspace", "create", "users")
        run(*cli, "kv", "put", "users", "42", "Ada")
        self.assertEqual(run(*cli, "kv", "get", "users", "42").strip(), "Ada")

    def test_openssl_loads_the_providers_of_the_system_configuration(self):
        (self.root / "usr/lib/ssl").mkdir(parents=True)
        self.addCleanup(shutil.rmtree, self.root / "usr")
        (self.root / "usr/lib/ssl/openssl.cnf").write_text("openssl_conf=a\n[a]\nproviders=b\n[b]\ndefault=c\nvendor=c\n[c]\nactivate=1\n")
        modules = "usr/lib/x86_64-linux-gnu/ossl-modules"
        (self.root / modules).mkdir(parents=True)
        shutil.copy(f"/{modules}/legacy.so", self.root / modules / "vendor.so")
        trace = run(*self.enter[:2], "LD_DEBUG=libs", *self.enter[2:], f"{PREFIX}/bin/lightcone", "cert", "ca", "--dir", "/ca", "test")
        self.assertIn(f"calling init: /{modules}/vendor.so", trace)

    def test_a_c_program(self):
        flags = run("pkg-config", "--cflags", "--libs", tarball("amd64") / "lib/pkgconfig/lightcone.pc").split()
        run("cc", "-xc", "-", "-o", self.root / "hello", *flags, f"-Wl,-rpath,{PREFIX}/lib", input=documented("hello.c", "c-library"))
        self.assertEqual(run(*self.enter, "/hello", f"{HOST}:9401"), "hello, world\n")

    def test_a_cpp_program_with_its_own_runtime_and_openssl(self):
        flags = run("pkg-config", "--cflags", "--libs", tarball("amd64") / "lib/pkgconfig/lightcone.pc").split()
        program = scratch() / "hello"
        run("c++", "-std=c++20", "-xc++", "-", "-o", program, "-Wl,--no-as-needed", "-lstdc++", "-lcrypto", *flags, "-lgrpc",
            f"-Wl,-rpath,{tarball('amd64')}/lib", input=documented("hello.c", "c-library"))
        self.assertNotRegex(run("ldd", program), r"lib/lightcone/\S*lib(ssl|crypto|stdc)")
        self.assertEqual(run(program, "127.0.0.1:9401"), "hello, world\n")

    def test_the_c_library_follows_the_library_path(self):
        folder = scratch() / "own"
        folder.mkdir()
        for name in "libstdc++.so.6", "libssl.so.3":
            shutil.copy(f"/usr/lib/x86_64-linux-gnu/{name}", folder)
        loaded = run("env", f"LD_LIBRARY_PATH={folder}", "ldd", tarball("amd64") / "lib/liblightcone.so.0")
        for file in folder.iterdir():
            self.assertIn(f"=> {file} ", loaded)

    def test_the_backported_functions_of_libstdcxx(self):
        program, folder = scratch() / "backport", tarball("amd64") / "lib/lightcone"
        run("c++", "-xc++", Path(__file__).with_name("backport.cc.in"), "-o", program, f"-L{folder}", "-llightcone-cxx", f"-Wl,-rpath,{folder}")
        self.assertRegex(run(program, code=-signal.SIGABRT), r"(?s)^woken\nterminate called after throwing .*uncaught")

    def test_s3_trusts_the_system_cas(self):
        with s3_mock.serve(self.tls) as bucket:
            settings = bucket.settings() | {"AWS_ENDPOINT_URL": f"https://{HOST}:{bucket.server_port}"}
            config = self.saved("".join(f"{name}={value}\n" for name, value in settings.items()))
            run(*self.cli, "backup", "create", "hello", "--to", "s3://bucket/b", "--s3-config", config, "--compress")
            run(*self.cli, "backup", "verify", "s3://bucket/b", "--s3-config", config)

    def test_webhooks_trust_the_system_cas(self):
        connection, _ = self.send("--webhook", "https://{}/hook", "--secret-file", self.saved("abcd" * 8))
        self.assertIn(b"POST /hook", self.first_request(connection))

    def test_kafka_trusts_the_system_cas_and_loads_the_legacy_provider(self):
        connection, _ = self.send("--kafka", "{}/orders", "--kafka-config", self.saved("security.protocol=ssl\nssl.providers=default,legacy\n"))
        self.assertIn(b"rdkafka", self.first_request(connection))

    def test_kafka_trusts_debians_directory_and_the_environment(self):
        config = self.saved("security.protocol=ssl\n")
        key = self.tls[1]
        self.tls = self.root / "usr/lib/ssl/certs/ca.pem", key  # the system's bundle lacks this one
        self.tls[0].parent.mkdir(parents=True)
        self.addCleanup(shutil.rmtree, self.root / "usr")
        run("openssl", "req", "-x509", "-key", key, "-subj", f"/O=other/CN={HOST}", "-out", self.tls[0])
        run("openssl", "rehash", self.tls[0].parent)
        shutil.copytree(self.tls[0].parent, self.root / "cas")
        for environment in ((), ("SSL_CERT_FILE=/cas/ca.pem", "SSL_CERT_DIR=/none"), ("SSL_CERT_DIR=/cas",)):
            connection, _ = self.send("--kafka", "{}/orders", "--kafka-config", config, environment=environment)
            self.assertIn(b"rdkafka", self.first_request(connection), environment)

    def test_kafka_trusts_only_a_configured_ca(self):
        s3_mock.make_certificate(self.root)
        connection, _ = self.send("--kafka", "{}/orders", "--kafka-config", self.saved("security.protocol=ssl\nssl.ca.location=/public.crt\n"))
        self.assertRaisesRegex(ssl.SSLError, "unknown ca", self.first_request, connection)

    def test_kafka_loads_the_kerberos_plugin(self):
        # With Kafka 0.9, authentication starts before the broker has said anything.
        _, log = self.send("--kafka", "{}/orders", "--kafka-config", self.saved(
            "security.protocol=sasl_plaintext\nsasl.kerberos.min.time.before.relogin=0\napi.version.request=false\nbroker.version.fallback=0.9.0\n"))
        until("an attempt", lambda: "SASL" in log.read_text())
        self.assertIn("GSSAPI Error", log.read_text())  # it finds no ticket; without the plugin: "No worthy mechs found"
