# SPDX-License-Identifier: Apache-2.0
"""The packages as people get them: installed in each way, outside the checkout, with their types and the ten-line shop."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
import unittest

import lightcone
from cluster import ROOT
from library_case import CLIENTS, EXAMPLES, HERE, NODE, NPM_OPTIONS, LibraryCase, node_project, run

OUTSIDE = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
PIP = ["-m", "pip", "--isolated", "--disable-pip-version-check", "--no-cache-dir"]


class SourcesTest(unittest.TestCase):
    def test_the_stubs_are_those_of_the_schema(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        run(CLIENTS / "generate", folder)
        names = [path.relative_to(folder) for path in folder.rglob("*") if path.is_file()]
        self.assertEqual(len(names), 4)
        for name in names:
            self.assertTrue((folder / name).read_bytes() == (CLIENTS / name).read_bytes(),
                            f"api/clients/{name} is out of date: run api/clients/generate, and commit what it writes")

    def test_the_versions_are_that_of_the_release(self):
        release = re.search(r'RELEASE_VERSION "(.*)"', (ROOT / "dataplane/base/release.h").read_text())[1]
        python = tomllib.loads((CLIENTS / "python/pyproject.toml").read_text())["project"]["version"]
        self.assertEqual(json.loads((CLIENTS / "javascript/package.json").read_text())["version"], python)
        self.assertEqual(python.rpartition(".")[0], release)

    def test_both_packages_have_the_same_names(self):
        names = json.loads(run(NODE, "-p", "JSON.stringify(Object.keys(require('lightcone-db')))", cwd=node_project()))
        types = ["Database", "Transaction", "Effect", "Change", "Watch", "Mutation", "Condition", "Row", "Other", "Lock", "Leader",
                 "Consumer", "Mirror", "Backlog", "DeadLetter", "Version", "Writer", "Problem", "Index", "Collection", "Document", "TypedKey"]
        self.assertCountEqual(names + types, [re.sub("_(.)", lambda it: it[1].upper(), name) for name in lightcone.__all__])
        (node_project() / "names.cts").write_text(f"import lightcone = require('lightcone-db');\nconst {{ {', '.join(f'{n}: _{n}' for n in names)} }}"
                                                  f" = lightcone;\ntype All = [{', '.join('lightcone.' + name for name in types)}<1>];\n")
        run(NODE, "node_modules/typescript/bin/tsc", "--noEmit", "--strict", "--skipDefaultLibCheck", "--module", "node16", "--target", "es2022",
            "--lib", "es2022", "typed.mts", "names.cts", cwd=node_project())

    def test_both_packages_contain_the_license(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        run(sys.executable, *PIP, "install", "--no-index", "--no-deps", "--target", folder, CLIENTS / "python")
        copies = [*folder.glob("*.dist-info/LICENSE"), node_project() / "node_modules/lightcone-db/LICENSE"]
        self.assertEqual([copy.read_text() == (ROOT / "LICENSE").read_text() for copy in copies], [True, True])

    def test_the_lock_file_names_no_registry(self):
        self.assertNotIn('"resolved"', (HERE / "package-lock.json").read_text())


class InstallTest(LibraryCase):
    def setUp(self):
        super().setUp()
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.clone = self.folder / "clone"
        shutil.copytree(CLIENTS, self.clone / "api/clients")

    def outside(self, *words):
        return run(*words, cwd=self.folder, env={**OUTSIDE, "LIGHTCONE_URL": self.url()})

    def install(self, *words):
        """Returns the interpreter of a new environment with the package."""
        self.outside(sys.executable, "-m", "venv", "--system-site-packages", "--without-pip", "env")
        self.outside("env/bin/python", *PIP, "install", "--no-index", *words)
        return self.folder / "env/bin/python"

    def assert_sells_once(self, *program, more=""):
        self.assertEqual([self.outside(*program) for _ in range(2)], ["yours\n" + more, "taken\n" + more])
        self.assertEqual((self.db.get("seat/12"), self.waiting()), (b"ann", [b"ann has it"]))

    def test_python_from_a_wheel_of_its_source_archive_with_types(self):
        backend = self.clone / "api/clients/python/backend"
        run(sys.executable, "-c", f"import lightcone_build; lightcone_build.build_sdist({str(self.folder)!r})", cwd=backend)
        shutil.rmtree(self.clone)
        self.outside(sys.executable, *PIP, "wheel", "--no-index", "--no-deps", *self.folder.glob("*.tar.gz"))
        python = self.install(*self.folder.glob("*.whl"))
        self.assert_sells_once(python, EXAMPLES / "shop.py")
        (self.folder / "wrong.py").write_text("import lightcone\nlightcone.connect().put('a', 5)\nlightcone.connect().get('a').decode()\n"
                                              "db, key = lightcone.connect(), lightcone.Subspace[int]('n').key()\n"
                                              "db.put_json(key, db.get_json(key) or 0)\n"
                                              "found = db.get_json(key)\ntext: str = found\ndb.put_json(key, 'one')\n")
        checked = subprocess.run([python, "-m", "mypy", "--strict", "--cache-dir", os.devnull, EXAMPLES / "shop.py", "wrong.py"],
                                 cwd=self.folder, env=OUTSIDE, capture_output=True, text=True, check=False).stdout
        self.assertEqual(re.findall(r"(?m)^(\S+): error: .*\[(.*)\]$", checked),
                         [("wrong.py:2", "arg-type"), ("wrong.py:3", "union-attr"), ("wrong.py:7", "assignment"), ("wrong.py:8", "misc")], checked)

    def test_python_out_of_a_clone(self):
        self.assert_sells_once(self.install("--editable", self.clone / "api/clients/python"), EXAMPLES / "shop.py")

    def test_python_from_a_git_address(self):
        for words in (["init"], ["add", "."], ["-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", "all"]):
            run("git", *words, cwd=self.clone)
        self.assert_sells_once(self.install(f"git+file://{self.clone}#subdirectory=api/clients/python"), EXAMPLES / "shop.py")

    def test_javascript_from_its_archive(self):
        self.assert_sells_once(NODE, node_project() / "shop.mjs", more="seat/12: ann\n")

    def test_javascript_in_a_bundle(self):
        # Regression: a bundle looked for the schema and for gRPC on disk.
        program = """import { connect, absent } from 'lightcone-db';
            connect().then(async (db) => {
              await db.delete('n');
              await db.add('n', 2n ** 62n + 1n);
              console.log(`${await db.get('n')}`, await db.delete('n', { when: [absent('n')] }).catch((error) => error.name));
            });"""
        banner = re.search(r'--banner:js="(.*)"', (CLIENTS / "javascript/README.md").read_text())[1]

        def bundled(name, *options):
            run(node_project() / "node_modules/.bin/esbuild", "--bundle", "--minify", "--line-limit=200",
                "--platform=node", f"--outfile={self.folder / name}", *options, input=program, cwd=node_project())
            return self.outside(NODE, name).split()
        for words in (["app.cjs"], ["app.mjs", "--format=esm", f"--banner:js={banner}"]):
            self.assertEqual(bundled(*words), [str(2**62 + 1), "ConditionFailed"])
        self.assertRaisesRegex(AssertionError, r"(?m)^Error: gRPC needs .* --banner:js", bundled, "app.mjs", "--format=esm")

    def test_javascript_from_a_git_address(self):
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org"]
        for words in (["init"], ["add", "."], ["commit", "-m", "all"]):
            run(*git, *words, cwd=self.clone)
        run(*git, "branch", "npm", run(*git, "commit-tree", "-m", "npm", "HEAD:api/clients/javascript", cwd=self.clone).strip(), cwd=self.clone)
        for file in (HERE / "package.json", HERE / "package-lock.json", EXAMPLES / "shop.mjs"):
            shutil.copy(file, self.folder)
        self.outside("npm", "install", *NPM_OPTIONS, "--omit=dev", f"git+file://{self.clone}#npm")
        self.assert_sells_once(NODE, "shop.mjs", more="seat/12: ann\n")

    def test_javascript_out_of_a_clone(self):
        for file in (HERE / "package.json", HERE / "package-lock.json", EXAMPLES / "shop.mjs"):
            shutil.copy(file, self.folder)
        self.outside("npm", "install", *NPM_OPTIONS, "--omit=dev", "--install-links", self.clone / "api/clients/javascript")
        shutil.rmtree(self.clone)
        self.assert_sells_once(NODE, "shop.mjs", more="seat/12: ann\n")


if __name__ == "__main__":
    unittest.main()
