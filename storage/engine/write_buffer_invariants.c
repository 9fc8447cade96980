// SPDX-License-Identifier: Apache-2.0
// Checks the tables of a write buffer.
#include "storage/engine/write_buffer_internal.h"

static const char *table_violation(const struct write_table *table) {
    const uint32_t sequence = write_table_sequence(table);
    if (sequence == 0) { return "a table is empty"; }
    for (enum engine_family family = 0; family < ENGINE_FAMILY_COUNT; family++) {
        const struct write_entry *entry = write_table_seek(table, family, SLICE_EMPTY);
        while (entry != NULL) {
            struct write_record record;
            if (!write_entry_read(entry, sequence, &record)) { return "a record is not published"; }
            if (!write_table_may_contain(table, family, record.key)) {
                return "the filter hides a key";
            }
            entry = write_entry_next(entry);
            if (entry != NULL && slice_compare(record.key, write_entry_key(entry)) >= 0) {
                return "keys are out of order";
            }
        }
    }
    return NULL;
}

const char *write_buffer_violation(struct engine *buffer) {
    const struct write_buffer *self = write_buffer__of(buffer);
    if (self->failed && self->tables[WRITE_BUFFER_FROZEN] == NULL) {
        return "a table was dropped after a failed write";
    }
    if (write_buffer_size(buffer) > atomic_load(&self->memory)) {
        return "a table's memory is not counted";
    }
    const char *found = NULL;
    for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT && found == NULL; i++) {
        if (self->tables[i] != NULL) { found = table_violation(self->tables[i]); }
    }
    return found;
}
