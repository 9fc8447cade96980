// SPDX-License-Identifier: Apache-2.0
// The kernel lets a woken thread interrupt the running one, for the sake of who types. Threads that
// hand each other bursts are hurt by that: a poller would interrupt the client that is just sending
// it the next fifty requests, take one, and sleep again, with all caches turned over twice.
//
// A thread that never interrupts is hurt by strangers: beside a process that only computes it waits
// out a slice of some milliseconds at each step of a request. Fifty requests share that wait, a
// single one has it alone. So the mean burst decides, with some distance between the two
// thresholds, and one turn counts for a sixteenth.
#include "dataplane/loop/thread.h"

#include <sched.h>
#include <stdbool.h>
#include <sys/syscall.h>
#include <unistd.h>

enum {
    BACK_SLICE_NS = 20000000,
    MEAN_OF = 16,
    BURST_MAX = 64,  // what one turn may count for
    GATHER_FROM = 5 * MEAN_OF,
    GATHER_UNTIL = 3 * MEAN_OF,
};

static _Thread_local struct {
    uint32_t work;  // since the last rest
    uint32_t sum;   // the mean burst times MEAN_OF
    bool gathers;
} pace;

void thread_worked(uint32_t count) {
    pace.work += count;
}

// Where it is refused (a sandbox), or the operator chose a policy, nothing but speed is lost.
static void set_policy(int from, int to) {
    const struct sched_param param = {0};
    if (sched_getscheduler(0) == from) { (void)sched_setscheduler(0, to, &param); }
}

void thread_never_preempts(void) {
    set_policy(SCHED_OTHER, SCHED_BATCH);
}

// Linux keeps a nice value for each thread. SCHED_IDLE would starve a scan on a busy node. From
// Linux 6.12 on, a woken thread interrupts the running one only if its own slice is the shorter.
void thread_stands_back(enum thread_share share) {
    static _Thread_local bool stands_back;
    if (stands_back) { return; }
    stands_back = true;
    struct {  // sched_attr, which the C library does not declare
        uint32_t size;
        uint32_t policy;
        uint64_t flags;
        int32_t nice;
        uint32_t priority;
        uint64_t runtime_ns;
        uint64_t deadline_ns;
        uint64_t period_ns;
    } attr = {sizeof(attr), SCHED_BATCH, .nice = nice((int)share), .runtime_ns = BACK_SLICE_NS};
    if (sched_getscheduler(0) == SCHED_OTHER && attr.nice >= 0) {
        (void)syscall(SYS_sched_setattr, 0, &attr, 0);
    }
}

void thread_rests(void) {
    if (pace.work == 0) { return; }
    pace.sum += (pace.work < BURST_MAX ? pace.work : BURST_MAX) - pace.sum / MEAN_OF;
    pace.work = 0;
    if (!pace.gathers && pace.sum >= GATHER_FROM) {
        pace.gathers = true;
        set_policy(SCHED_OTHER, SCHED_BATCH);
    } else if (pace.gathers && pace.sum < GATHER_UNTIL) {
        pace.gathers = false;
        set_policy(SCHED_BATCH, SCHED_OTHER);
    }
}
