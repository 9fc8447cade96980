// SPDX-License-Identifier: Apache-2.0
// Requests to the wire. The limits are the server's business: it names field and bound better than
// a client of another version could. Only what would make no sense to send is refused here.
#include "api/client/call.h"
#include "api/client/client_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/system_time.h"
#include "dataplane/shard/shard_keyspace.h"

#include <string.h>

// What the fields around keys and values take at most; the writer needs a hint only.
enum { LC_VARINT_MAX = 10, LC_WRITE_OVERHEAD = 6, LC_MERGE_OVERHEAD = 48, LC_OPEN_OVERHEAD = 4 };
enum { LC_FIELD_PUT_EXPIRING = 8, LC_FIELD_INCREMENT, LC_FIELD_ASSIGN_EXPIRING };  // of Mutation

static enum status lc_full_key(struct buf *out, uint32_t keyspace, struct slice key) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, prefix);
    buf_reset(out);
    enum status st = buf_append(out, slice_make(prefix, sizeof(prefix)));
    return st == STATUS_OK ? buf_append(out, key) : st;
}

enum status lc__route(struct lc_request *request, uint32_t keyspace, struct slice key) {
    return lc_full_key(&request->route, keyspace, key);
}

// Keyspaces are the same: whole keys compare as those behind them.
static bool lc_is_beyond(const struct buf *bound, struct slice key, int sign) {
    if (bound->size == 0) { return true; }
    const struct slice now = slice_make(bound->data + SHARD_KEYSPACE_PREFIX_SIZE,
                                        bound->size - SHARD_KEYSPACE_PREFIX_SIZE);
    return sign * slice_compare(key, now) > 0;
}

// One of several keys that the request touches, or the excluded end of a range. A client that does
// not say where it is sends everything to the leader of the first.
static enum status lc_touches(struct lc_request *request, uint32_t keyspace, struct slice key) {
    const struct lc_client *self = request->client;
    enum status st = STATUS_OK;
    if (!lc__is_placed(self)) { return STATUS_OK; }
    if (lc_is_beyond(&request->low, key, -1)) { st = lc_full_key(&request->low, keyspace, key); }
    if (st == STATUS_OK && lc_is_beyond(&request->high, key, 1)) {
        st = lc_full_key(&request->high, keyspace, key);
    }
    return st;
}

static enum status lc_commit_touches(struct lc_request *request, const struct lc_commit *commit) {
    const uint32_t keyspace = commit->keyspace;
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < commit->condition_count; i++) {
        st = lc_touches(request, keyspace, commit->conditions[i].key);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < commit->mutation_count; i++) {
        const struct lc_mutation *mutation = &commit->mutations[i];
        st = lc_touches(request, keyspace, mutation->key);
        if (st == STATUS_OK && mutation->kind == LC_DELETE_RANGE) {
            st = lc_touches(request, keyspace, mutation->value);
        }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < commit->read_count; i++) {
        st = lc_touches(request, keyspace, commit->reads[i].start);
        if (st == STATUS_OK && commit->reads[i].end.size > 0) {
            st = lc_touches(request, keyspace, commit->reads[i].end);
        }
    }
    return st;
}

bool lc__is_strong(enum lc_consistency consistency) {
    return consistency == LC_STRONG || consistency == LC_STRONG_READ_INDEX ||
           consistency == LC_STRICT;
}

void lc__put_snapshot(struct proto_writer *w, struct proto_snapshot_fields numbers,
                      const struct lc_snapshot *snapshot, uint64_t hlc) {
    proto_put_uint(w, numbers.consistency, (uint64_t)snapshot->consistency);
    proto_put_fixed64(w, numbers.at_least, snapshot->at_least);
    proto_put_fixed64(w, numbers.hlc, hlc);
    proto_put_fixed64(w, numbers.at, snapshot->at);
    proto_put_uint(w, numbers.max_staleness_us, snapshot->max_staleness_us);
}

void lc__put_raw(struct proto_writer *w, const struct lc_client *self, uint32_t keyspace) {
    if (shard_has_records(keyspace)) { proto_put_uint(w, PROTO_RAW, self->raw); }
}

