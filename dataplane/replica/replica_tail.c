// SPDX-License-Identifier: Apache-2.0
#include "dataplane/replica/replica_split_internal.h"

enum status replica__read_entry(const struct replica *self, uint64_t index, struct log_entry *out) {
    const struct log_store *log = self->table->config.log;
    const struct log_entry *cached = raft_entry(self->raft, index);
    uint32_t count = 0;
    if (cached == NULL) {
        return log->read(log->ctx, self->descriptor.id, index, index + 1, 1, UINT64_MAX, out,
                         &count);
    }
    log_entry_ref(out, cached);
    return STATUS_OK;
}

bool replica__has_ahead(const struct replica *self, bool (*matches)(struct slice payload)) {
    bool found = false;
    for (uint64_t index = raft_last_index(self->raft); index > self->applied && !found; index--) {
        struct log_entry entry = {0};
        if (replica__read_entry(self, index, &entry) != STATUS_OK) { return index > self->trim; }
        found = entry.kind == LOG_ENTRY_COMMAND && matches(entry.payload);
        log_entry_unref(&entry);
    }
    return found;
}
