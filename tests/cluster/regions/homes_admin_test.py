# SPDX-License-Identifier: Apache-2.0
"""Operating active-active keyspaces: shared settings, refusals, replication lag, and adding and removing homes."""
import concurrent.futures
import itertools
import json
import re
import tempfile
import unittest
from typing import Any

import grpc
import lightcone

from cluster import Cluster, cli, get, put, wait
from scrape import page
from secure import SecureCluster
from stubs import pb

NUMBERS = itertools.count()


class HomesCase(unittest.TestCase):
    """Unless a test says otherwise, node N is alone in regionN. Commands go to node 1."""

    cluster: Cluster
    options = ""

    def setUp(self) -> None:
        self.name = f"carts{next(NUMBERS)}"
        self.replaced: set[int] = set()  # the regions that have their second home

    def run_cli(self, line: str, via: int = 1, check: bool = True) -> Any:
        words = f"{line} {self.options}".replace("NAME", self.name).split()
        return cli(*words, address=self.node(via).rpc, check=check)

    def ask(self, line: str, via: int = 1) -> Any:
        return json.loads(self.run_cli(f"--format json {line}", via).stdout)

    def refused(self, line: str, pattern: str, via: int = 1) -> None:
        done = self.run_cli(line, via, check=False)
        self.assertEqual("refused" if done.returncode else "accepted", "refused", line)
        self.assertRegex(done.stderr, pattern.replace("NAME", self.name))

    def node(self, number: int) -> Any:
        return self.cluster.nodes[number - 1]

    def node_id(self, number: int) -> int:
        return int(next(key for key, node in self.cluster.node_ids().items() if node is self.node(number)))

    def home(self, number: int) -> str:
        return f"{self.name}@region{number}" + ("~2" if number in self.replaced else "")

    def homes(self, via: int = 1) -> dict[str, Any]:
        return {home["home"]["region"]: home for home in self.ask("keyspace show NAME", via)["homes"]}

    def create(self, options: str = "") -> None:
        self.run_cli(f"keyspace create NAME --everywhere --split-at m {options}")
        self.wait_until_streaming()

    def wait_until_streaming(self) -> None:
        wait(lambda: all(home["state"] == "serving" and all(it["link"] == "streaming" and "lag_ms" in it for it in home["sources"])
                         for home in self.homes().values()), 60, "replication")

    def write(self, number: int, key: bytes) -> None:
        put(self.node(number), self.home(number), key, b"value")

    def arrives(self, number: int, key: bytes) -> None:
        wait(lambda: get(self.node(number), self.home(number), key) == b"value", 60, f"{key!r} in region {number}")

    def emit(self, number: int) -> None:
        request = pb.CommitRequest(keyspace=self.home(number), mutations=[pb.Mutation(emit=pb.Effect(topic="mail", key=b"z"))])
        self.node(number).data_service.Commit(request, timeout=30)

    def block(self, number: int, *others: int) -> None:
        if (number, *others) == (2, 3):  # node 1 would forward their messages
            self.run_cli("cluster settings detours=off")
        self.node(number).admin.DevBlock(pb.DevBlockRequest(nodes=[self.node_id(it) for it in others]), timeout=10)


