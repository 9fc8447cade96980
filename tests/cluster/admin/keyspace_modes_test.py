# SPDX-License-Identifier: Apache-2.0
"""Creating, backing up and restoring strict keyspaces and record keyspaces."""
import json
import re
import select
import subprocess
import tempfile
import unittest
from typing import Any

import grpc

from cluster import LIGHTCONE, Cluster, cli, put
from command_case import NUMBERS, CommandCase
from grpc_proxy import Breakpoint
from secure import SecureCluster
from stubs import pb

RESERVED = b"\xff\xffz"
LARGEST = b"x" * (3 << 19)


def record(value: bytes, lease: int = 0) -> bytes:
    """Its create revision is 5, and its version 3."""
    return bytes([5, 3, lease]) + value


class ModeCase(CommandCase):
    def renew(self, mode: str = "--etcd") -> None:
        self.keyspace = f"space{next(NUMBERS)}"
        self.command(f"keyspace create KS --split-at m {mode}")

    def words(self, line: str) -> list[str]:
        return line.replace("KS", self.keyspace).replace("DIR", str(self.folder)).split()

    def command(self, line: str, **more: Any) -> Any:
        return cli(*self.words(line), address=self.node.rpc, timeout=180, **more)

    def start(self, line: str, address: str) -> Any:
        process = self.enterContext(subprocess.Popen([LIGHTCONE, "--address", address, *self.words(line)], stdout=subprocess.PIPE,
                                                     stderr=subprocess.DEVNULL))
        self.addCleanup(process.kill)
        return process

    def ask(self, line: str) -> Any:
        return json.loads(self.command(f"--format json {line}").stdout)

    def refused(self, line: str, text: str) -> None:
        done = self.command(line, check=False)
        self.assertNotEqual(done.returncode, 0, line)
        self.assertIn(text, done.stderr)

    def mode(self, name: str) -> list[str]:
        shown = self.ask(f"keyspace show {name}")
        return [flag for flag in ("strict", "etcd") if shown.get(flag)]

    def write(self, records: dict[bytes, bytes]) -> int:
        mutations = [pb.Mutation(assign=pb.Assign(key=key, type=pb.MERGE_TYPE_RECORD, value=value)) for key, value in records.items()]
        return self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=mutations, raw=True), timeout=60).timestamp

    def records(self, suffix: str = "") -> dict[bytes, bytes]:
        """Leaves out the mod revision, which only a restored record stores: a zero and a varint."""
        pages = self.node.data_service.Scan(pb.ScanRequest(keyspace=self.keyspace + suffix, raw=True), timeout=60)
        return {row.key: re.sub(rb"\A\0[\x80-\xff]+[\0-\x7f]", b"", row.value) for page in pages for row in page.rows}


class RecordTest(ModeCase):
    def test_the_mode_is_shown_and_kept(self) -> None:
        self.assertIn("mode       etcd", self.command("keyspace show KS").stdout)
        self.assertRegex(self.command("keyspace list").stdout, rf"{self.keyspace} .* etcd")
        self.refused("keyspace create other --etcd --ttl 1m", "lease")
        self.refused("keyspace alter KS --ttl 1m", "lease")
        self.command("keyspace create KS-plain")
        self.refused("keyspace alter KS-plain --name KS --replace", "delete it first")

    def test_backups_keep_records_and_reserved_keys(self) -> None:
        first = {b"a": record(b"", 7), b"large": record(LARGEST), b"z": record(b"z"), RESERVED: record(b"1")}
        later = {b"z": record(b"z", 8), RESERVED: record(b"2")}
        at = self.write(first)
        self.command("backup create KS --to DIR")
        self.write(later)
        self.command("backup create KS --to DIR --since last")
        self.command("backup verify DIR --live")
        self.command("backup restore DIR --into KS-copy")
        self.assertEqual(self.mode("KS-copy"), ["strict", "etcd"])
        self.assertTrue(self.records("-copy") == first | later)
        self.command(f"backup restore KS --from live --at {at} --into KS --replace --swap")
        self.assertTrue(self.records() == first)

    def test_an_in_place_restore_leaves_leases_alone(self) -> None:
        at = self.write({b"a": record(b"old"), b"had": record(b"old", 7), b"has": record(b"old"), RESERVED: record(b"old")})
        kept = {b"had": record(b"new"), b"has": record(b"new", 8), b"new": record(b"new", 8), RESERVED: record(b"new"),
                RESERVED + b"2": record(b"new")}
        self.write(kept | {b"z": record(b"new")})
        self.command("kv put KS a new")
        before = self.records()
        report = self.ask(f"backup restore KS --from live --at {at} --into KS --replace")
        self.assertEqual(self.records(), kept | {b"a": record(b"old")})
        self.assertEqual(report["leased_keys"], 3)
        self.command("keyspace restore KS --name KS-before")
        self.assertEqual(self.records("-before"), before)

    def test_bulk_commands_see_only_the_values(self) -> None:
        self.write({b"a": record(b"a", 7), b"large": record(LARGEST), RESERVED: record(b"")})
        self.refused("kv export KS", "key 'a' has a lease")
        self.command("kv export KS --start b")
        exported = self.command("kv export KS --lossy")
        self.assertIn("leases", exported.stderr)
        self.assertTrue(self.command("kv export KS --rescue").stdout == exported.stdout)
        self.command("kv delete KS --all")
        self.assertEqual(list(self.records()), [RESERVED])
        for _ in "first run", "rerun":
            self.command("kv import KS -", stdin=exported.stdout)
        self.command("kv put KS z --value-file -", stdin=LARGEST.decode())
        self.assertTrue(self.rows() == {b"a": b"a", b"large": LARGEST, b"z": LARGEST})


