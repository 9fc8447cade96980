// SPDX-License-Identifier: Apache-2.0
#include "api/client/call.h"
#include "api/client/lightcone_time.h"
#include "api/client/lightcone_warning.h"
#include "dataplane/hlc/hlc.h"

#include <pthread.h>
#include <stdio.h>

enum { WARNINGS_MAX = 256, TEXT_SIZE = 512 };

static struct {
    pthread_mutex_t mu;
    lc_warning_fn handler;
    void *ctx;
    uint64_t seen[WARNINGS_MAX];  // hashes
    uint32_t count;
} warnings = {.mu = PTHREAD_MUTEX_INITIALIZER};

void lc_set_warning_handler(lc_warning_fn handler, void *ctx) {
    (void)pthread_mutex_lock(&warnings.mu);
    warnings.handler = handler;
    warnings.ctx = ctx;
    (void)pthread_mutex_unlock(&warnings.mu);
}

// The mutex is held.
static bool is_new(struct slice text) {
    uint64_t hash = 0;
    for (size_t i = 0; i < text.size; i++) {
        hash = hash * 1099511628211 + text.data[i];
    }
    for (uint32_t i = 0; i < warnings.count; i++) {
        if (warnings.seen[i] == hash) { return false; }
    }
    if (warnings.count == WARNINGS_MAX) { return false; }
    warnings.seen[warnings.count++] = hash;
    return true;
}

void lc__warn(struct slice text) {
    if (text.size == 0) { return; }
    (void)pthread_mutex_lock(&warnings.mu);
    if (is_new(text)) {
        char line[TEXT_SIZE];
        (void)snprintf(line, sizeof(line), "%.*s", (int)text.size, (const char *)text.data);
        if (warnings.handler != NULL) {
            warnings.handler(warnings.ctx, line);
        } else {
            (void)fprintf(stderr, "lightcone: warning: %s\n", line);
        }
    }
    (void)pthread_mutex_unlock(&warnings.mu);
}

// --- Times ---

uint64_t lc_timestamp_from_unix_ms(uint64_t unix_ms) {
    if (unix_ms >= HLC_WALL_US_END / 1000) { return UINT64_MAX; }
    return unix_ms == 0 ? 1 : hlc_from_wall(unix_ms * 1000).v;
}

uint64_t lc_timestamp_to_unix_ms(uint64_t timestamp) {
    return hlc_wall_us((struct hlc_ts){timestamp}) / 1000;
}

// Returns the unit in which the number is a Unix time between 2001 and 2096, or NULL. As
// timestamps, all of these are before 2001.
static const char *unix_unit(uint64_t number) {
    static const char *const units[] = {"seconds", "milliseconds", "microseconds", "nanoseconds"};
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]) && number > 0; i++, number /= 1000) {
        if (number >= UINT64_C(1000000000) && number < UINT64_C(4000000000)) { return units[i]; }
    }
    return NULL;
}

void lc__check_timestamp(const char *name, uint64_t timestamp) {
    const char *unit = unix_unit(timestamp);
    if (unit == NULL) { return; }
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof(text),
                   "%s looks like a Unix time in %s, but is read as a timestamp far in the past; "
                   "convert it with lc_timestamp_from_unix_ms",
                   name, unit);
    lc__warn(slice_from_string(text));
}

void lc__check_mutation_times(const struct lc_mutation *mutation) {
    const enum lc_mutation_kind kind = mutation->kind;
    const uint64_t time = mutation->effect.not_before;
    if (time == 0) { return; }
    if (kind == LC_EMIT) {
        lc__check_timestamp("not_before", time);
    } else if (kind == LC_PUT_UNTIL || kind == LC_ASSIGN_UNTIL) {
        lc__check_timestamp("expires_at", time);
    } else if (kind != LC_CONSUME && time >= UINT64_C(1000000000000)) {
        lc__warn(
            SLICE_LITERAL("ttl_ms exceeds 30 years and looks like a point in time, but is read "
                          "as a duration; use lc_mutation_put_until for an expiry time"));
    }
}
