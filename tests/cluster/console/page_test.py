# SPDX-License-Identifier: Apache-2.0
"""What the page shows in Chromium while real clusters are well, loaded, hurt, large, closed and gone."""
import json
import os
import re
import socket
import subprocess
import tempfile
import time
import unittest
from typing import Any

import grpc

from browser import Browser, isolate_network
from cluster import LIGHTCONE, LIGHTCONED, Cluster, cli, free_ports, put, put_request, wait
from console import Console
from ports import dev_port
from secure import SecureCluster
from stubs import pb, rpc

MARKUP = "<img src onerror=alert(1)>"  # short enough to be shown whole
# Light's round trips in fibre; the relay adds 1.5 times as much.
LIGHT_MS = {"eu-west us-east": 54.6, "ap-south eu-west": 76.0, "ap-south us-east": 128.5}
browser = None


def setUpModule():
    global browser
    isolate_network()
    browser = unittest.enterModuleContext(Browser())


def start_keys() -> list[str]:
    """Returns the whole start key of each listed shard, which its cell may shorten."""
    return list(browser.value("[...document.querySelectorAll('[data-shard] td:nth-child(3)')].map(it => it.title)"))


class PageCase(unittest.TestCase):
    def open(self, address, *words, hurried=True, **more):
        self.console = self.enterContext(Console(address, *words, **more))
        browser.open(self.console.url, hurried)

    def assert_kept_to_itself(self):
        self.assertEqual(browser.complaints(), [])
        requests = browser.requests()
        self.assertIn(("GET", self.console.url + "data/status"), requests)
        self.assertEqual([it for it in requests if it[0] != "GET" or not it[1].startswith(self.console.url)], [])
        return requests


def development_cluster(case: unittest.TestCase, *words: str) -> tuple[list[str], Any]:
    """Returns the addresses of three new nodes, and a function that runs a command against them."""
    port = dev_port()
    addresses = [f"127.0.0.1:{port + i}" for i in range(3)]
    environment = {"LIGHTCONE_DEV_DIR": case.enterContext(tempfile.TemporaryDirectory()), "LIGHTCONED": str(LIGHTCONED)}

    def run(*more: str, stdin: str | None = None) -> str:
        done = subprocess.run([LIGHTCONE, *more], env=environment, input=stdin, capture_output=True, text=True, timeout=180, check=False)
        case.assertEqual(done.returncode, 0, (more, done.stderr))
        return done.stdout
    case.addCleanup(run, "dev", "down")
    run("dev", "up", "--port", str(port), *words)
    return addresses, run


class HomesTest(PageCase):
    def test_the_page_shows_replication_lag(self) -> None:
        cluster = self.enterContext(Cluster(3)).found()
        cli("keyspace", "create", "carts", "--everywhere", address=cluster.addresses)
        self.open(cluster.nodes[0].rpc)
        browser.shows('[data-home="carts@region1"]', r"serving\W+[\d.]+ m?s\W+[\d.]+ m?s")
        browser.type("#find", "carts a")  # Regression: the bare name found nothing.
        browser.shows("[data-shard] td:nth-child(2)", r"\Acarts@region\d\ncarts@region\d\ncarts@region\d\Z")
        cluster.nodes[2].kill()
        browser.shows('[data-home="carts@region3"]', "unreachable")
        browser.shows('[data-home="carts@region1"]', "disconnected")
        browser.photograph("homes")
        self.assert_kept_to_itself()


