# SPDX-License-Identifier: Apache-2.0
"""The Debian package and the tarball contain the whole manual with the generated reference, and its links work there."""
import os
import pathlib
import re
import tempfile
import unittest

from packages import made
from programs import CHECKOUT, run

DOCS = pathlib.Path(os.environ.get("LIGHTCONE_CHECKOUT", CHECKOUT)) / "docs"
NOT_MANUAL = {"LICENSE", "changelog.gz", "copyright"}
GENERATED = re.compile(r"reference/(cli|grpc)/[\w-]+\.md")


def dead_links(manual):
    """Yields links to files that are missing or outside the manual. The lint checks anchors."""
    for page in manual.rglob("*.md"):
        text = re.sub(r"(?s)```.*?```", "", page.read_text())
        for link in re.findall(r"\]\((?!\w+:)([^)#\s]+)", text):
            target = (page.parent / link).resolve()
            if not target.is_relative_to(manual) or not target.exists():
                yield f"{page.relative_to(manual)}: {link}"


class ManualTest(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()

    def check_reference(self, reference, share):
        """Expects a page for each installed man page, and a section for each definition of the installed schema."""
        nouns = {path.name.split(".")[0].removeprefix("lightcone-") for path in share.glob("man/man1/lightcone-*")}
        self.assertEqual({path.stem for path in reference.glob("cli/*")}, nouns | {"README"})
        defined = re.findall(r"(?m)^(?:message|enum|  rpc) (\w+)", (share / "lightcone/lightcone.proto").read_text())
        text = "".join(path.read_text() for path in reference.glob("grpc/*") if path.stem != "README")
        self.assertCountEqual(re.findall(r"(?m)^##+ (?:\w+\.)?(\w+)$", text), defined)

    def check(self, manual, node_yaml):
        installed = {str(path.relative_to(manual)) for path in manual.rglob("*") if path.is_file()} - NOT_MANUAL
        copied = {name for name in installed if not GENERATED.fullmatch(name)}
        self.assertEqual(copied, set(run("git", "-C", DOCS, "ls-files").splitlines()))
        self.assertEqual([name for name in copied if (manual / name).read_bytes() != (DOCS / name).read_bytes()], [])
        self.check_reference(manual / "reference", manual.parents[1])
        for path in manual.rglob("*"):
            executable = path.is_dir() or os.access(DOCS / path.relative_to(manual), os.X_OK)
            self.assertEqual(path.stat().st_mode & 0o777, 0o755 if executable else 0o644, path)
        cited = set(re.findall(r"doc/lightcone/(\S+\.md)", node_yaml.read_text()))
        self.assertTrue(cited and cited <= installed, cited)
        self.assertFalse(list(dead_links(manual)))

    def test_the_debian_package(self):
        run("dpkg-deb", "--extract", made("lightcone_*.deb"), self.top)
        self.check(self.top / "usr/share/doc/lightcone", self.top / "etc/lightcone/node.yaml")

    def test_the_tarball(self):
        run("tar", "-xpzf", made("lightcone-*.tar.gz"), "-C", self.top, "--strip-components=1")
        self.check(self.top / "share/doc/lightcone", self.top / "share/lightcone/node.yaml")