enum status lc__encode_read(struct lc_request *request, const struct lc_read *read) {
    struct proto_writer w;
    if (read->key_count == 0 || read->keys == NULL) { return STATUS_INVALID_ARGUMENT; }
    proto_writer_init(&w, &request->body);
    proto_put_uint(&w, 2, read->keyspace);
    for (uint32_t i = 0; i < read->key_count; i++) {
        proto_put_bytes_always(&w, 3, read->keys[i]);
    }
    struct lc_snapshot snapshot = {LC_SNAPSHOT_OF(*read)};
    if (read->consistency == LC_SESSION && read->at_least == 0) {
        snapshot.at_least = request->session;
    }
    lc__put_snapshot(&w, PROTO_SNAPSHOT_OF_KEYS, &snapshot, request->hlc);
    proto_put_uint(&w, PROTO_IGNORE_FENCE, request->run != 0 || request->client->typed_reads);
    lc__put_raw(&w, request->client, read->keyspace);
    request->any_replica = !lc__is_strong(read->consistency);
    for (uint32_t i = 0; w.status == STATUS_OK && read->key_count > 1 && i < read->key_count; i++) {
        w.status = lc_touches(request, read->keyspace, read->keys[i]);
    }
    return w.status == STATUS_OK ? lc__route(request, read->keyspace, read->keys[0]) : w.status;
}

void lc__put_condition(struct proto_writer *w, uint32_t field,
                       const struct lc_condition *condition) {
    size_t mark = proto_open(w, field, condition->key.size + condition->value.size + 12);
    proto_put_bytes(w, 1, condition->key);
    switch (condition->kind) {
    case LC_EXISTS:
    case LC_ABSENT:
        proto_put_uint(w, (uint32_t)condition->kind, 1);
        break;
    case LC_VALUE_EQUALS:
        proto_put_bytes_always(w, LC_VALUE_EQUALS, condition->value);
        break;
    case LC_VERSION_EQUALS:
    case LC_TIMESTAMP_AT_MOST:
    case LC_COMMIT_BEFORE:
        proto_put_fixed64_always(w, (uint32_t)condition->kind, condition->timestamp);
        break;
    }
    proto_close(w, mark);
}

// sint64 on the wire: small numbers of either sign are short.
static uint64_t lc_zigzag(int64_t v) {
    return (uint64_t)v << 1 ^ (v < 0 ? UINT64_MAX : 0);
}

static void lc_put_bound(struct proto_writer *w, uint32_t field, int64_t bound) {
    size_t mark = proto_open(w, field, LC_VARINT_MAX + 1);
    proto_put_uint(w, 1, lc_zigzag(bound));
    proto_close(w, mark);
}

static void lc_put_merge(struct proto_writer *w, const struct lc_mutation *mutation) {
    const struct lc_merge *merge = &mutation->merge;
    proto_put_uint(w, 2, (uint64_t)merge->type);
    proto_put_uint(w, 3, lc_zigzag(merge->amount));
    if (merge->has_min) { lc_put_bound(w, 4, merge->min); }
    if (merge->has_max) { lc_put_bound(w, 5, merge->max); }
    proto_put_bytes(w, 6, mutation->value);
    proto_put_uint(w, 7, merge->remove ? 1 : 0);
}

static void lc_put_increment(struct proto_writer *w, const struct lc_mutation *mutation) {
    const struct lc_merge *merge = &mutation->merge;
    proto_put_uint(w, 2, lc_zigzag(merge->amount));
    if (merge->has_min) { lc_put_bound(w, 3, merge->min); }
    if (merge->has_max) { lc_put_bound(w, 4, merge->max); }
    proto_put_uint(w, 5, mutation->effect.not_before);
    proto_put_uint(w, 6, mutation->kind == LC_INCREMENT);
}

static void lc_put_effect(struct proto_writer *w, const struct lc_mutation *mutation) {
    const struct lc_effect *effect = &mutation->effect;
    proto_put_bytes(w, 1, effect->topic);
    proto_put_bytes(w, 3, mutation->value);
    if (mutation->kind != LC_EMIT) { return; }
    for (uint32_t i = 0; i < effect->header_count; i++) {
        const size_t mark = proto_open(w, 4, effect->headers[i].value.size);
        proto_put_bytes(w, 1, effect->headers[i].name);
        proto_put_bytes(w, 2, effect->headers[i].value);
        proto_close(w, mark);
    }
    proto_put_fixed64(w, 5, effect->not_before);
}

