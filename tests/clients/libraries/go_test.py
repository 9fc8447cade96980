# SPDX-License-Identifier: Apache-2.0
"""The Go client, copied outside the checkout: its linters, the tests in go/ under the race detector, and the manual's example."""
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from cluster import LIGHTCONE, ROOT, Cluster, cli
from secure import SecureCluster

HERE = ROOT / "tests/clients/libraries"


class GoTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "api/clients/go", cls.folder / "src/lightcone")
        shutil.copytree(HERE / "go", cls.folder / "src/idioms")
        example, = re.findall(r"(?s)```go\n(.*?)```", (ROOT / "docs/how-to/go-client.md").read_text())
        for name, source in (("example", example), ("driver", (ROOT / "tests/clients/conformance/driver.go").read_text())):
            (cls.folder / "src" / name).mkdir()
            (cls.folder / "src" / name / "main.go").write_text(source)
        cls.cluster = cls.enterClassContext(Cluster(1)).found()

    def run_go(self, *words, **variables):
        done = subprocess.run([ROOT / "tests/clients/conformance/with_go", self.folder, *words], capture_output=True, text=True, timeout=800,
                              check=False, env={**os.environ, **{name: str(value) for name, value in variables.items()}})
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_the_sources_pass_gofmt_and_vet(self):
        self.assertEqual(self.run_go("gofmt", "-d", "src"), "")
        self.run_go("go", "vet", "-race", "lightcone", "lightcone/lightconetest", "idioms", "example", "driver")

    def test_the_idioms(self):
        secure = self.enterContext(SecureCluster(1)).found()
        cli("keyspace", "create", "carts", "--everywhere", address=self.cluster.addresses)
        self.cluster.create("wide", shards=260, replicas=1, splits=[b"k%03d" % number for number in range(1, 260)])
        output = self.run_go("go", "test", "-race", "-vet=off", "-count=1", "-v", "idioms", NODE=self.cluster.addresses, VECTORS=HERE,
                             LIGHTCONE=os.path.abspath(LIGHTCONE), SECURE_NODE=secure.addresses, CERTS=secure.root,
                             EXPIRED_CERTS=secure.pki.client("root", days=(-2, -1)))
        self.assertIn("--- PASS: TestCloseEndsEverything", output)

    def test_the_example_sells_once(self):
        self.run_go("go", "build", "-race", "-o", "shop", "example")
        outputs = [self.run_go("./shop", LIGHTCONE_URL=f"lightcone://{self.cluster.addresses}/shop") for _ in range(2)]
        self.assertEqual(outputs, ["seat/12: ann\n", "taken\nseat/12: ann\n"])


if __name__ == "__main__":
    unittest.main()