class SettingsTest(HomesCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(3)).found()

    def test_each_region_gets_a_home(self) -> None:
        self.create("--wait")
        for number in (1, 2, 3):
            shards = self.ask(f"shard list {self.home(number)}")["shards"]
            self.assertEqual([[it["node"] for it in shard["replicas"]] for shard in shards], [[self.node_id(number)]] * 2)
        self.assertRegex(self.run_cli("keyspace show NAME").stdout, rf"{self.home(2)} +serving +region3 +streaming +\d")
        self.assertEqual(len(self.ask("keyspace show NAME@region2")["sources"]), 2)
        for line in ("keyspace list", "keyspace list --sizes", "keyspace list --lag"):
            self.assertIn(self.home(3), self.run_cli(line).stdout)
        self.run_cli("cluster settings disks.low_percent=0 disks.full_percent=0")
        wait(lambda: self.run_cli("cluster status --check", check=False).returncode == 0, 60, "a healthy cluster")

    def test_unsupported_settings_are_refused(self) -> None:
        self.run_cli("keyspace create NAME --everywhere")
        self.run_cli("keyspace create NAME-plain --no-strict")
        for command in ("create NAME-new --everywhere", "alter NAME", "alter NAME@region1"):
            self.refused(f"keyspace {command} --ttl 1h", "cannot expire")
            for option in ("--regions region2", "--leaders region2", "--read-regions region2", "--survive region"):
                self.refused(f"keyspace {command} {option}", "stays in its own region.*--homes")
        shard = self.ask("shard list NAME@region1")["shards"][0]["id"]
        of_homes = [it["id"] for number in (1, 2, 3) for it in self.ask(f"shard list NAME@region{number}")["shards"]]
        self.assertCountEqual([it["id"] for it in self.ask("shard list NAME")["shards"]], of_homes)
        for line, pattern in (
                (f"shard place {shard} --voters {self.node_id(2)}", "outside the region"),
                ("keyspace create NAME", "already exists"),
                ("keyspace create NAME-new --homes region1", "requires --everywhere"),
                ("keyspace create NAME-new --everywhere --homes region1,mars", "mars has too few nodes"),
                (f"keyspace create {'n' * 56} --everywhere", "longer than 63 bytes"),
                ("keyspace alter NAME --name NAME-plain --replace", "cannot replace or be replaced"),
                ("keyspace alter NAME-plain --name NAME --replace", "cannot replace or be replaced"),
                ("keyspace alter NAME-plain --name NAME@region1 --replace", "cannot replace or be replaced"),
                ("keyspace alter NAME-plain --homes region1", "not active-active"),
                ("keyspace alter NAME --homes region1 --retention 1h", "cannot be combined"),
                ("keyspace alter NAME --homes mars --force", "last home"),
                ("keyspace alter NAME --force", "--homes"),
                ("keyspace delete NAME@region1", "deleted and restored together")):
            self.refused(line, pattern)
        for line in ("keyspace alter {} --retention 1h", "keyspace alter {} --name other", "keyspace alter {} --homes region1",
                     "outbox topics create {} mail", "outbox topics delete {} mail", "grant add app reader {}"):
            self.refused(line.format(self.home(1)), "specify NAME instead of NAME@region1")

    def test_a_home_is_not_restored_in_place(self) -> None:
        home = self.ask("keyspace create NAME --everywhere --homes region1,region2")["homes"][0]
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.run_cli(f"backup create NAME@region1 --to {folder}")
        self.write(1, b"later")
        self.refused(f"backup restore {folder} --replace --into NAME@region1", "a single home cannot go back")
        with self.assertRaisesRegex(grpc.RpcError, "cannot be restored in place"):
            self.node(1).admin.KeyspaceFence(pb.KeyspaceFenceRequest(keyspace_id=home["id"], action=pb.FENCE_ACTION_FENCE, restore=1), timeout=30)
        self.arrives(1, b"later")

    def test_homes_are_renamed_deleted_and_restored_together(self) -> None:
        self.create()
        self.write(1, b"before")
        self.run_cli("keyspace alter NAME --name NAME-new --retention 1h")
        self.name += "-new"
        self.assertEqual([home["retention_ms"] for home in self.homes().values()], [3600000] * 3)
        self.assertIn(f"keyspace restore {self.name}`", self.run_cli("keyspace delete NAME").stdout)
        self.assertNotIn(self.name, self.run_cli("keyspace list").stdout)
        self.create()
        self.write(1, b"successor")
        self.arrives(2, b"successor")
        self.refused("keyspace restore NAME", "already exists")
        self.run_cli("keyspace restore NAME --name NAME-old")
        self.name += "-old"
        self.write(2, b"after")
        for key in (b"before", b"after"):
            self.arrives(3, key)
        self.run_cli("keyspace delete NAME")
        self.run_cli("keyspace erase NAME")
        self.assertNotIn(self.name, self.run_cli("keyspace list --deleted").stdout)

    def test_topics_are_shared_and_messages_are_not(self) -> None:
        self.create("--homes region1,region2")
        for topic in ("mail", "unused"):
            self.run_cli(f"outbox topics create NAME {topic}")
        self.emit(2)
        self.refused("outbox topics delete NAME mail", "1 pending message")
        self.refused("keyspace alter NAME --homes region1", "outbox has pending messages")
        self.run_cli("outbox topics delete NAME unused")
        self.run_cli("outbox topics alter NAME mail --refusals-max 7")
        self.assertEqual([(it["keyspace"], it["refusals_max"], it["effects"]) for it in self.ask("outbox topics list NAME")["topics"]],
                         [(self.home(1), 7, 0), (self.home(2), 7, 1)])
        self.run_cli("outbox topics delete NAME mail --force")
        self.assertEqual([home["topics"] for home in self.homes().values()], [[], []])


