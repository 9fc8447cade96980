// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_backup.h"

static void lower(struct hlc_ts *earliest, struct hlc_ts time) {
    if (time.v != 0 && (earliest->v == 0 || hlc_before(time, *earliest))) { *earliest = time; }
}

void command_backup_add(struct command_backup *worst, const struct command_held *held) {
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
