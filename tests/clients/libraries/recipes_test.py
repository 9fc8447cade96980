# SPDX-License-Identifier: Apache-2.0
"""The manual's recipes as printed, from the installed packages, in both languages at once, under kills, freezes and splits."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import random
import re
import socket
import subprocess
import sys
import tempfile
import textwrap
import threading
import unittest

import lightcone
from apart import cluster_apart
from cluster import ROOT, cli, wait
from job_case import Job
from library_case import CLIENTS, HERE, NODE, LibraryCase, node_project, run
from stubs import pb, rpc

SECTIONS = {
    "cache": ("how-to/watch.md", "Mirrors"),
    "idempotent-requests": ("how-to/safe-retries.md", "Use a request key"),
    "job-queue": ("how-to/outbox.md", "Build a job queue"),
    "pagination": ("reference/tuples.md", "Paginate a list"),
    "purchase": ("how-to/transactions.md", "Transfers without reads"),
    "rate-limiter": ("how-to/counters.md", "Build a rate limiter"),
    "secondary-indexes": ("how-to/collections.md", "Declare and use indexes"),
    "transfer": ("how-to/counters.md", "Transfer in one round trip"),
}


def source(name, language):
    page, heading = SECTIONS[name]
    return re.search(rf"(?s)\n## {heading}\n.*?```{language}\n(.*?)```", (ROOT / "docs" / page).read_text())[1]


class Recipe(Job):
    def begin(self, *words):
        self.wait_for(1)
        self.expected = len(self.lines) + 1
        self.send(json.dumps(words))

    def result(self):
        self.wait_for(self.expected)
        return self.lines[-1]["result"]

    def call(self, *words):
        self.begin(*words)
        return self.result()


class LengthTest(unittest.TestCase):
    def test_the_recipes_are_short(self):
        for language in "python", "js":
            for name, most in ("job-queue", 24), ("pagination", 24), ("cache", 24), ("rate-limiter", 5):
                self.assertLessEqual(source(name, language).count("\n"), most, name)


class GunicornTest(LibraryCase):
    def test_the_job_queue_can_be_preloaded(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "site_app.py").write_text(source("job-queue", "python") + textwrap.dedent("""
            def app(environ, start_response):
                submit("7", "7")
                start_response("200 OK", [])
                return []
            """))
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server = self.enterContext(subprocess.Popen(
            [sys.executable, "-m", "gunicorn", "--preload", "--log-level=error", f"--bind=fd://{listener.fileno()}", "site_app:app"],
            cwd=folder, env={**os.environ, "LIGHTCONE_URL": self.url()}, pass_fds=[listener.fileno()]))
        self.addCleanup(server.terminate)
        connection = self.enterContext(contextlib.closing(http.client.HTTPConnection(*listener.getsockname(), timeout=120)))
        connection.request("POST", "/")
        self.assertEqual((connection.getresponse().status, self.db.get("job/7")), (200, b"queued"))


class FaultTest(unittest.TestCase):
    """Each workload is a generator that yields after a round, and makes its final checks once `stop` is set."""

    def setUp(self):
        self.cluster = self.enterContext(cluster_apart(15)).create("app", shards=1)
        self.url = f"lightcone://{self.cluster.addresses}/app"
        self.db = self.enterContext(lightcone.connect(self.url, timeout=120))
        self.stop = threading.Event()
        self.site = node_project() / "site"
        run(sys.executable, "-m", "pip", "--isolated", "install", "--no-index", "--no-deps", "--target", self.site, CLIENTS / "python")

    def load(self, name, languages=("python", "js")):
        recipes = []
        for language in languages:
            suffix, program = ("py", [sys.executable, "-P"]) if language == "python" else ("mjs", [NODE])
            file = node_project() / f"{name}.{suffix}"
            if not file.exists():
                file.write_text(source(name, language))
            recipe = Recipe([*program, HERE / f"recipe_host.{suffix}", file], {"LIGHTCONE_URL": self.url, "PYTHONPATH": str(self.site)})
            recipes.append(self.enterContext(contextlib.closing(recipe)))
        return recipes

    def rounds(self):
        return itertools.takewhile(lambda _: not self.stop.is_set(), itertools.count())

    def job_queue(self):
        producers, workers = self.load("job-queue"), self.load("job-queue")
        for worker in workers:
            worker.begin("run_worker")
        producers[0].call("submit", "poison", "not a number")
        for number in self.rounds():
            producers[number % 2].call("submit", number, str(number))
            wait(lambda: self.db.get(f"job/{number}") == b"done: %d" % number ** 2, 120, f"job {number}")
            yield
        outbox = rpc.OutboxStub(self.cluster.nodes[0].channel)

        def keys(**more):
            request = pb.OutboxShowRequest(keyspace="app", topic="jobs", **more)
            return [it.effect.key for it in outbox.Show(request, timeout=60, wait_for_ready=True).effects]
        wait(lambda: not keys(), 180, "an empty topic")
        self.assertEqual(keys(dead=True), [b"job/poison"])
        for worker in workers:
            worker.process.terminate()
            worker.result()
            worker.finish()

    def pagination(self):
        recipes = self.load("pagination")
        for neighbor in "an", "ann\0", "anna":
            recipes[0].call("add_post", neighbor, 5, "of another user")
        for number in self.rounds():
            writer, reader = recipes[number % 2], recipes[1 - number % 2]
            writer.call("add_post", "ann", number, f"post {number}")
            posts = reader.call("page", "ann")
            self.assertEqual(len(posts), min(10, number + 1))
            while more := reader.call("page", "ann", posts[-1][0]):
                posts += more
            self.assertEqual(posts, [[n, f"post {n}"] for n in range(number, -1, -1)])
            yield

    def rate_limiter(self):
        recipes = self.load("rate-limiter")
        for number in self.rounds():
            allowed = []
            for _ in range(3):
                for recipe in recipes:
                    recipe.begin("allow", number, 3, 3600)
                allowed.append(sum(recipe.result() for recipe in recipes))
            self.assertEqual((allowed, self.db.get(f"rate/{number}")), ([2, 1, 0], b"6"))
            wait(lambda: recipes[number % 2].call("allow", "returning", 1, 0.5), 120, "the next window")
            yield
        wait(lambda: self.db.get("rate/returning") is None, 60, "the expiry of the counter")

    def cache(self):
        recipes = self.load("cache")
        for number in self.rounds():
            writer, reader = recipes[number % 2], recipes[1 - number % 2]
            writer.call("set_flag", number % 7, "on", 3600)
            self.assertTrue(writer.call("is_enabled", number % 7))
            wait(lambda: reader.call("is_enabled", number % 7), 120, "the write in the other cache")
            writer.call("set_flag", number % 7, "on", 0.3)
            wait(lambda: not any(recipe.call("is_enabled", number % 7) for recipe in recipes), 120, "the expiry in both caches")
            yield

    def secondary_indexes(self):
        recipes, choice = self.load("secondary-indexes"), random.Random(1).choice
        for number in self.rounds():
            names = choice(list(itertools.permutations("abcd", 2)))
            for recipe, name in zip(recipes, names):
                recipe.begin("save", name, {"email": f"{number}@example.org", "city": choice(["Oslo", "Rome"])})
            self.assertCountEqual([recipe.result() for recipe in recipes], [True, False])
            choice(recipes).call("remove", choice("abcd"))
            users = {lightcone.unpack(key)[2]: json.loads(value) for key, value in self.db.scan(("users", "doc"))}
            self.assertEqual(self.db.collection("users").verify(), [])
            for recipe, city in zip(recipes, ["Oslo", "Rome"]):
                self.assertEqual(recipe.call("in_city", city), [user for user in users.values() if user["city"] == city])
            yield

    def idempotent_requests(self):
        recipes, orders = self.load("idempotent-requests", ["python"] * 2), []
        for number in self.rounds():
            for recipe in recipes:
                recipe.begin("place_order", number, f"item {number}")
            order, = {recipe.result() for recipe in recipes}
            orders.append(order)
            self.assertEqual(recipes[0].call("place_order", number // 2, f"item {number // 2}"), orders[number // 2])
            yield
        self.assertEqual({lightcone.unpack(key)[1]: value.decode() for key, value in self.db.scan(("order",))},
                         {order: f"item {number}" for number, order in enumerate(orders)})
        self.assertTrue(all(row.expires_at for row in self.db.scan(("request",))))

    def transfers(self):
        recipes = self.load("transfer")
        for number in self.rounds():
            payer, payee = f"a{number}", f"z{number}"
            recipes[number % 2].call("open_account", payer, 25)
            accepted = []
            for _ in range(2):
                for recipe in recipes:
                    recipe.begin("transfer", payer, payee, 7)
                accepted.append(sum(recipe.result() for recipe in recipes))
            self.assertEqual([recipe.call("transfer", payer, payee, 5) for recipe in recipes], [False, False])
            self.assertEqual((accepted, self.db.get_many([f"balance/{payer}", f"balance/{payee}"])), ([2, 1], [b"4", b"21"]))
            yield

    def purchases(self):
        recipes, sold = self.load("purchase", ["python"] * 2), 0
        for number in self.rounds():
            self.db.commit(lightcone.set_counter(f"stock/{number}", 1), lightcone.set_counter(f"balance/c{number}", 30))
            self.assertEqual(recipes[0].call("buy", f"{number}-dear", f"c{number}", str(number), 31), "insufficient funds")
            for index, recipe in enumerate(recipes):
                recipe.begin("buy", f"{number}-{index}", f"c{number}", str(number), 10)
            self.assertCountEqual([recipe.result() for recipe in recipes], ["bought", "sold out"])
            sold += 1
            self.assertEqual(self.db.get_many([f"balance/c{number}", "balance/shop"]), [b"20", b"%d" % (10 * sold)])
            self.assertEqual(self.db.count("order/"), sold)
            yield

    def split(self, key):
        def done():
            shard = [it for it in self.cluster.shards("app", self.cluster.nodes[0]) if it.start[4:] <= key][-1]
            if shard.start[4:] != key:
                cli("shard", "split", str(shard.id), "".join(f"\\x{byte:02x}" for byte in key), address=self.cluster.addresses, check=False)
            return shard.start[4:] == key
        wait(done, 120, f"the split at {key}")

    def test_all_recipes_run_together_between_regions(self):
        counts = dict.fromkeys([self.job_queue, self.pagination, self.rate_limiter, self.cache, self.secondary_indexes, self.idempotent_requests,
                                self.transfers, self.purchases], 0)

        def drive(workload):
            for _ in workload():
                counts[workload] += 1

        def progress():
            before = dict(counts)
            wait(lambda: any(it.done() for it in runs) or all(counts[it] >= before[it] + 2 for it in counts), 180, "progress")
            for ended in filter(concurrent.futures.Future.done, runs):
                ended.result()

        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(len(counts)))
        self.addCleanup(self.stop.set)
        runs = [pool.submit(drive, workload) for workload in counts]
        faults = [(node.kill, node.start) for node in self.cluster.nodes] + [(node.pause, node.resume) for node in self.cluster.nodes]
        keys = [b"job/3", b"flag/3", lightcone.pack(("post", "ann", 4)), b"rate/2", lightcone.pack(("users", "index", 2, "Rome")), b"job/p"]
        progress()
        self.split(lightcone.pack(("order", "8")))
        self.split(b"balance/m")
        for (harm, heal), key in zip(faults, keys, strict=True):
            progress()
            self.split(key)
            harm()
            try:
                progress()
            finally:
                heal()
            self.cluster.wait_until_whole(120)
        self.stop.set()
        for ended in runs:
            ended.result()
