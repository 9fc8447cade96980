// SPDX-License-Identifier: Apache-2.0
#include "api/client/watch_lazy.h"
#include "api/toolkit/follow/follower.h"

// Only a new pin waits for an in-place restore, so a temporary one finds the timestamp.
enum status follower_find_start(const struct session *session, uint64_t spare_id,
                                const char *owner_prefix, uint64_t *present, struct err *err) {
    const struct retain_pin_spec probe = {
        .id = spare_id, .ttl_ms = 1, .owner_prefix = owner_prefix};
    const enum status st = retain_set_pin(session, probe, retain_note_present, present, err);
    return st == STATUS_OK ? retain_release(session, spare_id, err) : st;
}

bool follower_should_save(struct lc_watch *watch, struct follower_interval interval) {
    const bool is_stopping = interval.last != 0;
    const bool is_refreshing = (interval.is_due || is_stopping) && lc_watch_refresh(watch);
    return (interval.is_due && !is_refreshing) ||
           (is_stopping && interval.resolved >= interval.last);
}
