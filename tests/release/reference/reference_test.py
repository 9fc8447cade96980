# SPDX-License-Identifier: Apache-2.0
"""The generated pages of docs/reference match their sources, and those of the packages pass the manual's lint."""
import importlib
import pathlib
import shutil
import sys
import tempfile
import textwrap
import unittest
from unittest import mock

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[3] / folder) for folder in ("deploy/reference", "tests/lint")]

import all_pages  # noqa: E402
import client_pages  # noqa: E402
import manual  # noqa: E402
import packaged_pages  # noqa: E402
import python_api  # noqa: E402
import signposts  # noqa: E402
import typescript_api  # noqa: E402
from client_api import Call, Field  # noqa: E402
from page_kit import MARK, ROOT  # noqa: E402


class ReferenceTest(unittest.TestCase):
    def test_the_pages_are_up_to_date(self):
        self.assertFalse(all_pages.stale(all_pages.FOLDER, all_pages.generate()), "these pages are stale; run deploy/reference/generate")

    def test_the_packaged_pages_have_working_links_and_the_usual_terms(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(all_pages.FOLDER, folder, dirs_exist_ok=True)
        packaged_pages.write(ROOT / "bazel-bin/api/cli/lightcone", folder)
        pages = list(folder.glob("*/*.md"))
        self.assertEqual({page.parent.name for page in pages}, {"cli", "grpc"})
        for page in pages:
            name = f"docs/reference/{page.relative_to(folder)}"
            self.assertEqual([*signposts.of_links(page), *manual.wording_of_page(name, page.read_text())], [], name)

    def test_an_update_fixes_stale_pages_and_keeps_handwritten_ones(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in {"edited.md": MARK + "!", "obsolete.md": MARK, "current.md": MARK, "handwritten.md": "# Title"}.items():
            (folder / name).write_text(text)
        pages = dict.fromkeys(("edited.md", "missing.md", "current.md"), MARK)
        self.assertEqual(all_pages.stale(folder, pages), ["edited.md", "missing.md", "obsolete.md"])
        all_pages.update(folder, pages)
        self.assertEqual({path.name: path.read_text() for path in folder.iterdir()}, pages | {"handwritten.md": "# Title"})


class ClientReferenceTest(unittest.TestCase):
    def test_each_public_call_and_type_has_a_description(self):
        for name, module in client_pages.modules().items():
            self.assertEqual(module.undescribed(), [], f"describe these in the source of {name}")

    def test_both_clients_list_the_same_calls(self):
        modules = client_pages.modules()

        def calls(module, *types):
            return {call.name.replace("_", "").lower() for kind in modules[module].types if kind.name in types for call in kind.calls}

        for types in ["Database"], ["Transaction"], ["Collection", "Documents"]:
            self.assertIn("get", calls("lightcone", *types))
            self.assertEqual(calls("lightcone", *types), calls("lightcone-db", *types))

    def test_a_python_call_without_a_docstring_is_reported(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        pathlib.Path(folder, "sample.py").write_text(textwrap.dedent('''
            __all__ = ["Box", "bare"]
            def bare(): ...
            class _Base:
                def inherited(self): ...
            class Box(_Base):
                """A box."""
                size: int  # in bytes
                def put(self, key: str, *, ttl: int = 5) -> None:
                    """Puts."""
                def _private(self): ...
            '''))
        self.enterContext(mock.patch.object(sys, "path", [folder, *sys.path]))
        module = python_api.read(importlib.import_module("sample"))
        self.assertEqual(module.undescribed(), ["bare", "Box.inherited"])
        self.assertEqual(module.types[0].fields, [Field("size: int", "in bytes")])
        self.assertEqual(module.types[0].calls[1], Call("put", ["put(key: str, *, ttl: int = 5) -> None"], "Puts."))

    def test_a_typescript_call_without_a_comment_is_reported(self):
        module = typescript_api.read(textwrap.dedent("""
            export function bare(): void;
            /** A box. */
            export interface Box {
              /**
               * Puts.
               */
              put(key: string): void;
              put(): void;
              get(): string;
            }
            """))
        self.assertEqual(module.undescribed(), ["bare", "Box.get"])
        self.assertEqual(module.types[0].calls[0], Call("put", ["put(key: string): void", "put(): void"], "Puts."))

    def test_a_declaration_that_cannot_be_read_is_not_skipped(self):
        for text in "export const limit: number;", "export interface Box {\n  put(\n    key: string): void;\n}":
            with self.assertRaisesRegex(ValueError, "but found"):
                typescript_api.read(text)
