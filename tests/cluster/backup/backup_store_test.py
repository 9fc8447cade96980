# SPDX-License-Identifier: Apache-2.0
"""Backups in a directory: compression, encryption, several clusters and pruning."""
import base64
import contextlib
import json
import random
import socket
import ssl
import threading
import time

from cluster import Cluster, get, put, wait
from command_case import CommandCase


class StoreCase(CommandCase):
    """The cases in this class hold for every kind of store. $TO names it, and `saved` has its files."""

    def setUp(self):
        super().setUp()
        self.environment["TO"], self.saved = "saved", self.folder / "saved"
        for name in "key", "wrong":
            (self.folder / name).write_bytes(base64.encodebytes(random.randbytes(32)))

    def replace(self, path, content):
        if content is None:
            path.unlink()
        else:
            path.write_bytes(content)

    def ask(self, line, **expected):
        return json.loads(self.sh(f"lightcone --format json backup {line}", **expected))

    def refused(self, line, says):
        self.sh(f"lightcone backup {line}", code=1, says=says)

    def create(self, options="", **expected):
        put(self.node, self.keyspace, b"private-%d" % random.getrandbits(60), b"private" * 1000)
        return self.ask(f'create $KS --to "$TO" {options}', **expected)["backup"]

    def check_restore(self, options=""):
        self.ask(f'restore "$TO" --into $KS-copy {options}')
        self.assertEqual(self.sh("lightcone kv export $KS-copy"), self.sh("lightcone kv export $KS"))

    # Regression: the message said that there was no such backup.
    def test_the_directory_of_one_backup_points_to_its_parent(self):
        location = f'"${{TO%/}}/{self.create()["id"]}"'
        for line in f"restore {location} --into copy", f"verify {location}", f"list {location}":
            self.refused(line, "specify its parent directory")

    def test_an_encrypted_chain_restores_only_with_its_key(self):
        first = self.create("--key-file key")
        self.assertLess(self.create("--key-file key --compress --since last")["size"], first["size"] / 10)
        for path in self.saved.glob("*/*"):
            self.assertNotRegex(path.read_bytes(), b"private|last_key")
        for line in 'list "$TO"', 'verify "$TO"', 'restore "$TO" --into $KS --replace', 'create $KS --to "$TO"', 'prune "$TO" --keep 1':
            self.refused(line, "use --key-file")
            self.refused(line + " --key-file wrong", "wrong key")
        self.check_restore("--key-file key")

    def test_damage_leaves_the_target_alone(self):
        older, newer = (self.saved / self.create("--key-file key --compress --object-size 1000")["id"] for _ in range(2))
        first, second, records, manifest = *sorted(newer.glob("*.rows")), *newer.glob("*.records"), newer / "MANIFEST"
        data = first.read_bytes()
        put(self.node, self.keyspace, b"later", b"kept")
        before = self.rows()
        for path, content, says in ((first, data[:-1] + bytes([data[-1] ^ 1]), "is damaged"), (first, data[:-1], "is truncated"),
                                    (first, b"", "does not match the manifest"), (first, second.read_bytes(), "was replaced"),
                                    (first, records.read_bytes(), "was replaced"),
                                    (manifest, (older / "MANIFEST").read_bytes(), "belongs in directory"), (manifest, b"{", "is damaged")):
            original = path.read_bytes()
            self.replace(path, content)
            self.refused('restore "$TO" --key-file key --into $KS --replace --resume', says)
            self.replace(path, original)
        self.replace(second, None)
        self.refused('verify "$TO" --key-file key', "is missing")
        self.assertEqual(self.rows(), before)

    def test_prune_keeps_every_parent(self):
        ids = [self.create(options)["id"] for options in ("", "--since last", "--compress", "--since last", "--since last")]
        for options in "--keep 4", "--older-than 1d", "--keep 1 --keyspace other":
            self.assertEqual(self.ask(f'prune "$TO" {options}')["removed"], [])
        for options in "--keep 1 --dry-run", "--older-than 1us":
            self.assertEqual([item["id"] for item in self.ask(f'prune "$TO" {options}')["removed"]], [ids[1], ids[0]])
        self.assertEqual({path.parent.name for path in self.saved.glob("*/*")}, set(ids[2:]))
        self.replace(next((self.saved / self.create()["id"]).glob("*.rows")), None)
        self.assertEqual(self.ask('prune "$TO" --keep 1', says="rows is missing")["removed"], [])

    # Regression: one archived or damaged manifest stopped every prune, and every restore without --backup.
    def test_an_unreadable_manifest_protects_only_older_backups(self):
        parent, child = self.create()["id"], self.create("--since last")["id"]
        wait(lambda: time.strftime("%Y%m%d-%H%M%S", time.gmtime()) > child[-20:-5], 10, "the next second")
        newer, _ = self.create()["id"], self.create()
        manifest = (self.saved / child / "MANIFEST").read_bytes()
        self.replace(self.saved / child / "MANIFEST", b"{")
        self.check_restore()
        removed = self.sh('lightcone backup prune "$TO" --keep 1 2>warnings')
        self.assertEqual(removed.decode(), f"removed {newer}\nbackups kept: 2\n")
        self.assertIn("keeping 1 older backup that an unreadable one may depend on", (self.folder / "warnings").read_text())
        self.replace(self.saved / child / "MANIFEST", manifest)
        self.assertEqual([item["id"] for item in self.ask('verify "$TO"')["sound"]][:2], [parent, child])

    def test_no_backup_builds_on_one_that_is_being_pruned(self):
        self.replace(self.saved / self.create()["id"] / "REMOVING", b"")
        self.assertEqual(self.create("--since last 2>warnings")["parent"], None)
        self.assertIn("is being removed", (self.folder / "warnings").read_text())

    # Regression: in a shared directory, `--since` and restore picked another cluster's backup.
    def test_clusters_keep_to_their_own_backups(self):
        other = self.enterContext(Cluster(1)).found().create(self.keyspace, 1, 1)
        put(other.nodes[0], self.keyspace, b"staging", b"1")
        ours, there = self.create(), f"--address {other.addresses}"
        self.assertEqual(self.ask(f'create $KS --to "$TO" --since last --resume {there} 2>warnings')["backup"]["parent"], None)
        self.assertIn("no previous backup", (self.folder / "warnings").read_text())
        self.check_restore()
        self.ask('verify "$TO" --live')
        self.refused(f'restore "$TO" --into copy --at {ours["timestamp"]} {there}', "several clusters")
        self.ask(f'restore "$TO" --into copy --backup {ours["id"]} {there}')
        self.assertEqual(get(other.nodes[0], "copy", *self.rows()), b"private" * 1000)
        self.assertEqual(self.ask('prune "$TO" --keep 1')["removed"], [])
        self.assertEqual(self.create("--since last")["parent"], ours["id"])


