// SPDX-License-Identifier: Apache-2.0
#include "tests/lib/violations.h"

#include "storage/engine/write_buffer_internal.h"
#include "storage/seglog/seglog_internal.h"
#include "txn/homes/homes_internal.h"

// --- The write buffer ---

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

// --- The log's index and segments ---

static const char *find_violation(const struct seglog *self) {
    uint64_t live_size = 0;
    for (uint32_t i = 0; i < self->segment_count; i++) {
        if (i + 1 < self->segment_count && self->segments[i].summary == 0) {
            return "an older segment is not sealed";
        }
        live_size += self->segments[i].live_size;
    }
    for (struct seglog_key key = {0};; key = seglog_key_next(key)) {
        const struct seglog_slot *slot = seglog_index_seek(&self->index, &key, UINT32_MAX);
        if (slot == NULL) { break; }
        const uint32_t at = slot->segment - self->first_sequence;
        if (at >= self->segment_count) { return "a record is in a retired segment"; }
        if ((uint64_t)slot->offset + slot->size >
            (uint64_t)self->segments[at].end * SEGLOG_PAYLOAD_SIZE) {
            return "a record ends after its segment";
        }
        live_size -= slot->size + SEGLOG_RECORD_OVERHEAD;
    }
    return live_size == 0 ? NULL : "the live sizes do not match the index";
}

const char *seglog_violation(struct seglog *self) {
    seglog__lock(self);
    const char *found = find_violation(self);
    seglog__unlock(self);
    return found;
}

// --- Senders and receivers of homes ---

static const char *progress_violation(const struct crdt_progress *self) {
    if (self->count == 0 || self->spans[self->count - 1].end.size > 0) {
        return "the spans do not cover all keys";
    }
    for (uint32_t i = 0; i < self->count; i++) {
        const struct crdt_span *span = &self->spans[i];
        struct crdt_vector excess = span->baseline;
        crdt_vector_drop_known(&excess, &span->vector);
        if (crdt_vector_homes(&excess) != 0) { return "a baseline is above its vector"; }
        if (i > 0 && crdt_vector_equal(&span[-1].vector, &span->vector)) {
            return "adjacent spans have the same vector";
        }
    }
    return NULL;
}

static const char *link_violation(const struct homes_link *link) {
    uint64_t number = link->joined;
    for (const struct homes_queued *it = link->pages; it != NULL; it = it->next) {
        if (it->page.number != number++) { return "a link's pages have a gap"; }
    }
    return number == link->received ? NULL : "a link has lost a page";
}

static const char *receiver_violation(const struct homes_receiver *self) {
    const struct homes_link *link = self->join.link;
    if (link != NULL && self->phase < HOMES_COMPARING) { return "an idle receiver has a join"; }
    if (link != NULL && self->join.page_count > link->received - link->joined) {
        return "a join has pages that its link lacks";
    }
    const char *found = self->phase == HOMES_LOADING ? NULL : progress_violation(&self->progress);
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS && found == NULL; home++) {
        found = link_violation(&self->links[home]);
    }
    return found;
}

static const char *sender_violation(const struct homes_sender *self) {
    if ((self->window == NULL) != (self->window_size == 0)) {
        return "a window's size does not match its pages";
    }
    const bool sends = self->phase == HOMES_SCANNING || self->phase == HOMES_STREAMING;
    return sends ? progress_violation(&self->progress) : NULL;
}

const char *homes_violation(const struct homes *self) {
    const char *found = NULL;
    for (struct homes_receiver *it = self->receivers; it != NULL && found == NULL;
         it = it->hh.next) {
        found = receiver_violation(it);
    }
    for (struct homes_sender *it = self->senders; it != NULL && found == NULL; it = it->hh.next) {
        found = sender_violation(it);
    }
    return found;
}