class MembershipTest(HomesCase):
    def setUp(self) -> None:
        super().setUp()
        self.cluster = self.enterContext(Cluster(3, http=True)).found()

    def write_until_removed(self, writer: int, written: list[bytes]) -> None:
        for count in itertools.count():
            key = b"%c%d-%d" % (b"az"[writer % 2], writer, count)
            try:
                self.write(2, key)
            except grpc.RpcError:
                return
            written.append(key)

    def test_a_removal_under_load_loses_nothing(self) -> None:
        self.create("--homes region2")
        self.write(2, b"early")
        self.run_cli("keyspace alter NAME --homes region1,region2")
        self.arrives(1, b"early")
        written: list[bytes] = []
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.addCleanup(self.node(2).kill)  # stops the writers after a failure
        writers = [pool.submit(self.write_until_removed, writer, written) for writer in range(4)]
        wait(lambda: len(written) > 100)
        self.run_cli("keyspace alter NAME --homes region1,region3")
        for writer in writers:
            writer.result()
        self.assertEqual([key for key in written if get(self.node(1), self.home(1), key) is None], [])
        self.arrives(3, written[-1])
        self.refused("keyspace restore NAME@region2", "no such keyspace")
        self.run_cli("keyspace alter NAME --homes region1,region2,region3")
        self.assertEqual(self.homes()["region2"]["home"]["number"], 3)
        self.replaced.add(2)
        self.arrives(2, written[-1])

    def add_stock(self, number: int, amount: int) -> bool:
        done = self.run_cli(f"kv incr {self.home(number)} seats --min 0 -- {amount}", via=number, check=False)
        if done.returncode != 0:
            self.assertRegex(done.stderr, "outside its bounds|share of the stock is too small")
        return bool(done.returncode == 0)

    # Regression: the share of a removed home could never be sold.
    def test_stock_outlives_its_homes(self) -> None:
        self.create("--homes region1,region2")
        self.assertTrue(self.add_stock(1, 100))
        self.run_cli("keyspace alter NAME --homes region2,region3")
        self.assertTrue(self.add_stock(2, -70))
        wait(lambda: self.add_stock(3, -5), 60, "a loan of inherited stock")
        self.run_cli("keyspace alter NAME --homes region3")
        self.assertEqual([self.add_stock(3, amount) for amount in (-26, -25, -1)], [False, True, False])
        self.run_cli("kv delete NAME seats")

    def test_a_home_with_unreplicated_commits_stays(self) -> None:
        self.create("--homes region2,region3")
        self.run_cli(f"shard transfer 1 --to {self.node_id(1)}")
        self.block(2, 3)
        self.write(2, b"stranded")
        self.refused("keyspace alter NAME --homes region3", "no remaining home has all its commits")
        self.write(2, b"reopened")
        self.block(2)
        self.arrives(3, b"stranded")

    def test_force_keeps_the_only_complete_home(self) -> None:
        self.create("--homes region2")
        self.write(2, b"only")
        self.run_cli(f"shard transfer 1 --to {self.node_id(1)}")
        self.block(2, 3)
        self.assertIn("region3 is initializing", self.run_cli("keyspace alter NAME --homes region2,region3").stderr)
        self.refused("keyspace alter NAME --homes region3 --force", "region2: it is reachable.*still catching up")
        self.block(2)
        self.wait_until_streaming()
        self.run_cli("keyspace alter NAME --homes region3 --force")
        self.arrives(3, b"only")

    # Regression: the bare name resolved to the empty home at once, and a backup saved a part of the rows.
    def test_a_new_home_gives_no_answers_until_it_is_complete(self) -> None:
        self.create("--homes region2")
        self.write(2, b"old")
        self.run_cli(f"shard transfer 1 --to {self.node_id(1)}")
        self.block(2, 3)
        self.run_cli("keyspace alter NAME --homes region2,region3")
        wait(lambda: self.homes(via=3).get("region3", {}).get("state") == "initializing", 60, "the state")
        wait(lambda: f"{self.home(3)} is initializing" in self.run_cli("cluster status", via=3, check=False).stdout, 60, "a health finding")
        with self.assertRaisesRegex(grpc.RpcError, f"its homes: {self.home(2)}, {self.home(3)}"):
            get(self.node(3), self.name, b"old")
        with self.assertRaisesRegex(grpc.RpcError, "(?s)UNAVAILABLE.*is initializing"):
            self.node(3).data_service.Read(pb.ReadRequest(keyspace=self.home(3), keys=[b"old"]), timeout=30)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for line in ("kv put NAME@region3 new value", "history NAME@region3 old", f"backup create NAME@region3 --to {folder}"):
            self.refused(f"--timeout 3s {line}", "is initializing", via=3)
        finding = f"{self.home(3)} is initializing, and gets no response from its source in region2"
        wait(lambda: finding in " ".join(self.run_cli("cluster status", via=3, check=False).stdout.split()), 60, "the source's name")
        self.block(2)
        self.wait_until_streaming()
        self.assertEqual(self.ask("kv get NAME old", via=3)["home"], self.home(3))

    # Regression: DevBlock waited for a current catalog, for longer than `dev partition` and `dev heal` do.
    def test_a_node_restarted_in_a_partition_can_be_partitioned(self) -> None:
        for number in (1, 2):
            self.block(number, 3)
        node = self.node(3)
        node.kill()
        node.start()
        node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=30, wait_for_ready=True)
        node.admin.DevBlock(pb.DevBlockRequest(), timeout=1)

    def test_both_sides_of_a_partition_report_it(self) -> None:
        self.run_cli("keyspace create other --everywhere")
        self.create()
        self.assertRegex(self.run_cli("cluster status").stdout, r"keyspaces +2\n")
        self.block(3, 1, 2)
        series = f'lightcone_home_lag_seconds{{home="{self.home(3)}",source="region1"}} '

        def exported() -> list[float]:
            return [float(line.removeprefix(series)) for line in page(self.node(3), "/metrics")[1].splitlines() if line.startswith(series)]
        wait(lambda: exported() > [5], 60, "growing lag")
        inside = self.homes(via=3)
        self.assertEqual([inside[f"region{number}"]["state"] for number in (1, 2, 3)], ["unreachable", "unreachable", "serving"])
        self.assertGreater(max(it["lag_ms"] for it in inside["region3"]["sources"]), 4000)
        self.assertRegex(self.run_cli("keyspace show NAME").stdout, rf"{self.home(3)} +unreachable")
        self.refused("keyspace alter NAME --homes region1,region2", "quorum of the catalog", via=3)
        self.refused("keyspace alter NAME --homes region1,region2", "region3.*unreachable.*--force")
        self.refused("keyspace delete NAME", "region3 is unreachable.*--force")
        wait(lambda: "(and 1 more) exceeds 30 s" in self.run_cli("cluster status", check=False).stdout, 90, "a health finding")
        self.run_cli("keyspace delete NAME --force")
        self.write(3, b"unaware")
        self.block(3)
        wait(lambda: not exported(), 60, "the end of the series")
        self.run_cli("keyspace restore NAME")
        self.arrives(1, b"unaware")
        wait(exported, 60, "the series")

    def test_a_home_that_was_erased_never_returns(self) -> None:
        self.create()
        self.assertTrue(self.add_stock(3, 30))
        self.write(3, b"kept")
        self.arrives(1, b"kept")
        self.block(3, 1, 2)
        self.write(3, b"lost")
        self.assertTrue(self.add_stock(3, -10))
        self.assertIn("frozen", self.run_cli("keyspace alter NAME --homes region1,region2 --force").stderr)
        self.assertEqual([self.add_stock(number, -21) for number in (1, 2)], [False, False])
        self.block(3)
        self.run_cli("keyspace erase NAME@region3")
        wait(lambda: "node.erased" in self.node(3).log_text(), 60, "the erasure")
        self.assertRegex(self.node(1).log_text(), rf"home.erased.*{self.name}.*region3")
        self.run_cli("keyspace alter NAME --homes region1,region2,region3")
        self.replaced.add(3)
        self.arrives(3, b"kept")
        self.write(3, b"new")
        self.arrives(1, b"new")
        self.assertEqual([get(self.node(number), self.home(number), b"lost") for number in (1, 3)], [None, None])

    # Regression: a removed home was erased with its commits, and its stock could be neither sold nor deleted.
    def test_a_removed_home_gets_an_heir_and_is_restored(self) -> None:
        self.create()
        self.assertTrue(self.add_stock(3, 30))
        self.run_cli("kv incr NAME@region3 old/seats 3 --min 0")
        self.write(3, b"kept")
        for number in (1, 2):
            self.arrives(number, b"kept")
        self.block(3, 1, 2)
        self.write(3, b"stranded")
        self.assertTrue(self.add_stock(3, -4))
        self.assertIn(f"keyspace restore {self.home(3)}", self.run_cli("keyspace alter NAME --homes region1,region2 --force").stderr)
        self.refused("kv delete NAME --prefix old/", "old/seats.*take what is left")
        wait(lambda: self.run_cli("kv incr NAME old/seats -2 --min 0", check=False).returncode == 0, 60, "a loan")
        self.run_cli("kv delete NAME --prefix old/")
        self.refused("keyspace alter NAME --heir region1", "sold twice.*--force")
        self.refused("keyspace alter NAME --heir region3 --force", "no home in region3")
        self.assertRegex(self.run_cli("keyspace alter NAME --heir region1 --force").stderr, "region1 now has the stock of region3.*sold twice")
        wait(lambda: self.add_stock(1, -30), 60, "the whole stock")
        self.block(3)
        self.assertIn(self.home(3), self.run_cli("keyspace list --deleted").stdout)
        wait(lambda: self.run_cli("--timeout 1s kv get NAME@region3 kept", via=3, check=False).returncode != 0, 60, "the removal in region3")
        self.assertIn("gone to an heir", self.run_cli("keyspace restore NAME@region3").stderr)
        self.arrives(1, b"stranded")
        wait(lambda: get(self.node(1), self.home(1), b"seats") == b"-4", 60, "the oversold stock")
        self.wait_until_streaming()
        self.run_cli("keyspace alter NAME --homes region1,region2")
        self.run_cli("kv delete NAME seats")
        report = " ".join(self.run_cli("report").stdout.split())
        for action in ("was removed by force", "went to region1", "was restored", "was removed and erased"):
            self.assertIn(f"keyspace {self.name} in region3 {action}", report)

    # Regression: the topic counted as empty, so its deletion silently discarded the messages of the removed home.
    def test_a_topic_is_kept_for_a_removed_home(self) -> None:
        self.create("--homes region1,region2")
        for topic in ("mail", "unused"):
            self.run_cli(f"outbox topics create NAME {topic}")
        self.emit(2)
        self.run_cli("keyspace alter NAME --homes region1 --force")
        done = self.run_cli("outbox topics delete NAME mail", check=False)
        self.assertEqual((done.returncode, re.findall(r"removed home (\S+).*keyspace restore", done.stderr)), (1, [f"{self.name}@region2"]))
        self.run_cli("outbox topics delete NAME unused --force")
        self.run_cli("keyspace restore NAME@region2")
        self.refused("outbox topics delete NAME mail", "1 pending message")

    def test_a_restarting_node_resolves_the_name_to_its_own_home(self) -> None:
        self.create()
        self.node(3).kill()
        self.node(3).start()
        with lightcone.connect(f"lightcone://{self.node(3).rpc}/{self.name}", timeout=60) as db:
            self.assertEqual(db.home(), self.home(3))

    def restore_after_heir(self) -> None:
        """Leaves region1 without a share of the 30 seats, because region2 has inherited it."""
        self.create()
        self.assertTrue(self.add_stock(1, 30))
        self.run_cli("keyspace alter NAME --homes region2,region3 --heir region2 --force")
        self.run_cli("keyspace restore NAME@region1")
        self.wait_until_streaming()
        for number in (2, 3):
            wait(lambda: get(self.node(number), self.home(number), b"seats") == b"30", 60, "the deposit")

    # Regression: the restored home inherited a share that its sales never reduced, so 30 seats were sold 50 times.
    def test_a_home_without_a_share_inherits_none(self) -> None:
        self.restore_after_heir()
        self.run_cli(f"shard transfer 1 --to {self.node_id(1)}")
        self.block(2, 3)  # region1 is the first to have the commits of region3
        self.run_cli("keyspace alter NAME --homes region1,region2", check=False)
        self.block(2)
        wait(lambda: self.run_cli("keyspace alter NAME --homes region1,region2", check=False).returncode == 0, 60, "the removal")
        self.block(1, 2, 3)
        self.assertEqual([sum(10 * self.add_stock(number, -10) for _ in range(4)) for number in (1, 2)], [0, 30])

    # Regression: once its heir was lost too, the last home could never sell again.
    def test_a_restored_home_gets_its_share_back_from_a_lost_heir(self) -> None:
        self.restore_after_heir()
        self.run_cli("keyspace alter NAME --homes region1,region3 --force")
        self.refused("keyspace alter NAME --homes region1", "no remaining home can inherit.*add a home")
        self.run_cli("keyspace alter NAME --heir region1 --force")
        self.run_cli("keyspace alter NAME --homes region1")
        self.assertEqual([self.add_stock(1, amount) for amount in (-30, -1)], [True, False])

    def test_a_rebuilt_cluster_keeps_its_intact_home(self) -> None:
        self.create()
        self.write(2, b"kept")
        self.arrives(1, b"kept")
        recover = f"cluster unsafe-recover --gone {self.node_id(2)},{self.node_id(3)}"
        self.node(2).kill()
        self.node(3).kill()
        wait(lambda: self.run_cli(recover, check=False).returncode == 0, 60, "a plan")
        self.run_cli(f"{recover} --confirm {self.ask(recover)['token']} --force --reason fire")
        self.run_cli("keyspace alter NAME --homes region1 --force")
        self.assertEqual([home["state"] for home in self.homes().values()], ["serving"])
        self.arrives(1, b"kept")
        self.write(1, b"new")


