// SPDX-License-Identifier: Apache-2.0
// The positions are not stored, so a new process starts by reading the whole chain.
#include "api/cli/backup/follow/backup_follow_internal.h"
#include "api/cli/backup/format/backup_format.h"
#include "dataplane/base/minmax.h"

// At the default check interval, a rotation takes at most a day.
enum { RUNS_PER_ROTATION = 24, REREADS_MIN = 64 };

// Reads up to `count` segments, and moves *position past those that are sound.
static bool read_segments(struct backup_scrub *self, const struct backup_log *log,
                          uint64_t *position, uint64_t until, uint64_t count) {
    const struct backup_segment *it = NULL;
    for (; count > 0 && *position < until && !self->is_cancelled; count--) {
        struct err err = {0};
        it = backup_log_next(log, it, *position);
        if (it == NULL) { return false; }
        const enum status st = backup_segment_read(log, it, NULL, NULL, &err);
        if (st == STATUS_UNAVAILABLE || log->store->refused) { return false; }
        if (st != STATUS_OK) {
            self->damaged = *it;
            self->damage = err;
            return false;
        }
        *position = it->to;
    }
    return true;
}

bool backup_scrub_run(struct backup_scrub *self, const struct backup_log *log, uint64_t base) {
    self->read_until = max_u64(self->read_until, base);
    if (self->reread_until < base || self->reread_until >= self->rotation_end) {
        self->reread_until = base;
        self->rotation_end = self->read_until;
    }
    return read_segments(self, log, &self->read_until, log->end, UINT64_MAX) &&
           read_segments(self, log, &self->reread_until, self->rotation_end,
                         max_u64(REREADS_MIN, log->count / RUNS_PER_ROTATION));
}
