// SPDX-License-Identifier: Apache-2.0
// The document calls within a transaction. Unlike a raw write, a document write waits for its
// answer, because the node may reject it.
#include "api/client/collection.h"
#include "api/client/txn_internal.h"

#include <string.h>

// Sends the buffered raw writes first, so that the call sees them. False: over.
static bool lc_prepare(struct lc_txn *self, const char *collection, struct lc_doc_key key) {
    const struct lc_tuple row = lc_doc_row_key(collection, key);
    return lc__txn_open(self, slice_make(row.data, row.size)) && lc__txn_flush(self);
}

// Waits for the answer, unless the transaction is over.
static enum status lc_answer_of(struct lc_txn *self, enum lc_kind kind, enum lc_txn_answer wanted,
                                struct lc_doc_reply *out) {
    struct lc_result result = {.outcome = LC_COMMITTED, .status = STATUS_OK, .attempts = 1};
    memcpy(result.txn, self->id, LC_TXN_ID_SIZE);
    struct slice body;
    if (!self->over && lc__txn_receive(self, wanted, &body) &&
        lc__decode_response(&self->rows, kind, body, &result) != STATUS_OK) {
        lc__txn_fail_status(self, STATUS_CORRUPT, "cannot decode a response");
    }
    struct lc_reply reply;
    if (self->over) {
        (void)lc__txn_over(self, &reply);
    } else {
        lc__txn_note(self, &result);
        lc__reply_fill(&reply, &result);
    }
    return lc__doc_reply_take(kind, &reply, out);
}

enum status lc_txn_doc_get(struct lc_txn *self, const struct lc_doc_get *get,
                           struct lc_doc_reply *out) {
    const struct lc_doc_key first = get->key_count > 0 ? get->keys[0] : (struct lc_doc_key){0};
    if (lc_prepare(self, get->collection, first)) {
        struct proto_writer w;
        const size_t mark = lc__txn_message(self, LC_TXN_DOC_GET, &w);
        lc__put_doc_get(&w, get);
        (void)lc__txn_send(self, &w, mark);
    }
    return lc_answer_of(self, LC_KIND_DOC_GET, LC_TXN_DOCS_GOT, out);
}

enum status lc_txn_doc_find(struct lc_txn *self, const struct lc_doc_find *find,
                            struct lc_doc_reply *out) {
    if (lc_prepare(self, find->collection, find->lower.key)) {
        struct proto_writer w;
        const size_t mark = lc__txn_message(self, LC_TXN_DOC_FIND, &w);
        lc__put_doc_find(&w, find);
        (void)lc__txn_send(self, &w, mark);
    }
    return lc_answer_of(self, LC_KIND_DOC_FIND, LC_TXN_DOCS_FOUND, out);
}

// The node buffers each document before its entries, so the first document can be the home.
static void lc_note_writes(struct lc_txn *self, const struct lc_doc_mutation *mutations,
                           uint32_t count) {
    for (uint32_t i = 0; i < count && !self->over; i++) {
        const struct lc_tuple row = lc_doc_row_key(mutations[i].collection, mutations[i].key);
        const struct lc_mutation put = {LC_PUT, .key = slice_make(row.data, row.size)};
        const enum status st = lc__txn_note_write(self, &put);
        if (st != STATUS_OK) { lc__txn_fail_status(self, st, "the writes are too large"); }
    }
}

enum status lc_txn_doc_write(struct lc_txn *self, const struct lc_doc_mutation *mutations,
                             uint32_t count, struct lc_doc_reply *out) {
    const struct lc_doc_mutation first = count > 0 ? mutations[0] : (struct lc_doc_mutation){0};
    if (lc_prepare(self, first.collection, first.key)) {
        struct proto_writer w;
        const size_t mark = lc__txn_message(self, LC_TXN_DOC_WRITE, &w);
        lc__put_doc_mutations(&w, mutations, count);
        (void)lc__txn_send(self, &w, mark);
    }
    const enum status st = lc_answer_of(self, LC_KIND_DOC_WRITE, LC_TXN_DOCS_WRITTEN, out);
    if (out->doc.result.outcome == LC_COMMITTED) { lc_note_writes(self, mutations, count); }
    return st;
}