class CrashTest(HomesCase):
    """Node 1 is removing the home in region2. That home is sealed, and has commits that the heir in region3 lacks."""

    def setUp(self) -> None:
        super().setUp()
        self.cluster = self.enterContext(Cluster(3)).found()
        self.create("--homes region2,region3")
        self.run_cli("kv incr NAME@region2 seats 10 --min 0")
        self.run_cli(f"shard transfer 1 --to {self.node_id(1)}")
        self.block(2, 3)
        self.write(2, b"stranded")
        request = pb.KeyspaceAlterRequest(keyspace=self.name, homes="region3")
        self.removal = self.node(1).admin.KeyspaceAlter.future(request, timeout=60)
        wait(self.is_sealed, 30, "the seal")

    def is_sealed(self) -> bool:
        return f"{self.home(2)} is being removed" in self.run_cli("cluster status", via=2, check=False).stdout

    def crash(self, *numbers: int) -> None:
        for number in numbers:
            self.node(number).kill()
        self.assertIsNotNone(self.removal.exception())
        for number in numbers:
            self.node(number).start()
        self.cluster.wait_until_whole()

    def finish_removal(self) -> None:
        self.arrives(3, b"stranded")
        self.run_cli("keyspace alter NAME --homes region3")
        self.assertEqual(list(self.homes()), ["region3"])
        self.refused("kv incr NAME@region3 seats -11 --min 0", "outside its bounds")
        self.run_cli("kv incr NAME@region3 seats -10 --min 0")

    def assert_reopened(self) -> None:
        self.block(2)
        wait(lambda: not self.is_sealed(), 30, "the home to reopen")
        self.write(2, b"reopened")
        for number, key in ((3, b"stranded"), (3, b"reopened"), (2, b"meanwhile")):
            self.arrives(number, key)

    def test_a_removal_is_canceled_after_its_node_crashes(self) -> None:
        self.crash(1)
        self.assertTrue(self.is_sealed())
        self.write(3, b"meanwhile")
        self.run_cli("keyspace alter NAME --homes region2,region3")
        self.assert_reopened()

    # Regression: a removal that failed before its own seal left the earlier one in place.
    def test_a_failed_repeat_reopens_the_home(self) -> None:
        self.crash(1)
        self.write(3, b"meanwhile")
        wait(lambda: any(it.get("lag_ms", 0) > 3000 for it in self.homes(via=3)["region3"]["sources"]), 60, "too much lag for a removal")
        self.refused("keyspace alter NAME --homes region3", "no remaining home has all its commits")
        self.assert_reopened()

    def test_a_removal_is_repeated_after_all_nodes_crash(self) -> None:
        self.crash(1, 2, 3)
        wait(self.is_sealed, 30, "the seal")
        self.finish_removal()

    def test_a_home_that_crashes_while_sealed_reopens(self) -> None:
        self.write(3, b"meanwhile")
        self.crash(2)
        self.assert_reopened()
        self.finish_removal()


