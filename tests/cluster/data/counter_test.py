# SPDX-License-Identifier: Apache-2.0
"""Counters with a TTL and returned values, and the read set of a transaction. "a" and "z" are on different shards."""
import concurrent.futures
import json
import os
import unittest

import grpc

from cluster import wait
from command_case import CommandCase
from stubs import generated_id, pb
from transaction import Failed, Transaction

MS = 1000 << 12
HOUR_MS = 3600000


def increment(key, amount=1, **more):
    return pb.Mutation(increment=pb.Increment(key=key, amount=amount, returns_value=True, **more))


def add(key, amount=1, **more):
    return pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER, amount=amount, **more))


def assign(key, value, type=pb.MERGE_TYPE_COUNTER, **end):
    return pb.Mutation(**{"assign_expiring" if end else "assign": dict(key=key, type=type, value=value, **end)})


def put(key):
    return pb.Mutation(put=pb.Put(key=key, value=b"100"))


def values(response):
    return {it.key: it.value for it in response.counters}


class CounterCase(CommandCase):
    def commit(self, *mutations, **more):
        return self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=mutations, **more), timeout=60)

    def batch(self, *mutations, **more):
        commit = pb.CommitRequest(keyspace=self.keyspace, txn_id=os.urandom(16), mutations=mutations, **more)
        responses = self.node.data_service.Batch(iter([pb.BatchRequest(items=[{"tag": 1, "commit": commit}])]), timeout=60)
        return [reply for response in responses for reply in response.replies][0].commit

    def begin(self):
        txn = Transaction(self.node.data_service, 60, self.keyspace)
        self.addCleanup(txn.close)
        return txn

    def transact(self, *mutations):
        txn = self.begin()
        txn.write(*mutations)
        return txn.commit()

    def rejected(self, says, *mutations):
        with self.assertRaisesRegex(grpc.RpcError, says) as caught:
            self.commit(*mutations)
        return pb.ErrorDetail.FromString(dict(caught.exception.trailing_metadata())["lightcone-error-bin"])

    def scan(self, keyspace=None):
        pages = self.node.data_service.Scan(pb.ScanRequest(keyspace=keyspace or self.keyspace), timeout=60)
        return {row.key: (row.value, row.type, row.expires_at) for page in pages for row in page.rows}