class DevelopmentClusterTest(PageCase):
    def lightcone(self, *words, stdin=None):
        done = subprocess.run([LIGHTCONE, "--format", "json", *map(str, words)], env=self.environment, input=stdin, capture_output=True, text=True,
                              timeout=180, check=False)
        self.assertEqual(done.returncode, 0, (words, done.stderr))
        return json.loads(done.stdout)

    def setUp(self):
        port = dev_port()
        addresses = ",".join(f"127.0.0.1:{port + i}" for i in range(3))
        self.environment = {"LIGHTCONE_DEV_DIR": self.enterContext(tempfile.TemporaryDirectory()), "LIGHTCONED": LIGHTCONED,
                            "LIGHTCONE_ADDRESS": addresses}
        self.addCleanup(self.lightcone, "dev", "down")
        self.lightcone("dev", "up", "--regions", "us-east,eu-west,ap-south", "--distance", "--port", port)
        self.lightcone("cluster", "settings", "balance=off")
        self.lightcone("keyspace", "create", "shop", "--split-at", MARKUP, "--split-at", "m\\xff\\x00", "--split-at", "x\u202e")
        self.lightcone("keyspace", "create", "bench", "--shards", 24)
        self.lightcone("outbox", "topics", "create", "shop", "mail")
        self.lightcone("dev", "up", "--nodes", 4)
        self.open(addresses)

    def test_the_page_follows_a_cluster_from_health_to_its_end(self):
        browser.shows("#verdict", "^Healthy$")
        browser.shows(".figures", "Live nodes 4 of 4")
        browser.shows("#updated", r"updated \d s ago")
        browser.shows("#operations", "No operations in progress")
        self.round_trips_stand_beside_the_time_of_light()
        browser.shows("[data-disk='4']", r"^4 [\d.]+ \S*B [\d.]+ .iB [\d.]+ .iB \d+ %$")
        browser.shows("[data-keyspace=bench]", r"^bench 24 0 MiB – 3 – strict; survive \w+")
        self.keys_are_text()
        self.load_and_backlog_show()
        self.lightcone("node", "drain", 4)
        browser.shows(".verdict", "Node 4 is drained: .* lightcone op list")
        self.lightcone("node", "undrain", 4)
        self.a_shifted_clock_shows()
        self.a_killed_node_holds_a_move_up()
        self.it_fits_a_narrow_screen_and_the_dark()

        self.lightcone("dev", "down")
        browser.shows(".verdict", r"^The cluster is not responding .*127\.0\.0\.1.* The data below is at least \d+ s old")
        browser.shows("#nodes .stale", "us-east")
        browser.shows("#nodes .age.old", r"\d+ s old")
        self.assertEqual(self.console.stop(), 0)
        browser.shows("#verdict", "^The console has stopped$")
        self.assert_kept_to_itself()

    def round_trips_stand_beside_the_time_of_light(self):
        for link, light in LIGHT_MS.items():
            self.assertAlmostEqual(float(browser.shows(f"[data-link='{link}'] .light", r"([\d.]+) ms")[1]), light, delta=0.15)
            self.assertGreater(float(browser.shows(f"[data-link='{link}'] .trip", r"([\d.]+) ms")[1]), 1.49 * light)

    def keys_are_text(self):
        browser.type("#find", "shop")
        browser.shows("#pager", "1–4 of 4")
        self.assertEqual(browser.texts("[data-shard] td:nth-child(3)"), ["start", MARKUP, "m\\xff\\x00", "x\\xe2\\x80\\xae"])
        self.assertEqual(browser.value("document.querySelectorAll('main img').length"), 0)
        for key, start in (("m\\xff", MARKUP), ("m\\xff\\x00", "m\\xff\\x00"), ("0", "start")):
            browser.type("#find", f"shop {key}")
            wait(lambda: browser.texts("[data-shard] td:nth-child(3)") == [start], 30, f"the shard of {key}")
        browser.type("#find", "")

    def load_and_backlog_show(self):
        self.lightcone("txn", "run", "shop", "-", stdin="".join(f"emit mail order/{i} thanks\n" for i in range(25)))
        with subprocess.Popen([LIGHTCONE, "bench", "--op", "mixed", "--keys", "20", "--outstanding", "16", "--seconds", "600"],
                              env=self.environment, stdout=subprocess.DEVNULL) as bench:
            try:
                browser.shows("#hot tbody tr", r"(?m)^\d+ bench all keys [1-9][\d. ]* [1-9]")
                browser.shows("#latency", r"read p50 [\d.]+ m?s read p99 [\d.]+ m?s commit p50 [\d.]+ m?s commit p99 [\d.]+ m?s")
                browser.shows("#hot .key", r"\S")
                browser.shows(".figures", r"Requests/s [1-9].* Outbox backlog 25")
                browser.shows("[data-topic=mail]", r"^shop mail 25 [\d.]+ m?s .* 0 none 25 ready$")
                browser.click("#hot [data-find]")
                opened = browser.shows(".detail", r"^Shard (\d+) .* leader ")[1]
                browser.photograph("healthy")
            finally:
                bench.kill()

        def agrees():
            browser.click("#refresh")
            shown = self.lightcone("shard", "show", opened, "--frontiers")
            row = [browser.texts(f"[data-shard='{opened}'] .{name}")[0].replace(" ", "") for name in ("leader", "commit")]
            return row == [str(shown["shard"]["leader"]), str(max(replica.get("commit", 0) for replica in shown["replicas"]))]
        wait(agrees, 90, "the leader and the frontier of `shard show`")

    def a_shifted_clock_shows(self):
        self.lightcone("dev", "skew", 4, "--", -5000)
        browser.shows(".verdict", "^Needs attention .*The clock of node 4 is quarantined")
        browser.shows("[data-node='4']", r"quarantined −(49|50)\d\d\.\d ms")
        self.lightcone("dev", "skew", 4, 0)
        browser.shows("[data-node='4']", "synced")

    def a_killed_node_holds_a_move_up(self):
        """A move to a dead node is refused. So node 4 is first cut off from the shard's leader alone, and killed after the order."""
        self.lightcone("cluster", "settings", "leaders=off", "detours=off")
        nodes = {node["id"]: node["rpc_address"] for node in self.lightcone("node", "list")["nodes"]}
        shard = self.lightcone("shard", "list", "shop")["shards"][0]["id"]
        leader = self.lightcone("shard", "show", shard)["shard"]["leader"]
        other = min({1, 2, 3} - {leader})
        with grpc.insecure_channel(nodes[4]) as to_node:
            rpc.AdminStub(to_node).DevBlock(pb.DevBlockRequest(nodes=[leader]), timeout=30)
        wait(lambda: cli("shard", "move", str(shard), "--from", str(other), "--to", "4", address=nodes[other], check=False).returncode == 0, 60,
             "the order")
        self.lightcone("dev", "kill", 4)
        browser.shows(".verdict", "^Needs attention .*Node 4 is unreachable")
        browser.shows(".figures", "Live nodes 3 of 4")
        browser.shows("[data-node='4']", r"^4 suspect .* no response – last seen \d+ s ago")
        browser.shows("#hot", "No response from node 4")
        browser.shows("#operations tbody tr", rf"shard {shard} moving .*node 4")
        browser.click(f"#operations [data-find='{shard}']")
        browser.shows(f"[data-shard='{shard}']", rf"−{other}")
        browser.shows(".detail", "waiting for node 4, which does not answer")
        browser.photograph("hurt")
        browser.click("#only [value=moving]")
        browser.shows("#pager", "1–1 of 1")

    def it_fits_a_narrow_screen_and_the_dark(self):
        def brightness():
            return browser.value("Number(getComputedStyle(document.body).backgroundColor.match(/\\d+/))")
        self.assertGreater(brightness(), 200)
        browser.screen(360, "dark")
        wait(lambda: brightness() < 50 and browser.value("document.documentElement.scrollWidth") <= 360, 30, "a narrow, dark page")
        browser.screen(1440)


