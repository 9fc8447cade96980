#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Counts what the tests really did, from Bazel's event file and the logs it points to.

usage: count_results.py [--no-skips] [--names FILE] BAZEL_STATUS EVENTS_JSON...
  --no-skips   a skipped test is a failure
  --names      gets the name of every case that passed

A cmocka program or a Python file counts by its cases, a script by its line "N passed, N failed",
and any other test as one. A test that never ran (it did not build, it timed out before it wrote
anything) is one failure, and so is a script that reports nothing. The exit code is 0 only when
nothing failed and something ran and Bazel itself was content.
"""

import argparse
import json
import os
import re
import sys
import urllib.parse

CASE_OK = re.compile(r"^\[ +OK \] (\S+)", re.M)
CASE_FAILED = re.compile(r"^\[  (?:FAILED|ERROR )  \] (\S+)(?: \(.*)?$", re.M)
CASE_SKIPPED = re.compile(r"^\[  SKIPPED \] (\S+(?: \(.*)?)$", re.M)
SUITE_SKIPPED = re.compile(r"^!!!! NOT TESTED: (.*)$", re.M)
SUITE_LINE = re.compile(r"^(\d+) passed, (\d+) failed$", re.M)
CPU_TIME = re.compile(r"^CPU time: ([\d.]+) s$", re.M)  # tests/harness/run ends with it


def skips(text):
    return sorted(set(CASE_SKIPPED.findall(text))) + SUITE_SKIPPED.findall(text)


def count_log(text, passed_by_exit_code):
    """(passed, failed) of one log; (0, 0) only when all its cases were skipped."""
    good = len(CASE_OK.findall(text))
    bad = len(set(CASE_FAILED.findall(text)))
    if good + bad == 0 and SUITE_LINE.search(text):
        good, bad = map(int, SUITE_LINE.findall(text)[-1])
    if not passed_by_exit_code:
        return good, max(bad, 1)
    if good + bad > 0 or skips(text):
        return good, bad
    return (0, 1) if CPU_TIME.search(text) else (1, 0)


def read_uri(uri):
    path = urllib.parse.unquote(urllib.parse.urlparse(uri).path)
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except OSError:
        return ""


def is_test(kind):
    return kind.endswith("_test rule")


def read_events(path):
    """The tests that were asked for, and the outcome of each run of each of them."""
    wanted, runs = {}, {}
    if not os.path.exists(path):
        return wanted, runs
    with open(path, encoding="utf-8", errors="replace") as file:
        for line in file:
            try:
                event = json.loads(line)
            except ValueError:
                continue  # the last line of an interrupted run
            ident = event.get("id", {})
            if "targetConfigured" in ident and "configured" in event:
                if is_test(event["configured"].get("targetKind", "")):
                    wanted[ident["targetConfigured"]["label"]] = True
            # A test that was built but not run was left out by a tag filter.
            if event.get("completed", {}).get("success"):
                wanted.pop(ident["targetCompleted"]["label"], None)
            if "testResult" in ident and "testResult" in event:
                key = ident["testResult"]
                place = (key.get("run", 0), key.get("shard", 0))
                # A later attempt of the same run replaces an earlier one.
                runs.setdefault(key["label"], {})[place] = event["testResult"]
    return wanted, runs


def count_bazel(path, skipped, names):
    passed, failed, broken = 0, 0, []
    wanted, runs = read_events(path)
    for label in sorted(set(wanted) | set(runs)):
        results = runs.get(label)
        if not results:
            failed += 1
            broken.append(label + "  did not run")
            continue
        target_failed, wall, cpu = 0, 0, 0
        for result in results.values():
            text = "".join(read_uri(output.get("uri", ""))
                           for output in result.get("testActionOutput", [])
                           if output.get("name") == "test.log")
            good, bad = count_log(text, result.get("status") == "PASSED")
            passed += good
            skipped += [label + "  " + name for name in skips(text)]
            names += [label + " " + name for name in CASE_OK.findall(text) or ["(%d)" % good]]
            wall += int(result.get("testAttemptDurationMillis", 0)) / 1000
            cpu += sum(map(float, CPU_TIME.findall(text)[-1:]))
            target_failed += bad
        failed += target_failed
        cached = all(result.get("cachedLocally") for result in results.values())
        print("%7.1f s %12s  %s%s" % (wall, "%.1f s CPU" % cpu if cpu else "", label, " (cached)" * cached))
        if target_failed:
            broken.append("%s  %d failed" % (label, target_failed))
    return passed, failed, broken, len(runs)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--no-skips", action="store_true")
    parser.add_argument("--names", default=os.devnull)
    parser.add_argument("status", type=int)
    parser.add_argument("events", nargs="+")
    options = parser.parse_args()
    passed, failed, targets, broken, skipped, names = 0, 0, 0, [], [], []
    for events in options.events:
        good, bad, labels, count = count_bazel(events, skipped, names)
        passed, failed, broken, targets = passed + good, failed + bad, broken + labels, targets + count
    with open(options.names, "w", encoding="utf-8") as file:
        file.writelines(name + "\n" for name in sorted(names))
    if options.no_skips and skipped:
        failed += len(skipped)
        broken.append("this run allows no skipped tests")
    if options.status != 0 and failed == 0:
        failed += 1
        broken.append("a build step  exit code %d" % options.status)
    if passed + failed == 0:
        failed += 1
        broken.append("no test ran")
    print("deploy/test: %d test programs" % targets)
    for line in skipped:
        print("SKIPPED  " + line)
    for line in broken:
        print("FAILED  " + line)
    if skipped:
        print("%d skipped" % len(skipped))
    print("%d passed, %d failed" % (passed, failed))
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
