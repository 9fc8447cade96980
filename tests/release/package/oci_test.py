# SPDX-License-Identifier: Apache-2.0
"""Podman loads and runs the image, with its own storage and in a network namespace of the test."""
import json
import os
import subprocess
import unittest

import yaml

from artifacts import ARCHES, CURRENT, SOURCE, artifact, image, isolate, pinned, running_versions, scratch, tarball
from packages import VERSION
from programs import PATIENCE_S, documented, run, until

NAME = f"lightcone:{VERSION}"
RESTRICTED = ("--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges")  # as in deploy/kubernetes


class Image(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        isolate()
        work = scratch()
        cls.podman = ("podman", f"--root={work}/root", f"--runroot={work}/run", f"--tmpdir={work}/tmp", f"--network-config-dir={work}",
                      "--storage-driver=vfs", "--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=none")
        run(*cls.podman, "load", "-i", artifact("-image-amd64.tar"))

    def contain(self, *words):
        self.addCleanup(run, *self.podman, "rm", "--all", "--force")
        # Podman's default limits may be higher than the test itself is allowed.
        run(*self.podman, "run", "--pull=never", "--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096", *words)

    def start_node(self, *words):
        self.contain("--detach", "--name=node", *words)
        until("the node", lambda: "7401" in run(*self.podman, "exec", "node", "busybox", "netstat", "-ltn"))
        self.lightcone("cluster", "status", "--wait-healthy")

    def lightcone(self, *words):
        return run(tarball("amd64") / "bin/lightcone", "--address", "127.0.0.1:7401", "--timeout", "2m", *words).strip()

    def test_both_formats_describe_the_same_image(self):
        for arch in ARCHES:
            file = artifact(f"-image-{arch}.tar")
            oci, docker = (json.loads(run("skopeo", "inspect", "--config", name))
                           for name in (f"oci-archive:{file}:{VERSION}", f"docker-archive:{file}:{NAME}"))
            self.assertEqual((oci, oci["architecture"]), (docker, arch))
            run("skopeo", "copy", f"docker-archive:{file}", f"dir:{scratch()}")

    def test_the_documented_line_serves_a_published_port(self):
        self.start_node(*documented("a development node").split("docker run")[1].split())
        self.lightcone("keyspace", "create", "users")
        self.lightcone("kv", "put", "users", "42", "Ada")
        self.assertEqual(self.lightcone("kv", "get", "users", "42"), "Ada")

    def test_the_cli_reads_text_beyond_ascii(self):
        # Regression: the image lacked glibc's locale and converters, so the shell stored "Zo", and the import failed.
        self.start_node(*documented("a development node").split("docker run")[1].split())
        self.lightcone("keyspace", "create", "users")
        run("cp", "-a", "/dev/urandom", image("amd64") / "dev")  # every container runtime provides it
        cli = ("env", "-i", "unshare", "--mount-proc", f"--root={image('amd64')}", "lightcone", "--address", "127.0.0.1:7401", "--timeout", "2m")
        keyboard, terminal = (self.enterContext(open(end, "wb", buffering=0)) for end in os.openpty())
        keyboard.write("put typed Zoë\nquit\n".encode())
        subprocess.run([*cli, "shell", "users"], stdin=terminal, stdout=terminal, timeout=PATIENCE_S, check=True)
        self.assertEqual(self.lightcone("kv", "get", "users", "typed"), "Zoë")
        subprocess.run([*cli, "kv", "import", "users", "-"], input="key,value\nimported,Zoë\n".encode("utf-16"), check=True)
        self.assertEqual(self.lightcone("kv", "get", "users", "imported"), "Zoë")

    def test_a_restricted_node_keeps_its_volume(self):
        words = (*RESTRICTED, "-v", "data:/var/lib/lightcone", "-p", "127.0.0.1:7401:7401", NAME,
                 "dev", "--rpc", "0.0.0.0:7401", "--set", "insecure=true", "--data", "/var/lib/lightcone")
        self.start_node(*words)
        self.lightcone("keyspace", "create", "users")
        run(*self.podman, "exec", "node", "sh", "-c", "kill -HUP 1 && lightcone --address localhost:7401 kv put users id $(id -u):$(id -g)")
        maps, options = (run(*self.podman, "exec", "node", "sh", "-c", f"cat {files}")
                         for files in ("/proc/1/maps", "$(busybox find /var/lib/lightcone -name 'OPTIONS-*')"))
        self.assertEqual(running_versions(image("amd64") / "usr", maps, options), pinned(*CURRENT))
        run(*self.podman, "stop", "--time=120", "node")
        self.assertEqual(run(*self.podman, "wait", "node"), "0\n")
        run(*self.podman, "rm", "node")
        self.start_node(*words)
        self.assertEqual(self.lightcone("kv", "get", "users", "id"), "7400:7400")

    def test_the_admin_pod_stays_up_and_has_ca_certificates(self):
        (admin,) = yaml.safe_load((SOURCE / "deploy/kubernetes/admin.yaml").read_text())["spec"]["containers"]
        self.contain(*RESTRICTED, "--detach", "--name=admin", "--stop-timeout=0", "--entrypoint", json.dumps(admin["command"]), admin["image"])
        self.assertIn("BEGIN CERTIFICATE", run(*self.podman, "exec", "admin", "head", "/etc/ssl/certs/ca-certificates.crt"))