class OtherClustersTest(PageCase):
    def test_ten_thousand_shards_are_paged_and_only_those_on_the_page_are_asked(self):
        cluster = self.enterContext(Cluster(1)).found()
        for name in ("a", "b", "c", "d"):
            cluster.nodes[0].admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name=name, shard_count=2500, replicas=1), timeout=120)
        self.open(cluster.addresses, "--timeout", "30000")
        browser.shows("#pager", "1–10 of 10 001")
        browser.shows("#legend", "^node 1 leads 10 001$", 180)
        browser.shows("[data-shard]:last-child .commit", r"\d")
        browser.click("[data-turn='1']")
        browser.shows("#pager", "11–20 of")
        self.assertLess(browser.value("document.querySelectorAll('*').length"), 1000)
        browser.value("document.getElementById('map').scrollIntoView({block: 'center'})")
        browser.click("#map")  # the middle of its visible part
        browser.shows("#pager", r"^[45] \d\d1–")
        browser.shows(".detail", "1 leader")
        browser.photograph("large")
        browser.type("#find", "d \\xff\\xff")
        last = browser.shows("[data-shard]", r"\A(\d+) d \S+ end 1 .*\Z")[1]
        browser.shows("[data-shard] .commit", r"\d")
        shown = json.loads(cli("--format", "json", "shard", "show", last, "--frontiers", address=cluster.addresses).stdout)
        self.assertLessEqual(shown["replicas"][0]["last"], shown["replicas"][0]["term"], "looking at an idle shard must not make it write")
        self.assertLessEqual(len({url for _, url in self.assert_kept_to_itself() if "/data/shard/" in url}), 60)

    def test_a_cluster_is_founded_loses_its_majority_and_returns(self):
        cluster = self.enterContext(Cluster(3))
        self.open(cluster.addresses, hurried=False)
        browser.shows("#verdict", "^Cluster not initialized$")
        cluster.found().create("shop", 2)
        browser.shows("#verdict", "^Healthy$")
        browser.shows("[data-link='region1 region2']", r"no coordinates [\d.]+ ms")
        browser.shows("[data-disk='1'] .free", r"\d .iB")
        browser.shows("#errors", "failed 0 refused 0 aborted 0")
        frozen, killed, survivor = cluster.nodes  # the console asks the frozen one first
        number = next(number for number, node in cluster.node_ids().items() if node is frozen)
        frozen.pause()
        browser.shows(".verdict", rf"^Needs attention Node {number} is unreachable.* Region region1 is down.* 3 shards under-replicated")
        killed.kill()
        browser.shows(".verdict", r"^This node is isolated .*\d shards without a leader")
        browser.shows("#slow", "no reachable leader")
        browser.shows("[data-shard] .leader", r"\A(none\s*)+\Z")

        def failures_show():
            self.assertRaises(grpc.RpcError, put, survivor, "shop", b"k", b"v", timeout=0.5)
            return re.search(r"failed (0\.)?[1-9]", browser.texts("#errors")[0])
        wait(failures_show, 90, "failed requests in the chart")
        browser.shows(f"[data-disk='{number}']", "no response")
        browser.photograph("no-majority")
        frozen.resume()
        killed.start()
        browser.shows("#verdict", "^Healthy$")
        self.assert_kept_to_itself()

    def test_a_leaderless_shard_comes_first_and_names_its_keyspace(self) -> None:
        # Regression: the shards of a deleted keyspace, shown as "?", and healthy ones hid it.
        cluster = self.enterContext(Cluster(3)).found()
        for name, shards, replicas in ("healthy", 10, 3), ("old", 36, 1), ("shop", 3, 1):
            cluster.create(name, shards, replicas)
        cli("keyspace", "delete", "old", address=cluster.addresses)
        lost = cluster.nodes[2]
        cli("cluster", "settings", "balance=off", address=cluster.addresses)
        self.open(cluster.addresses)
        lost.kill()
        browser.shows(".verdict", r"without a leader: [\d, ]+ \(in shop\)")
        browser.shows("#slow", r"shop.*no reachable leader.*\(catalog\)")
        browser.shows("#shard-rows", r"(?s)\A(?:(?!healthy).)*shop")
        browser.shows("#pager", "of 14 ")
        browser.shows(".figures", "Shards 14 ")

    def test_tuple_keys_are_shown_and_found(self) -> None:
        cluster = self.enterContext(Cluster(1)).found()
        starts = ['["order"]', '["order",-300]', '["order",0]', '["order",300]', '["order",{"uuid":"00112233-4455-6677-8899-aabbccddeeff"}]', "&"]
        cli("keyspace", "create", "shop", "--tuples", *(f"--split-at={it}" for it in starts), address=cluster.addresses)
        self.open(cluster.addresses)
        browser.shows("#shard-rows", "shop")
        for key, start in [*zip(starts, starts), ('["order", -301]', starts[0]), ('["order", -1]', starts[1]), ('["order", 299]', starts[2])]:
            browser.type("#find", f"shop {key}")
            wait(lambda: start_keys() == [start], 30, f"the shard of {key}")

    def test_regions_on_one_machine_are_no_fault(self) -> None:
        self.open(development_cluster(self)[0][0])
        browser.shows("#regions", "(?s)(same machine.*){3}")

    def test_a_keyspace_with_too_few_voters_says_so(self) -> None:
        cluster = self.enterContext(Cluster(1)).found()
        cli("keyspace", "create", "shop", address=cluster.addresses)
        self.open(cluster.addresses)
        browser.shows("[data-keyspace=shop] .voters", "^1 of 3$")

    def test_a_job_shows_its_state_and_problem(self) -> None:
        cluster = self.enterContext(Cluster(1)).found()
        cli("job", "create", "backup", "nightly", "--all", "--to", "/backups", address=cluster.addresses)
        self.open(cluster.addresses)
        browser.shows("[data-job=nightly]", r"backup \(all\) /backups waiting .*no runner")
        browser.photograph("jobs")

    def test_a_keyspace_shows_its_cross_shard_commits(self) -> None:
        cluster = self.enterContext(Cluster(1)).found().create("shop", 2, 1)
        request = put_request("shop", b"\x00", b"v")
        request.mutations.extend(put_request("shop", b"\xff", b"v").mutations)
        self.open(cluster.addresses)
        browser.shows("[data-keyspace=shop] .crossing", "^–$")

        # The page counts only the commits after its first sample, which it may not have taken yet.
        def is_shown_after_more_commits():
            for _ in range(200):
                request.txn_id = os.urandom(16)
                cluster.nodes[0].data_service.Commit(request, timeout=30)
            return browser.texts("[data-keyspace=shop] .crossing") == ["100%"]
        wait(is_shown_after_more_commits, 90, "the share of cross-shard commits")

    def test_the_placement_names_read_regions_and_the_read_age(self) -> None:
        cluster = self.enterContext(Cluster(1)).found()
        cluster.create("far", 1, 1, policy=pb.Policy(read_regions="region1", max_read_age_ms=1500))
        self.open(cluster.addresses)
        browser.shows("[data-keyspace=far]", "read regions region1 · max read age 1.5 s")

    def test_the_charts_compute_quantiles_and_skip_a_restart(self):
        self.open(self.enterContext(Cluster(1)).addresses)

        def call(name, *arguments):
            return browser.value(f"import(arguments[0]).then(it => it.{name}(...arguments[1]))", self.console.url + "traffic.js", arguments)

        def answer(seconds, count):
            return {"uptime_ms": 1000 * seconds, "traffic": {"failed": count, "read_buckets": [0, 2 * count]}}
        self.assertEqual([call("quantile", [0, 98, 0, 2], share) for share in (0.49, 0.99)], [96, 384])
        self.assertIsNone(call("quantile", [0, 0], 0.5))
        self.assertEqual(call("ratesBetween", answer(5, 10), answer(10, 30)), {"failed": 4, "read_buckets": [0, 8]})
        self.assertEqual([call("ratesBetween", answer(5, 10), answer(seconds, 3)) for seconds in (2, 8)], [None, None])

    def test_the_heat_map_shows_what_happened_before_the_page_opened(self):
        cluster = self.enterContext(Cluster(1)).found().create("shop", 1, 1)

        def ranges_after_load():
            for _ in range(20):
                put(cluster.nodes[0], "shop", b"z", b"v")
            return json.loads(cli("--format", "json", "shard", "hot", "--history", address=cluster.addresses).stdout)["ranges"]
        wait(ranges_after_load, 60, "recorded load")
        cli("shard", "split", "16", MARKUP, address=cluster.addresses)
        wait(lambda: [it for it in ranges_after_load() if it["splits"] and it["rates"][-1]], 60, "load on the right half")
        self.open(cluster.addresses)
        browser.shows("#heat .key-to-bars", r"^0 [1-9][\d ]* requests/s")
        self.assertEqual(browser.value("[...document.querySelectorAll('.heat-keys text')].map(it => it.textContent)"), ["shop ", MARKUP])
        self.assertEqual(browser.value("[...document.querySelectorAll('.mark.inner')].map(it => it.classList[2])"), ["splits"])
        browser.value("""(map => map.dispatchEvent(new PointerEvent('pointermove', { bubbles: true, clientX: map.getBoundingClientRect().right - 2,
                         clientY: map.getBoundingClientRect().bottom - 2 })))(document.querySelector('.heat-map'))""")
        browser.shows(".readout", f"requests/s · now · 1 shard of shop from {re.escape(MARKUP)} to end")
        cli("shard", "merge", "16", address=cluster.addresses)
        browser.shows(".readout", "1 shard of shop from start to end")
        self.assertEqual(browser.value("document.querySelectorAll('.mark.inner.merges').length"), 1)
        self.assertEqual(browser.complaints(), [])

    # Regression: it named "node undefined".
    def test_the_heat_map_works_through_a_tunnel(self) -> None:
        peer, unreachable = (f"127.0.0.1:{port}" for port in free_ports(2))
        self.open(self.enterContext(Cluster(1, advertise=[(peer, unreachable)])).found().addresses)
        self.assertEqual(browser.shows("#heat .since", "when (.*) started")[1], "the responding node")

    def test_the_page_has_the_rights_of_its_user(self):
        cluster = self.enterContext(SecureCluster(1)).found()
        ada = str(cluster.pki.client("ada"))
        self.open(cluster.addresses, "--certs", str(cluster.pki.anonymous()))
        browser.shows("#verdict", "^Authentication failed$")
        self.open(cluster.addresses, "--certs", ada)
        browser.shows(".verdict", "^Permission denied .*ada.* operator")
        browser.shows("#nodes", "Permission denied: .*ada")
        browser.shows("#heat", "Permission denied: .*ada")
        browser.shows("#jobs", "Permission denied: .*ada")  # Regression: the panel hid the failure.
        self.assertEqual(browser.texts(".figures"), [])
        browser.photograph("refused")
        cli("--certs", str(cluster.root), "grant", "add", "ada", "operator", address=cluster.addresses)
        cluster.create("shop", 1, 1)
        cli("--certs", str(cluster.root), "outbox", "topics", "create", "shop", "mail", address=cluster.addresses)
        self.open(cluster.addresses, environment={"LIGHTCONE_CERTS": ada})
        browser.shows("#verdict", "^Healthy$")
        browser.shows("[data-topic=mail] .waiting", "^0$")
        browser.shows("[data-shard]:last-child .commit", r"\d")
        browser.shows("#hot", "No requests|Reads/s")
        browser.shows("#operations", "No operations in progress")
        self.assertEqual(browser.texts(".notice"), [])
        browser.click("[data-keyspace=shop] button")
        browser.shows("#keyspaces .detail", "Permission denied: .*ada")

    def test_the_browser_refuses_markup_and_other_origins_and_pause_stops_the_questions(self):
        elsewhere = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.open(self.enterContext(Cluster(1)).found().addresses, hurried=False)
        browser.shows("#verdict", "^Healthy$")
        browser.click("#pause")
        browser.shows("#updated", r"^Paused · updated ([2-9]|\d\d+) s ago")
        self.assert_kept_to_itself()
        age = int(browser.shows("#updated", r"(\d+) s ago")[1])
        wait(lambda: int(browser.shows("#updated", r"(\d+) s ago")[1]) >= age + 3, 60, "three more seconds of pause")
        # Regression: after 14 s, the banner said "No recent response".
        browser.value("(now => { Date.now = () => now() + 60000; })(Date.now)")
        browser.shows(".verdict", r"^Healthy Paused: this was the state \d\d+ (s|min) ago")
        self.assertEqual(browser.requests(), [])
        self.assertEqual(browser.value("(async () => { document.body.innerHTML = '<b>'; })().catch(error => error.name)"), "TypeError")
        self.assertEqual(browser.value("fetch(arguments[0], {mode: 'no-cors', signal: AbortSignal.timeout(10000)}).catch(error => error.name)",
                                       f"http://127.0.0.1:{elsewhere.getsockname()[1]}/"), "TypeError")
        self.assertRegex(" ".join(browser.complaints()), "connect-src")
        elsewhere.setblocking(False)
        self.assertRaises(BlockingIOError, elsewhere.accept)


