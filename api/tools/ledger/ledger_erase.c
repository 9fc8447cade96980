// SPDX-License-Identifier: Apache-2.0
// Erase records are appended during the search, which bounds memory. A refusal never commits them.
#include "api/tools/ledger/ledger.h"

enum { INDEXES_MAX = 10000 };

struct erasure {
    struct ledger_writer *writer;
    json_t *reason;
    json_t *indexes;
    uint64_t count;
    bool exists;
};

static enum status add_record(struct erasure *self, struct err *err) {
    const struct ledger_entry entry = {LEDGER_ERASE, self->writer->sealed_until};
    json_t *members = json_pack("{s:o,s:O}", "indexes", self->indexes, "reason", self->reason);
    if (self->count > INDEXES_MAX) { cli_json_bool(members, "continued", true); }
    self->indexes = json_array();
    return ledger_writer_add(self->writer, entry, members, err);
}

static enum status visit(void *ctx, const struct ledger_reader *at, struct err *err) {
    struct erasure *self = ctx;
    // A key that a later snapshot lacks was deleted during the gap.
    self->exists = at->entry.kind == LEDGER_ROW || at->entry.kind == LEDGER_PUT;
    if (at->entry.kind == LEDGER_START) { return STATUS_OK; }
    (void)json_array_append_new(self->indexes, json_integer((json_int_t)at->next_index - 1));
    return ++self->count % INDEXES_MAX == 0 ? add_record(self, err) : STATUS_OK;
}

static enum status finish(struct erasure *self, bool force, struct err *err) {
    if (self->exists && !force) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the key still exists at the last seal: delete it, and let `ledger follow` "
                       "seal the delete; if the ledger is stopped permanently, use --force");
    }
    if (self->count == 0) {
        struct ledger_store *store = self->writer->store;
        const enum status st = store->sync(store, err);
        if (st != STATUS_OK) { return st; }
        const char *versions = "; noncurrent versions under records/ may still hold its data";
        return err_set(err, STATUS_NOT_FOUND,
                       "the ledger has no record of this key: "
                       "it is already erased, or misspelled%s",
                       store->keeps_versions ? versions : "");
    }
    enum status st = json_array_size(self->indexes) > 0 ? add_record(self, err) : STATUS_OK;
    if (st == STATUS_OK) { st = ledger_writer_commit(self->writer, err); }
    return st == STATUS_OK ? ledger_writer_clean(self->writer, err) : st;
}

enum status ledger_erase(struct ledger_writer *writer, struct ledger_erasure request,
                         uint64_t *out_count, struct err *err) {
    struct erasure self = {writer, json_string(request.reason), .indexes = json_array()};
    struct ledger_tree *sealed = ledger_tree_create(writer->store);
    enum status st = ledger_tree_open(sealed, LEDGER_CHECKPOINT, writer->key, err);
    if (st == STATUS_OK) { st = ledger_writer_clean(writer, err); }
    if (st == STATUS_OK) { st = ledger_search(sealed, request.key, visit, &self, err); }
    if (st == STATUS_OK) { st = finish(&self, request.force, err); }
    *out_count = self.count;
    ledger_tree_destroy(sealed);
    json_decref(self.indexes);
    json_decref(self.reason);
    return st;
}