class LossTest(HomesCase):
    def test_a_lost_region_is_replaced(self) -> None:
        self.cluster = self.enterContext(Cluster(4)).found()
        self.create("--homes region2,region1")
        self.run_cli("kv incr NAME@region2 seats 10 --min 0")
        self.write(2, b"kept")
        self.arrives(1, b"kept")
        lost = self.node_id(2)
        self.node(2).kill()
        self.refused(f"shard unsafe-recover --gone {lost}", "other homes would delete.*--force")
        self.run_cli("keyspace alter NAME --homes region1,region4 --force")
        self.refused("kv incr NAME@region1 seats -8 --min 0", "a removed home.s share is frozen")
        done = self.run_cli(f"node decommission {lost} --wait")
        self.assertIn(f"the removed home {self.home(2)} will be erased", done.stdout + done.stderr)
        self.arrives(4, b"kept")
        self.wait_until_streaming()
        self.assertEqual(len(self.ask("keyspace create NAME-next --everywhere")["homes"]), 3)

    def test_the_only_home_is_recovered_and_stays_alone(self) -> None:
        cluster = Cluster(5)
        for node in cluster.nodes[3:]:
            node.config.write_text(node.config.read_text().replace(f"region{node.number}", "region3"))
        self.cluster = self.enterContext(cluster).found(replicas=1)
        self.create("--homes region1,region3")
        self.assertEqual([home["policy"]["voters"] for home in self.homes().values()], [1, 3])
        recover = f"shard unsafe-recover --gone {self.node_id(4)},{self.node_id(5)}"
        self.node(4).kill()
        self.node(5).kill()
        self.refused(recover, "other homes would delete")
        self.run_cli("keyspace alter NAME --homes region3 --force")
        wait(lambda: self.run_cli(recover, check=False).returncode == 0, 60, "a plan")
        self.run_cli(f"{recover} --confirm {self.ask(recover)['token']} --reason fire")
        self.write(3, b"new")
        self.refused("keyspace alter NAME --homes region1,region3", "copy the data to a new")
        self.run_cli("backup restore NAME --from live --at now --into NAME --replace --homes region1,region3")
        self.arrives(1, b"new")
        self.write(1, b"revived")
        self.arrives(3, b"revived")

    # Regression: the recovery of another keyspace exited with 1, and advised restoring the removed home.
    def test_a_recovery_skips_a_removed_home(self) -> None:
        cluster = Cluster(5)
        for node in cluster.nodes[3:]:
            node.config.write_text(node.config.read_text().replace(f"region{node.number}", "region3"))
        self.cluster = self.enterContext(cluster).found(replicas=1)
        self.create("--homes region1,region3")
        self.run_cli("keyspace create shop --voters 3 --regions region3 --wait")
        recover = f"shard unsafe-recover --gone {self.node_id(4)},{self.node_id(5)}"
        for number in (4, 5):
            self.node(number).kill()
        self.run_cli("keyspace alter NAME --homes region1 --force")
        wait(lambda: self.run_cli(recover, check=False).returncode == 0, 60, "a plan")
        done = self.run_cli(f"{recover} --confirm {self.ask(recover)['token']} --reason fire")
        self.assertNotIn("keyspace restore", done.stdout + done.stderr)
        self.assertIn(f"skipping home {self.home(3)}", done.stderr)
        self.run_cli("kv put shop k v")

    def test_a_removed_home_without_a_quorum_is_rescued(self) -> None:
        cluster = Cluster(5)
        for node in cluster.nodes[3:]:
            node.config.write_text(node.config.read_text().replace(f"region{node.number}", "region3"))
        self.cluster = self.enterContext(cluster).found(replicas=1)
        self.create("--homes region1,region3")
        self.write(3, b"row")
        wait(lambda: '"row"' in self.run_cli("kv export NAME@region3 --rescue", via=3).stdout, 60, "the row on node 3")
        rescue = "kv export NAME@region3 --rescue"
        for number in (4, 5):
            self.node(number).kill()
        self.run_cli("keyspace alter NAME --homes region1 --force")
        wait(lambda: f"{self.home(3)} was removed by force" in self.run_cli("cluster status", check=False).stdout, 60, "a health finding")
        wait(lambda: "without a leader" in self.run_cli("cluster status", check=False).stdout, 60, "the lost quorum")
        self.assertIn("is initializing", self.run_cli("keyspace restore NAME@region3").stderr)
        wait(lambda: '"row"' in self.run_cli(rescue, via=3, check=False).stdout, 60, "the rescued row")
        self.run_cli("keyspace alter NAME --homes region1 --force")

    # Regression: a home that was restored during a partition opened at once, even if it had never copied the data.
    # Regression: a complete home counted as catching up until it had heard from the new one.
    def test_a_home_restored_in_a_partition_stays_closed(self) -> None:
        self.cluster = self.enterContext(Cluster(3)).found()
        self.create("--homes region2")
        self.write(2, b"old")
        self.run_cli(f"shard transfer 1 --to {self.node_id(1)}")
        self.block(2, 3)
        self.run_cli("keyspace alter NAME --homes region2,region3")
        self.block(3, 1, 2)
        wait(lambda: self.homes()["region3"]["state"] == "unreachable", 60, "the partition")
        self.assertNotIn("no remaining home is complete", self.run_cli("keyspace alter NAME --homes region2 --force").stderr)
        self.assertIn("region3 is initializing", self.run_cli("keyspace restore NAME@region3").stderr)
        self.block(2)
        self.block(3)
        self.wait_until_streaming()
        self.assertEqual(get(self.node(3), self.home(3), b"old"), b"value")

    # Regression: a forced removal erased the only complete copy.
    def test_the_only_copy_is_kept_and_restored(self) -> None:
        self.cluster = self.enterContext(Cluster(3)).found()
        self.create("--homes region3")
        self.write(3, b"only")
        self.block(3, 1, 2)
        wait(lambda: self.homes()["region3"]["state"] == "unreachable", 60, "the partition")
        self.run_cli("keyspace alter NAME --homes region1,region3")
        self.assertIn("no remaining home is complete", self.run_cli("keyspace alter NAME --homes region1 --force").stderr)
        self.block(3)
        wait(lambda: "only complete copy" in self.run_cli("op list", check=False).stdout, 60, "the reason for keeping it")
        self.run_cli("keyspace restore NAME@region3")
        self.arrives(1, b"only")

    # Regression: a home that had been removed earlier expired, although only an empty home was left.
    def test_an_earlier_removed_home_is_kept_when_the_last_complete_one_is_lost(self) -> None:
        self.cluster = self.enterContext(Cluster(3)).found()
        self.create("--homes region2,region3")
        self.write(2, b"only")
        self.arrives(3, b"only")
        self.run_cli("keyspace alter NAME --homes region3 --force")
        self.node(3).kill()
        wait(lambda: self.homes()["region3"]["state"] == "unreachable", 60, "the loss")
        self.run_cli("keyspace alter NAME --homes region1,region3")
        self.run_cli("keyspace alter NAME --homes region1 --force")
        self.run_cli("keyspace erase NAME@region3")
        self.run_cli("keyspace create later --everywhere --homes region1")
        self.run_cli("keyspace delete later")
        self.run_cli("cluster settings keyspaces.keep_ms=5000")
        wait(lambda: "later" not in self.run_cli("keyspace list --deleted").stdout, 60, "the end of the grace period")
        self.run_cli("keyspace restore NAME@region2")
        self.arrives(1, b"only")


