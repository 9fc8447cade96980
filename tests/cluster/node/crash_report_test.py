# SPDX-License-Identifier: Apache-2.0
"""A node that gets a fatal signal logs its build and a stack trace, and dies by that signal."""
import ctypes
import fcntl
import os
import resource
import signal
import subprocess
import tempfile
import unittest

import procfs
from bundle_files import Bundle
from cluster import LIGHTCONED, Cluster, run_daemon, wait
from log_lines import line, lines, parse

# Preloaded: the thread that receives SIGUSR1 runs the function that FAULT names.
FAULTS = r"""
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void (*nowhere)(void);
static __thread int rewound;
void write_null(int n) { *(volatile int *)nowhere = n; }
void call_null(int n) { nowhere(); }
static void recurse(void) { recurse(); }
void overflow(int n) { recurse(); }
void smash(int n) { ((long *)__builtin_frame_address(0))[1] = 8; abort(); }
void rewind_clock(int n) { rewound = 1; }
int clock_gettime(clockid_t id, struct timespec *out) {
    int result = syscall(SYS_clock_gettime, id, out);
    if (rewound && id == CLOCK_BOOTTIME) { out->tv_sec = 0; }
    return result;
}
__attribute__((constructor)) static void start(void) { signal(SIGUSR1, dlsym(RTLD_DEFAULT, getenv("FAULT"))); }
"""


def functions(report, module, file):
    offsets = [value.split("+")[-1] for value in report.values() if value.startswith(module + "+")]
    return subprocess.check_output(["addr2line", "-fie", file], input="\n".join(offsets), text=True).splitlines()[::2]


class CrashReportTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        cls.library = cls.enterClassContext(tempfile.TemporaryDirectory()) + "/faults.so"
        subprocess.run(["gcc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", cls.library, "-x", "c", "-"], input=FAULTS, text=True, check=True)

    def start(self, fault="write_null"):
        self.cluster = Cluster(1)
        self.node = self.cluster.nodes[0]
        self.node.environment = {"LD_PRELOAD": self.library, "FAULT": fault}
        self.enterContext(self.cluster)
        line(self.node, "daemon.rpc.listening")
        wait(lambda: any(self.node.data.glob("events/*.log")))

    def crash(self, dies_by, *threads, send=signal.SIGUSR1):
        pid = self.node.process.pid
        wait(lambda: all(procfs.threads(pid, name) for name in threads))
        for task in [procfs.threads(pid, name)[0] for name in threads]:
            ctypes.CDLL(None).tgkill(pid, int(task.name), send)
        self.assertEqual(self.node.process.wait(60), -dies_by)
        (report,) = lines(self.node, "node.fatal")
        self.assertEqual(report["why"], dies_by.name)
        self.assertIn(report["thread"], threads)
        return report

    def test_the_report_identifies_the_build_and_reaches_a_debug_bundle(self):
        self.start()
        self.cluster.found()
        report = self.crash(signal.SIGSEGV, "rpc-poller")
        self.assertIn(f"Build ID: {report['build_id']}\n", subprocess.check_output(["readelf", "-n", LIGHTCONED], text=True))
        self.assertEqual(run_daemon("--version").stdout.split()[1], report["version"])
        self.assertEqual(report["address"], "0x0")
        self.assertRegex(report["pc00"], r"^faults\.so\+")
        self.assertIn("rpc__poll", functions(report, "lightconed", LIGHTCONED))
        self.node.start()
        self.cluster.wait_until_whole()
        (bundled,) = [it for it in parse("".join(Bundle(self.node.rpc).files.values())) if it["event"] == "node.fatal"]
        self.assertEqual({name for name in report if bundled[name] != report[name]}, {"why", "address"})

    def test_a_stack_overflow_on_any_thread(self):
        for thread in ("lightconed", "shard", "rocksdb:low", "grpc_global_tim"):
            with self.subTest(thread):
                self.start("overflow")
                self.assertEqual(functions(self.crash(signal.SIGSEGV, thread), "faults.so", self.library)[:30], ["recurse"] * 30)

    def test_stacks_that_are_hard_to_unwind(self):
        for fault, number in (("call_null", signal.SIGSEGV), ("smash", signal.SIGABRT)):
            with self.subTest(fault):
                self.start(fault)
                self.assertEqual(functions(self.crash(number, "shard"), "faults.so", self.library), [fault])

    def test_a_failed_assertion(self):
        self.start("rewind_clock")
        self.cluster.found()
        self.assertIn("assert_fail", " ".join(functions(self.crash(signal.SIGABRT, "shard"), "lightconed", LIGHTCONED)))

    def test_threads_that_fail_together_write_one_report(self):
        for number in (signal.SIGBUS, signal.SIGILL, signal.SIGFPE):
            self.start()
            self.crash(number, "shard", "rpc-poller", "lightconed", send=number)

    def test_a_log_that_blocks_does_not_keep_the_process_alive(self):
        self.start()
        events = os.open(self.node.data / "events", os.O_RDONLY)
        self.addCleanup(os.close, events)
        fcntl.flock(events, fcntl.LOCK_EX)  # or the log's own thread would open the pipe's other end
        os.mkfifo(self.node.data / "events/9000000000000000.log")
        self.crash(signal.SIGSEGV, "shard")
