#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""`lightcone lock` and `lightcone elect`, and through them the locks of liblightcone, on one node."""
import contextlib
import json
import os
import pty
import queue
import signal
import subprocess
import threading
import unittest

from cluster import put, wait
from command_case import CommandCase
from procfs import is_running
from stubs import pb

# Prints its own process id, and those of a child and of an orphan in a session of its own.
FAMILY = "sleep 600 & child=$!; orphan=$(setsid sleep 600 >/dev/null & echo $!); echo $$ $child $orphan; wait"


class Running:
    """A `lightcone` whose lines are awaited with a deadline."""

    def __init__(self, words, environment):
        self.process = subprocess.Popen(["lightcone", *words], env=environment, text=True, start_new_session=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.out, self.err = queue.Queue(), queue.Queue()
        self.readers = [threading.Thread(target=self.read, args=pair, daemon=True)
                        for pair in ((self.process.stdout, self.out), (self.process.stderr, self.err))]
        for reader in self.readers:
            reader.start()

    @staticmethod
    def read(stream, lines):
        with stream:
            for line in stream:
                lines.put(line.rstrip("\n"))

    def line(self):
        return self.out.get(timeout=60)

    def remark(self):
        return self.err.get(timeout=60)

    def end(self, number=None):
        if number is not None:
            self.process.send_signal(number)
        return self.process.wait(60)

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()


class LockTest(CommandCase):
    def start(self, noun, *words):
        return self.enterContext(contextlib.closing(Running([noun, self.keyspace, "k", *words], self.environment)))

    def hold(self, *words, noun="lock"):
        """Returns a holder without a command, and its owner."""
        holder = self.start(noun, *words)
        return holder, holder.line().split("\t")[1]

    def row(self):
        return self.node.data_service.Read(pb.ReadRequest(keyspace=self.keyspace, keys=[b"k"]), timeout=60).rows[0]

    def test_the_command_gets_streams_token_and_owner(self):
        self.environment.update(LIGHTCONE_FENCE="1", LIGHTCONE_OWNER="outer")
        script = "cat; echo $LIGHTCONE_FENCE $LIGHTCONE_OWNER; lightcone --format json kv get $KS k"
        first, second, row = self.sh(f"lightcone lock $KS k --ttl 1h -- sh -c '{script}'", b"input\n").decode().split("\n", 2)
        self.assertEqual((first, second), ("input", "{version} {value}".format(**json.loads(row))))
        self.assertFalse(self.row().found)
        self.assertEqual(self.sh("lightcone lock $KS k -- env | grep -cE '^LIGHTCONE_(FENCE|OWNER)='"), b"2\n")
        self.assertEqual(self.sh("lightcone lock $KS k -- printf '%s,' --ttl '' 'a b' --"), b"--ttl,,a b,--,")
        for look in ("grep -E '^Sig(Ign|Blk)' /proc/self/status", "ls /proc/self/fd"):
            self.assertEqual(self.sh(f"trap '' HUP; lightcone lock $KS k -- {look}"), self.sh(f"trap '' HUP; {look}"))

    def test_exit_codes(self):
        for command, code, says in (("sh -c 'exit 42'", 42, r"\A\Z"), ("sh -c 'kill -USR1 $$'", 128 + signal.SIGUSR1, r"\A\Z"),
                                    ("no-such-program", 127, "cannot run no-such-program: No such file"), ("/", 126, "cannot run /: Permission"),
                                    ("lightcone kv delete $KS k", 76, "the lock was lost: the key has expired, or was deleted")):
            self.sh(f"lightcone lock $KS k -- {command}", code=code, says=says)
            self.assertFalse(self.row().found, command)

    def test_bad_input(self):
        put(self.node, self.keyspace, b"data", b"Ada")
        for line, code, says in (("lock $KS", 2, "expected KEYSPACE KEY"), ("lock $KS '' -- true", 2, "KEY is empty"),
                                 ("lock $KS k --ttl 15 -- true", 2, "--ttl: .* not a valid duration"),
                                 ("lock $KS k --ttl 99ms -- true", 2, "100ms to 1d"),
                                 ("lock $KS k --ttl 50d -- true", 2, "100ms to 1d"), ("lock $KS k --grace soon -- true", 2, "--grace"),
                                 ("lock $KS k --wait 1s --no-wait -- true", 2, "cannot be used with"), ("lock $KS k ls -l", 2, "-l: no such option"),
                                 ("lock nowhere k -- true", 1, "no keyspace"), (f"lock $KS {'k' * 4097} -- true", 1, "4096"),
                                 ("lock $KS data -- true", 1, "not a lock"), ("elect $KS data --observe", 1, "not a lock"),
                                 (f"elect $KS k --text {'t' * 1025} -- true", 2, "1024"), ("elect $KS k --observe -- true", 2, "with a COMMAND"),
                                 ("elect $KS k --leader --ttl 1s", 2, "applies to candidates"),
                                 ("elect $KS k --leader --observe", 2, "cannot be used with")):
            self.assertEqual(self.sh(f"lightcone {line}", code=code, says=says), b"")
        self.assertEqual(self.rows(), {b"data": b"Ada"})

    # Regression: without --, the command silently lost the options that lightcone also has.
    def test_an_ambiguous_command_line_is_rejected(self):
        for noun in "lock", "elect":
            for words in "--grace 30d", "--format json", "-h db1", "-- file":
                self.assertEqual(self.sh(f"lightcone {noun} $KS k echo {words}", code=2, says='ambiguous .* then --, then "echo"'), b"")
            self.assertEqual(self.sh(f"lightcone {noun} $KS k --ttl 1m echo a - -5"), b"a - -5\n")
        self.sh("lightcone lock $KS $UNSET -- nice true", code=2, says="KEY before --")
        self.sh("lightcone elect $KS k --text $UNSET -- true", code=2, says="--text: requires a value")
        self.sh("lightcone lock $KS -- -key true; lightcone lock -- $KS k true")

    # Regression: a newline in the leader's text started a line in another candidate's log.
    def test_the_text_of_the_leader_is_escaped(self):
        self.hold("--text", "a\nb", noun="elect")
        self.sh("lightcone elect $KS k --wait 300ms -- true", code=75, says=r"\A(.*held by \w+ a\\nb\n)+\Z")

    def test_a_busy_lock(self):
        holder, owner = self.hold("--ttl", "1h")
        self.sh("lightcone lock $KS k --no-wait -- touch ran", code=75, says=rf"\Alightcone lock: the lock is held by {owner}\n\Z")
        self.sh("lightcone lock $KS k --wait 300ms -- touch ran", code=75, says=f"the lock is held by {owner}")
        self.sh("lightcone lock $KS k --no-wait --conflict-exit-code 0 --quiet -- touch ran")
        self.assertEqual(list(self.folder.iterdir()), [])
        leaver, waiter = self.start("lock", "--", "echo", "ran"), self.start("lock", "--", "echo", "ran")
        self.assertEqual({leaver.remark(), waiter.remark()}, {f"waiting for k, held by {owner}"})
        self.assertEqual((leaver.end(signal.SIGTERM), leaver.remark()), (1, "lightcone lock: the wait for the lock was canceled"))
        self.assertEqual(holder.end(signal.SIGTERM), 0)
        self.assertEqual((waiter.line(), waiter.end()), ("ran", 0))

    def test_owners_take_turns_with_growing_tokens(self):
        turn = "lightcone lock $KS k --ttl 1h --quiet -- sh -c 'mkdir in && echo $LIGHTCONE_FENCE >>tokens && sleep 0.02 && rmdir in'"
        self.sh(f"for _ in 1 2 3 4; do ({turn}; {turn}; {turn}) & done; wait")
        tokens = list(map(int, (self.folder / "tokens").read_text().split()))
        self.assertEqual((len(tokens), tokens), (12, sorted(set(tokens))))

    def test_a_lock_is_kept_beyond_its_ttl_and_outlasts_a_killed_owner_until_its_end(self):
        holder, owner = self.hold("--ttl", "3s")
        first = self.row()
        waiter = self.start("lock")
        wait(lambda: self.row().version > first.expires_at, 60, "a keep after the first end")
        self.assertEqual(self.row().value.decode(), owner)
        holder.end(signal.SIGKILL)
        last = self.row()
        self.assertGreaterEqual(int(waiter.line().split("\t")[0]), last.expires_at if last.value == first.value else first.expires_at)

    def test_a_loss_stops_the_command_and_all_that_it_started(self):
        holder = self.start("lock", "--ttl", "3s", "--grace", "1h", "--", "sh", "-c", FAMILY)
        family = holder.line().split()
        put(self.node, self.keyspace, b"k", b"f" * 32)
        self.assertEqual(holder.end(), 76)
        self.assertIn("the lock was lost: the key has expired, or was deleted or overwritten", holder.remark())
        self.assertEqual([is_running(pid) for pid in family], [False] * 3)
        self.assertEqual(self.row().value, b"f" * 32)

    # Regression: a lock stayed held after its keyspace was deleted or replaced, and releasing it reported no loss.
    def test_a_lock_is_lost_with_its_keyspace(self):
        for ttl, number in (("9s", None), ("1h", signal.SIGTERM)):  # noticed by a renewal, and by the release
            self.renew()
            holder, owner = self.hold("--ttl", ttl)
            self.assertRegex(owner, r"\A[0-9a-f]{20}10cc10cc10cc\Z")
            self.sh("lightcone keyspace delete $KS --quiet")
            self.assertEqual(holder.end(number), 76)
            self.assertIn("the lock was lost: its keyspace was deleted or replaced", holder.remark())

    def test_a_command_that_stays_is_killed_after_the_grace_even_while_lightcone_is_frozen(self):
        script = "trap 'echo term' TERM; echo $$; while :; do read -t 0.1; done"
        holder = self.start("lock", "--ttl", "2s", "--grace", "1s", "--", "bash", "-c", script)
        pid = holder.line()
        holder.process.send_signal(signal.SIGSTOP)
        self.assertEqual(holder.line(), "term")
        wait(lambda: not is_running(pid), 60, "the end of the command")
        self.assertEqual(holder.end(signal.SIGCONT), 76)
        self.assertIn("could not be renewed within its TTL of 2s", holder.remark())

    def test_a_lock_is_lost_while_the_cluster_is_silent(self):
        holder, _ = self.hold("--ttl", "2s", "--timeout", "3600000")
        self.node.pause()
        self.addCleanup(self.node.resume)
        self.assertEqual(holder.end(), 76)

    def test_nothing_outlives_a_killed_or_ended_lightcone(self):
        for number, code in ((signal.SIGTERM, 128 + signal.SIGTERM), (signal.SIGKILL, -signal.SIGKILL)):
            holder = self.start("lock", "--ttl", "1h", "--grace", "1h", "--", "sh", "-c", FAMILY)
            family = holder.line().split()
            self.assertEqual([is_running(pid) for pid in family], [True] * 3)
            self.assertEqual(holder.end(number), code)
            wait(lambda: not any(map(is_running, family)), 60, "the end of all three")
            self.assertEqual(self.row().found, number == signal.SIGKILL)

    def test_a_daemon_outlives_a_command_that_exits(self):
        pid = int(self.sh("lightcone lock $KS k -- sh -c 'sleep 600 >/dev/null 2>&1 & echo $!'"))
        self.assertTrue(is_running(pid))
        os.kill(pid, signal.SIGKILL)

    def test_signals_are_passed_on_under_the_lock(self):
        names = ["HUP", "INT", "QUIT", "USR1", "USR2", "TERM"]
        # A shell leaves the first three ignored in what it runs in the background, as it may this test.
        names = [name for name in names if signal.getsignal(signal.Signals["SIG" + name]) != signal.SIG_IGN]
        traps = "".join(f"trap 'echo {name}' {name}; " for name in names)
        holder = self.start("lock", "--", "bash", "-c", traps + "echo ready; until read -t 0.1; do :; done; exit 7")
        self.assertEqual(holder.line(), "ready")
        for name in names:
            holder.process.send_signal(signal.Signals["SIG" + name])
            self.assertEqual(holder.line(), name)
        self.assertTrue(self.row().found)
        print(file=holder.process.stdin, flush=True)
        self.assertEqual((holder.end(), self.row().found), (7, False))

    def test_the_command_reads_the_terminal_and_ends_at_ctrl_c(self):
        master, terminal = pty.openpty()
        self.addCleanup(os.close, master)
        words = ["env", "--default-signal", "setsid", "--ctty", "lightcone", "lock", self.keyspace, "k", "--", "cat"]
        with subprocess.Popen(words, stdin=terminal, stdout=subprocess.PIPE, env=self.environment) as process:
            os.close(terminal)
            os.write(master, b"typed\n")
            self.assertEqual(process.stdout.readline(), b"typed\n")
            os.write(master, b"\x03")
            self.assertEqual((process.wait(60), self.row().found), (128 + signal.SIGINT, False))

    def test_an_election_is_observed(self):
        self.sh("lightcone elect $KS k --leader", code=1, says="there is no leader")
        plain, as_json = self.start("elect", "--observe"), self.start("elect", "--observe", "--format", "json")

        def expect(value):
            owner, text = value.split(" ", 1) if value else (None, None)
            self.assertEqual(plain.line(), f"{owner}\t{text}" if value else "-\t")
            shown = json.loads(as_json.line())
            self.assertEqual((shown["owner"], shown.get("text")), (owner, text))
        expect(None)
        leader, value = self.hold("--text", "München, port 80", noun="elect")
        self.assertRegex(value, r"\A[0-9a-f]{32} München, port 80\Z")
        expect(value)
        self.sh("lightcone lock $KS k --no-wait -- true", code=75, says=f"held by {value}")
        self.assertEqual(leader.end(signal.SIGTERM), 0)
        expect(None)
        leader, value = self.hold("--ttl", "2s", noun="elect")
        self.assertEqual(value[33:], os.uname().nodename)
        expect(value)
        leader.end(signal.SIGKILL)
        expect(None)
        self.assertEqual((plain.end(signal.SIGTERM), as_json.end(signal.SIGTERM)), (0, 0))


if __name__ == "__main__":
    unittest.main()