class IncrementTest(CounterCase):
    def test_concurrent_increments_return_distinct_values(self):
        def run(number):
            send = (self.commit, self.batch, self.transact)[number % 3]
            return send(*(increment(key, ttl_ms=HOUR_MS) for key in (b"a", b"z")[:1 + number % 2]))
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            responses = sorted(pool.map(run, range(60)), key=lambda it: it.timestamp)
        self.assertEqual([values(it)[b"a"] for it in responses], list(range(1, 61)))
        self.assertEqual([values(it)[b"z"] for it in responses if len(it.counters) == 2], list(range(1, 31)))
        self.assertEqual({it.counters[0].expires_at for it in responses}, {responses[0].timestamp + HOUR_MS * MS})

    def test_a_retry_returns_the_same_values_after_a_split_and_a_restart(self):
        commits = [[increment(key, -5 - i, ttl_ms=HOUR_MS) for i, key in enumerate(keys)] for keys in ([b"a"], [b"a", b"c"], [b"a", b"z"])]
        firsts = [self.commit(*mutations) for mutations in commits]
        self.assertEqual(values(firsts[2]), {b"a": -15, b"z": -6})
        self.commit(put(b"a"), put(b"z"))
        self.sh(f"lightcone shard split {firsts[0].header.certificate.shard} b", says=".*")
        self.node.kill()
        self.node.start()
        self.cluster.wait_until_whole()
        for mutations, first in zip(commits, firsts):
            self.assertEqual(list(self.commit(*reversed(mutations), txn_id=first.txn_id).counters)[::-1], list(first.counters))

    def test_the_id_and_another_key_reveal_no_value(self):
        first = self.commit(increment(b"a", 123456789))
        status = self.node.data_service.TxnStatus(pb.TxnStatusRequest(keyspace=self.keyspace, txn_id=first.txn_id, key=b"b"), timeout=60)
        bare = pb.TxnStatusResponse(header=status.header, known=True, result=first.result, timestamp=first.timestamp)
        self.assertEqual(status.SerializeToString(), bare.SerializeToString())
        self.assertRaisesRegex(grpc.RpcError, "different commit", self.commit, increment(b"b"), txn_id=first.txn_id)

    def test_a_counter_restarts_after_its_expiry(self):
        self.commit(increment(b"a", 5, ttl_ms=20), assign(b"z", b"5", ttl_ms=20))
        wait(lambda: not self.rows())
        response = self.commit(increment(b"a", ttl_ms=HOUR_MS), add(b"z"))
        self.commit(add(b"a"), add(b"z"))
        self.assertEqual(self.scan(), {b"a": (b"2", 1, response.timestamp + HOUR_MS * MS), b"z": (b"2", 1, 0)})
        self.commit(assign(b"a", b"7"), assign(b"z", b"7", expires_at=response.timestamp))
        self.assertEqual(self.scan(), {b"a": (b"7", 1, 0)})

    def test_errors_name_the_key_and_the_remedy(self):
        self.commit(add(b"a"), put(b"b"))
        for other in b"c", b"z":
            self.assertEqual(self.rejected("exists without a TTL", add(other), increment(b"a", ttl_ms=1)).key, b"a")
            self.assertEqual(self.rejected("set_counter", increment(other, ttl_ms=1), add(b"b")).key, b"b")
            failed = self.transact(increment(other), add(b"a", max={"value": 1}))
            self.assertEqual((failed.result, failed.failed_key, values(failed)), (pb.COMMIT_RESULT_CONDITION_FAILED, b"a", {}))
        self.assertEqual(self.commit(add(b"a"), conditions=[{"key": b"z", "exists": True}]).failed_key, b"z")
        self.assertRaisesRegex(Failed, "set_counter", self.transact, put(b"c"), add(b"c"))
        self.rejected("cannot have a TTL", assign(b"c", b"", pb.MERGE_TYPE_SET, ttl_ms=1))
        self.rejected("ttl_ms is", increment(b"c", ttl_ms=1 << 63))
        self.rejected("different TTLs", increment(b"c", ttl_ms=1), increment(b"c", ttl_ms=2))
        self.rejected("overflow", add(b"c", 1 << 62), add(b"c", 1 << 62))
        self.rejected("mutation 2: same key", add(b"c"), add(b"c"), put(b"c"))
        many = [increment(b"%c" % letter) for letter in b"ijklmnopq"]
        self.rejected("at most 8", *many)
        self.assertEqual(self.scan(), {b"a": (b"1", 1, 0), b"b": (b"100", 0, 0)})
        self.assertEqual(len(self.commit(*many[:8]).counters), 8)

    # Regression: an increment with a TTL blamed a permanent counter, another type and an overflow all at once.
    def test_a_rejected_ttl_is_told_apart_from_other_causes(self):
        self.commit(add(b"a"), put(b"b"), increment(b"c", (1 << 63) - 1, ttl_ms=HOUR_MS))
        for first in b"d", b"z":
            for key in b"a", b"b", b"c":
                txn_id = generated_id()
                for retry in False, True:
                    with self.subTest(first=first, key=key, retry=retry):
                        with self.assertRaises(grpc.RpcError) as caught:
                            self.commit(add(first), increment(key, ttl_ms=HOUR_MS), txn_id=txn_id)
                        message = caught.exception.details()
                        # The stored outcome of a single shard does not tell an overflow from a wrong type.
                        overflow = "another type" if retry and first == b"d" else "overflow"
                        cause = {b"a": "without a TTL", b"b": "another type", b"c": overflow}[key]
                        self.assertEqual([it for it in ("without a TTL", "another type", "overflow") if it in message], [cause], message)

    # Regression: a commit with two additions to one counter was rejected.
    def test_additions_to_one_key_add_up(self):
        for send in self.commit, self.batch:
            failed = send(add(b"a"), add(b"a"), add(b"z", -1, min={}), add(b"z", 5), conditions=[{"key": b"b", "absent": True}])
            self.assertEqual((failed.failed_condition, failed.failed_key), (3, b"z"))
        self.assertEqual(values(self.commit(increment(b"a"), add(b"z"), *[add(b"a", 2)] * 500)), {b"a": 1001})

    # Regression: a transaction could not add to a counter that it had set or deleted.
    def test_a_transaction_sets_a_counter_and_adds_to_it(self):
        expires_at = self.commit(put(b"a"), increment(b"b", ttl_ms=HOUR_MS), add(b"z", 9)).counters[0].expires_at
        self.assertEqual(self.transact(assign(b"a", b"1"), add(b"a", -2, min={})).failed_key, b"a")
        txn = self.begin()
        txn.write(assign(b"a", b"40"), increment(b"a", 2), add(b"b"), pb.Mutation(delete={"key": b"z"}), increment(b"z"))
        for rows in txn.rows(b"a", b"b", b"z").rows, txn.scan().scanned:
            self.assertEqual([(row.value, row.expires_at) for row in rows], [(b"42", 0), (b"2", expires_at), (b"1", 0)])
        self.assertEqual(values(txn.commit()), {b"a": 42, b"z": 1})


