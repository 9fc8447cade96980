# SPDX-License-Identifier: Apache-2.0
"""What mirrors and watches show during an in-place restore."""
import asyncio
import contextlib
import unittest

import lightcone
import lightcone.aio
from cluster import LIGHTCONE, wait
from job_case import Job
from library_case import NODE, LibraryCase, node_project
from stubs import pb, restore_id

KEYS = [b"a", b"k", b"x"]  # one per shard
OLD, NEW = ["old"] * 3, ["new"] * 3
JAVASCRIPT = """
    import { open } from './helpers.mjs';
    const db = await open();
    const mirror = await db.mirror();
    const watch = db.watch('', { atomicRestores: true, after: mirror.timestamp });
    const say = (it) => console.log(JSON.stringify(it));
    (async () => { for await (const [batch] of watch.batches()) if (batch.length) say({ batch: batch.length }); })();
    for (;; await mirror.waitFor(mirror.timestamp + 1n)) say({ at: String(mirror.timestamp), values: [...mirror.values()].map(String) });
"""


def texts(values):
    return [value.decode() for value in values]


class RestoreCase(LibraryCase):
    def setUp(self):
        super().setUp()
        self.node = self.cluster.nodes[2]
        self.cluster.create(f"{self.name}-staging")
        ids = {it.name: it.id for it in self.node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=60).keyspaces}
        self.target, self.restore = ids[self.name], {"restore": restore_id(ids[f"{self.name}-staging"])}
        self.db.commit(*(lightcone.put(key, "old") for key in KEYS))

    def fence(self, action):
        request = pb.KeyspaceFenceRequest(keyspace_id=self.target, action=f"FENCE_ACTION_{action}", **self.restore)
        response = self.node.admin.KeyspaceFence(request, timeout=60)
        self.restore["run"] = response.run
        return response

    def write(self, key, value):
        """Restores one row, and waits until a plain watch has it."""
        request = pb.CommitRequest(keyspace=self.name, mutations=[{"put": {"key": key, "value": value}}], **self.restore)
        at = self.node.data_service.Commit(request, timeout=60).timestamp
        with self.db.watch(after=at - 1) as watch:
            self.assertEqual(next(iter(watch)), (key, value, at))


class RestoreTest(RestoreCase):
    def check_mirrors(self, action, later_writes, expected):
        url = self.url(self.cluster.nodes[0].rpc)
        program = node_project() / "restore.mjs"
        program.write_text(JAVASCRIPT)
        job = self.enterContext(contextlib.closing(Job([NODE, program], {"LIGHTCONE_URL": url})))
        job.wait_for(1)
        blocking = self.enterContext(self.enterContext(lightcone.connect(url, timeout=120)).mirror())

        async def restore():
            async with lightcone.aio.connect(url, timeout=120) as db, db.mirror() as native:
                frozen = self.fence("FENCE").frozen
                for step, write in enumerate([(b"a", b"new"), *later_writes]):
                    if step == 1:
                        self.cluster.nodes[0].kill()
                        self.cluster.nodes[0].start()
                        await asyncio.to_thread(self.cluster.wait_until_whole)
                    await asyncio.to_thread(self.write, *write)
                    with self.assertRaises(lightcone.DeadlineExceeded):
                        await native.wait_for(frozen + 1, timeout=0.3)
                    self.assertEqual([texts(it.values()) for it in (blocking, native)], [OLD, OLD])
                reopened = self.fence(action).reopened
                await native.wait_for(reopened)
                blocking.wait_for(reopened)
                self.assertEqual([texts(it.values()) for it in (blocking, native)], [expected, expected])
                return reopened
        reopened = asyncio.run(restore())
        wait(lambda: int(job.lines[-1].get("at", 0)) >= reopened and any("batch" in it for it in job.lines), 120, "the JavaScript client")
        for line in list(job.lines):
            if "batch" in line:
                self.assertEqual(line["batch"], 1 + len(later_writes))
            else:
                self.assertEqual(line["values"], texts(value for _, value in self.db.scan(at=int(line["at"]))))

    # Regression: a mirror applied a restore commit by commit.
    def test_mirrors_switch_at_once_despite_a_failover(self):
        self.check_mirrors("FINISH", [(b"k", b"new"), (b"x", b"new")], NEW)

    def test_mirrors_never_show_an_aborted_restore(self):
        self.check_mirrors("ABORT", [(b"a", b"old")], OLD)

    def test_a_watch_that_opens_during_a_restore_waits_for_it(self):
        self.fence("FENCE")
        self.write(b"a", b"new")
        impatient = self.enterContext(lightcone.connect(self.url(), timeout=2))
        with self.assertRaises(lightcone.DeadlineExceeded), impatient.watch() as watch:
            watch.start()
        reopened = self.fence("FINISH").reopened
        self.assertGreaterEqual(self.enterContext(self.db.watch()).start(), reopened)

    def test_the_cli_can_hold_back_a_restore(self):
        words = [LIGHTCONE, "--address", self.node.rpc, "watch", self.name, "--atomic-restores", "--format", "json"]
        job = self.enterContext(contextlib.closing(Job(words, {})))
        job.wait_for(1)
        self.fence("FENCE")
        for key in KEYS:
            self.write(key, b"new")
        self.assertEqual({it["kind"] for it in job.lines}, {"resolved"})
        self.fence("FINISH")
        wait(lambda: "put put put resolved" in " ".join(it["kind"] for it in job.lines), 120, "the whole restore")


class NonStrictRestoreTest(RestoreCase):
    no_strict = True

    # Regression: a scan at the start of such a watch failed.
    def test_a_watch_that_opens_during_a_restore_starts_before_it(self):
        frozen = self.fence("FENCE").frozen
        self.write(b"a", b"new")
        watch = self.enterContext(self.db.watch(atomic_restores=True))
        self.assertEqual(watch.start(), frozen)
        words = [LIGHTCONE, "--address", self.node.rpc, "watch", self.name, "--scan", "--format", "json"]
        job = self.enterContext(contextlib.closing(Job(words, {})))
        wait(lambda: any(it["kind"] == "put" for it in job.lines), 120, "the CLI")
        self.assertEqual([it["value"] for it in job.lines if "value" in it], [*OLD, "new"])
        self.write(b"x", b"new")
        self.fence("FINISH")
        self.assertEqual(next([it.key for it in batch] for batch, _ in watch.batches() if batch), [b"a", b"x"])


if __name__ == "__main__":
    unittest.main()
