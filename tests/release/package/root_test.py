# SPDX-License-Identifier: Apache-2.0
"""The packages in fresh Debian 12 roots. The tests of a class are the steps of one story, in the order of their names."""
import hashlib
import pathlib
import re
import shutil
import unittest

import installed
import packages
from packages import OBSTACLE, VERSION, made
from programs import CHECKOUT, PATIENCE_S, documented, run, until
from root import Root
from scraper import Scraper
from trio import ADDRESSES, HTTP_ADDRESSES, UNITS, Trio

LAST_RELEASE = "0.5"
EXAMPLES = "/usr/share/doc/lightcone/examples"


def setUpModule():
    packages.folder()


def last_release_package():
    """Returns today's package with the programs of the last release, which used Debian's libraries."""
    programs = pathlib.Path(run(CHECKOUT / "tests/upgrade/former").splitlines()[-1])
    tree = packages.folder() / "last"
    run("dpkg-deb", "--raw-extract", made("lightcone_*.deb"), tree)
    for name in ("lightcone", "lightconed"):
        shutil.copy(programs / name, tree / "usr/bin")
    shutil.rmtree(tree / "usr/lib/lightcone")
    (tree / "DEBIAN/md5sums").unlink()
    (tree.parent / "debian").mkdir()
    (tree.parent / "debian/control").touch()
    (depends,) = re.findall("shlibs:Depends=(.*)", run("dpkg-shlibdeps", "-O", *tree.glob("usr/bin/*"), cwd=tree.parent))
    run("sed", "-i", f"s/^Version: .*/Version: {LAST_RELEASE}/; s/^Depends: .*/Depends: adduser, {depends}/", tree / "DEBIAN/control")
    run("dpkg-deb", "-Znone", "--build", tree, packages.folder() / "last.deb")
    return packages.folder() / "last.deb"


class Files(unittest.TestCase):
    def test_the_packages_have_the_version_of_the_release(self):
        for name in ("lightcone", "liblightcone0", "liblightcone-dev"):
            self.assertEqual(run("dpkg-deb", "--field", made(f"{name}_*.deb"), "Version").strip(), VERSION)
        for pattern in ("*.whl", "*.tgz"):
            self.assertIn(f"db-{VERSION}.", made(pattern).name)

    def test_the_tarball_works_from_any_folder(self):
        top = packages.folder() / "anywhere"
        top.mkdir()
        run("tar", "-xzf", made("lightcone-*.tar.gz"), "-C", top, "--strip-components=1")
        self.assertEqual(run(top / "bin/lightconed", "--version"), f"lightconed {VERSION}\n")
        (top / "hello.c").write_text(documented("hello.c", "c-library"))
        flags = run("pkg-config", "--cflags", "--libs", top / "lib/pkgconfig/lightcone.pc").split()
        run("cc", top / "hello.c", "-o", top / "hello", *flags)
        page = run("man", "--warnings=w", "-M", top / "share/man", "lightconed")
        for option in re.findall(r"--[a-z]+", run(top / "bin/lightconed", "--help")):
            self.assertIn(option, page)


