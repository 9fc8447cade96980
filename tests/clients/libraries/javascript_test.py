# SPDX-License-Identifier: Apache-2.0
"""Runs the JavaScript client's own suites, and the cases that need a gRPC relay."""
import itertools
import json
import os
import shutil
import unittest

import grpc

import lightcone
from cluster import wait
from job_case import Job, JobCase
from library_case import HERE, NODE, node_project, run
from stubs import pb

PRELUDE = "import { open, take, until } from './helpers.mjs'; const db = await open(); const say = (it) => console.log(JSON.stringify(it));"


def fail_with(status, context):
    context.set_trailing_metadata([("lightcone-error-bin", pb.ErrorDetail(status=status, message="injected").SerializeToString())])
    context.abort(grpc.StatusCode.UNKNOWN, "injected")


class JavaScriptTest(JobCase):
    def node(self, url, *words):
        return run(NODE, *words, cwd=node_project(), env={**os.environ, "LIGHTCONE_URL": url, "TUPLES": str(HERE / "tuples.json")})

    def evaluate(self, relay, script):
        return json.loads(self.node(self.url(relay.address), "--input-type=module", "-e", PRELUDE + script))

    def test_api(self):
        self.assertRegex(self.node(self.url(), "api.mjs"), r"(?m)^\S+ pass [1-9]")

    def test_two_copies_of_the_package_agree(self):
        shutil.copytree(node_project() / "node_modules/lightcone-db", node_project() / "copy", dirs_exist_ok=True)
        self.assertRegex(self.node(self.url(), "copies.mjs"), r"(?m)^\S+ pass [1-9]")

    def test_batching(self) -> None:
        self.assertRegex(self.node(self.url(), "batching.mjs"), r"(?m)^\S+ pass [1-9]")

    def test_codec(self) -> None:
        self.assertRegex(self.node(self.url(), "codec.mjs"), r"(?m)^\S+ pass [1-9]")

    def test_idioms(self):
        self.assertRegex(self.node(self.url(), "idioms.mjs"), r"(?m)^\S+ pass [1-9]")

    def test_streams(self):
        self.assertRegex(self.node(self.url(), "streams.mjs"), r"(?m)^\S+ pass [1-9]")

    def test_concurrent_reads_share_a_request(self):
        # Regression: each read took its own round trip.
        relay = self.relay()
        self.db.commit(*(lightcone.put(f"k{n}", str(n)) for n in range(1200)))
        script = "say(await db.transact((txn) => Promise.all(Array.from({ length: 1200 }, async (_, n) => Number(await txn.get(`k${await n}`))))))"
        self.assertEqual(self.evaluate(relay, script), list(range(1200)))
        self.assertEqual([step.name for step in relay.steps].count("Transact.get"), 2)

    def test_an_acknowledgment_is_sent_before_the_next_handler_blocks(self):
        self.db.commit(*(lightcone.emit("mails", key) for key in "abc"))
        script = """import { readFileSync } from 'node:fs';
            let count = 0;
            for await (const effect of db.consume('mails')) {
              if ((count += 1) === 3) readFileSync(0);
              effect.done();
            }"""
        program = node_project() / "blocking.mjs"
        program.write_text(PRELUDE + script)
        self.addCleanup(Job([NODE, program], {"LIGHTCONE_URL": self.url()}).close)
        wait(lambda: len(self.waiting()) == 1, 120, "two acknowledgments")

    def test_a_counter_without_a_ttl_warns_once(self):
        # Regression: only the CLI warned.
        relay = self.relay()
        for number in range(6):
            self.db.create_keyspace(f"{self.name}-{number}", ttl=None if number == 1 else 3600)
        warned = self.evaluate(relay, """const [name, warned, add] = [db.keyspace, [], () => db.add('a', 1)];
            process.on('warning', ({ code, message }) => code === 'LIGHTCONE_COUNTER_TTL' && warned.push(message.split('"')[1]));
            const writes = [add, add, add, () => db.increment('a'), () => db.transact((txn) => txn.setCounter('a', 1)),
              () => db.increment('a', 1, { ttlMs: 60000 })];
            for (const [number, write] of writes.entries()) {
              db.keyspace = `${name}-${number}`;
              await write().then(write);
            }
            say(warned);""")
        self.assertEqual(warned, [f"{self.name}-{number}" for number in (0, 2, 3, 4)])

    def test_a_slow_transaction_is_not_starved(self):
        # Regression: a transaction that read more than 8 contended keys never committed.
        self.node(self.url(), "--input-type=module", "-e", PRELUDE + """
            import { setTimeout as sleep } from 'node:timers/promises';
            const keys = Array.from({ length: 16 }, (_, n) => `a${n}`);
            let isDone = false;
            db.transact(async (txn) => {
              await txn.getMany(keys);
              await sleep(200);
              await txn.put('b', 'done');
            }).then(() => { isDone = true; });
            keys.forEach(async (key) => { while (!isDone) await db.put(key, '').then(() => sleep(100)); });""")
        self.assertEqual(self.db.get("b"), b"done")

    def test_a_consumer_outlasts_an_outage_during_a_job(self):
        # Regression: the loop failed afterward, although the cluster was back.
        self.db.commit(lightcone.emit("mails", "a"), lightcone.emit("mails", "a"))
        self.node(self.url(), "--input-type=module", "-e", PRELUDE + """
            import { setTimeout as sleep } from 'node:timers/promises';
            import { startProxy } from './helpers.mjs';
            const proxy = await startProxy({ after() {} });
            let count = 0;
            for await (const effect of proxy.db.consume('mails', { timeoutMs: 3000 })) {
              if ((count += 1) === 1) {
                proxy.drops = 'responses';
                await sleep(7000);
                proxy.reset();
                await sleep(1000);
              }
              effect.done();
              if (count === 2) break;
            }
            process.exit();""")
        self.assertEqual(self.waiting(), [])

    def test_a_reverse_scan_resumes_with_the_rest_of_its_limit(self):
        relay = self.relay()
        self.db.commit(*(lightcone.put(key, "") for key in "abijxy"))
        relay.rules["Scan"] = iter([relay.passes, relay.fails])
        keys = self.evaluate(relay, "say((await take(db.scan('', { reverse: true, limit: 5 }))).map((row) => row.key).join(''))")
        self.assertEqual((keys, relay.harms), ("yxjib", 1))

    def test_a_settled_increment_returns_its_value(self):
        relay = self.relay()
        relay.rules["Commit"] = itertools.takewhile(lambda _: not relay.calls["TxnStatus"], itertools.repeat(relay.after_the_answer(relay.fails)))
        self.assertEqual(self.evaluate(relay, "say(Number(await db.increment('n', 7, { timeoutMs: 3000 })))"), 7)
        self.assertEqual(self.db.get("n"), b"7")

    def test_a_new_mirror_has_all_acknowledged_writes(self):
        # Regression: it loaded the snapshot at the start of its watch, which can be earlier.
        relay, start = self.relay(), pb.WatchResponse(resolved=self.db.put("k", "v") - 1)
        relay.rules["Watch"] = itertools.repeat(lambda forward, context: start.SerializeToString())
        self.assertEqual(self.evaluate(relay, "say((await db.mirror()).size); db.close();"), 1)

    def test_a_mirror_reloads_after_losing_history_and_reports_a_fatal_error(self):
        relay = self.relay()
        self.db.put("old", "")

        def lose_history(forward, context):
            self.db.commit(lightcone.delete("old"), lightcone.delete("loaded"), lightcone.put("new", ""))
            fail_with("SNAPSHOT_TOO_OLD", context)

        def deny_on_request(forward, context):
            return fail_with("PERMISSION_DENIED", context) if self.db.get("deny") else forward()
        until_loaded = itertools.takewhile(lambda _: not self.db.get("loaded"), itertools.repeat(relay.passes))
        relay.rules["Watch"] = itertools.chain(until_loaded, [lose_history], itertools.repeat(deny_on_request))
        result = self.evaluate(relay, """
            const mirror = await db.mirror();
            await db.put('loaded', 'yes');
            await until(() => mirror.has('new'));
            const keys = [...mirror.keys()].join();
            await db.put('deny', 'yes');
            say([keys, await until(() => mirror.size === 0).catch((error) => error.name)]);
            await mirror.close();""")
        self.assertEqual((result, relay.calls["Scan"]), (["new", "PermissionDenied"], 2))

    def test_a_mirror_follows_a_swap_and_recovers_from_a_denial(self):
        # Regression: either one closed it.
        def swap(forward, context):
            self.db.put("new", "")
            fail_with("NOT_FOUND", context)

        def deny_on_request(forward, context):
            return fail_with("PERMISSION_DENIED", context) if self.db.get("deny") else forward()
        relay = self.relay()
        until_loaded = itertools.takewhile(lambda _: not self.db.get("loaded"), itertools.repeat(relay.passes))
        relay.rules["Watch"] = itertools.chain(until_loaded, [swap], itertools.repeat(deny_on_request))
        result = self.evaluate(relay, """
            const mirror = await db.mirror();
            await db.put('loaded', 'yes');
            await until(() => mirror.has('new'));
            const denial = await mirror.waitFor(await db.put('deny', 'yes')).catch((error) => error.name);
            const allowed = await db.delete('deny');
            await until(() => mirror.timestamp >= allowed);
            say([denial, mirror.size]);
            await mirror.close();""")
        self.assertEqual(result, ["PermissionDenied", 2])

    def test_a_late_refusal_counts(self):
        # Regression: the client had answered the overdue message, so the node ignored the refusal as a duplicate.
        self.db.create_topic("mails", visibility=1, refusals_max=1)
        self.db.commit(lightcone.emit("mails", "a"), lightcone.emit("mails", "b"))
        self.node(self.url(), "--input-type=module", "-e", PRELUDE + """
            const consumer = db.consume('mails', { room: 1 });
            const [overdue, following] = [await consumer.next(), await consumer.next()];
            overdue.value.refuse('bad');
            following.value.done();
            await db.close();""")
        wait(lambda: not self.waiting(), 20, "the dead letter")

    def test_a_key_of_the_wrong_type_names_the_option(self):
        message = self.evaluate(self.relay(), "try { await take(db.scan('', { after: 9 }), 1); } catch (error) { say(error.message); }")
        self.assertEqual(message, "the `after` key must be a string, bytes or a tuple (array), not number")


if __name__ == "__main__":
    unittest.main()
