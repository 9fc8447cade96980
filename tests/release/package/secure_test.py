# SPDX-License-Identifier: Apache-2.0
"""Three installed nodes leave the trusted room, as docs/how-to/tls.md says. The tests are the steps of one story, in the order of their names."""
import contextlib
import re
import unittest

import apps
import installed
from apps import App, Load
from packages import OBSTACLE
from programs import CHECKOUT, until
from trio import ADDRESSES, CONFIGS, UNITS

NAMES = ("n1", "n2", "n3")
FOLDERS = ("/etc/lightcone/tls", "/etc/lightcone2.tls", "/etc/lightcone3.tls")
AUDIT_FILES = tuple(f"/var/log/{unit}/audit.log" for unit in UNITS)
DENIED = "PERMISSION_DENIED"


def commands(section):
    """Returns the lines of the first block in a section of docs/how-to/tls.md."""
    return re.search(rf"(?s)\n## {section}\n.*?```sh\n(.*?)```", (CHECKOUT / "docs/how-to/tls.md").read_text())[1].splitlines()


class Secure(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if OBSTACLE:
            raise unittest.SkipTest(OBSTACLE)
        cls.root, cls.trio = installed.root(), installed.trio()
        apps.install()
        cls.trio.wait_healthy()
        cls.trio.lightcone("keyspace", "create", "shop", "--replicas", 3, "--split-at", "eu/d", "--split-at", "eu/k")
        cls.trio.lightcone("keyspace", "create", "payroll", "--replicas", 3)
        cls.load = Load("shop", "eu/")

    def shell(self, line):
        return self.root.run("sh", "-e", "-c", line)

    def hand_out(self, i):
        self.shell(f"mkdir -p {FOLDERS[i]}; install -m 640 -g lightcone certs/{NAMES[i]}/* {FOLDERS[i]}")

    def restart(self, i):
        self.root.run("systemctl", "restart", UNITS[i])
        self.assertIn("3 of 3", self.trio.wait_healthy())
        self.load.advance()

    def audit(self):
        return self.root.run("cat", *AUDIT_FILES)

    def app(self, *arguments):
        return self.enterContext(contextlib.closing(App(*arguments)))

    def peer_sockets(self):
        """Returns the inodes of the established connections to peer ports."""
        rows = [row.split() for row in self.shell("cat /proc/net/tcp /proc/net/tcp6").splitlines()]
        return {row[9] for row in rows if row[3] == "01" and int(row[2].split(":")[1], 16) in (7400, 7410, 7420)}

    def test_1_the_nodes_change_over_to_tls_under_load(self):
        self.addCleanup(self.load.stop)
        self.load.start("")
        self.trio.lightcone("cluster", "settings", "auth=log")
        self.shell("\n".join(commands("Secure a new cluster")) + "\nlightcone cert client app")
        self.trio.lightcone("grant", "add", "app", "writer", "shop", "--prefix", "eu/")
        self.load.start("prefer:/srv/certs/app")
        self.trio.certs = "prefer:certs/root"
        configs = [self.root.path / name.lstrip("/") for name in CONFIGS]
        for i, config in enumerate(configs):
            self.hand_out(i)
            config.write_text(config.read_text() + f"audit:\n  file: {AUDIT_FILES[i]}\ntls:\n  dir: {FOLDERS[i]}\n  plain_peers: true\n")
            self.restart(i)
        for i, config in enumerate(configs):
            config.write_text(config.read_text().replace("  plain_peers: true\n", ""))
            self.restart(i)
        self.assertNotIn("audit.refused", self.audit())
        self.trio.lightcone("cluster", "settings", "auth=on")
        self.load.advance()
        self.trio.certs = "certs/root"
        self.load.start("/srv/certs/app")
        for name, address in zip(NAMES, ADDRESSES):
            self.assertIn(name, self.root.run("lightcone", "cert", "show", address))
            self.root.run("lightcone", "--address", address, "--timeout", 500, "kv", "get", "shop", "eu/c", code=1)

    def check_grant(self, app, language):
        key = f"eu/try/{language}"
        self.assertEqual([app.ask(f"{verb} shop {key}") for verb in ("put", "count", "get", "scan")], ["OK", "OK", "OK 1", "OK 1"])
        refused = [f"{verb} {place}" for verb in ("get", "put", "count", "scan", "delete") for place in ("shop us/1", "shop eu", "payroll eu/1")]
        for line in (*refused, f"count shop {key} us/1"):
            self.assertRegex(app.ask(line), f"^{DENIED} ", line)
        self.assertEqual([app.ask(f"{verb} shop {key}") for verb in ("get", "delete", "scan")], ["OK 1", "OK", "OK 0"])

    def test_2_a_user_with_one_grant_can_do_that_and_nothing_else(self):
        others = (("shop", "us/1"), ("shop", "eu"), ("payroll", "eu/1"))
        for place in others:
            self.trio.lightcone("kv", "put", *place, 7)
        (token,) = set(re.findall(r"lc_\d+_[\w-]+", self.trio.lightcone("token", "create", "app")))
        self.shell("install -D -t anonymous certs/ca.crt")
        for language in apps.COMMANDS:
            with self.subTest(language):
                self.check_grant(self.app(language, "/srv/certs/app"), language)
                self.check_grant(self.app(language, "/srv/anonymous", token), language)
                self.assertRegex(self.app(language, "/srv/anonymous").ask("get shop eu/c"), "^UNAUTHENTICATED ")
        self.assertEqual([self.trio.lightcone("kv", "get", *place) for place in others], ["7"] * 3)
        for line in ("keyspace create more", "keyspace delete shop", "grant add app admin", "grant list", "token create root",
                     "cluster settings auth=log", "node drain 1", "node list"):
            self.assertIn(DENIED, self.root.run("lightcone", "--certs", "certs/app", "--format", "json", *line.split(), code=1), line)
        self.assertRegex(self.audit(), r"event=audit.refused .*user=app .*keyspace=payroll")
        self.assertNotIn(token.split("_", 2)[2], self.audit() + self.root.run("journalctl"))

    def test_3_the_ca_is_exchanged_under_load(self):
        """The applications have copies of their folder, so that they lag behind the nodes at each step."""
        self.addCleanup(self.load.stop)
        self.shell("cp -r certs/app app.0")
        self.load.start("/srv/app.0")
        before = self.peer_sockets()
        self.assertTrue(before)
        steps = commands("Rotate the CA")
        self.assertEqual(len(steps), 3)
        for step, line in enumerate(steps, 1):
            self.shell(line)
            for i, unit in enumerate(UNITS):
                def loads():
                    return self.root.run("journalctl", f"--unit={unit}").count("event=tls.loaded")
                count = loads()
                self.hand_out(i)
                self.root.run("systemctl", "reload", unit)
                until("the new files", lambda: loads() > count)
                self.load.advance()
            self.shell(f"cp -r certs/app app.{step}")
            self.load.start(f"/srv/app.{step}")
        until("the end of the connections by the old CA", lambda: not before & self.peer_sockets())
        self.assertIn("3 of 3", self.trio.wait_healthy())
        self.load.advance()
        for address in ADDRESSES:  # app.1 trusts the new CA, and has a certificate of the old one
            refusal = self.root.run("lightcone", "--address", address, "--certs", "app.1", "--format", "json", "whoami", code=1)
            self.assertIn("UNAUTHENTICATED", refusal)

    def test_4_removing_the_grant_shuts_running_applications_out(self):
        running = {language: self.app(language, "/srv/certs/app") for language in apps.COMMANDS}
        for language, app in running.items():
            self.assertEqual(app.ask(f"get shop eu/{language}"), f"OK {self.load.counts[language]}")
        self.trio.lightcone("grant", "remove", "app")
        for language, app in running.items():
            self.assertRegex(app.ask(f"get shop eu/{language}"), f"^{DENIED} ", language)

    def test_5_logrotate_turns_the_audit_file_over_without_a_gap(self):
        self.root.install("logrotate")
        self.assertIn("log files >= 104857600 are rotated earlier", self.root.run("sh", "-c", "logrotate --debug /etc/logrotate.d/lightcone 2>&1"))
        self.assertEqual(self.root.run("systemctl", "show", "--value", "--property=LogRateLimitIntervalUSec", "lightcone").strip(), "1ms")
        self.trio.lightcone("--address", ADDRESSES[0], "grant", "add", "ann", "operator")
        self.root.run("logrotate", "--force", "/etc/logrotate.d/lightcone")
        until("the new file", lambda: self.root.succeeds("test", "-e", AUDIT_FILES[0]))
        self.trio.lightcone("--address", ADDRESSES[0], "grant", "remove", "ann")
        old, new = (self.root.run("cat", AUDIT_FILES[0] + ending) for ending in (".1", ""))
        self.assertRegex(new, "event=audit.admin .*user=root .*GrantRemove")
        numbers = re.findall(r"boot=(\w+) n=(\d+)", old + new)
        running = [int(number) for boot, number in numbers if boot == numbers[-1][0]]
        self.assertEqual(running, list(range(1, len(running) + 1)))
