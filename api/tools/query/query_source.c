// SPDX-License-Identifier: Apache-2.0
#include "api/tools/query/query_source.h"

#include "api/toolkit/session/collection_check.h"
#include "api/toolkit/session/key_types.h"
#include "dataplane/base/mem.h"

#include <sqlite3.h>

#include <pthread.h>
#include <string.h>
#include <time.h>

enum { POLL_NS = 50000000, SECOND_NS = 1000000000 };

// --- Pages

static struct slice copy_to(uint8_t **at, struct slice from) {
    const struct slice copy = slice_make(*at, from.size);
    if (from.size > 0) { memcpy(*at, from.data, from.size); }
    *at += from.size;
    return copy;
}

struct query_page *query_page_create(const struct lc_doc_result *result, bool count_only) {
    const uint32_t count = result->document_count;
    size_t size =
        sizeof(struct query_page) + count * sizeof(struct query_row) + result->resume.size;
    for (uint32_t i = 0; i < count; i++) {
        size += result->documents[i].key.bytes.size + result->documents[i].json.size;
    }
    struct query_page *self = sqlite3_malloc64(size);
    if (self == NULL) { return NULL; }
    uint8_t *at = (uint8_t *)&self->rows[count];
    self->references = 1;
    self->size = size;
    self->count = count_only ? result->count : count;
    self->resume = copy_to(&at, result->resume);
    for (uint32_t i = 0; i < count; i++) {
        self->rows[i].key = result->documents[i].key;
        self->rows[i].key.bytes = copy_to(&at, result->documents[i].key.bytes);
        self->rows[i].json = copy_to(&at, result->documents[i].json);
    }
    return self;
}

void query_page_release(struct query_page *self) {
    if (self != NULL && --self->references == 0) { sqlite3_free(self); }
}

// --- Describing a collection

static enum status describe(void *ctx, const char *collection, uint64_t at,
                            struct query_description *out, struct err *err) {
    const struct query_cluster *self = ctx;
    const struct lc_collection named = {self->keyspace, collection, self->timeout_ms};
    struct lc_snapshot snapshot = {at != 0 ? LC_AT : LC_STRONG, .at = at};
    enum status st = lc_index_list(self->client, &named, &snapshot, &out->indexes, err);
    if (st != STATUS_OK) { return st; }
    snapshot = (struct lc_snapshot){LC_AT, .at = out->indexes.snapshot};
    bool has_text_keys = false;
    st = key_types_has(&(struct key_types){self->client, &named, snapshot}, LC_DOC_KEY_TEXT,
                       &has_text_keys, err);
    out->lacks_text_keys = !has_text_keys;
    if (st == STATUS_OK && out->indexes.count == 0 && !has_text_keys) {
        st = collection_check_exists(self->client, &named, snapshot, err);
    }
    if (st != STATUS_OK) { lc_indexes_free(&out->indexes); }
    return st;
}

// --- Reading

struct slot {
    struct flight *flight;
    bool count_only;
    struct query_page *page;
};

// A round's results. It outlives a cancelled round, until the last response has arrived.
struct flight {
    pthread_mutex_t mutex;  // guards all that follows
    pthread_cond_t done;
    size_t references;  // one per pending request, and one for the waiter
    size_t size_left;
    bool is_abandoned;
    struct err err;  // of the first read
    struct slot slots[];
};

static void flight_release_and_unlock(struct flight *self) {
    const size_t references = --self->references;
    if (references == 1) { (void)pthread_cond_signal(&self->done); }
    (void)pthread_mutex_unlock(&self->mutex);
    if (references > 0) { return; }
    (void)pthread_cond_destroy(&self->done);
    (void)pthread_mutex_destroy(&self->mutex);
    mem_free(self);
}

static void on_response(void *ctx, const struct lc_doc_result *response) {
    struct slot *slot = ctx;
    struct flight *self = slot->flight;
    const struct lc_result *result = &response->result;
    const bool is_first = slot == self->slots;
    (void)pthread_mutex_lock(&self->mutex);
    if (result->status == STATUS_OK && !self->is_abandoned && (is_first || self->size_left > 0)) {
        slot->page = query_page_create(response, slot->count_only);
    }
    if (slot->page != NULL) {
        self->size_left -= slot->page->size < self->size_left ? slot->page->size : self->size_left;
    } else if (is_first && result->status != STATUS_OK) {
        (void)err_set(&self->err, result->status, "%.*s", (int)result->message.size,
                      result->message.size > 0 ? (const char *)result->message.data : "");
    }
    flight_release_and_unlock(self);
}

static void send_read(const struct query_cluster *self, struct query_read read, struct slot *slot) {
    const struct lc_doc_call call = {self->timeout_ms, on_response, slot};
    read.get.keyspace = self->keyspace;
    read.find.keyspace = self->keyspace;
    const enum status st = read.get.key_count > 0 ? lc_doc_get(self->client, &read.get, &call)
                                                  : lc_doc_find(self->client, &read.find, &call);
    if (st != STATUS_OK) { on_response(slot, &(struct lc_doc_result){.result.status = st}); }
}

// Returns with the mutex held, and false if the round was cancelled.
static bool await(struct flight *self, const struct query_round *round) {
    (void)pthread_mutex_lock(&self->mutex);
    bool keeps_waiting = true;
    while (self->references > 1 && keeps_waiting) {
        struct timespec until;
        (void)clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += (until.tv_nsec + POLL_NS) / SECOND_NS;
        until.tv_nsec = (until.tv_nsec + POLL_NS) % SECOND_NS;
        if (pthread_cond_clockwait(&self->done, &self->mutex, CLOCK_MONOTONIC, &until) == 0) {
            continue;
        }
        // The check may block on the output, which must not hold up the client's thread.
        (void)pthread_mutex_unlock(&self->mutex);
        keeps_waiting = round->keeps_waiting(round->ctx);
        (void)pthread_mutex_lock(&self->mutex);
    }
    return keeps_waiting;
}

static enum status read_round(void *ctx, const struct query_round *round, struct err *err) {
    struct flight *flight = mem_alloc(sizeof(*flight) + round->count * sizeof(struct slot));
    (void)pthread_mutex_init(&flight->mutex, NULL);
    (void)pthread_cond_init(&flight->done, NULL);
    flight->references = round->count + 1;
    flight->size_left = round->size_max;
    for (size_t i = 0; i < round->count; i++) {
        flight->slots[i] = (struct slot){flight, round->reads[i].find.count_only, NULL};
        send_read(ctx, round->reads[i], &flight->slots[i]);
    }
    flight->is_abandoned = !await(flight, round);
    const enum status st = flight->is_abandoned ? STATUS_CANCELLED : flight->err.status;
    for (size_t i = 0; i < round->count; i++) {
        if (st == STATUS_OK) {
            round->reads[i].page = flight->slots[i].page;
        } else {
            query_page_release(flight->slots[i].page);
        }
    }
    if (st != STATUS_OK) { (void)err_set(err, st, "%s", flight->err.message); }
    flight_release_and_unlock(flight);
    return st;
}

struct query_source query_source_of(struct query_cluster *cluster) {
    return (struct query_source){cluster, describe, read_round};
}
