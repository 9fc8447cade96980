# SPDX-License-Identifier: Apache-2.0
"""The generated pages of docs/reference match their sources."""
import pathlib
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "deploy/reference"))

import all_pages  # noqa: E402
from page_kit import MARK, PAGE_SIZE_MAX  # noqa: E402


class ReferenceTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.pages = all_pages.generate()

    def test_the_pages_are_up_to_date(self):
        self.assertFalse(all_pages.stale(all_pages.FOLDER, self.pages), "these pages are stale; run deploy/reference/generate")

    def test_no_page_is_too_long(self):
        self.assertEqual([name for name, text in self.pages.items() if len(text.encode()) > PAGE_SIZE_MAX], [])

    def test_an_update_fixes_stale_pages_and_keeps_handwritten_ones(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in {"edited.md": MARK + "!", "obsolete.md": MARK, "current.md": MARK, "handwritten.md": "# Title"}.items():
            (folder / name).write_text(text)
        pages = dict.fromkeys(("edited.md", "missing.md", "current.md"), MARK)
        self.assertEqual(all_pages.stale(folder, pages), ["edited.md", "missing.md", "obsolete.md"])
        all_pages.update(folder, pages)
        self.assertEqual({path.name: path.read_text() for path in folder.iterdir()}, pages | {"handwritten.md": "# Title"})
