# SPDX-License-Identifier: Apache-2.0
"""A data directory that was put back from a copy has forgotten what others count on: the node does not serve by it."""
import shutil
import time
import unittest

from cluster import Cluster, get, put, run_daemon, wait


class RestoreTest(unittest.TestCase):
    def founded(self):
        cluster = Cluster(3).__enter__()
        self.addCleanup(lambda: cluster.__exit__(None, None, None))
        cluster.found()
        cluster.create("t", shards=2)
        put(cluster.nodes[0], "t", b"before", b"kept")
        return cluster, cluster.nodes[2]

    def write_for(self, cluster, seconds):
        """The clock's mark is written while there is something to do, and told once a second."""
        end = time.monotonic() + seconds
        count = 0
        while time.monotonic() < end:
            put(cluster.nodes[2], "t", b"row%d" % count, b"v")
            count += 1
        return count

    def put_back(self, node, copy):
        node.stop()
        shutil.rmtree(node.data)
        shutil.copytree(copy, node.data)
        node.start()

    def refused(self, cluster, node):
        """It ends by itself, says why, and does not start again; the other two serve on."""
        wait(lambda: not node.alive, 20, "the end of the node that was put back")
        self.assertEqual(node.process.returncode, 70)
        self.assertIn("is an old copy of node", node.log_text())
        node.process = None
        again = run_daemon("--config", str(node.config))
        self.assertEqual(again.returncode, 1)
        self.assertIn("is an old copy", again.stderr)
        put(cluster.nodes[0], "t", b"after", b"v", timeout=20)
        self.assertEqual(get(cluster.nodes[1], "t", b"before"), b"kept")

    # Regression: a stale copy of a data directory took part in elections.
    def test_a_copy_of_an_earlier_boot(self):
        cluster, node = self.founded()
        node.stop()
        copy = node.data.with_name("copy")
        shutil.copytree(node.data, copy)
        node.start()
        cluster.wait_until_whole()
        self.write_for(cluster, 0.2)
        self.put_back(node, copy)
        self.refused(cluster, node)

    def test_a_copy_of_the_latest_boot(self):
        """Its boot number is in order: the clock's mark tells."""
        cluster, node = self.founded()
        self.write_for(cluster, 1)
        node.pause()
        copy = node.data.with_name("copy")
        shutil.copytree(node.data, copy)
        node.resume()
        self.write_for(cluster, 4)
        self.put_back(node, copy)
        self.refused(cluster, node)

    def test_a_restart_is_no_copy(self):
        """Killed in the middle of its work, again and again, also when the others restart in between."""
        cluster, node = self.founded()
        for number in range(4):
            self.write_for(cluster, 0.7)
            node.kill()
            if number == 2:
                cluster.nodes[0].kill()
                cluster.nodes[0].start()
            node.start()
            cluster.wait_until_whole()
        self.assertEqual(get(node, "t", b"before"), b"kept")


if __name__ == "__main__":
    unittest.main()
