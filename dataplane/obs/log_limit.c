// SPDX-License-Identifier: Apache-2.0
// The first lines of a flood say what it is about, and more of them add little. So a flood that
// lasts costs three lines a second: a thousand elections on a busy machine are still one page.
#include "dataplane/base/assert.h"
#include "dataplane/obs/log_output.h"

#include <string.h>

#define SECOND_US UINT64_C(1000000)

// Returns whether the event's next second has begun, as part of a flood.
static bool end_second(struct log_limit_event *event, uint64_t now_us, log_limit_fn report) {
    if (event->seen > event->allowed) {
        report(event->level, event->name, event->seen - event->allowed);
    }
    if (event->seen <= LOG_LIMIT_LINES || now_us - event->since_us >= 2 * SECOND_US) {
        return false;
    }
    *event = (struct log_limit_event){
        .name = event->name, .since_us = now_us, .allowed = LOG_LIMIT_FLOOD_LINES};
    return true;
}

void log_limit_expire(struct log_limit *self, uint64_t now_us, log_limit_fn report) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct log_limit_event *event = &self->events[i];
        if (now_us - event->since_us < SECOND_US || end_second(event, now_us, report)) {
            self->events[kept++] = *event;
        }
    }
    self->count = kept;
}

bool log_limit_admit(struct log_limit *self, uint64_t now_us, enum log_level level,
                     const char *event) {
    uint32_t place = 0;
    while (place < self->count && strcmp(self->events[place].name, event) != 0) {
        place++;
    }
    if (place == LOG_LIMIT_EVENTS_MAX) { return true; }
    if (place == self->count) {
        self->events[self->count++] =
            (struct log_limit_event){.name = event, .since_us = now_us, .allowed = LOG_LIMIT_LINES};
    }
    struct log_limit_event *found = &self->events[place];
    ASSERT(found->allowed > 0);
    if (++found->seen <= found->allowed) { return true; }
    if (level > found->level) { found->level = level; }
    return false;
}
