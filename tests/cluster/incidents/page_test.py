# SPDX-License-Identifier: Apache-2.0
"""The reader of page.py fails where a page and the truth differ."""
import pathlib
import unittest

from page import Reader


def reader(*lines):
    return Reader("\n".join(("```console", *lines, "```")), pathlib.Path())


class PageTest(unittest.TestCase):
    def test_lines_are_found_in_their_order(self):
        book = reader("$ printf 'a   b c\\nother\\nd\\n'", "a b ...", "d")
        book.act("printf")
        book.finish()

    def test_other_output_fails(self):
        for lines in (("$ echo ab", "a"), ("$ echo a; echo b", "b", "a"), ("$ echo a", "a", "a"), ("$ echo ab", "a."),
                      ("$ false | echo a", "a"), ("$ echo $UNSET",), ("$ true",)):
            with self.subTest(lines):
                self.assertRaises(AssertionError, reader(*lines).act, "echo")

    def test_a_command_that_is_not_run_fails(self):
        self.assertRaisesRegex(AssertionError, "no test runs", reader("$ true").finish)
        for text in ("Run `lightcone node list`.", "```sh\nlightcone node list\n```", "```console\nlightcone node list\n```"):
            self.assertRaises(AssertionError, Reader, text, pathlib.Path())
