// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/minmax.h"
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

uint64_t replica__find_last(const struct replica *self, uint64_t after,
                            bool (*matches)(struct slice payload)) {
    after = max_u64(after, self->trim);
    for (uint64_t index = raft_last_index(self->raft); index > after; index--) {
        struct log_entry entry = {0};
        if (replica__read_entry(self, index, &entry) != STATUS_OK) { return index; }
        const bool found = entry.kind == LOG_ENTRY_COMMAND && matches(entry.payload);
        log_entry_unref(&entry);
        if (found) { return index; }
    }
    return 0;
}
