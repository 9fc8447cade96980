// SPDX-License-Identifier: Apache-2.0
// thread.h - how a thread that works in bursts asks to be scheduled.
// Invariants: a policy that the operator gave stays; resting changes no share of CPU.
// Ownership:  none; what is counted is the calling thread's.
// Thread:     about the calling thread.
// See:        dataplane/loop/README.md; docs/reference/performance.md
#pragma once

#include <stdint.h>

// Counts requests, tasks or entries that this thread has handled since it last rested.
void thread_worked(uint32_t count);

// Before the thread sleeps. While it finds several things to do each time it wakes, it gathers
// (SCHED_BATCH): when it is woken it waits for the thread that runs to sleep or to use up its
// slice, and its next burst is longer and cheaper. While work comes singly it runs at once, whoever
// else is busy.
void thread_rests(void);

// Nice values: the share of a core that a thread gets beside a busy one.
enum thread_share { THREAD_A_HALF = 0, THREAD_A_QUARTER = 5, THREAD_A_TENTH = 10 };
// From now on the thread never interrupts another, and others interrupt it. Only the first call of
// a thread counts.
void thread_stands_back(enum thread_share share);
// The calling thread keeps its priority, but no longer preempts the thread that wakes it.
void thread_never_preempts(void);