class OneNodeTest(PageCase):
    cluster: Cluster

    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(1)).found()

    def lightcone(self, *words: str, **more: Any) -> str:
        return str(cli(*words, address=self.cluster.addresses, **more).stdout)

    # Regression: the page had a key parser of its own, which silently found the wrong shard.
    def test_every_key_is_found_as_it_is_printed(self) -> None:
        starts = ['["order",{"int":"1234567890123456789"}]', '["price",{"double":"1.5"}]', '["user",null]',
                  "\\x20a\\x20", "\\x5b1]", "a\\tm", "b&c=d+e", "k\u00a0", "\u3000z"]
        self.lightcone("keyspace", "create", "shop", "--tuples", *(f"--split-at={it}" for it in starts))
        self.open(self.cluster.addresses)
        browser.type("#find", "shop")
        browser.shows("#pager", "1–10 of 10")
        self.assertEqual(start_keys(), ["", *starts])
        for key, start in [*zip(starts, starts), ('["order", 1234567890123456788]', ""), ('["order", 1234567890123456789]', starts[0])]:
            browser.type("#find", f"shop {key}")
            wait(lambda: start_keys() == [start], 30, f"the shard of {key}")
        for text, message in (('shop ["order",', "Cannot read this key: "), ("shop a\\q", "Cannot read this key: "), ("shpo a", "Not found: .*shpo")):
            browser.type("#find", text)
            browser.shows("#shard-rows", rf"\A{message}(?!.*--literal)")
        self.assertEqual(browser.complaints(), [])

    # Regression: all ranges and labels were cut to their common prefix.
    def test_long_keys_and_names_stay_distinct_and_leave_room(self) -> None:
        name = "a-keyspace-with-a-name-as-long-as-the-rules-for-names-allow-it"
        days = [f"2026-10-{day}" for day in range(10, 15)]
        self.lightcone("keyspace", "create", name, *(f"--split-at=tenant/acme-corporation/orders/{day}/a-long-common-suffix" for day in days))
        self.cluster.create("other", 1, 1)
        self.open(self.cluster.addresses)

        def has_labels() -> bool:
            for keyspace in [name, "other"] * 20:
                put(self.cluster.nodes[0], keyspace, b"k", b"v")
            browser.click("#refresh")
            return bool(browser.value("document.querySelectorAll('.heat-keys tspan').length === 2"))
        wait(has_labels, 60, "the heat map")
        browser.type("#find", name)
        browser.shows("#pager", "1–6 of 6")
        labels = browser.value("[...document.querySelectorAll('.heat-keys text')].map(it => it.textContent)")
        for texts in labels[1:6], browser.texts("[data-shard] td:nth-child(3)")[1:], browser.texts("[data-shard] td:nth-child(4)")[:-1]:
            self.assertEqual([re.findall(r"2026-10-\d\d", text) for text in texts], [[day] for day in days])
        overflowing = "[...document.querySelectorAll(arguments[0])].filter(it => it.scrollWidth > it.clientWidth).length"
        self.assertEqual(browser.value(overflowing, ".key, #keyspaces .scroll, #shards .scroll"), 0)
        self.assertTrue(browser.value("(svg => svg.getBBox().width <= svg.clientWidth)(document.querySelector('.heat-keys'))"))
        browser.photograph("long-keys")
        browser.click("#heat-keyspace [value=other]")
        wait(lambda: browser.value("document.querySelector('.heat-keys')?.textContent") == "other ", 30, "the heat map of one keyspace")

    # Regression: after a pause, or in a tab that had been hidden, a verdict of any age passed for the current one.
    def test_an_old_verdict_is_not_shown_as_current(self) -> None:
        self.open(self.cluster.addresses)
        browser.shows("#verdict", "^Healthy$")
        browser.click("#pause")
        self.cluster.nodes[0].pause()
        browser.value("(now => { Date.now = () => now() + 3600000; })(Date.now)")
        verdict = browser.value("document.getElementById('pause').click() ?? document.querySelector('.verdict').textContent")
        self.assertRegex(verdict, r"The data below is at least \d+ min old")
        self.assertNotIn("Healthy", verdict)
        self.cluster.nodes[0].resume()
        browser.shows("#verdict", "^Healthy$")

    # Regression: the banner kept the last figure of a source that had stopped answering.
    def test_the_banner_drops_figures_that_it_cannot_refresh(self) -> None:
        self.open(self.cluster.addresses)
        browser.shows(".figures", "Requests/s 0 Operations 0 Outbox backlog 0")
        self.addCleanup(browser.driver.execute_cdp_cmd, "Network.setBlockedURLs", {"urls": []})
        browser.driver.execute_cdp_cmd("Network.setBlockedURLs", {"urls": [f"*/data/{name}" for name in ("hot", "operations", "outbox")]})
        browser.shows(".figures", "Requests/s – Operations – Outbox backlog –", 30)

    def test_keyspaces_are_created_filtered_and_expanded(self) -> None:
        self.open(self.cluster.addresses)
        browser.shows("#keyspaces", "No keyspaces yet")
        for number in range(14):
            self.cluster.create(f"shop{number}", 1, 1)
        browser.shows("#keyspaces .caveat", "^and 4 more$")
        browser.click("#keyspaces [data-expand]")
        wait(lambda: len(browser.texts("[data-keyspace]")) == 14, 30, "all keyspaces")
        browser.type("#keyspace-filter", "p12")
        browser.shows("[data-keyspace]", r"\Ashop12 [^\n]*\Z")

    def test_the_banner_shows_all_its_findings_on_request(self) -> None:
        self.cluster.create("shop", 1, 1)
        for number in range(12):
            bury(self.cluster.nodes[0].rpc, "shop", f"topic{number}", [b"k"])
        self.open(self.cluster.addresses)
        browser.shows(".verdict", r"topic0 has 1 dead letter.* and \d more$")
        browser.click(".verdict [data-expand]")
        wait(lambda: sum("dead letter" in it for it in browser.texts(".verdict li")) == 12, 30, "all findings")

    def test_a_search_for_collections_that_stops_early_says_so(self) -> None:
        self.cluster.create("shop", 1, 1)
        self.lightcone("doc", "put", "shop", "carts", "1", "{}")
        for first in range(0, 55000, 5000):
            puts = [{"put": {"key": b"\x02guest%d\0" % number}} for number in range(first, first + 5000)]
            self.cluster.nodes[0].data_service.Commit(pb.CommitRequest(keyspace="shop", mutations=puts), timeout=60)
        self.open(self.cluster.addresses)
        browser.shows("[data-keyspace=shop]", "shop")
        browser.click("[data-keyspace=shop] button")
        browser.shows("tr.detail", "(?s)carts.*stopped early")

    def test_a_keyspace_shows_its_collections_and_a_node_its_load(self) -> None:
        self.cluster.create("shop", 1, 1)
        self.lightcone("doc", "index", "create", "shop", "users", "by_email", "email:string", "--unique")
        self.lightcone("doc", "put", "shop", MARKUP, "1", "{}")
        self.open(self.cluster.addresses)
        browser.shows("[data-keyspace=shop]", "shop")
        browser.click("[data-keyspace=shop] button")
        browser.shows("[data-collection]", rf"\A{re.escape(MARKUP)} no indexes\nusers by_email email:string yes ready\Z")
        browser.photograph("collections")
        self.cluster.create("bench", 1, 1)
        with subprocess.Popen([LIGHTCONE, "--address", self.cluster.addresses, "bench", "--keys", "20", "--seconds", "600"],
                              stdout=subprocess.DEVNULL) as bench:
            try:
                browser.shows("[data-node='1'] .loop", r"^([5-9]|\d\d+) %$")
            finally:
                bench.kill()


