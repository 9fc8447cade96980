# SPDX-License-Identifier: Apache-2.0
"""`logs merge`, with files as nodes, log rotation, journalctl and editors leave them."""
import gzip
import json
import unittest

from command_case import CommandCase

SECOND = 1795176000 * 1000000 * 4096  # 2026-11-20T12:00:00Z
LINES = {
    "a": f"ts=2026-11-20T13:00:00.000000Z hlc={SECOND + 1} level=info event=first\n"  # its wall clock is an hour ahead
         f"ts=2026-11-20T13:00:00.000000Z hlc={SECOND + 3} level=error event=third other_hlc=1\n"
         "assertion failed\n",
    "b": f"Nov 20 12:00:00 b lightconed[7]: ts=2026-11-20T12:00:00.000000Z hlc={SECOND + 2} level=info event=second\n"
         f"Nov 20 12:00:00 b lightconed[7]: ts=2026-11-20T12:00:02.000000Z hlc={SECOND + 2000000 * 4096} level=info event=fifth",
    "old": "ts=2026-11-20T12:00:01.000000Z level=info event=fourth\n",
}
ORDER = [("a", 0), ("b", 0), ("a", 1), ("a", 2), ("old", 0), ("b", 1)]
MERGED = "".join(f"{name}: {LINES[name].splitlines()[i]}\n" for name, i in ORDER).encode()


class MergeTest(CommandCase):
    def save(self, how=str.encode):
        for name, text in LINES.items():
            (self.folder / name).write_bytes(how(text))

    def test_lines_follow_the_hlc_however_the_files_were_saved(self):
        (self.folder / "empty").touch()
        for how in (str.encode, lambda text: gzip.compress(text.encode()), lambda text: text.replace("\n", "\r\n").encode("utf-16")):
            self.save(how)
            self.assertEqual(self.sh("lightcone logs merge old empty b a"), MERGED)
        self.assertEqual(self.sh("lightcone logs merge old - a <b"), MERGED.replace(b"b: ", b"-: "))

    def test_json_has_an_object_a_line(self):
        self.save()
        rows = [json.loads(line) for line in self.sh("lightcone --format json logs merge a b").splitlines()]
        self.assertEqual([(row["file"], int(row["hlc"]) - SECOND) for row in rows[:4]], [("a", 1), ("b", 2), ("a", 3), ("a", 3)])
        self.assertEqual(rows[3]["line"], "assertion failed")

    def test_files_that_cannot_be_read_are_named(self):
        self.save()
        (self.folder / "cut").write_bytes(gzip.compress(LINES["a"].encode())[:-20])
        self.assertEqual(self.sh("lightcone logs merge a none", code=1, says="none: No such file"), b"")
        self.sh("lightcone logs merge a cut", code=1, says="cut: .*gzip")
        self.sh("lightcone logs merge a .", code=1, says="directory")

    def test_a_reader_may_leave_early(self):
        (self.folder / "long").write_text(LINES["a"] * 10000)
        self.assertEqual(self.sh("lightcone logs merge long | head -n 1").count(b"\n"), 1)


if __name__ == "__main__":
    unittest.main()
