# SPDX-License-Identifier: Apache-2.0
"""`backup follow` as a job: --keep, standbys, and what it reports to a runner."""
import pathlib
import shutil
import signal
import tempfile

from backup_catalog_test import SHIM, CatalogCase, Follower
from cluster import Cluster, cli, put, wait

DAY = 86400 * 1000000 << 12


class KeepCase(CatalogCase):
    def bases(self, name):
        return sorted(it.parent for it in self.saved.glob(f"{name}-*/MANIFEST"))

    def verified(self, name):
        return sorted(it.parent for it in self.saved.glob(f"{name}-*/VERIFIED"))

    def take_two_bases(self, name):
        """Returns two backups of a follower. The second is not verified."""
        follower = Follower(self, name, "--keep", "12s")
        wait(lambda: len(self.bases(name)) == 2, 60, "the second base")
        follower.stop()
        first, second = self.bases(name)
        (second / "VERIFIED").unlink(missing_ok=True)
        return first, second

    def damage(self, base):
        rows, = base.glob("*.rows")
        rows.write_bytes(rows.read_bytes()[:-1] + b"?")


class KeepTest(KeepCase):
    def test_a_running_follower_starts_chains_and_prunes_only_its_keyspace(self):
        self.create("a", "other")
        for _ in range(3):
            self.cli("backup", "create", "other", "--to", self.saved)
        follower = Follower(self, "a", "--keep", "6s").saves("a")
        first = self.bases("a")[0]
        times = []
        wait(lambda: times.append(self.write("a", str(len(times)))) or not first.exists(), 60, "the removal of the first base")
        follower.saves("a", times[-1]).stop()
        self.assertEqual(len(self.bases("other")), 3)
        self.assertNotIn("retrying", follower.err.read_text())
        start = min(int(it["timestamp"]) for it in self.ask("backup", "list", self.saved)["backups"] if it["keyspace"] == "a")
        kept = [number for number, time in enumerate(times) if time >= start]
        for number in kept[0], kept[len(kept) // 2], kept[-1]:
            self.assertEqual(self.restore("a", times[number])[0], str(number))

    def test_months_are_not_taken_for_minutes(self):
        self.create("a")
        for age in "1m", "84m", "1.5m", "6m15d":
            self.cli("backup", "prune", self.saved, "--older-than", age, code=2)
            self.cli("backup", "follow", "a", "--to", self.saved, "--keep", age, code=2)
        self.assertIn("months or minutes", self.cli("backup", "prune", self.saved, "--older-than", "6m", code=2).stderr)
        for age in "1h30m", "1m30s", "500ms", "180d":
            self.cli("backup", "prune", self.saved, "--older-than", age)

    def test_manual_backups_stay_but_do_not_hold_back_the_log(self):
        self.create("a", "gone")
        self.cli("backup", "create", "--all", "--to", self.saved)
        Follower(self, "--all").saves("a", self.write("a", "logged")).saves("gone").stop()
        self.cli("backup", "create", "a", "--to", self.saved, "--since", "last")
        kept = self.backups()
        erased, = set(self.bases("gone")) - {self.saved / it for it in kept[:2]}
        segment = min(self.saved.glob("log-*/*.log"))
        follower = Follower(self, "--all", "--keep", "4s").saves("gone")
        self.delete("gone")
        follower.says("keyspace gone was deleted")
        self.erase("gone")
        wait(lambda: {it.name for it in self.bases("a")} - set(kept), 60, "the next base")
        own = min(it for it in self.bases("a") if it.name not in kept)
        wait(lambda: not any(it.exists() for it in (own, segment, erased)) and len(list(self.saved.glob("log-*"))) == 1, 60, "the pruning")
        follower.stop()
        self.assertEqual(set(kept) - set(self.backups()), {erased.name})
        self.assertEqual(len(list(self.saved.glob("cluster.*/CLUSTER"))), 1)
        self.cli("backup", "verify", self.saved)

    def damage_log(self, name, size):
        """Returns the follower once it has begun the next backup, which takes a second per 1,000 bytes, and the time of the damage."""
        follower = Follower(self, name, "--check-interval", "1s", "--rate", "1000").saves(name)
        put(self.node, name, b"large", bytes(size))
        for value in "123":
            follower.saves(name, self.write(name, value))
        segment = min(self.saved.glob("log-*/*.log"))
        segment.write_bytes(segment.read_bytes()[:-1])
        follower.says("starting a new chain: the log is unreadable")
        return follower, int(segment.name[:16], 16)

    def statuses(self):
        return [(it["kind"], int(it.get("saved_until", 0))) for it in self.ask("backup", "status")["backups"]]

    def test_damage_in_the_log_counts_as_lag_until_a_new_chain_exists(self):
        self.create("a")
        follower, damaged = self.damage_log("a", 4000)
        wait(lambda: self.statuses() == [("continuous", damaged)], 60, "the lag")
        later = self.write("a", "later")
        follower.saves("a", later).stop()
        self.assertGreaterEqual(self.statuses()[0][1], later)
        self.assertEqual((len(self.backups()), self.restore("a", "latest")[0]), (2, "later"))

    # Regression: the new keyspace inherited the alert as an overdue schedule, which no follower ends.
    def test_the_alert_for_damage_ends_after_a_swap(self):
        self.create("a", "v2")
        follower, damaged = self.damage_log("a", 1000000)
        wait(lambda: self.statuses()[0][1] == damaged, 60, "the alert")
        follower.process.kill()
        self.rename("v2", "a", "--replace")
        written = self.write("a", "new")
        Follower(self, "a").saves("a", written).stop()
        self.assertEqual([(kind, saved >= written) for kind, saved in self.statuses()], [("continuous", True)])

    def test_a_damaged_manual_backup_stays(self):
        self.create("a")
        Follower(self, "a").saves("a").stop()
        self.cli("backup", "create", "a", "--to", self.saved)
        damaged = self.saved / self.backups()[1]
        self.damage(damaged)
        Follower(self, "a").saves("a", self.write("a", "after")).stop()
        follower = Follower(self, "a", "--keep", "1h")
        wait(lambda: len(self.backups()) == 3, 60, "a replacement")
        follower.saves("a", self.write("a", "later")).stop()
        self.assertEqual((damaged.exists(), self.restore("a", "latest")[0]), (True, "later"))

    def test_a_damaged_base_is_replaced_without_a_gap(self):
        self.create("a")
        first, damaged = self.take_two_bases("a")
        self.damage(damaged)
        at = self.write("a", "after")
        Follower(self, "a").saves("a", at).stop()
        follower = Follower(self, "a", "--keep", "1h")
        follower.says("replacing a damaged backup")
        wait(lambda: set(self.verified("a")) - {first}, 60, "a verified replacement")
        follower.saves("a", self.write("a", "later")).stop()
        self.assertEqual((first.exists(), damaged.exists(), self.restore("a", at)[0]), (True, False, "after"))
        self.cli("backup", "verify", self.saved)

    def test_a_failure_to_prune_is_reported_and_the_log_continues(self):
        self.create("a")
        self.cli("backup", "create", "a", "--to", self.saved)
        unreadable, = self.bases("a")
        (unreadable / "MANIFEST").write_text("{")
        follower = Follower(self, "--all", "--keep", "1h", "--quiet")
        follower.says(f"cannot prune: backup {unreadable.name}")
        follower.saves("a", self.write("a", "later")).stop()

    def test_incremental_backups_do_not_stop_the_pruning(self):
        self.create("a")
        follower = Follower(self, "a", "--keep", "4s").saves("a")
        follower.saves("a", self.write("a", "logged"))
        segment = min(self.saved.glob("log-*/*.log"))
        wait(lambda: (self.attempt_increment(), not segment.exists())[1], 60, "the removal of the first segment")
        follower.stop()

    def test_the_last_parent_is_never_in_an_older_chain(self):
        self.create("a")
        for since in None, None, 0, "last":
            self.cli("backup", "create", "a", "--to", self.saved, *(() if since is None else ("--since", since or self.backups()[0])))
        _, full, _, last = self.ask("backup", "list", self.saved)["backups"]
        self.assertEqual(last["parent"], full["id"])

    def attempt_increment(self):
        cli("backup", "create", "a", "--to", self.saved, "--since", "last", address=self.node.rpc, check=False)  # its parent may be pruned

    def test_an_unreadable_segment_does_not_stop_the_pruning(self):
        self.create("a")
        Follower(self, "a").saves("a").saves("a", self.write("a", "1")).saves("a", self.write("a", "2")).stop()
        first, segment = self.bases("a")[0], min(self.saved.glob("log-*/*.log"))
        segment.unlink()
        segment.mkdir()
        follower = Follower(self, "a", "--keep", "4s")
        wait(lambda: not first.exists(), 60, "the removal of the first base")
        follower.stop()

    def test_a_refused_follower_prunes_nothing(self):
        self.create("a")
        follower = Follower(self, "--all", "--keep", "30d", "--check-interval", "1s").saves("a")
        for count in range(1, 4):
            wait(lambda: len(self.verified("a")) == count, 60, "a verified backup")
            self.cli("backup", "create", "a", "--to", self.saved)
        self.assertEqual(Follower(self, "a", "--keep", "1s").process.wait(60), 1)
        self.assertEqual(len(self.bases("a")), 4)
        follower.stop()

    def test_an_interrupted_base_is_resumed(self):
        self.create("a")
        put(self.node, "a", b"large", bytes(100000))
        Follower(self, "a").saves("a").stop()
        follower = Follower(self, "a", "--keep", "8s", "--rate", "100")
        wait(lambda: list(self.saved.glob("a-*/progress")), 60, "the next base")
        unfinished, = (it.parent for it in self.saved.glob("a-*/progress"))
        follower.saves("a", self.write("a", "during the backup")).stop()
        follower = Follower(self, "a", "--keep", "8s")
        wait((unfinished / "VERIFIED").exists, 60, "the resumed base")
        follower.stop()


class QuarterTest(KeepCase):
    """The node's clock starts 100 days in the past, and jumps forward."""

    def setUp(self):
        self.cluster = Cluster(1)
        self.node, = self.cluster.nodes
        self.set_clock(0)
        self.enterContext(self.cluster).found()
        self.saved = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def set_clock(self, day):
        self.node.environment = {"LD_PRELOAD": SHIM, "CLOCK_SHIM_OFFSET_S": str((day - 100) * 86400)}

    def advance_to(self, day):
        self.node.stop()
        self.set_clock(day)
        self.node.start()
        self.cluster.wait_until_whole()

    def test_a_damaged_base_lets_no_older_one_be_pruned(self):
        self.create("a")
        sound, damaged = self.take_two_bases("a")
        self.damage(damaged)
        self.advance_to(1)
        follower = Follower(self, "a", "--keep", "1h")
        wait(lambda: set(self.verified("a")) - {sound}, 60, "a verified replacement")
        follower.stop()
        self.assertTrue(sound.exists())
        self.advance_to(2)
        Follower(self, "a", "--keep", "1h")
        wait(lambda: not sound.exists() and not damaged.exists(), 60, "the removal of both")

    def test_storage_levels_off_over_90_days(self):
        """The job runs once every four days, so every second run must start a chain."""
        self.create("shop", "drill", "lightcone-jobs")
        times, files, started = {}, {}, set()
        for day in range(0, 93, 4):
            self.advance_to(day)
            times[day] = self.write("shop", f"day {day}")
            self.cli("grant", "add", f"user{day}", "operator")
            follower = Follower(self, "--all", "--keep", "30d").saves("shop", times[day])
            if day == 4:
                self.delete("drill")
                follower.says("keyspace drill was deleted")
                self.erase("drill")
            expected = sum(day - base < 38 for base in range(0, day + 1, 8))
            wait(lambda: len(started.union(self.verified("shop"))) == day // 8 + 1 and len(self.bases("shop")) == expected, 60, f"day {day}")
            started.update(self.verified("shop"))
            follower.stop()
            self.assertNotIn("new chain", follower.err.read_text())
            files[day] = sum(it.is_file() for it in self.saved.rglob("*"))
        self.assertLess(max(files[day] for day in range(72, 93, 4)), 1.3 * max(files[day] for day in range(44, 65, 4)), files)
        self.assertEqual([it.name.split("-")[0].split(".")[0] for it in sorted(self.saved.iterdir())], ["catalog", "follow", "log"] + ["shop"] * 5)
        self.assertLessEqual(len(list(self.saved.glob("catalog.*/access-*"))), 11)
        self.assertIn("at or before that time", self.refusal("shop", times[52]))
        for day in range(60, 93, 4):
            self.assertEqual(self.restore("shop", times[day])[0], f"day {day}")
            self.assertEqual(self.restore("shop", times[day] - DAY)[0], f"day {day - 4}")
        self.node.kill()
        shutil.rmtree(self.node.data)
        self.node.start()
        self.cluster.found()
        self.cli("backup", "restore", self.saved, "--all", "--until", times[68])
        self.assertEqual(self.cli("kv", "get", "shop", "k").stdout.strip(), "day 68")
        self.assertIn("user92", self.cli("grant", "list").stdout)


class JobTest(KeepCase):
    def run_as_job(self, fence, *words):
        """Returns the follower, and a function for the values that it has reported."""
        pipe = self.enterContext(tempfile.NamedTemporaryFile())
        follower = Follower(self, "--all", *words, environment={"LIGHTCONE_JOB_FD": str(pipe.fileno()), "LIGHTCONE_FENCE": str(fence)},
                            pass_fds=[pipe.fileno()])

        def reports(kind):
            with open(pipe.name) as lines:
                return [line.split()[-1] for line in lines if line.startswith(kind) and line.endswith("\n")]
        return follower, reports

    def test_the_next_owner_does_not_wait_for_a_frozen_one(self):
        first, reports = self.run_as_job(1)
        wait(lambda: reports("position"), 60, "a position without keyspaces")
        self.create("lightcone-jobs", "a")
        at = self.write("a", "first")
        wait(lambda: int(reports("position")[-1]) >= at and reports("pin"), 60, "the position")
        self.assertEqual([int(it) for it in reports("pin")], [int(it["id"], 16) for it in self.ask("pin", "list", "a")["pins"]])
        first.saves("a", at).process.send_signal(signal.SIGSTOP)
        at = self.write("a", "second")
        second = self.run_as_job(2)[0].saves("a", at)
        first.process.send_signal(signal.SIGCONT)
        first.process.terminate()
        first.process.wait(90)
        second.saves("a", self.write("a", "last")).stop()
        self.assertEqual((len(self.backups()), self.restore("a", at)[0], self.restore("a", "latest")[0]), (1, "second", "last"))

    # Regression: it waited for the lock of the unfinished backup.
    def test_the_next_owner_replaces_a_frozen_first_backup(self):
        self.create("a")
        self.write("a", "x" * 1000)
        first = self.run_as_job(1, "--rate", "1")[0]
        wait(lambda: list(self.saved.glob("a-*/progress")), 60, "the start of the backup")
        first.process.send_signal(signal.SIGSTOP)
        second = self.run_as_job(2)[0].saves("a")
        second.saves("a", self.write("a", "last")).stop()
        self.assertEqual(self.restore("a", "latest")[0], "last")

    # Regression: they split the locks of the logs, and both exited.
    def test_a_standby_waits_and_takes_over(self):
        self.create(*"abcd")
        followers = [Follower(self, "--all") for _ in range(2)]
        wait(lambda: any("waiting to take over" in it.err.read_text() for it in followers), 60, "a standby")
        active, standby = sorted(followers, key=lambda it: "waiting to take over" in it.err.read_text())
        third = Follower(self, "--all")
        third.says("waiting to take over")
        third.stop()
        for name in "abcd":
            active.saves(name)
        self.assertEqual(standby.out.read_text(), "")
        active.process.kill()
        for name in "abcd":
            standby.saves(name, self.write(name, "later"))
        standby.stop()
        self.assertEqual(len(self.backups()), 4)

    def test_an_unusable_destination_is_the_last_line(self):
        self.create("a")
        (self.saved / "file").touch()
        for scope in "--all", "a":
            for path in self.saved / "file", self.saved / "file" / "below":
                error = self.cli("backup", "follow", scope, "--to", path, code=1).stderr
                self.assertRegex(error.splitlines()[-1], "cannot use the destination .*: Not a directory")

    # Regression: it also released the pin of the running follower, which left a gap in its log.
    def test_stop_skips_a_running_follower(self):
        self.create("a")
        Follower(self, "a").saves("a").stop()
        self.saved /= "new"
        follower = Follower(self, "a").saves("a")
        at = self.write("a", "before")
        self.assertEqual(len(self.ask("backup", "stop", "a", code=4)["stopped"]), 1)
        follower.saves("a", self.write("a", "after")).process.kill()
        self.assertEqual((len(self.backups()), self.restore("a", at)[0]), (1, "before"))
        killed, = self.ask("backup", "status", "a")["backups"]
        self.cli("backup", "stop", "a", killed["id"])
        self.assertEqual(self.ask("pin", "list", "a")["pins"], [])

    # Regression: they did not renew their pins, so they looked dead.
    def test_stop_skips_followers_that_take_or_await_their_first_backup(self):
        self.create("a", "b")
        for name in "ab":
            self.write(name, "x" * 1000)
        Follower(self, "--all", "--rate", "1")
        wait(lambda: list(self.saved.glob("?-*/progress")), 60, "the start of a backup")
        for name in "ab":
            wait(lambda name=name: any("pinned_until" in it for it in self.ask("backup", "status", name)["backups"]), 60, "the pin")
            stopped = cli("backup", "stop", name, address=self.node.rpc, check=False, timeout=180)
            self.assertEqual(stopped.returncode, 4, stopped.stderr)
            self.assertNotEqual(self.ask("pin", "list", name)["pins"], [])

    # Regression: it took a follower that had just been killed for a running one.
    def test_stop_releases_a_killed_follower(self):
        self.create("a")
        Follower(self, "a").saves("a", self.write("a", "first")).process.kill()
        stopped = cli("backup", "stop", "a", address=self.node.rpc, timeout=180)
        self.assertIn("continuous", stopped.stdout)
        self.assertRegex(stopped.stderr, "whether a follower of a is running.*skip the wait.*backup stop a [0-9a-f]{16}")
        self.assertEqual(self.ask("pin", "list", "a")["pins"], [])