def bury(address: str, keyspace: str, topic: str, keys: list[bytes]) -> None:
    """Creates a topic with a dead letter under each key."""
    with grpc.insecure_channel(address) as channel:
        rpc.AdminStub(channel).TopicCreate(pb.TopicCreateRequest(keyspace=keyspace, name=topic), timeout=30)
        mutations = [pb.Mutation(emit=pb.Effect(topic=topic, key=key)) for key in keys]
        rpc.DataStub(channel).Commit(pb.CommitRequest(keyspace=keyspace, mutations=mutations), timeout=30)
        refs = []
        for key in keys:
            shown = rpc.OutboxStub(channel).Show(pb.OutboxShowRequest(keyspace=keyspace, topic=topic, start=key, limit=1), timeout=30)
            refs.append(pb.EffectRef(topic=topic, key=key, position=shown.effects[0].position))
        rpc.OutboxStub(channel).Amend(pb.OutboxAmendRequest(keyspace=keyspace, amendment=pb.AMENDMENT_BURY, effects=refs), timeout=30)


class SeveralNodesTest(PageCase):
    # Regression: the heat map lacked the reads of transactions and of followers, and was empty after a restart of the first node.
    def test_the_heat_map_agrees_with_the_hot_spots_and_outlasts_a_restart(self) -> None:
        cluster = self.enterContext(Cluster(3)).found().create("in-txn", 1).create("stale", 1)
        self.open(cluster.addresses)

        def rates_after_load() -> dict[str, tuple[int, int]]:
            """Returns the hot spots' rate of each keyspace, and the heat map's for the last complete interval."""
            for node in cluster.nodes:
                reads = [{"get": {"keys": [b"%d" % number]}} for number in range(20)]
                steps = [{"begin": {"keyspace": "in-txn"}}, *reads, {"rollback": {}}]
                list(node.data_service.Transact((pb.TransactRequest(**it) for it in steps), timeout=30))
                for _ in range(20):
                    node.data_service.Read(pb.ReadRequest(keyspace="stale", keys=[b"k"], consistency=pb.CONSISTENCY_ANY), timeout=30)
            time.sleep(0.5)
            hot, heat = browser.value("import(arguments[0]).then(it => ['hot', 'heat'].map(name => it.feed(name).data))",
                                      self.console.url + "feed.js")
            spots = {it["keyspace"]: it["reads_per_second"] for it in (hot or {}).get("shards", [])}
            return {it["keyspace"]: (spots.get(it["keyspace"], 0), it["rates"][-2]) for it in (heat or {}).get("ranges", []) if len(it["rates"]) > 1}

        def agree() -> bool:
            rates = rates_after_load()
            return len(rates) == 2 and all(0 < 0.75 * hot < heat < 1.33 * hot for hot, heat in rates.values())
        wait(agree, 120, "the same rates")
        first = next(number for number, node in cluster.node_ids().items() if node is cluster.nodes[0])
        cluster.nodes[0].kill()
        cluster.nodes[0].start()
        cluster.wait_until_whole()
        browser.open(self.console.url, hurried=True)
        browser.shows("#heat", rf"0 [1-9][\d ]* requests/s.* begins ([2-9]\d s|\d\d\d s|\d+ min) ago, when node (?!{first})\d started")

    # Regression: links used the position in key order, although leaderless shards come first.
    def test_a_link_opens_its_shard_while_others_are_leaderless(self) -> None:
        cluster = self.enterContext(Cluster(3)).found().create("healthy", 12, 3).create("shop", 36, 1)
        cli("cluster", "settings", "balance=off", address=cluster.addresses)
        bury(cluster.nodes[0].rpc, "shop", "mail", [bytes([number]) for number in range(1, 256, 16)])
        self.open(cluster.nodes[0].rpc)
        browser.shows(".verdict", "shop mail has 16 dead letters")
        cluster.nodes[2].kill()
        browser.shows("[data-shard] .leader", r"\A(none\s*){10}\Z")
        browser.shows("#slow", "no reachable leader")
        shard = browser.texts("#slow [data-find]")[0]
        browser.click(f"#slow [data-find='{shard}']")
        browser.shows(".detail", f"^Shard {shard} ")
        browser.value("""(map => map.dispatchEvent(new MouseEvent('click', { clientX: map.getBoundingClientRect().left + 30,
                         clientY: map.getBoundingClientRect().top + 5 })))(document.getElementById('map'))""")
        browser.shows(".detail", f"^Shard {cluster.shards('healthy', cluster.nodes[0])[0].id} ")
        # Regression: without a count, the banner dropped the dead letters.
        browser.shows("[data-topic=mail]", "not counted")
        browser.shows(".verdict", "dead letters")

    # Regression: it showed a total outage, and blamed the two healthy nodes.
    def test_an_isolated_node_is_passed_over_or_says_so(self) -> None:
        addresses, run = development_cluster(self)
        run("keyspace", "create", "shop")
        run("dev", "partition", "1")
        self.open(addresses[0])
        verdict = browser.shows(".verdict", "^This node is isolated .*ask another node with --address.*")[0]
        self.assertNotRegex(verdict, "unsafe|Node [23] is unreachable|is down")
        browser.photograph("isolated")
        self.console.stop()
        self.open(",".join(addresses))
        browser.shows(".verdict", "^Needs attention Node 1 is unreachable")
        browser.shows("#updated", "from node [23]")
        browser.shows(".figures", "Live nodes 2 of 3")

    # Regression: counting took 4.3 s, and every distant shard was listed as slow.
    def test_distance_is_no_problem(self) -> None:
        addresses, run = development_cluster(self, "--regions", "us-east,eu-west,ap-south", "--distance")
        run("keyspace", "create", "orders", "--shards", "48")
        bury(addresses[0], "orders", "mail", [b"\x01", b"\xf0"])
        self.open(",".join(addresses))
        browser.shows("[data-topic=mail]", r"^orders mail 0 – \d+ B 2 ")
        browser.shows(".verdict", "orders mail has 2 dead letters")

        def is_ranked_but_not_listed() -> bool:
            run("kv", "put", "orders", "k", "v")
            ranked = browser.value("import(arguments[0]).then(it => it.feed('worst').data?.shards.length)", self.console.url + "feed.js")
            return bool(ranked) and "No slow" in browser.texts("#slow")[0]
        wait(is_ranked_but_not_listed, 90, "a distant commit that is no problem")