class InRoot(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if OBSTACLE:
            raise unittest.SkipTest(OBSTACLE)

    def unit(self, name):
        return self.root.run("systemctl", "show", "--value", f"--property={name}", "lightcone").strip()

    def start_instance(self, name, port):
        """Starts lightcone@NAME and returns its process id."""
        config = self.root.path / f"etc/lightcone/node-{name}.yaml"
        config.write_text(f"data_dir: /var/lib/lightcone-nodes/{name}\nlisten: {{peer: '127.0.0.1:0', rpc: '127.0.0.1:{port}'}}\n")
        self.root.run("systemctl", "start", f"lightcone@{name}")
        config.unlink()
        return int(self.root.run("systemctl", "show", "--value", "--property=MainPID", f"lightcone@{name}"))


class Install(InRoot):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = installed.root()

    def test_1_installing_starts_a_confined_node_that_waits_for_init(self):
        self.assertEqual((self.unit("Type"), self.unit("ActiveState"), self.unit("UnitFileState")), ("notify", "active", "enabled"))
        self.assertIn("has not joined a cluster yet", self.root.run("lightcone", "cluster", "status", code=1))
        status = self.root.run("cat", f"/proc/{self.unit('MainPID')}/status")
        self.assertRegex(status, rf"(?s)Uid:\t{self.root.run('id', '-u', 'lightcone').strip()}\t.*CapBnd:\t0+\nCapAmb.*Seccomp:\t2")
        self.assertEqual(self.root.run("stat", "--format=%U %a", "/var/lib/lightcone"), "lightcone 700\n")
        self.assertEqual(self.root.run("stat", "--format=%U:%G %a", "/etc/lightcone/tls"), "root:lightcone 750\n")
        self.root.run("systemd-analyze", "security", "--offline=true", "--threshold=20", "/lib/systemd/system/lightcone.service")

    def test_2_a_node_is_ready_in_another_folder_only_when_the_unit_allows_it(self):
        config = self.root.path / "etc/lightcone/node.yaml"
        self.addCleanup(config.write_text, config.read_text())
        config.write_text(config.read_text().replace("data_dir: /var/lib/lightcone", "data_dir: /srv/lightcone"))
        self.root.run("install", "-d", "-o", "lightcone", "/srv/lightcone")
        self.root.run("systemctl", "restart", "lightcone", code=1)
        self.root.run("sh", "-c", "systemctl stop lightcone; systemctl reset-failed; mkdir /run/systemd/system/lightcone.service.d")
        self.root.run("tee", "/run/systemd/system/lightcone.service.d/override.conf", input=documented("override.conf"))
        self.root.run("sh", "-c", "systemctl daemon-reload && systemctl start lightcone")
        self.root.run("sh", "-e", "-c", documented("a cluster of this one node"))
        self.assertEqual(self.root.run("lightcone", "kv", "get", "users", "42").strip(), "Ada")

    def test_2_a_node_with_tls_serves_a_network_by_default(self):
        address, unit, config = "10.76.0.1", "lightcone@network", self.root.path / "etc/lightcone/node-network.yaml"
        run("nsenter", f"--target={self.root.pid}", "--net", "ip", "address", "add", address, "dev", "lo")
        for line in ("ca test", "node n1", "client root"):
            self.root.run("lightcone", "cert", *line.split(), "--dir", "network")
        self.root.run("sh", "-c", "install -D -m 640 -g lightcone -t /etc/lightcone/tls/network network/n1/*")
        self.addCleanup(shutil.rmtree, self.root.path / "etc/lightcone/tls/network")
        config.write_text(f"data_dir: /var/lib/lightcone-nodes/network\ntls.dir: /etc/lightcone/tls/network\n"
                          f"listen: {{peer: '{address}:7400', rpc: '{address}:7401'}}\n")
        self.addCleanup(config.unlink)
        self.root.run("systemctl", "start", unit)
        self.addCleanup(self.root.run, "systemctl", "stop", unit)
        cli = ("lightcone", "--address", f"{address}:7401", "--certs", "network/root", "--timeout", f"{PATIENCE_S}s")
        for line in ("cluster init", "keyspace create users", "kv put users 42 Ada"):
            self.root.run(*cli, *line.split())
        self.assertEqual(self.root.run(*cli, "kv", "get", "users", "42"), "Ada")
        self.assertNotRegex(self.root.run("journalctl", f"--unit={unit}"), r"daemon\.(grpc_vulnerable|unprotected)")

    def test_2_the_programs_load_the_bundled_grpc_and_debians_copyleft_libraries(self):
        for program in ("lightcone", "lightconed"):
            loaded = self.root.run("ldd", "-r", f"/usr/bin/{program}")
            self.assertNotRegex(loaded, "undefined symbol|not found|no version information")
            self.assertRegex(loaded, r"=> \S*/lib/lightcone/libgrpc\.so")
            self.assertRegex(loaded, r"=> \S*-linux-gnu/libgnutls\.so")
        self.assertNotIn("/lib/lightcone/", self.root.run("ldconfig", "--print-cache"))

    def test_2_the_backup_unit_saves_every_commit_until_it_is_stopped(self):
        self.root.run("systemctl", "start", "lightcone-backup@users")
        self.root.run("timeout", "60", "sh", "-c", "until ls /var/lib/lightcone-backup/log-*/*.log; do sleep 0.2; done")
        self.root.run("lightcone", "kv", "put", "users", "43", "Grace")
        self.root.run("systemctl", "stop", "lightcone-backup@users")
        self.root.run("lightcone", "backup", "restore", "/var/lib/lightcone-backup", "--until", "latest", "--into", "copy")
        self.assertEqual(self.root.run("lightcone", "kv", "get", "copy", "43").strip(), "Grace")

    def test_2_the_template_unit_runs_several_nodes(self):
        self.addCleanup(self.root.run, "systemctl", "stop", "lightcone@*")
        for name, port in (("a", 7451), ("b", 7461)):
            self.start_instance(name, port)
            self.root.run("lightcone", "--address", f"127.0.0.1:{port}", "cluster", "init")
            self.assertEqual(self.root.run("stat", "--format=%U %a", f"/var/lib/lightcone-nodes/{name}"), "lightcone 700\n")

    def test_3_three_nodes_import_and_read_back(self):
        Install.trio = installed.trio()
        self.trio.import_rows()
        self.trio.check_rows(ADDRESSES[2])

    def test_4_systemd_reloads_the_node_and_starts_it_again_after_a_kill(self):
        self.root.run("systemctl", "reload", "lightcone")
        until("the line in the journal", lambda: "event=daemon.reloaded" in self.root.run("journalctl", "--unit=lightcone"))
        before = self.trio.pid("lightcone")
        self.root.run("systemctl", "kill", "--signal=KILL", "lightcone")
        self.assertIn("3 of 3", self.trio.wait_healthy())
        self.assertNotIn(self.trio.pid("lightcone"), (0, before))

    def test_5_man_and_the_shells_find_their_files(self):
        self.root.install("man-db", "bash-completion", "zsh")
        self.assertIn("lightcone kv import", self.root.run("man", "lightcone", "kv"))
        self.assertIn("NOTIFY_SOCKET", self.root.run("man", "lightconed"))
        load = ". /usr/share/bash-completion/bash_completion; __load_completion lightcone; complete -p lightcone"
        self.assertIn("-F _lightcone", self.root.run("bash", "-c", load))
        self.assertEqual(self.root.run("zsh", "-c", "autoload compinit; compinit -D; echo $_comps[lightcone]"), "_lightcone\n")
        self.assertIn("complete -c lightcone", self.root.run("cat", "/usr/share/fish/vendor_completions.d/lightcone.fish"))

    def test_6_programs_in_c_and_cpp_build_by_pkg_config(self):
        installed.add_c()
        (self.root.path / "srv/hello.c").write_text(documented("hello.c", "c-library"))
        self.trio.lightcone("keyspace", "create", "hello")
        for compiler in ("gcc", "g++ -std=c++20"):
            self.root.run("sh", "-c", f"{compiler} -Wall -Werror hello.c -o hello $(pkg-config --cflags --libs lightcone)")
            self.trio.lightcone("kv", "put", "hello", "greeting", "none yet")
            self.assertEqual(self.root.run("./hello", *ADDRESSES), "hello, world\n")

    def shop(self, keyspace, *program):
        """Returns what a shop prints when it buys the seat, and when it tries again. One mail must wait then."""
        self.trio.lightcone("keyspace", "create", keyspace)
        self.trio.lightcone("outbox", "topics", "create", keyspace, "mails")
        printed = [self.root.run("env", f"LIGHTCONE_URL=lightcone://{','.join(ADDRESSES)}/{keyspace}", *program) for _ in range(2)]
        self.assertEqual(self.trio.lightcone("outbox", "show", keyspace, "mails").count("ann has it"), 1)
        return printed

    def test_7_the_shop_in_python(self):
        installed.add_python()
        self.assertEqual(self.shop("python", "python3", f"{EXAMPLES}/shop.py"), ["yours\n", "taken\n"])

    def test_8_the_shop_in_javascript(self):
        installed.add_javascript()
        self.root.run("cp", f"{EXAMPLES}/shop.mjs", ".")
        self.assertEqual(self.shop("javascript", "node", "shop.mjs"), ["yours\nseat/12: ann\n", "taken\nseat/12: ann\n"])

    def test_9_prometheus_scrapes_the_nodes_and_an_alert_fires_for_one_that_is_killed(self):
        prometheus = Scraper(self.root, HTTP_ADDRESSES)
        self.addCleanup(self.root.run, "systemctl", "stop", "prometheus")
        until("a scrape of each node", lambda: len(prometheus.query("lightcone_build_info and on (instance) up == 1")) == 3)
        commit = re.search(r"commit (\S+)\.", self.root.run("zcat", "/usr/share/doc/lightcone/changelog.gz"))[1]
        self.assertRegex(commit, "^[0-9a-f]{7}")
        self.assertEqual({(row["version"], row["commit"]) for row in prometheus.query("lightcone_build_info")}, {(VERSION, commit)})

        def down():
            return [row["instance"] for row in prometheus.query('ALERTS{alertname="NodeDown", alertstate="firing"}')]
        until("no alert", lambda: not down())
        self.root.run("systemctl", "kill", "--signal=KILL", UNITS[2])
        until("the alert", lambda: down() == [HTTP_ADDRESSES[2]])
        self.root.run("systemctl", "start", UNITS[2])
        until("the end of the alert", lambda: not down())


class Upgrade(InRoot):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = Root()
        cls.addClassCleanup(cls.root.close)

    def running(self, unit):
        return self.root.run(f"/proc/{self.trio.pid(unit)}/exe", "--version").split()[1]

    def data(self):
        folder = self.root.path / "var/lib/lightcone"
        return {file: hashlib.sha256(file.read_bytes()).hexdigest() for file in folder.rglob("*") if file.is_file()}

    def test_1_the_last_release_takes_the_rows(self):
        self.root.install(last_release_package())
        Upgrade.trio = Trio(self.root, http=False)
        self.trio.import_rows()

    def test_2_upgrading_restarts_nothing_and_keeps_the_configuration(self):
        before = [self.trio.pid(unit) for unit in UNITS]
        self.assertIn("--wait-healthy", self.root.install(made("lightcone_*.deb")))
        self.assertEqual(self.root.run("lightconed", "--version"), f"lightconed {VERSION}\n")
        self.assertEqual([self.trio.pid(unit) for unit in UNITS], before)
        self.assertEqual((self.unit("ActiveState"), self.running("lightcone")), ("active", LAST_RELEASE))
        self.assertIn("\njoin:", self.root.run("cat", "/etc/lightcone/node.yaml"))

    def test_3_after_a_restart_of_each_node_the_rows_are_whole(self):
        self.trio.copy_unit()
        for unit, address in zip(UNITS, ADDRESSES):
            self.root.run("systemctl", "restart", unit)
            self.trio.wait_healthy()
            self.assertEqual(self.running(unit), VERSION)
            self.trio.check_rows(address)
        self.trio.lightcone("cluster", "upgrade")

    def test_4_removing_stops_the_node_and_purging_keeps_the_data(self):
        self.root.run("systemctl", "stop", *UNITS[1:])
        pids = [self.trio.pid("lightcone"), self.start_instance("a", 7451)]
        self.root.run("apt-get", "remove", "--yes", "lightcone")
        for pid in pids:
            self.root.run("test", "!", "-e", f"/proc/{pid}")
        data = self.data()
        self.assertIn(self.root.path / "var/lib/lightcone/identity", data)
        audit = self.root.path / "var/log/lightcone/audit.log"
        audit.write_text("kept")
        printed = self.root.run("apt-get", "purge", "--yes", "--autoremove", "lightcone")
        self.assertRegex(printed, "(?s)rm -r /var/lib/lightcone.*rm -r /var/log/lightcone")
        self.assertEqual(audit.read_text(), "kept")
        self.assertEqual(self.data(), data)
        self.assertEqual(self.root.run("find", "/usr", "/etc", "-name", "*lightcone*", "!", "-name", "lightcone[23].*"), "")

    def test_5_the_tarball_opens_what_the_purge_left(self):
        self.root.run("dpkg-query", "--status", "libsnappy1v5", code=1)
        self.root.bring(made("lightcone-*.tar.gz"))
        self.root.online("sh", "-e", "-c", documented("as root"))
        self.assertEqual(self.root.run("readlink", f"/proc/{self.unit('MainPID')}/exe"), "/usr/local/bin/lightconed\n")
        # One more node makes a majority only with the data of the first.
        self.root.run("sed", "-i", "s|/usr/bin/|/usr/local/bin/|", "/etc/systemd/system/lightcone2.service")
        self.root.run("sh", "-c", "systemctl daemon-reload && systemctl start lightcone2")
        self.trio.check_rows(ADDRESSES[0])

    def test_6_another_tarball_restarts_nothing_and_keeps_the_configuration(self):
        # Regression: the documented commands replaced node.yaml with the default.
        config = self.root.path / "etc/lightcone/node.yaml"
        text, pid = config.read_text() + "# edited\n", self.unit("MainPID")
        config.write_text(text)
        self.root.online("sh", "-e", "-c", documented("as root"))
        self.assertEqual((config.read_text(), self.unit("MainPID")), (text, pid))
