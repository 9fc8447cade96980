// SPDX-License-Identifier: Apache-2.0
// The positions are not stored, so a new process starts by reading the whole chain.
#include "api/tools/backup/follow/backup_follow_internal.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/minmax.h"

// The cost follows the writes, not the length of the log. A rotation takes half the chain's age.
enum { REREADS_PER_NEW_SEGMENT = 2 };

// A segment that cannot be read is CORRUPT only if it fails again while the newest one is readable.
// Otherwise the store is at fault, and a new chain would not help.
static enum status read_segment(const struct backup_log *log, const struct backup_segment *segment,
                                struct err *err) {
    enum status st = backup_segment_read(log, segment, NULL, NULL, err);
    if (st == STATUS_OK || st == STATUS_CORRUPT) { return st; }
    const struct backup_segment *newest = &log->segments[log->count - 1];
    if (backup_segment_read(log, newest, NULL, NULL, &(struct err){0}) != STATUS_OK) { return st; }
    st = backup_segment_read(log, segment, NULL, NULL, err);
    return st == STATUS_OK || st == STATUS_UNAVAILABLE || log->store->refused ? st : STATUS_CORRUPT;
}

// A position that fails is tried again until it can be read. Damage ends the chain instead.
static void note_result(struct backup_scrub *self, uint64_t position, enum status st) {
    if (st == STATUS_CORRUPT || (st == STATUS_OK && position == self->unreadable)) {
        self->unreadable = 0;
    } else if (st != STATUS_OK && self->unreadable == 0) {
        self->unreadable = position;
    }
}

// Moves *position past the segments that are sound, and subtracts them from *budget.
static enum status read_segments(struct backup_scrub *self, const struct backup_log *log,
                                 uint64_t *position, uint64_t until, uint64_t *budget) {
    const struct backup_segment *it = NULL;
    for (; *budget > 0 && *position < until && !self->is_cancelled; (*budget)--) {
        it = backup_log_next(log, it, *position);
        if (it == NULL) { break; }
        const enum status st = read_segment(log, it, &self->err);
        if (st == STATUS_CORRUPT) { self->damaged = *it; }
        note_result(self, *position, st);
        if (st != STATUS_OK) { return st; }
        *position = it->to;
    }
    return STATUS_OK;
}

enum status backup_scrub_run(struct backup_scrub *self, const struct backup_log *log,
                             uint64_t base) {
    if (self->unreadable < base) { self->unreadable = 0; }
    self->read_until = max_u64(self->read_until, base);
    if (self->reread_until < base || self->reread_until >= self->rotation_end) {
        self->reread_until = base;
        self->rotation_end = self->read_until;
    }
    uint64_t unread = log->count;
    const enum status st = read_segments(self, log, &self->read_until, log->end, &unread);
    if (st != STATUS_OK) { return st; }
    uint64_t rereads = (log->count - unread) * REREADS_PER_NEW_SEGMENT;
    return read_segments(self, log, &self->reread_until, self->rotation_end, &rereads);
}