class CommandTest(CounterCase):
    def test_the_user_is_told_where_a_ttl_does_not_apply(self):
        self.sh("lightcone kv incr $KS a; lightcone kv export $KS a.jsonl; lightcone keyspace alter $KS --ttl 2h")
        for line in "kv incr $KS a", "kv add $KS s x", "kv register $KS r x", "kv import $KS a.jsonl --replace", "shell $KS", "txn run $KS -":
            self.sh(f"lightcone {line}", b"incr a\n", says=f'TTL of keyspace "{self.keyspace}" does not apply')
        self.sh("lightcone kv incr $KS a --quiet; lightcone kv import $KS a.jsonl --replace --ttl never")
        self.sh("lightcone kv incr $KS a --format json", says=r'\A\{"warnings":\["the default TTL')
        self.sh("lightcone kv incr $KS a --ttl 1h", code=1, says="exists without a TTL.*key 'a'")
        self.sh("lightcone kv incr $KS g --ttl 1h --grow-only", code=2, says="cannot be used")
        self.sh("lightcone kv incr $KS a --ttl never; lightcone shell $KS", b"incr y ttl 1h\nincr z 5 ttl 1h\n")
        self.sh("lightcone kv incr $KS z --ttl never", code=1, says="keeps its expiry")
        self.sh("lightcone txn run $KS -", b"incr z ttl never\n", 1, "keeps its expiry")
        self.sh("lightcone txn run $KS -", b"incr new ttl never\nincr new ttl never\n", says="does not apply")
        self.assertEqual({key: row[0] for key, row in self.scan().items() if row[2]}, {b"y": b"1", b"z": b"5"})

    def test_the_id_of_a_merge_does_not_increment_again(self):
        self.sh(f"lightcone kv incr $KS a --txn-id {self.commit(add(b'a')).txn_id.hex()}", code=1, says="already used")
        self.assertEqual(self.scan()[b"a"][0], b"1")

    def test_a_repeated_failure_says_that_it_is_the_outcome_of_its_id(self):
        failures = [("kv incr $KS n -1 --min 0", "kv incr $KS n 5"), ("txn run $KS - <<<'incr z -1 min 0'", "kv incr $KS z 5"),
                    ("kv incr $KS text", "kv delete $KS text"), ("doc update $KS users ann --set a=1", "doc put $KS users ann {}"),
                    ("doc insert $KS users ann {}", "doc delete $KS users ann")]
        self.sh("lightcone kv put $KS text a")
        for number, (command, remedy) in enumerate(failures, 1):
            self.sh(f"lightcone {command}", code=1, says=r"(?s)\A(?!.*stored outcome)")
            self.sh(f"lightcone {command} --txn-id {number:032}", code=1, says=".")
            self.sh(f"lightcone {remedy}")
            self.sh(f"lightcone {command} --txn-id {number:032}", code=1, says="next: .*stored outcome.*a new ID")
            self.sh(f"lightcone {command} --txn-id {number + 100:032}")

    def test_copies_and_watches_keep_the_expiry(self):
        first = json.loads(self.sh("lightcone --format json kv incr $KS a -5 --ttl 1h"))
        last = self.commit(add(b"a"), add(b"z")).timestamp
        expected = {b"a": (b"-4", 1, int(first["expires_at"])), b"z": (b"1", 1, 0)}
        watch = self.node.data_service.Watch(pb.WatchRequest(keyspace=self.keyspace, end=b"b", after=last - 1), timeout=60)
        self.assertEqual(next(change for batch in watch for change in batch.changes).expires_at, expected[b"a"][2])
        watch.cancel()
        self.sh("""lightcone kv export $KS all.jsonl; lightcone kv export $KS all.csv
                   lightcone backup create $KS --to saved; lightcone kv delete $KS a
                   lightcone backup restore saved --into $KS-copy; lightcone backup restore saved --into $KS --replace""", says=".*")
        self.assertEqual([self.scan(), self.scan(self.keyspace + "-copy")], [expected] * 2)
        for name in "all.jsonl", "all.csv":
            self.renew()
            self.sh(f"lightcone kv import $KS {name}")
            self.assertEqual(self.scan(), expected)


