# SPDX-License-Identifier: Apache-2.0
"""Brings the generated pages of docs/reference up to date."""
import pathlib

import cli_pages
import client_pages
import grpc_pages
import metrics_page
import settings_pages
from page_kit import MARK, ROOT, Pages

FOLDER = ROOT / "docs/reference"


def generate() -> Pages:
    return cli_pages.generate() | client_pages.generate() | grpc_pages.generate() | settings_pages.generate() | metrics_page.generate()


def stale(folder: pathlib.Path, pages: Pages) -> list[str]:
    """Returns the pages that are missing, out of date or no longer generated."""
    stored = {str(path.relative_to(folder)): text for path in folder.rglob("*.md") if (text := path.read_text()).startswith(MARK)}
    return sorted(name for name in stored | pages if stored.get(name) != pages.get(name))


def update(folder: pathlib.Path, pages: Pages) -> None:
    for name in stale(folder, pages):
        path = folder / name
        if name in pages:
            path.write_text(pages[name])
        else:
            path.unlink()
        print("wrote" if name in pages else "removed", name)


if __name__ == "__main__":
    update(FOLDER, generate())
