// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/format/backup_format.h"

// Covers a full part, unless it ends with a very large row. The store fetches the rest on demand.
enum { PREFETCH_SIZE = 9 << 20 };

void backup_log_reader_init(struct backup_log_reader *self, const struct backup_log *log,
                            uint64_t after, uint64_t until) {
    *self = (struct backup_log_reader){.log = log,
                                       .until = until,
                                       .ahead = after < until ? backup_log_next(log, NULL, after)
                                                              : NULL};
}

void backup_log_reader_deinit(struct backup_log_reader *self) {
    store_cancel_prefetches(self->log->store, self->log->folder);
}

static void pass_segment(struct backup_log_reader *self) {
    const struct backup_segment *it = self->ahead;
    self->ahead = it->to < self->until ? backup_log_next(self->log, it, it->to) : NULL;
    self->ahead_part = 0;
}

static void read_ahead(struct backup_log_reader *self) {
    char name[BACKUP_LOG_NAME_SIZE];
    while (self->ahead != NULL) {
        const struct store_path path = {self->log->folder,
                                        backup_segment_name(self->ahead, self->ahead_part, name)};
        if (!store_prefetch(self->log->store, path, (struct store_range){0, PREFETCH_SIZE})) {
            return;
        }
        if (self->ahead_part++ == self->ahead->last_part) { pass_segment(self); }
    }
}

// A segment may have more parts than fit in memory, so prefetching continues within it.
static enum status visit_entry(void *ctx, enum backup_entry kind, const struct store_row *row,
                               struct err *err) {
    struct backup_log_reader *self = ctx;
    self->visited_size += row->key.size + row->value.size;
    if (self->visited_size >= STORE_BLOCK_SIZE) {
        self->visited_size = 0;
        read_ahead(self);
    }
    return self->visit != NULL ? self->visit(self->ctx, kind, row, err) : STATUS_OK;
}

enum status backup_log_reader_read(struct backup_log_reader *self,
                                   const struct backup_segment *segment, backup_entry_fn visit,
                                   void *ctx, struct err *err) {
    self->visit = visit;
    self->ctx = ctx;
    read_ahead(self);
    const enum status st = backup_segment_read(self->log, segment, visit_entry, self, err);
    if (self->ahead == segment) { pass_segment(self); }
    return st;
}