class OpeningTest(HomesCase):
    # Regression: the command returned before the new home's node knew of the opening, so its clients chose another region.
    def test_a_new_home_serves_when_the_command_returns(self) -> None:
        self.cluster = self.enterContext(Cluster(2)).found(replicas=1)
        self.create("--homes region1")
        response = self.node(1).admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace=self.name, homes="region1,region2"), timeout=60)
        if any("is initializing" in warning for warning in response.warnings):
            self.wait_until_streaming()
        with self.assertRaisesRegex(grpc.RpcError, f"its homes: {self.home(2)}, "):
            get(self.node(2), self.name, b"key")


class GrantTest(HomesCase):
    def test_a_grant_holds_in_present_and_future_homes(self) -> None:
        cluster = self.cluster = self.enterContext(SecureCluster(3)).found()
        root, app = f"--certs {cluster.root}", f"--certs {cluster.pki.client('app')}"
        self.options = root
        self.create("--homes region1,region2")
        self.run_cli("keyspace create NAME-other --everywhere")
        self.run_cli("grant add app writer NAME --prefix app/")
        self.run_cli("keyspace alter NAME --homes region2,region3")
        self.assertEqual([it["keyspace"] for it in self.ask("grant list")["grants"]], [self.name])
        self.options = app
        for name in ("NAME", "NAME@region2", "NAME@region3"):
            self.run_cli(f"kv put {name} app/1 value")
            self.refused(f"kv put {name} other/1 value", "grant")
        self.assertEqual([it["name"] for it in self.ask("keyspace list")["keyspaces"]], [self.home(2), self.home(3)])
        lag = self.run_cli("keyspace list --lag").stdout
        self.assertEqual((self.home(2) in lag, "-other" in lag), (True, False))
        self.assertIn("app/1", self.run_cli("kv export NAME@region2 --prefix app/").stdout)
        self.options = root
        self.run_cli("grant remove app")
        self.options = app
        self.refused("kv put NAME@region3 app/1 value", "grant")


if __name__ == "__main__":
    unittest.main()
