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

// The range is 2001 to 2096, in units from seconds to nanoseconds. As timestamps, all of these
// numbers are before 2001.
bool lc__is_unix_time(uint64_t number) {
    const uint64_t since_s = UINT64_C(1000000000);
    const uint64_t until_s = UINT64_C(4000000000);
    for (uint64_t rate = 1; rate <= UINT64_C(1000000000); rate *= 1000) {
        if (number >= since_s * rate && number < until_s * rate) { return true; }
    }
    return false;
}

bool lc__read_has_unix_time(const struct lc_read *read) {
    return lc__is_unix_time(read->at) || lc__is_unix_time(read->at_least);
}

bool lc__conditions_have_unix_time(const struct lc_condition *conditions, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        const enum lc_condition_kind kind = conditions[i].kind;
        const bool has_timestamp =
            kind == LC_VERSION_EQUALS || kind == LC_TIMESTAMP_AT_MOST || kind == LC_COMMIT_BEFORE;
        if (has_timestamp && lc__is_unix_time(conditions[i].timestamp)) { return true; }
    }
    return false;
}

bool lc__commit_has_unix_time(const struct lc_commit *commit) {
    return lc__is_unix_time(commit->snapshot) ||
           lc__conditions_have_unix_time(commit->conditions, commit->condition_count);
}
