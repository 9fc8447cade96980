// SPDX-License-Identifier: Apache-2.0
// crash.h - logs `node.fatal` with the build and a stack trace when a fatal signal arrives.
// Invariants: the process still dies by that signal, even if reporting it fails or blocks.
//             Sanitizer builds keep the sanitizer's handlers.
// Ownership:  the retained log is borrowed until it is replaced.
// Thread:     the main thread. Signals are handled on any thread.
// See:        docs/how-to/troubleshooting.md "Crashes"; tests/cluster/node/crash_report_test.py
#pragma once

struct retained_log;

void crash_init(void);
// The report goes to standard error, and also to this log unless it is NULL.
void crash_set_log(const struct retained_log *log);
