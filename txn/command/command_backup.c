// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_retain.h"

static void lower(struct hlc_ts *earliest, struct hlc_ts time) {
    if (time.v != 0 && (earliest->v == 0 || hlc_before(time, *earliest))) { *earliest = time; }
}

void command_backup_add(struct command_backup *worst, const struct command_held *held) {
    // A follower may have found no room for its status.
    const struct hlc_ts journal = command_hold_journal(&held->hold);
    if (held->hold.is_exact && hlc_before(journal, HLC_MAX)) { lower(&worst->saved, journal); }
    // A follower of release 0.3 has only its pin.
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        if (pin->effects && command_pin_follows(pin)) { lower(&worst->saved, pin->at); }
    }
    for (uint32_t i = 0; i < held->backup_count; i++) {
        const struct command_backup *it = &held->backups[i];
        lower(&worst->due, it->due);
        if (it->due.v == 0) { lower(&worst->saved, it->saved); }
    }
}

static bool has_status(const struct command_held *held, uint64_t id) {
    for (uint32_t i = 0; i < held->backup_count; i++) {
        if (held->backups[i].id == id) { return true; }
    }
    return false;
}

void command_backup_bequeath(uint32_t keyspace, const struct command_held *held,
                             struct command_backups *out) {
    struct command_backup pinned = {.id = COMMAND_BACKUP_INHERITED};
    struct command_backup schedule = {.id = COMMAND_BACKUP_SCHEDULE};
    out->count = 0;
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        if (pin->effects && command_pin_follows(pin) && !has_status(held, pin->id)) {
            lower(&pinned.saved, pin->at);
        }
    }
    for (uint32_t i = 0; i < held->backup_count; i++) {
        struct command_backup it = held->backups[i];
        if (it.due.v != 0) {
            lower(&schedule.due, it.due);
        } else if (it.id == COMMAND_BACKUP_INHERITED) {
            lower(&pinned.saved, it.saved);
        } else {
            if (!command_backup_is_inherited(it.id)) {
                it.id = command_backup_inherited_id(keyspace, it.id);
            }
            out->items[out->count++] = it;
        }
    }
    out->items[out->count++] = pinned;
    out->items[out->count++] = schedule;
}
