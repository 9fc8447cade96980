// SPDX-License-Identifier: Apache-2.0
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>

#define HEADER "c2sp.org/tlog-proof@v1\nextra "

// Returns where the sibling starts of the subtree of `span` records that contains `index`.
static uint64_t sibling_of(uint64_t index, uint64_t span) {
    return (index ^ span) & ~(span - 1);
}

struct found {
    uint64_t at;
    uint64_t index;
    uint64_t timestamp;
    struct buf line;
};

// A snapshot after a gap may repeat a version, but without its writers.
static enum status note_record(void *ctx, const struct ledger_reader *at, struct err *err) {
    struct found *self = ctx;
    (void)err;
    if (ledger_kind_has_key(at->entry.kind) && at->entry.timestamp <= self->at &&
        at->entry.timestamp != self->timestamp) {
        self->index = at->next_index - 1;
        self->timestamp = at->entry.timestamp;
        buf_reset(&self->line);
        text_add(&self->line, at->line);
    }
    return STATUS_OK;
}

static enum status find(struct ledger_tree *tree, struct slice key, struct found *found,
                        struct err *err) {
    char time[TEXT_SIZE];
    struct ledger_reader seal;
    enum status st = ledger_reader_open(&seal, tree, err);
    if (st == STATUS_OK) { st = ledger_reader_last_seal(&seal, err); }
    if (st == STATUS_OK && found->at != UINT64_MAX && found->at > seal.entry.timestamp) {
        st = err_set(err, STATUS_FAILED_PRECONDITION,
                     "the ledger is sealed only up to %s: wait for the next seal",
                     text_format_timestamp(seal.entry.timestamp, time));
    }
    ledger_reader_close(&seal);
    if (st == STATUS_OK) { st = ledger_search(tree, key, note_record, found, err); }
    if (st != STATUS_OK || found->line.size > 0) { return st; }
    return err_set(err, STATUS_NOT_FOUND, "the ledger has no record of this key%s",
                   found->at != UINT64_MAX ? " up to that time" : "");
}

enum status ledger_prove(struct ledger_tree *tree, struct slice key, uint64_t at, struct buf *out,
                         struct err *err) {
    struct found found = {.at = at};
    buf_init(&found.line, TEXT_BUF_MAX);
    enum status st = find(tree, key, &found, err);
    text_add_string(out, HEADER);
    text_base64(out, buf_slice(&found.line));
    text_addf(out, "\nindex %" PRIu64 "\n", found.index);
    for (uint64_t span = 1; span < tree->count && st == STATUS_OK; span *= 2) {
        struct ledger_hash hash = {0};
        const uint64_t start = sibling_of(found.index, span);
        if (start >= tree->count) { continue; }
        st = ledger_tree_hash(tree, start, min_u64(start + span, tree->count), &hash, err);
        text_base64(out, slice_make(hash.bytes, LEDGER_HASH_SIZE));
        text_add_string(out, "\n");
    }
    text_add_string(out, "\n");
    text_add(out, buf_slice(&tree->note));
    buf_deinit(&found.line);
    return st;
}

static bool leads_to_root(const struct ledger_proof *self, struct slice line, struct slice path) {
    char entry[LEDGER_ENTRY_SIZE];
    struct ledger_hash hash =
        ledger_hash_leaf(ledger_entry_format(self->record.entry, line, entry));
    for (uint64_t span = 1; span < self->checkpoint.count; span *= 2) {
        struct slice text;
        struct ledger_hash other;
        if (sibling_of(self->index, span) >= self->checkpoint.count) { continue; }
        if (!ledger_take_field(&path, '\n', &text) ||
            !ledger_unbase64(text, other.bytes, LEDGER_HASH_SIZE)) {
            return false;
        }
        hash = (self->index & span) != 0 ? ledger_hash_node(other, hash)
                                         : ledger_hash_node(hash, other);
    }
    return self->index < self->checkpoint.count && ledger_take_prefix(&path, "\n") &&
           ledger_hash_equal(hash, self->checkpoint.root);
}

enum status ledger_proof_check(struct slice text, const struct ledger_key *key,
                               struct ledger_proof *out, struct err *err) {
    struct slice field;
    struct buf line;
    *out = (struct ledger_proof){0};
    buf_init(&line, TEXT_BUF_MAX);
    const bool valid =
        ledger_take_prefix(&text, HEADER) && ledger_take_field(&text, '\n', &field) &&
        text_unbase64(&line, field) == STATUS_OK &&
        ledger_record_parse(buf_slice(&line), &out->record) == STATUS_OK &&
        ledger_take_prefix(&text, "index ") && ledger_take_number(&text, '\n', &out->index);
    const struct slice path = text;
    while (ledger_take_field(&text, '\n', &field) && field.size > 0) {}
    enum status st = valid ? ledger_checkpoint_parse(text, key, &out->checkpoint, err)
                           : err_set(err, STATUS_CORRUPT, "not a valid proof");
    if (st == STATUS_OK && !leads_to_root(out, buf_slice(&line), path)) {
        st = err_set(err, STATUS_CORRUPT, "the record does not match the proof's checkpoint");
    }
    buf_deinit(&line);
    return st;
}
