# SPDX-License-Identifier: Apache-2.0
"""The data in timeline pages, checked without a browser."""
import collections
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest
from typing import Iterator

from timelines import RENDER, SIM, Json, data_of, failing_run, hostile, render, simulate

RAFT_NAMES = {"prevote": "PreVote", "vote": "RequestVote", "append": "AppendEntries", "timeout_now": "TimeoutNow"}


def messages(data: Json) -> Iterator[Json]:
    for name, table in data["messages"]["types"].items():
        for row in table["rows"]:
            yield dict(zip(["sent", "took", "from", "to", "outcome", *table["fields"]], row, strict=True), name=name, kind=table["kind"])


def items(data: Json, kind: str) -> list[Json]:
    return [it for it in data["items"] if it["kind"] == kind]


class WriterTest(unittest.TestCase):
    def test_hostile_text_stays_inside_the_data_block(self) -> None:
        page = render(hostile())
        self.assertEqual(data_of(page), hostile())
        self.assertEqual(page.partition('id="data">')[2].count("<"), 1)

    def test_errors_are_returned(self) -> None:
        for text, status in (("{}", "IO\n"), ("[]", "INVALID_ARGUMENT\n")):
            with open("/dev/full", "wb") as full:
                done = subprocess.run([RENDER], input=text, stdout=full, stderr=subprocess.PIPE, text=True, check=False)
            self.assertEqual((done.returncode, done.stderr), (1, status))


