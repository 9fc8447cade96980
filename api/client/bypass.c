// SPDX-License-Identifier: Apache-2.0
// A conflict names only the start of the read that failed, so the client compares the ranges.
#include "api/client/bypass.h"

#include "api/client/client_internal.h"
#include "dataplane/codec/codec.h"

#include <string.h>

#define ADVICE "write through the transaction, or after it"

enum { READS_MAX = 1 << 20, WRITES_MAX = 1000 };

struct span {
    struct bytes *start;  // NULL = no keys
    struct bytes *end;    // empty = unbounded
    bool is_closed;       // the end is included
};

static _Thread_local struct lc_scope *current;

static struct span *span_at(const struct buf *list, size_t offset) {
    return (struct span *)(void *)(list->data + offset);
}

// Takes the references. A span that does not fit is dropped, which can only hide a cause.
static void take(struct buf *list, struct span span) {
    if (buf_append(list, slice_make(&span, sizeof(span))) == STATUS_OK) { return; }
    bytes_unref(span.start);
    bytes_unref(span.end);
}

static void add_key(struct buf *list, struct slice key) {
    struct bytes *copy = bytes_copy(key);
    take(list, (struct span){copy, bytes_ref(copy), true});
}

static void release(struct buf *list) {
    for (size_t at = 0; at < list->size; at += sizeof(struct span)) {
        bytes_unref(span_at(list, at)->start);
        bytes_unref(span_at(list, at)->end);
    }
    buf_deinit(list);
}

void lc__scope_init(struct lc_scope *self, struct lc_client *client, uint32_t keyspace) {
    *self = (struct lc_scope){.client = client, .keyspace = keyspace, .scan_at = SIZE_MAX};
    buf_init(&self->reads, READS_MAX * sizeof(struct span));
    buf_init(&self->writes, WRITES_MAX * sizeof(struct span));
    buf_init(&self->own, WRITES_MAX * sizeof(struct span));
    buf_init(&self->page, LC_MESSAGE_SIZE_MAX);
}

void lc__scope_deinit(struct lc_scope *self) {
    release(&self->reads);
    release(&self->writes);
    release(&self->own);
    buf_deinit(&self->page);
}

void lc__scope_enter(struct lc_scope *self) {
    self->outer = current;
    self->is_open = true;
    current = self;
}

void lc__scope_leave(struct lc_scope *self) {
    current = self->outer;
    self->outer = NULL;
    self->is_open = false;
}

void lc__scope_read(struct lc_scope *self, struct slice key) {
    if (self->is_open) { add_key(&self->reads, key); }
}

void lc__scope_scan(struct lc_scope *self, const struct lc_txn_scan *scan,
                    const struct lc_result *page) {
    if (!self->is_open) { return; }
    const struct slice start = page->more && scan->reverse ? page->resume : scan->start;
    const struct slice end = page->more && !scan->reverse ? page->resume : scan->end;
    self->scan_at = self->reads.size;
    self->is_reverse = scan->reverse;
    take(&self->reads, (struct span){bytes_copy(start), bytes_copy(end), false});
    struct codec_writer w = codec_rewrite(&self->page);
    for (uint32_t i = 0; i < page->row_count; i++) {
        codec_put_slice(&w, page->rows[i].key);
    }
}

void lc__scope_scan_used(struct lc_scope *self, uint32_t rows) {
    if (self->scan_at >= self->reads.size) { return; }
    struct slice last = SLICE_EMPTY;
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->page));
    for (uint32_t i = 0; i < rows; i++) {
        last = codec_get_slice(&r, LC_MESSAGE_SIZE_MAX);
    }
    struct span *span = span_at(&self->reads, self->scan_at);
    struct bytes **bound = self->is_reverse || last.size == 0 ? &span->start : &span->end;
    bytes_unref(*bound);
    *bound = last.size > 0 ? bytes_copy(last) : NULL;
    span->is_closed = !self->is_reverse;
}

void lc__scope_write(struct lc_scope *self, const struct lc_mutation *mutations, uint32_t count) {
    if (current == NULL || (current == self && self->outer == NULL)) { return; }
    for (const struct lc_mutation *it = mutations; it != mutations + count; it++) {
        self->has_mutations = true;
        if (it->kind == LC_DELETE_RANGE) {
            take(&self->own, (struct span){bytes_copy(it->key), bytes_copy(it->value), false});
        } else if (!lc__is_of_effect(it)) {
            add_key(&self->own, it->key);
        }
    }
}

void lc__bypass_warn(void) {
    if (current == NULL) { return; }
    lc__warn(SLICE_LITERAL("a write bypasses the enclosing transaction, so it is not rolled back, "
                           "and a retry repeats it: " ADVICE));
}

void lc__scope_report(const struct lc_scope *self, bool is_committed) {
    if (self->has_mutations) { lc__bypass_warn(); }
    for (struct lc_scope *it = current; it != NULL && is_committed; it = it->outer) {
        // A write before the first read is part of the snapshot, so it cannot conflict.
        if (it->reads.size == 0 || it->keyspace != self->keyspace ||
            !lc__cluster_is_same(it->client->credentials.cluster,
                                 self->client->credentials.cluster)) {
            continue;
        }
        for (size_t at = 0; at < self->own.size; at += sizeof(struct span)) {
            const struct span *span = span_at(&self->own, at);
            take(&it->writes,
                 (struct span){bytes_ref(span->start), bytes_ref(span->end), span->is_closed});
        }
    }
}

void lc__bypass_report(struct lc_client *client, const struct lc_commit *commit,
                       bool is_committed) {
    if (current == NULL || commit->mutations == NULL) { return; }
    struct lc_scope scope;
    lc__scope_init(&scope, client, commit->keyspace);
    lc__scope_write(&scope, commit->mutations, commit->mutation_count);
    lc__scope_report(&scope, is_committed);
    lc__scope_deinit(&scope);
}

static bool reaches(const struct span *span, const struct bytes *key) {
    const int order = slice_compare(bytes_slice(key), bytes_slice(span->end));
    return bytes_slice(span->end).size == 0 || order < 0 || (order == 0 && span->is_closed);
}

static bool has_read(const struct lc_scope *self, const struct span *write) {
    for (size_t at = 0; at < self->reads.size; at += sizeof(struct span)) {
        const struct span *read = span_at(&self->reads, at);
        if (read->start != NULL && reaches(read, write->start) && reaches(write, read->start)) {
            return true;
        }
    }
    return false;
}

bool lc__scope_blame(const struct lc_scope *self, struct lc_reply *reply) {
    for (size_t at = 0; at < self->writes.size; at += sizeof(struct span)) {
        const struct span *write = span_at(&self->writes, at);
        if (!has_read(self, write)) { continue; }
        struct lc_result result = lc__result_of(&(struct lc_error){
            STATUS_FAILED_PRECONDITION, .key = bytes_slice(write->start),
            .reason = SLICE_LITERAL("WRITE_OUTSIDE_TRANSACTION"),
            .message = SLICE_LITERAL(
                "the transaction conflicts with a write that its own function made outside it; "
                "that write was committed, and the transaction was rolled back: " ADVICE)});
        memcpy(result.txn, reply->result.txn, LC_TXN_ID_SIZE);
        lc_reply_free(reply);
        lc__reply_fill(reply, &result);
        return true;
    }
    return false;
}
