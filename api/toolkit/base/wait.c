// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/wait.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/progress.h"
#include "dataplane/base/system_time.h"

#include <string.h>

struct wait wait_start(uint64_t limit_ms, uint32_t pause_ms) {
    return (struct wait){
        .step_ms = pause_ms,
        .pause_ms = pause_ms,
        .end_ns = limit_ms == WAIT_FOREVER ? UINT64_MAX : progress_now_ns() + limit_ms * 1000000,
        .mark = arena_mark(),
    };
}

bool wait_is_over(const struct wait *self) {
    return progress_now_ns() >= self->end_ns;
}

uint64_t wait_left_ms(const struct wait *self) {
    const uint64_t now_ns = progress_now_ns();
    return now_ns < self->end_ns ? (self->end_ns - now_ns) / 1000000 : 0;
}

static bool next_round(struct wait *self) {
    arena_release(self->mark, NULL);
    wait_pause(self->pause_ms);
    if (self->pause_ms < self->pause_ms_max) { self->pause_ms += self->step_ms; }
    return true;
}

bool wait_again(struct wait *self) {
    return !wait_is_over(self) && next_round(self);
}

bool wait_again_because(struct wait *self, struct cli *cli, const char *reason) {
    if (wait_is_over(self)) { return false; }
    if (strncmp(reason, self->reason, sizeof(self->reason) - 1) != 0) {
        (void)snprintf(self->reason, sizeof(self->reason), "%s", reason);
        cli_warn(cli, "waiting: %s", self->reason);
    }
    return next_round(self);
}

void wait_pause(uint64_t ms) {
    system_sleep_ns(ms * 1000000);
}