class SimulatorTest(unittest.TestCase):
    def setUp(self) -> None:
        self.page = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "run.html")

    def record(self, *options: object, code: int = 0) -> Json:
        done = simulate("--once", "--html", self.page, *options)
        self.assertEqual(done.returncode, code, done.stdout[-500:] + done.stderr)
        self.output = done.stdout
        return data_of(self.page.read_text("utf-8"))

    def traced(self, pattern: str) -> list[tuple]:
        """Returns the time, the node and the pattern's groups for each matching event."""
        found = re.findall(rf"^ *(\d+\.\d+) +\S+ +n(\d+) {pattern}", self.output, re.M)
        self.assertTrue(found, pattern)
        return [(int(time.replace(".", "")), *(int(it) if it.isdigit() else it for it in rest)) for time, *rest in found]

    def assert_same_events(self, shown: list[tuple], traced: list[tuple]) -> None:
        """The trace rounds times in floating point, so they can differ by a microsecond."""
        for a, b in zip(*(sorted(events, key=lambda it: (it[1:], it[0])) for events in (shown, traced)), strict=True):
            self.assertEqual(a[1:], b[1:])
            self.assertAlmostEqual(a[0], b[0], delta=1)

    def test_recording_does_not_change_the_run(self) -> None:
        # Regression: sampling roles with replica_frontiers read the node's clock, which keeps state.
        for seed in (1, 17):
            [expected] = re.findall(r"hash \w{16}", simulate("--seed", seed, "--once", "--verbose").stdout)
            self.assertIn(expected, self.record("--seed", seed)["summary"])

    def test_the_page_agrees_with_the_trace(self) -> None:
        for seed in range(3, 20):  # any change of the product changes what a seed does
            data = self.record("--plan", "current", "--seed", seed, "--faults", "crash,isolate,drop,duplicate", "--fault-ms", 4000, "--trace")
            is_complete = not any(it.startswith("Omitted") for it in data["notes"])
            if is_complete and {0, 2, 3, 4} <= {it["outcome"] for it in messages(data)}:
                break
        delivered = [it for it in messages(data) if it["outcome"] == 0]
        self.assert_same_events([(it["sent"] + it["took"], it["to"], it["from"]) for it in delivered], self.traced(r"deliver +\w+ +(\d+)"))
        raft = self.traced(r"deliver +raft .*\n +shard (\d+) \S+ -> \S+ (\w+)(\S?) term (\d+) .* entries (\d+)( REJECT)?")
        self.assertEqual(
            collections.Counter((it["shard"], it["name"].split()[0], " " in it["name"], it["term"], it.get("entries", 0), "rejected" in it["name"])
                                for it in delivered if "shard" in it),
            collections.Counter((shard, RAFT_NAMES[name], mark == "!", term, entries, bool(reject))
                                for _, _, shard, name, mark, term, entries, reject in raft))
        self.assert_same_events([(start, lane, shard, term) for start, _, lane, shard, role, term in data["roles"] if role == "leader"],
                                self.traced(r"role +leads +(\d+) (\d+)"))
        self.assert_same_events([(it["from"], *it["lanes"]) for it in items(data, "down")], self.traced("CRASH"))
        self.assert_same_events([(it["to"], *it["lanes"]) for it in items(data, "down")], self.traced(r"BOOT +boot +(?![ ]|1 )"))
        self.check_faults_explain_losses(data)

    def check_faults_explain_losses(self, data: Json) -> None:
        partitions = items(data, "partition")
        self.assertLessEqual({0, 2, 3, 4}, {it["outcome"] for it in messages(data)})
        for message in messages(data):
            arrival = message["sent"] + message["took"]
            own = [it for it in partitions if it["lanes"] == [message["to"]]]
            if message["outcome"] == 3:
                self.assertTrue(any(it["from"] <= arrival and message["sent"] <= it["to"] for it in own), message)
            if message["outcome"] == 0:
                self.assertFalse(any(it["from"] < arrival < it["to"] and it["label"] == "isolated" for it in own), message)
        for down in items(data, "down"):
            self.assertFalse([it for it in data["roles"] if [it[2]] == down["lanes"] and it[0] < down["from"] < (it[1] or data["to"])])

    def test_workload_events_are_not_phases(self) -> None:
        # Regression: a workload's trace event counted as a phase if its arguments were all zero.
        phases = {it["label"] for it in items(self.record("--plan", "current", "--seed", 10, "--html-until", 1), "phase")}
        self.assertLessEqual({"load", "faults", "await: homes catch up"}, phases)
        self.assertFalse({"await: home writes", "await: home shows"} & phases)

    def test_a_failure_or_an_assertion_ends_the_page(self) -> None:
        for mutant, pattern in (("lying_disk", "lost its log"), ("assertion", "^ASSERT failed")):
            data = self.record(*failing_run(mutant, pattern.lstrip("^")), code=1)
            [failure] = items(data, "failure")
            self.assertRegex(failure["text"], pattern)
            self.assertIn(failure["text"], self.output)
            self.assertTrue(items(data, "leadership"))

    def test_a_killed_run_still_has_a_page(self) -> None:
        with subprocess.Popen([SIM, "--trace", "--html", self.page], stdout=subprocess.PIPE) as sim:
            next(line for line in sim.stdout if b" role " in line)  # the run then blocks on the full pipe
            os.kill(int(pathlib.Path(f"/proc/{sim.pid}/task/{sim.pid}/children").read_text()), signal.SIGKILL)
            sim.communicate()
        data = data_of(self.page.read_text("utf-8"))
        self.assertIn("status 9", items(data, "failure")[0]["text"])
        self.assertTrue(items(data, "leadership"))

    def test_the_page_says_how_to_see_omitted_messages(self) -> None:
        run = ("--plan", "current", "--seed", 3)
        late = self.record(*run)
        [(count, until)] = re.findall(r"Omitted: (\d+) liveness .* --html-until (\d+)", "\n".join(late["notes"]))
        first = min(it["sent"] for it in messages(late) if it["kind"] == "liveness")
        early = self.record(*run, "--html-until", until)
        sent = sorted(it["sent"] for it in messages(early) if it["kind"] == "liveness")
        self.assertEqual(sent[int(count)], first)
        self.assertIn("Omitted: all messages after", " ".join(early["notes"]))

    def test_bad_options_are_rejected(self) -> None:
        for options, error in ((("--html", self.page, "--seeds", "1..2"), "use --seed"), (("--html", self.page / "x"), "No such file"),
                               (("--html", "/dev/full", "--once"), "No space"), (("--html-until", 5), "needs --html")):
            done = simulate(*options)
            self.assertEqual(done.returncode, 2)
            self.assertIn(error, done.stderr)