class ConversionTest(ModeCase):
    def test_a_restore_makes_a_keyspace_strict_for_good(self) -> None:
        records = self.keyspace
        self.renew("--no-strict")
        self.command("kv put KS a old --ttl 1h")
        self.command("backup create KS --to DIR")
        self.refused(f"backup restore DIR --into {records} --replace --swap", "kv import")
        self.refused("backup restore DIR --into KS --replace --strict", "--swap")
        self.command("backup restore DIR --into KS-copy --strict")
        self.assertEqual(self.mode("KS-copy"), ["strict"])
        for options in ("--swap --strict", "", "--swap", ""):
            self.command("kv put KS z new")
            self.command(f"backup restore DIR --into KS --replace {options}")
            changes = self.node.data_service.Watch(pb.WatchRequest(keyspace=self.keyspace), timeout=60)
            floor = next(changes).resolved
            changes.cancel()
            self.assertEqual(self.command(f"kv scan KS --keys-only --at {floor}").stdout.split(), ["a"])
            self.assertEqual((self.mode("KS"), self.rows()), (["strict"], {b"a": b"old"}))

    def test_an_ordinary_staging_keyspace_cannot_fence_a_strict_one(self) -> None:
        staging = self.ask("keyspace create restoring-KS-00000000 --no-strict")["keyspace"]["id"]
        request = pb.KeyspaceFenceRequest(keyspace_id=self.ask("keyspace show KS")["id"], action=pb.FENCE_ACTION_FENCE, restore=staging)
        with self.assertRaisesRegex(grpc.RpcError, "too old to restore this keyspace"):
            self.node.admin.KeyspaceFence(request, timeout=60)

    def test_the_change_log_keeps_records(self) -> None:
        follower = self.start("--format json backup follow KS --to DIR --interval 1s", self.node.rpc)
        self.assertTrue(select.select([follower.stdout], [], [], 120)[0], "the follower saved nothing")
        self.write({b"a": record(LARGEST, 7), RESERVED: record(b"1")})
        self.command("kv put KS z native")
        follower.terminate()
        self.assertEqual(follower.wait(120), 0)
        self.command("backup restore DIR --until latest --into KS-copy")
        self.assertTrue(self.records("-copy") == self.records())


class InterruptionTest(ModeCase):
    def test_a_fenced_restore_is_aborted_or_resumed(self) -> None:
        def decides(method: str, message: bytes) -> bool:
            return method == "KeyspaceFence" and pb.KeyspaceFenceRequest.FromString(message).action == pb.FENCE_ACTION_DECIDE

        at = self.write({b"a": record(b"old")})
        self.write({b"a": record(b"new"), b"z": record(b"", 7)})
        for option, value in (("--abort", b"new"), ("--resume", b"old")):
            with Breakpoint(self.node.rpc, decides) as proxy:
                process = self.start(f"backup restore KS --from live --at {at} --into KS --replace", proxy.address)
                self.assertTrue(proxy.reached.wait(120))
                process.kill()
                process.wait()
            self.command(f"backup restore --into KS {option}")
            self.assertEqual(self.records(), {b"a": record(value), b"z": record(b"", 7)})
            self.assertNotIn("restoring-", self.command("keyspace list").stdout)


class ClusterTest(unittest.TestCase):
    def test_a_cluster_backup_keeps_modes_and_grants(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        old, new = (self.enterContext(SecureCluster(1)).found() for _ in range(2))

        def run(cluster: Any, line: str, user: str = "root", check: bool = True) -> Any:
            return cli("--certs", str(cluster.pki.client(user)), *line.split(), address=cluster.addresses, timeout=180, check=check)

        for mode in ("etcd", "strict"):
            old.create(mode, 1, 1, **{mode: True})
            put(old.nodes[0], mode, b"a", b"kept")
        run(old, "grant add app reader etcd")
        run(old, f"backup create --all --to {folder}")
        for options in ("", "--replace", "--replace --swap"):
            run(new, f"backup restore {folder} --all {options}")
            self.assertRegex(run(new, "keyspace list").stdout, r"strict +1 +strict +none\n.* etcd +1 +etcd +compaction manual\n")
            self.assertIn("kept", run(new, "kv get etcd a", "app").stdout)
            self.assertNotEqual(run(new, "kv get strict a", "app", check=False).returncode, 0)

    def test_regions(self) -> None:
        cluster = self.enterContext(Cluster(3)).found()
        folder = self.enterContext(tempfile.TemporaryDirectory())

        def run(line: str, check: bool = True) -> Any:
            return cli(*line.split(), address=cluster.addresses, timeout=180, check=check)

        self.assertEqual(run("keyspace create a").stderr, "")
        self.assertIn("cannot be strict", run("keyspace create c --strict --everywhere", check=False).stderr)
        run("keyspace create c --everywhere")
        run("kv put c@region2 key kept")
        run(f"backup create c --to {folder}")
        self.assertIn("cannot be active-active", run(f"backup restore {folder} --into c --replace --strict", check=False).stderr)
        run(f"backup restore {folder} --into d --strict")
        self.assertIn("mode       strict", run("keyspace show d").stdout)
        self.assertIn("kept", run("kv get d key").stdout)


if __name__ == "__main__":
    unittest.main()
