// SPDX-License-Identifier: Apache-2.0
// wait.h - polls or retries until a deadline: `do { ... } while (wait_again(&wait));`
// Invariants: memory stays bounded, because each round releases the previous round's responses.
// Ownership:  a value. The responses of the last round outlive the loop.
// Thread:     the one that started the wait.
// See:        api/cli/README.md "Calling a node"; tests/unit/api/toolkit/arena_test.c
#pragma once

#include "api/toolkit/base/cli.h"

#define WAIT_FOREVER UINT64_MAX
enum { WAIT_REASON_SIZE = 800 };

struct wait {
    uint32_t pause_ms_max;  // optional: each pause is one step longer than the last, up to this
    // Private.
    uint32_t step_ms;
    uint32_t pause_ms;
    uint64_t end_ns;
    size_t mark;
    char reason[WAIT_REASON_SIZE];
};

struct wait wait_start(uint64_t limit_ms, uint32_t pause_ms);
bool wait_is_over(const struct wait *self);
uint64_t wait_left_ms(const struct wait *self);
// Returns false if the time is up. Otherwise releases the arena to where the wait began, and
// sleeps.
bool wait_again(struct wait *self);
// Like wait_again, but also prints "waiting: REASON" whenever the reason changes.
bool wait_again_because(struct wait *self, struct cli *cli, const char *reason);
// Sleeps once, or until a signal is handled.
void wait_pause(uint64_t ms);
