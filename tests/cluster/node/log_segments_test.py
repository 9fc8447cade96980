# SPDX-License-Identifier: Apache-2.0
"""The Raft log's segment files on real nodes: corruption and loss."""
import os
import pathlib
import unittest

from cluster import Cluster, Node, get, put, run_daemon, wait


def segments(node: Node) -> list[pathlib.Path]:
    return sorted((node.data / "log").glob("*.seg"))


def fill(node: Node, count: int, size: int) -> dict[bytes, bytes]:
    rows = {b"k%d" % number: os.urandom(size) for number in range(count)}
    for key, value in rows.items():
        put(node, "t", key, value)
    return rows


def locate(node: Node, value: bytes) -> tuple[pathlib.Path, int]:
    """Returns a file and offset inside the value. A sector's stamp can split only one of the two samples."""
    found = ((path, path.read_bytes().find(value[at:at + 16])) for path in segments(node) for at in (2000, 2016))
    return next((path, offset) for path, offset in found if offset >= 0)


class LogSegmentsTest(unittest.TestCase):
    def assert_rows(self, node: Node, rows: dict[bytes, bytes]) -> None:
        self.assertEqual([key for key, value in rows.items() if get(node, "t", key) != value], [])

    def start_untruncated(self) -> Cluster:
        """Starts a cluster whose third node is down, so that the others keep their logs."""
        cluster: Cluster = self.enterContext(Cluster(3))
        cluster.found().create("t", shards=1)
        cluster.nodes[2].stop()
        return cluster

    def test_a_corrupt_entry_is_repaired_and_a_lost_segment_is_refused(self) -> None:
        cluster = self.start_untruncated()
        first, second, third = cluster.nodes
        rows = fill(first, 20, 30000)
        second.kill()

        newest, _ = locate(second, rows[b"k19"])
        contents = newest.read_bytes()
        newest.unlink()
        done = run_daemon("--config", str(second.config))
        self.assertEqual(done.returncode, 1)
        self.assertIn(f"{second.data}/log: segment {newest.name} is missing", done.stderr)
        newest.write_bytes(contents)

        sealed, offset = locate(second, rows[b"k2"])
        self.assertNotEqual(sealed, newest)
        with sealed.open("r+b") as file:
            file.seek(offset)
            file.write(bytes(4096))
        third.start()
        second.start()
        self.assert_rows(first, rows)
        wait(lambda: any(event in second.log_text() for event in ("replica.snapshot.installed", "store.repaired")), 60, "the repair")
        first.stop()
        rows |= fill(second, 1, 10)  # the quorum needs the repaired replica
        self.assert_rows(second, rows)


if __name__ == "__main__":
    unittest.main()
