# SPDX-License-Identifier: Apache-2.0
"""The life cycle of backups in MinIO: HTTPS, temporary credentials, pages of two keys, and prefixes that need escaping."""
import json
import random
import subprocess

import minio_server
from cluster import put, wait
from command_case import CommandCase


def setUpModule():
    minio_server.install_and_isolate()


class MinioTest(CommandCase):
    def setUp(self):
        super().setUp()
        self.minio = self.enterContext(minio_server.Minio(self.folder))
        self.environment.update(self.minio.session(), TO="s3://bucket/a+b c/é&=%2B~*", LIGHTCONE_S3_PAGE_SIZE="2")
        self.write(1)

    def write(self, count, size=10):
        for _ in range(count):
            put(self.node, self.keyspace, b"%x" % random.getrandbits(60), random.randbytes(size))

    def ask(self, line):
        return json.loads(self.sh(f"lightcone --format json backup {line}"))

    def check_restore(self, options=""):
        self.ask(f'restore "$TO" --into $KS-copy {options}')
        self.assertTrue(self.sh("lightcone kv export $KS-copy") == self.sh("lightcone kv export $KS"))

    def follow(self, options=""):
        with open(self.folder / "saved", "w") as saved, open(self.folder / "errors", "w") as errors:
            process = subprocess.Popen(["bash", "-c", f'exec lightcone --format json backup follow $KS --to "$TO" --interval 1s {options}'],
                                       cwd=self.folder, env=self.environment, stdout=saved, stderr=errors)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        self.await_segments(process)
        return process

    def await_segments(self, follower):
        def count():
            self.assertIsNone(follower.poll(), (self.folder / "errors").read_text())
            return len(set((self.folder / "saved").read_text().splitlines()))
        goal = count() + 3
        self.write(3)
        wait(lambda: count() >= goal, 120, "new log segments")

    def test_create_follow_verify_prune_and_restore_with_renewed_credentials(self):
        def renew():
            settings = {**self.minio.session(), "LIGHTCONE_S3_PAGE_SIZE": "2"}
            (self.folder / "next").write_text("".join(f"{name}='{value}'\n" for name, value in settings.items()))
            (self.folder / "next").rename(self.folder / "config")
        renew()
        self.sh("openssl rand -base64 32 > key")
        options = "--s3-config config --key-file key"
        self.write(12, 1_000_000)
        first = self.ask(f'create $KS --to "$TO" --object-size 5MB --compress {options}')["backup"]
        follower = self.follow(options)
        self.sh(f'lightcone backup follow $KS --to "$TO" {options}', code=1, says="another `backup follow`")
        self.minio.revoke_credentials()
        wait(lambda: "go into the --s3-config file" in (self.folder / "errors").read_text(), 120, "the refusal")
        renew()
        self.await_segments(follower)
        newest = [self.ask(f'create $KS --to "$TO" {since} {options}')["backup"]["id"] for since in ("--object-size 1MB", "--since last")]
        self.await_segments(follower)
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        self.ask(f'verify "$TO" {options}')
        self.assertIn(first["id"], [item["id"] for item in self.ask(f'prune "$TO" --keep 1 {options}')["removed"]])
        self.assertEqual([item["id"] for item in self.ask(f'verify "$TO" {options}')["sound"]], newest)
        self.check_restore(f"--until latest {options}")

    def test_follow_ends_when_credentials_from_the_environment_are_revoked(self):
        follower = self.follow()
        self.minio.revoke_credentials()
        self.assertEqual(follower.wait(120), 1)
        self.assertIn("new credentials need a restart", (self.folder / "errors").read_text())

    def test_virtual_hosts_and_wrong_settings(self):
        self.sh('LIGHTCONE_S3_ADDRESSING=virtual lightcone backup create $KS --to "$TO"')
        for setting, says in (("AWS_REGION=us-west-1", f"in region {minio_server.REGION}"), ("AWS_SECRET_ACCESS_KEY=wrong", "check the secret key"),
                              ("AWS_ENDPOINT_URL=$AWS_ENDPOINT_URL/bucket", "include the bucket"), ("AWS_CA_BUNDLE=", "AWS_CA_BUNDLE")):
            self.sh(f'{setting} lightcone backup list "$TO"', code=1, says=says)
        del self.environment["AWS_DEFAULT_REGION"]
        self.check_restore()
