// SPDX-License-Identifier: Apache-2.0
// system_time.h - the operating system's clocks in nanoseconds. State machines must not use it.
// Invariants: none.
// Ownership:  values.
// Thread:     any.
// See:        dataplane/base/README.md
#pragma once

#include <stdint.h>
#include <time.h>

static inline uint64_t system_time_ns(clockid_t clock) {
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static inline struct timespec system_timespec(uint64_t ns) {
    return (struct timespec){(time_t)(ns / 1000000000), (long)(ns % 1000000000)};
}

// Returns a deadline on CLOCK_MONOTONIC.
static inline struct timespec system_time_after(uint64_t ns) {
    return system_timespec(system_time_ns(CLOCK_MONOTONIC) + ns);
}

// A signal ends the sleep early.
static inline void system_sleep_ns(uint64_t ns) {
    const struct timespec time = system_timespec(ns);
    (void)nanosleep(&time, NULL);
}
