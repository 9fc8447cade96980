# SPDX-License-Identifier: Apache-2.0
"""Two writers of a ledger in MinIO."""
import minio_server
from bucket_case import BucketCase
from ledger_case import SECRET_KEY, SECRET_VALUE

UNSIGNED = "-H", "x-amz-content-sha256:UNSIGNED-PAYLOAD"


def setUpModule():
    minio_server.install_and_isolate()


class MinioTest(BucketCase):
    url = "s3://bucket/book"

    def setUp(self):
        super().setUp()
        self.minio = self.enterContext(minio_server.Minio(self.folder))
        self.use(self.minio.session())

    def contents(self):
        return b"".join(path.read_bytes() for path in (self.folder / "data/bucket").rglob("*") if path.is_file())

    def checkpoint(self):
        return self.minio.call("s3", "/bucket/book/checkpoint", *UNSIGNED).stdout.encode()

    def test_a_follower_wakes_at_every_request(self):
        self.check_waking_at_every_request()

    def test_a_late_record_file_changes_nothing(self):
        self.check_a_late_record_file()

    def test_followers_race(self):
        self.check_a_race()

    def test_an_erasure_fails_if_old_versions_remain(self):
        self.write({SECRET_KEY: SECRET_VALUE})
        self.ledger(*self.follow)
        for status in "Enabled", "Suspended":
            setting = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
            self.minio.call("s3", "/bucket?versioning=", "-X", "PUT", "-d", setting, *UNSIGNED).check_returncode()
            self.write({SECRET_KEY: SECRET_VALUE})
            self.ledger(*self.follow)
            self.assertIn("noncurrent versions", self.attempt(*self.erase, "--force").stderr)
