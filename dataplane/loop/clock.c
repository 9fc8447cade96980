// SPDX-License-Identifier: Apache-2.0
// Design: thin translations of three system calls. A failure of any of them leaves a node without
// time or identity, which no caller could handle; so it stops the process.
#include "dataplane/loop/clock.h"

#include "dataplane/base/assert.h"

#include <errno.h>
#include <sys/random.h>
#include <time.h>

// Clocks differ by less than this while the machine runs.
enum { SLEEP_NS_MIN = 1000000 };

static uint64_t read_ns(clockid_t clock) {
    struct timespec now;
    if (clock_gettime(clock, &now) != 0) {
        FATAL("cannot read the monotonic clock: errno %d", errno);
    }
    return (uint64_t)now.tv_sec * 1000000000U + (uint64_t)now.tv_nsec;
}

uint64_t loop_monotonic_ns(void) {
    return read_ns(CLOCK_BOOTTIME);
}

uint64_t loop_suspended_ns(void) {
    // In this order, so that what passes between the readings makes it less, never more.
    const uint64_t with_ns = read_ns(CLOCK_BOOTTIME);
    const uint64_t without_ns = read_ns(CLOCK_MONOTONIC);
    return with_ns > without_ns ? with_ns - without_ns : 0;
}

bool loop_sleeps_look(struct loop_sleeps *self, uint64_t now_ns, uint64_t (*suspended_ns)(void)) {
    const bool first = self->seen_ns == 0;
    const bool may_have = now_ns >= self->seen_ns + SLEEP_NS_MIN;
    self->seen_ns = now_ns;
    if (!may_have) { return false; }
    const uint64_t suspended = suspended_ns();
    const bool slept = !first && suspended >= self->suspended_ns + SLEEP_NS_MIN;
    if (first || slept) { self->suspended_ns = suspended; }
    return slept;
}

uint64_t loop_wall_us(void) {
    struct timespec now;
    if (clock_gettime(CLOCK_REALTIME, &now) != 0) {
        FATAL("cannot read the wall clock: errno %d", errno);
    }
    // A wall clock set before 1970 reads as 1970; it is quarantined by comparison with the peers.
    if (now.tv_sec < 0) { return 0; }
    return (uint64_t)now.tv_sec * 1000000U + (uint64_t)now.tv_nsec / 1000U;
}

uint64_t loop_entropy(void) {
    uint64_t bits = 0;
    ssize_t size = 0;
    do {
        size = getrandom(&bits, sizeof(bits), 0);
    } while (size < 0 && errno == EINTR);
    if (size != (ssize_t)sizeof(bits)) { FATAL("cannot get random bytes: errno %d", errno); }
    return bits;
}