class DirectoryTest(CommandCase):
    # Regression: a backup to a URL was written to a local directory.
    def test_a_url_never_becomes_a_directory(self):
        self.environment["AWS_ENDPOINT_URL"] = f"http://{self.node.rpc}"
        for url, says in ((f"https://{self.node.rpc}/b", "unsupported URL"), ("s3:/b", "unsupported URL"), ("s3://b/../c", "expected s3"),
                          ("s3://b", "AWS_ACCESS_KEY_ID")):
            self.sh(f"lightcone backup create $KS --to {url}", code=1, says=says)
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_an_untrusted_certificate_names_the_setting(self):
        def greet():
            with contextlib.suppress(OSError):
                server.accept()[0].close()
        self.sh("openssl req -x509 -newkey ed25519 -nodes -keyout key -out cert -subj /CN=127.0.0.1 2>&1")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.folder / "cert", self.folder / "key")
        server = self.enterContext(context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True))
        threading.Thread(target=greet, daemon=True).start()
        self.environment.update(AWS_ENDPOINT_URL=f"https://127.0.0.1:{server.getsockname()[1]}", AWS_ACCESS_KEY_ID="a", AWS_SECRET_ACCESS_KEY="b")
        self.sh("no_proxy=127.0.0.1 lightcone backup list s3://bucket", code=1, says="AWS_CA_BUNDLE")

    # Regression: backups were world-readable.
    def test_only_the_owner_can_read_a_backup(self):
        self.sh("umask 022; lightcone kv put $KS a 1; lightcone backup create $KS --to saved")
        self.assertEqual({path.stat().st_mode & 0o777 for path in self.folder.rglob("*")}, {0o600, 0o700})

    # Regression: backups and exports failed on a file system that cannot sync a directory.
    def test_a_directory_that_cannot_be_synced_takes_a_backup(self):
        shim = b"int fsync(int fd) { struct stat s; fstat(fd, &s); errno = EINVAL; return -S_ISDIR(s.st_mode); }"
        self.sh("gcc -shared -fPIC -include errno.h -include sys/stat.h -o shim.so -x c -", shim)
        self.sh("LD_PRELOAD=$PWD/shim.so lightcone backup create $KS --to saved; lightcone backup verify saved")
