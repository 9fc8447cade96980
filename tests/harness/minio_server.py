# SPDX-License-Identifier: Apache-2.0
"""MinIO from conda-forge, with TLS, in a network namespace that has only a loopback interface."""
import ctypes
import os
import pathlib
import re
import socket
import subprocess

from cluster import wait
from ports import free_ports
from s3_mock import NAME, make_certificate

VERSION = "2025.01.20.14.49.07"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "lightcone/minio"
CLONE_NEWNET = 0x40000000
REGION = "eu-test-1"


def install() -> None:
    if not (CACHE / "bin/minio").exists():
        subprocess.run(["micromamba", "create", "-qy", "-p", CACHE, "--override-channels", "-c", "conda-forge",
                        f"minio-server={VERSION}"], check=True)


def install_and_isolate() -> None:
    """Call it before starting any node or thread: only what this thread starts afterwards shares its new network."""
    install()
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace for MinIO")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class Minio:
    """A server with one bucket."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, (self.port,) = folder, free_ports(1)
        self.certificate, _ = make_certificate(folder)
        self.url = f"https://localhost:{self.port}"

    def __enter__(self) -> "Minio":
        self.start("first/+password")
        wait(lambda: self.call("s3", f"/{NAME}", "-X", "PUT", "-H", "x-amz-content-sha256:UNSIGNED-PAYLOAD").returncode == 0, 60, "a bucket")
        return self

    def __exit__(self, *exception: object) -> None:
        self.process.kill()
        self.process.wait()

    def start(self, password: str) -> None:
        assert [name for _, name in socket.if_nameindex()] == ["lo"], "call install_and_isolate() first"
        self.password = password
        environment = dict(MINIO_UPDATE="off", MINIO_CALLHOME_ENABLE="off", MINIO_BROWSER="off", MINIO_ROOT_USER="tester",
                           MINIO_ROOT_PASSWORD=password, MINIO_DOMAIN="localhost", MINIO_SITE_REGION=REGION, HOME=str(self.folder))
        self.process = subprocess.Popen([CACHE / "bin/minio", "server", "--quiet", "--address", f"127.0.0.1:{self.port}", "--certs-dir", self.folder,
                                         self.folder / "data"], env=environment)

    def revoke_credentials(self) -> None:
        """Changes the root password, from which all sessions derive. They would otherwise last at least 15 minutes."""
        self.__exit__()
        self.start(self.password + "!")

    def call(self, service: str, path: str, *options: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["curl", "-fsS", "--noproxy", "*", "--cacert", self.certificate, "-u", f"tester:{self.password}",
                               "--aws-sigv4", f"aws:amz:{REGION}:{service}", *options, self.url + path], capture_output=True, text=True, check=False)

    def settings(self, certificate: str) -> dict[str, str]:
        """Returns the settings for the root user, with a copy of the certificate."""
        return dict(AWS_ENDPOINT_URL=self.url, AWS_CA_BUNDLE=certificate, AWS_DEFAULT_REGION=REGION,
                    AWS_ACCESS_KEY_ID="tester", AWS_SECRET_ACCESS_KEY=self.password)

    def session(self) -> dict[str, str]:
        """Returns the settings for new temporary credentials."""
        fields: dict[str, str] = {}

        def assume_role() -> bool:
            response = self.call("sts", "/", "-d", "Action=AssumeRole&Version=2011-06-15&DurationSeconds=900")
            fields.update(re.findall(r"<(\w+)>([^<]+)<", response.stdout))
            return "SessionToken" in fields
        wait(assume_role, 60, "temporary credentials")
        return dict(AWS_ENDPOINT_URL=self.url, AWS_CA_BUNDLE=str(self.certificate), AWS_DEFAULT_REGION=REGION,
                    AWS_ACCESS_KEY_ID=fields["AccessKeyId"], AWS_SECRET_ACCESS_KEY=fields["SecretAccessKey"],
                    AWS_SESSION_TOKEN=fields["SessionToken"])
