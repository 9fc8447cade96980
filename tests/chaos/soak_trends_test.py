# SPDX-License-Identifier: Apache-2.0
"""The soak's verdict on made-up series and samples."""
import math
import random
import unittest

from soak_trends import EXECUTOR, MIB, OUTCOME_SIZE, Series, check

LIVE_SIZE = 'store_size_bytes{store="data"}'


def rises(shape, count, seed):
    """`shape` maps the time, from 0 to 1, to multiples of the tolerance."""
    chance = random.Random(seed)
    return Series("", [100 + shape(at / count) + chance.uniform(0, 0.2) for at in range(count)], 1).rises()


def samples(change, count=24):
    """`change` gets the time, a sample and its first node."""
    made = [{"shards": {}, "participants": 0, "latencies": {"put": {"soak": [900], "control": [800]}},
             "nodes": [{"pid": 1, "memory": 50 * MIB, "threads": {}, "cpus": 2, "descriptors": {}, "sizes": {}, "files": {}, "metrics": {},
                        "old tables": math.inf}]}
            for _ in range(count)]
    for at, sample in enumerate(made):
        change(at / count, sample, sample["nodes"][0])
    return made


class SeriesTest(unittest.TestCase):
    def expect(self, verdict, **shapes):
        for name, shape in shapes.items():
            with self.subTest(name):
                self.assertEqual({rises(shape, count, seed) for count in (24, 59) for seed in range(20)}, {verdict})

    def test_bounded_series_pass(self):
        self.expect(False, flat=lambda t: 0, falling=lambda t: -9 * t, sawtooth=lambda t: 3 * (t * 4.1 % 1), spike=lambda t: 50 * (t > 0.9),
                    saturating=lambda t: 10 - 10 * math.exp(-10 * t), filled=lambda t: 50 * min(t, 0.45), step=lambda t: 9 * (t > 0.4))

    def test_leaks_fail(self):
        self.expect(True, linear=lambda t: 3 * t, under_a_sawtooth=lambda t: 5 * t + 3 * (t * 4.1 % 1), stairs=lambda t: int(6 * t),
                    late=lambda t: 10 * max(0, t - 0.6), after_filling=lambda t: 50 * min(t, 0.2) + 3 * t, slowing=lambda t: 9 * t**0.5)


class SamplesTest(unittest.TestCase):
    def expect(self, change, *names, count=24):
        self.assertEqual([text.split(":")[0] for text in check(samples(change, count))[1]], list(names))

    def test_each_resource_is_checked(self):
        self.expect(lambda t, sample, node: None)
        self.expect(lambda t, sample, node: node.update(threads={"reader": 20 * t}), "threads")
        self.expect(lambda t, sample, node: node.update(metrics={'replicas{role="follower"}': 100 * t}), "replicas beyond the shard map")
        self.expect(lambda t, sample, node: node.update(descriptors={"socket": 60 * t}), "open files")
        self.expect(lambda t, sample, node: node.update(sizes={"deleted": 20 * MIB * t}), "other files, MiB")
        self.expect(lambda t, sample, node: node.update(files={"left-over": 100 * t}), "number of files")
        self.expect(lambda t, sample, node: node.update(sizes={"log/N.seg": 400 * MIB * t}), "Raft logs, MiB")

    def test_only_a_cache_within_its_budget_explains_memory(self):
        def growing(owner, budget):
            return lambda t, sample, node: node.update(memory=100 * MIB * t, metrics={
                f'memory_used_bytes{{owner="{owner}"}}': 100 * MIB * t, f'memory_budget_bytes{{owner="{owner}"}}': budget * MIB})
        self.expect(growing("block_cache", 256))
        self.expect(growing("block_cache", 32), "memory beyond caches, MiB")
        self.expect(growing("locks", 256), "memory beyond caches, MiB", "memory in pools, MiB")

    def test_the_executor_may_grow_only_to_its_limit(self):
        self.expect(lambda t, sample, node: node.update(threads={EXECUTOR: 20 * t}, cpus=10))
        self.expect(lambda t, sample, node: node.update(threads={EXECUTOR: 20 * t}), "threads")

    def test_only_retained_data_explains_tables(self):
        def growing(keyspace, kind):
            def change(t, sample, node):
                node["sizes"]["data/N.sst"] = node["metrics"][LIVE_SIZE] = 200 * MIB * t
                sample["shards"][keyspace] = 2 * [{"replicas": 1, "copies": 1, "history": 0, "outcomes": 0, kind: 100 * MIB * t}]
            return change
        self.expect(growing("t", "history"))
        self.expect(growing("tenant", "outcomes"))
        self.expect(growing("tenant", "history"), "tables beyond retained data, MiB")
        self.expect(growing("large", "history"))
        self.expect(growing("other", "outcomes"))
        self.expect(growing("other", "history"), "tables beyond retained data, MiB")
        self.expect(growing("t", "outcomes"), "tables beyond retained data, MiB")

    def test_replaced_tables_count_once_they_stay(self):
        self.expect(lambda t, sample, node: node.update(sizes={"data/N.sst": 500 * MIB * t * (round(24 * t) % 5 > 0)}))
        self.expect(lambda t, sample, node: node.update({"old tables": 0}, sizes={"data/N.sst": 500 * MIB * t}))
        self.expect(lambda t, sample, node: node.update(sizes={"data/N.sst": 40 * MIB * t}), "tables beyond retained data, MiB")

    def test_a_restarted_node_has_no_lasting_pins(self):
        self.expect(lambda t, sample, node: sample["nodes"].append({**node, "pid": t, "sizes": {"data/N.sst": 40 * MIB * t}}))
        self.expect(lambda t, sample, node: sample["nodes"].append({**node, "sizes": {"data/N.sst": 40 * MIB * t}}),
                    "tables beyond retained data, MiB")

    def test_the_commits_explain_one_outcome_per_participant_and_replica(self):
        def growing(copies):
            def change(t, sample, node):
                sample.update(participants=10**6 * t, shards={"t": 2 * [{"replicas": 3, "copies": 3, "history": 0, "outcomes": 0}]})
                node["sizes"]["data/N.sst"] = node["metrics"][LIVE_SIZE] = copies * OUTCOME_SIZE * sample["participants"]
            return change
        self.expect(growing(3))
        self.expect(growing(4), "tables beyond retained data, MiB")

    def test_latency_is_relative_to_the_control(self):
        self.expect(lambda t, sample, node: sample["latencies"]["put"].update(soak=[900 + 9000 * t], control=[800 + 8000 * t]))
        self.expect(lambda t, sample, node: sample["latencies"]["put"].update(soak=[900 + 9000 * t]), "put / control")

    def test_a_restart_or_too_few_samples_make_the_run_void(self):
        self.expect(lambda t, sample, node: node.update(pid=t > 0.5), "void")
        self.expect(lambda t, sample, node: None, "void", count=5)
