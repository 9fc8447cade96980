# SPDX-License-Identifier: Apache-2.0
"""The generated pages of docs/reference match their sources, and those of the packages pass the manual's lint."""
import pathlib
import shutil
import sys
import tempfile
import unittest

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[3] / folder) for folder in ("deploy/reference", "tests/lint")]

import all_pages  # noqa: E402
import manual  # noqa: E402
import packaged_pages  # noqa: E402
import signposts  # noqa: E402
from page_kit import MARK  # noqa: E402


class ReferenceTest(unittest.TestCase):
    def test_the_pages_are_up_to_date(self):
        self.assertFalse(all_pages.stale(all_pages.FOLDER, all_pages.generate()), "these pages are stale; run deploy/reference/generate")

    def test_the_packaged_pages_have_working_links_and_the_usual_terms(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(all_pages.FOLDER, folder, dirs_exist_ok=True)
        packaged_pages.write(folder)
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