// struct lc_mutation cannot grow, so the end of a put lies in the time of the effect that it lacks.
struct lc_mutation lc_mutation_put_for(struct slice key, struct slice value, uint64_t ttl_ms) {
    return (struct lc_mutation){LC_PUT_FOR, key, value, .effect.not_before = ttl_ms};
}

struct lc_mutation lc_mutation_put_until(struct slice key, struct slice value,
                                         uint64_t expires_at) {
    return (struct lc_mutation){LC_PUT_UNTIL, key, value, .effect.not_before = expires_at};
}

struct lc_mutation lc_mutation_increment(struct slice key, int64_t amount, uint64_t ttl_ms) {
    return (struct lc_mutation){LC_INCREMENT, key, .merge = {LC_COUNTER, .amount = amount},
                                .effect.not_before = ttl_ms};
}

struct lc_mutation lc_mutation_add_for(struct slice key, int64_t amount, uint64_t ttl_ms) {
    struct lc_mutation add = lc_mutation_increment(key, amount, ttl_ms);
    add.kind = ttl_ms != 0 ? LC_ADD_FOR : LC_MERGE;
    return add;
}

struct lc_mutation lc_mutation_assign_until(struct slice key, enum lc_merge_type type,
                                            struct slice value, uint64_t expires_at) {
    return (struct lc_mutation){expires_at != 0 ? LC_ASSIGN_UNTIL : LC_ASSIGN, key, value,
                                .merge.type = type, .effect.not_before = expires_at};
}

static uint32_t lc_mutation_field(enum lc_mutation_kind kind) {
    if (kind == LC_PUT_FOR || kind == LC_PUT_UNTIL) { return LC_FIELD_PUT_EXPIRING; }
    if (kind == LC_INCREMENT || kind == LC_ADD_FOR) { return LC_FIELD_INCREMENT; }
    return kind == LC_ASSIGN_UNTIL ? LC_FIELD_ASSIGN_EXPIRING : (uint32_t)kind;
}

void lc__put_mutation(struct proto_writer *w, uint32_t field, const struct lc_mutation *mutation) {
    const bool ends = mutation->kind == LC_PUT_FOR || mutation->kind == LC_PUT_UNTIL;
    const size_t more = mutation->kind == LC_MERGE
                            ? LC_MERGE_OVERHEAD
                            : LC_WRITE_OVERHEAD + (ends ? LC_VARINT_MAX + 1 : 0);
    const size_t size = mutation->key.size + mutation->value.size + more;
    size_t outer = proto_open(w, field, size + LC_OPEN_OVERHEAD);
    size_t inner = proto_open(w, lc_mutation_field(mutation->kind), size);
    proto_put_bytes(w, lc__is_of_effect(mutation) ? 2 : 1, mutation->key);
    switch (mutation->kind) {
    case LC_PUT:
    case LC_DELETE_RANGE:
        proto_put_bytes(w, 2, mutation->value);
        break;
    case LC_PUT_FOR:
        proto_put_bytes(w, 2, mutation->value);
        proto_put_uint_always(w, 3, mutation->effect.not_before);
        break;
    case LC_PUT_UNTIL:
        proto_put_bytes(w, 2, mutation->value);
        proto_put_fixed64_always(w, 4, mutation->effect.not_before);
        break;
    case LC_DELETE:
        break;
    case LC_EMIT:
    case LC_CONSUME:
        lc_put_effect(w, mutation);
        break;
    case LC_MERGE:
    case LC_ASSIGN:
        lc_put_merge(w, mutation);
        break;
    case LC_INCREMENT:
    case LC_ADD_FOR:
        lc_put_increment(w, mutation);
        break;
    case LC_ASSIGN_UNTIL:
        proto_put_uint(w, 2, (uint64_t)mutation->merge.type);
        proto_put_fixed64_always(w, 4, mutation->effect.not_before);
        proto_put_bytes(w, 6, mutation->value);
        break;
    }
    proto_close(w, inner);
    proto_close(w, outer);
}

static void lc_put_span(struct proto_writer *w, const struct lc_span *span) {
    size_t mark = proto_open(w, 7, span->start.size + span->end.size + LC_WRITE_OVERHEAD);
    proto_put_bytes(w, 1, span->start);
    proto_put_bytes(w, 2, span->end);
    proto_close(w, mark);
}