class ReadSetTest(CounterCase):
    # Regression: a read-only transaction was rejected above 10,000 keys.
    def test_only_a_transaction_that_writes_has_a_read_limit(self):
        reader, writer, tester = txns = [self.begin() for _ in range(3)]
        for txn in txns:
            for page in range(11):
                txn.rows(*(b"%d/%d" % (page, i) for i in range(1000)))
        self.commit(put(b"z"))
        self.assertEqual((reader.get(b"z"), reader.commit().result), ([None], pb.COMMIT_RESULT_COMMITTED))
        self.assertRaisesRegex(Failed, "at most 10000", writer.put, b"a", b"")
        self.assertRaisesRegex(Failed, "at most 10000", tester.ask, commit={"conditions": [{"key": b"a", "absent": True}]})

    # Regression: a scan that reached its limit also conflicted with inserts beyond its last row.
    def test_a_limited_scan_conflicts_only_up_to_its_last_row(self):
        for reverse, limit, conflicting in (False, 1, b"cd"), (False, 3, b"cdefgqr"), (True, 1, b"rs"), (True, 2, b"fgqrs"):
            for key in b"cdefgqrs":
                with self.subTest(reverse=reverse, limit=limit, key=chr(key)):
                    self.transact(pb.Mutation(delete_range={"start": b"a", "end": b"z"}), put(b"d"), put(b"f"), put(b"r"))
                    self.rows()  # waits until both shards have resolved it
                    txn = self.begin()
                    self.assertEqual(len(txn.scan(b"b", b"y", limit=limit, reverse=reverse).scanned), limit)
                    txn.put(b"a", b"")
                    self.commit(put(b"%c" % key))
                    if key in conflicting:
                        self.assertRaisesRegex(Failed, "ABORTED_RETRY", txn.commit)
                    else:
                        self.assertEqual(txn.commit().result, pb.COMMIT_RESULT_COMMITTED)


if __name__ == "__main__":
    unittest.main()