// The home of a transaction is the shard of its first write; of its first effect, condition or read
// when it has none. The home's leader coordinates best; any other node does as well.
static struct slice lc_commit_key(const struct lc_commit *commit) {
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        if (!lc__is_of_effect(&commit->mutations[i])) { return commit->mutations[i].key; }
    }
    if (commit->mutation_count > 0) { return commit->mutations[0].key; }
    return commit->condition_count > 0 ? commit->conditions[0].key : commit->reads[0].start;
}

static void lc_put_commit(struct proto_writer *w, const struct lc_commit *commit) {
    for (uint32_t i = 0; i < commit->condition_count; i++) {
        lc__put_condition(w, 4, &commit->conditions[i]);
    }
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        lc__put_mutation(w, 5, &commit->mutations[i]);
    }
    for (uint32_t i = 0; i < commit->read_count; i++) {
        lc_put_span(w, &commit->reads[i]);
    }
    proto_put_fixed64(w, 8, commit->snapshot);
}

// The node cannot tell such a retry from a new commit of a client whose clock is behind. Settling
// returns its outcome, or says that it is too old to know.
static bool lc_is_late_retry(const uint8_t *txn) {
    enum { DAY_MS = 24 * 3600 * 1000 };
    struct txn_id id;
    memcpy(id.v, txn, sizeof(id.v));
    return txn_id_is_generated(id) &&
           txn_id_time_ms(id) + DAY_MS < system_time_ns(CLOCK_REALTIME) / 1000000;
}

bool lc__set_txn(struct lc_request *request, const uint8_t *txn) {
    if (txn == NULL) {
        lc_txn_id_make(request->txn);
        return false;
    }
    memcpy(request->txn, txn, LC_TXN_ID_SIZE);
    return lc_is_late_retry(txn);
}

enum status lc__encode_commit(struct lc_request *request, const struct lc_commit *commit,
                              const char *note) {
    struct proto_writer w;
    request->is_empty =
        commit->condition_count == 0 && commit->mutation_count == 0 && commit->read_count == 0;
    request->abort_is_final = commit->read_count > 0;
    const bool settles = lc__set_txn(request, commit->txn);
    if (request->is_empty) { return STATUS_OK; }
    proto_writer_init(&w, &request->body);
    proto_put_uint(&w, 2, commit->keyspace);
    proto_put_bytes(&w, 3, slice_make(request->txn, LC_TXN_ID_SIZE));
    proto_put_fixed64(&w, 6, request->hlc);
    lc_put_commit(&w, commit);
    proto_put_uint(&w, 9, request->restore);
    proto_put_fixed64(&w, 10, request->run);
    proto_put_uint(&w, 11, settles);
    proto_put_uint(&w, 12, commit->mutation_count > 1);  // in_order
    lc__put_raw(&w, request->client, commit->keyspace);
    if (note != NULL) { proto_put_bytes(&w, PROTO_NOTE, slice_from_string(note)); }
    const enum status st = w.status == STATUS_OK ? lc_commit_touches(request, commit) : w.status;
    return st == STATUS_OK ? lc__route(request, commit->keyspace, lc_commit_key(commit)) : st;
}

enum status lc__encode_txn_status(struct lc_request *request, uint32_t keyspace, const uint8_t *txn,
                                  struct slice key) {
    struct proto_writer w;
    ASSERT(txn != NULL);
    memcpy(request->txn, txn, LC_TXN_ID_SIZE);
    proto_writer_init(&w, &request->body);
    proto_put_uint(&w, 2, keyspace);
    proto_put_bytes(&w, 3, slice_make(txn, LC_TXN_ID_SIZE));
    proto_put_bytes(&w, 4, key);
    proto_put_fixed64(&w, 5, request->hlc);
    return w.status == STATUS_OK ? lc__route(request, keyspace, key) : w.status;
}

// The server settles by unary calls only: they are rare, and take two steps there.
enum status lc__encode_settle(struct lc_request *request) {
    struct proto_writer w;
    proto_writer_init(&w, &request->body);
    proto_put_uint(&w, 6, 1);
    request->by_unary = true;
    return w.status;
}
