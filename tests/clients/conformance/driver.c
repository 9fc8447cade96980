// SPDX-License-Identifier: Apache-2.0
// The conformance driver of liblightcone; see driver.md. It uses only the installed header:
//
//   cc driver.c $(pkg-config --cflags --libs lightcone jansson) -pthread
#include <jansson.h>

#include <inttypes.h>
#include <lightcone.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { OBJECTS_MAX = 256, NAME_SIZE = 128, WAIT_MS = 1000 };

// A stream or lock. One of the handles is set.
struct object {
    char name[NAME_SIZE];  // empty = unused
    struct lc_scan *scan;
    struct lc_watch *watch;
    struct lc_observer *observer;
    struct lc_subscription *subscription;
    struct lc_lock *lock;
    struct lc_changes changes;
    uint32_t taken;  // of those, by `next`
    struct lc_delivery *delivery;
};

static struct lc_client *client;
static uint32_t timeout_ms;
static uint32_t keyspace;
static struct object objects[OBJECTS_MAX];
static json_t *order;
static json_t *target;  // the latest `connect` order
static struct err err;

// --- Orders and answers ---

struct block {
    struct block *next;
    max_align_t data[];
};
static struct block *blocks;
static json_malloc_t allocate;
static json_free_t release;

// Returns zeroed memory that lasts until the next order.
static void *scratch(size_t size) {
    struct block *block = allocate(sizeof(*block) + size);
    if (block == NULL) { abort(); }
    block->next = blocks;
    blocks = block;
    return memset(block->data, 0, size);
}

static bool read_order(void) {
    for (struct block *block; (block = blocks) != NULL; release(block)) {
        blocks = block->next;
    }
    json_decref(order);
    order = json_loadf(stdin, JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, NULL);
    return order != NULL;
}

static void answer(json_t *json) {
    if (json_dumpf(json, stdout, JSON_COMPACT) != 0 || puts("") < 0 || fflush(stdout) != 0) {
        abort();
    }
    json_decref(json);
}

static bool has(const json_t *json, const char *name) {
    const json_t *value = json_object_get(json, name);
    return value != NULL && !json_is_null(value);
}

static const char *text(const json_t *json, const char *name) {
    return has(json, name) ? json_string_value(json_object_get(json, name)) : "";
}

static bool is(const json_t *json, const char *name, const char *value) {
    return strcmp(text(json, name), value) == 0;
}

// Takes a number or a decimal string.
static uint64_t number(const json_t *json, const char *name) {
    const json_t *value = json_object_get(json, name);
    return json_is_string(value) ? strtoull(json_string_value(value), NULL, 10)
                                 : (uint64_t)json_number_value(value);
}

static bool flag(const char *name) {
    return json_is_true(json_object_get(order, name));
}

static struct slice bytes(const json_t *json, const char *name) {
    const char *digits = text(json, name);
    const size_t size = strlen(digits) / 2;
    uint8_t *data = scratch(size);
    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)strtoul((char[]){digits[2 * i], digits[2 * i + 1], 0}, NULL, 16);
    }
    return slice_make(data, size);
}

static struct slice end_of(struct slice prefix) {
    return lc_prefix_end(prefix, scratch(prefix.size));
}

static json_t *hex(struct slice value) {
    char *digits = scratch(2 * value.size + 1);
    for (size_t i = 0; i < 2 * value.size; i++) {
        digits[i] = "0123456789abcdef"[value.data[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
    }
    return json_string(digits);
}

static json_t *decimal(uint64_t value) {
    return json_sprintf("%" PRIu64, value);
}

static json_t *failure(const char *status, struct slice message) {
    char *ascii = scratch(message.size + 1);
    for (size_t i = 0; i < message.size; i++) {
        ascii[i] = (char)(message.data[i] < 128 ? message.data[i] : '?');
    }
    return json_pack("{ss ss}", "error", status, "message", ascii);
}

static json_t *failed(enum status st) {
    return failure(status_name(st), slice_from_string(err.message));
}

static json_t *failed_result(const struct lc_result *result) {
    const enum status st = result->outcome == LC_UNKNOWN ? STATUS_UNKNOWN_OUTCOME : result->status;
    json_t *json = failure(status_name(st), result->message);
    if (result->conflict_key.size > 0) {
        json_object_set_new(json, "key", hex(result->conflict_key));
    }
    json_object_set_new(json, "txn_id", hex(slice_make(result->txn, LC_TXN_ID_SIZE)));
    return json;
}

// Returns `success`, or else the reply's error. Frees the reply.
static json_t *outcome(struct lc_reply *reply, json_t *success) {
    json_t *json = success;
    if (reply->result.status != STATUS_OK) {
        json_decref(success);
        json = failed_result(&reply->result);
    }
    lc_reply_free(reply);
    return json;
}

static json_t *row_of(const struct lc_result *result) {
    if (result->row_count == 0 || !result->rows[0].found) { return json_pack("{sn}", "row"); }
    const struct lc_row *row = &result->rows[0];
    return json_pack("{s{so so so}}", "row", "value", hex(row->value), "version",
                     decimal(row->version), "expires_at", decimal(lc_row_expires_at(row)));
}

static json_t *pair_of(const struct lc_row *row) {
    return json_pack("{so so}", "key", hex(row->key), "value",
                     row->found ? hex(row->value) : json_null());
}

static json_t *string_of(struct slice value) {
    return json_stringn(value.size > 0 ? (const char *)value.data : "", value.size);
}

static json_t *change_of(const struct lc_row *row, struct lc_writers writers) {
    json_t *item = pair_of(row);
    json_object_set_new(item, "timestamp", decimal(row->version));
    if (writers.count > 0) { json_object_set_new(item, "writers", json_array()); }
    for (uint32_t i = 0; i < writers.count; i++) {
        const struct lc_writer *it = &writers.items[i];
        json_array_append_new(json_object_get(item, "writers"),
                              json_pack("{so so so}", "txn_id",
                                        hex(slice_make(it->txn, LC_TXN_ID_SIZE)), "user",
                                        string_of(it->user), "note", string_of(it->note)));
    }
    return item;
}

// --- Mutations and conditions ---

static struct lc_mutation mutation_of(const json_t *json) {
    const struct slice key = bytes(json, "key");
    if (is(json, "kind", "delete")) { return (struct lc_mutation){LC_DELETE, .key = key}; }
    if (is(json, "kind", "delete_prefix")) {
        return (struct lc_mutation){LC_DELETE_RANGE, key, .value = end_of(key)};
    }
    if (is(json, "kind", "add")) {
        const struct lc_merge add = {.type = LC_COUNTER,
                                     .has_min = has(json, "min"),
                                     .has_max = has(json, "max"),
                                     .amount = (int64_t)number(json, "amount"),
                                     .min = (int64_t)number(json, "min"),
                                     .max = (int64_t)number(json, "max")};
        return (struct lc_mutation){LC_MERGE, key, .merge = add};
    }
    if (is(json, "kind", "emit")) {
        struct lc_effect effect = {.topic = slice_from_string(text(json, "topic"))};
        if (has(json, "not_before_ms")) {
            effect.not_before = lc_timestamp_from_unix_ms(number(json, "not_before_ms"));
        }
        return (struct lc_mutation){LC_EMIT, key, bytes(json, "payload"), .effect = effect};
    }
    const struct slice value = bytes(json, "value");
    return has(json, "ttl_ms") ? lc_mutation_put_for(key, value, number(json, "ttl_ms"))
                               : (struct lc_mutation){LC_PUT, key, .value = value};
}

static const struct lc_mutation *mutations(uint32_t *out_count) {
    const json_t *list = json_object_get(order, "mutations");
    *out_count = (uint32_t)json_array_size(list);
    struct lc_mutation *items = scratch(*out_count * sizeof(*items));
    for (uint32_t i = 0; i < *out_count; i++) {
        items[i] = mutation_of(json_array_get(list, i));
    }
    return items;
}

static const struct lc_condition *conditions(uint32_t *out_count) {
    const json_t *list = json_object_get(order, "when");
    *out_count = (uint32_t)json_array_size(list);
    struct lc_condition *items = scratch(*out_count * sizeof(*items));
    for (uint32_t i = 0; i < *out_count; i++) {
        const json_t *it = json_array_get(list, i);
        items[i] = (struct lc_condition){LC_VERSION_EQUALS, bytes(it, "key"), bytes(it, "value"),
                                         number(it, "version")};
        if (is(it, "kind", "exists")) { items[i].kind = LC_EXISTS; }
        if (is(it, "kind", "absent")) { items[i].kind = LC_ABSENT; }
        if (is(it, "kind", "equals")) { items[i].kind = LC_VALUE_EQUALS; }
    }
    return items;
}

// --- Calls ---

static json_t *do_get(void) {
    const struct slice key = bytes(order, "key");
    const struct lc_read read = {keyspace, &key, 1, has(order, "at") ? LC_AT : LC_STRONG,
                                 .at = number(order, "at")};
    struct lc_reply reply;
    (void)!lc_read_wait(client, &read, 0, &reply);
    return outcome(&reply, row_of(&reply.result));
}

static json_t *do_count(void) {
    const struct slice prefix = bytes(order, "prefix");
    const struct lc_scan_options options = {keyspace, prefix, .end = end_of(prefix)};
    struct lc_certificate certificate;
    uint64_t count = 0;
    const enum status st = lc_count(client, &options, &count, &certificate, &err);
    return st != STATUS_OK ? failed(st) : json_pack("{sI}", "count", (json_int_t)count);
}

static json_t *do_commit(void) {
    struct lc_commit commit = {.keyspace = keyspace};
    commit.txn = has(order, "txn_id") ? bytes(order, "txn_id").data : NULL;
    commit.mutations = mutations(&commit.mutation_count);
    commit.conditions = conditions(&commit.condition_count);
    struct lc_reply reply;
    (void)!lc_commit_noted_wait(client, &commit, text(order, "note"), 0, &reply);
    return outcome(&reply, json_pack("{so}", "timestamp", decimal(reply.result.timestamp)));
}

static bool add_version(void *list, const struct lc_row *row, struct lc_writers writers) {
    return json_array_append_new(list, change_of(row, writers)) == 0;
}

static json_t *do_history(void) {
    const struct lc_history_options options = {keyspace, bytes(order, "key"),
                                               .before = number(order, "before")};
    json_t *list = json_array();
    const enum status st = lc_history(client, &options, add_version, list, &err);
    json_t *json = st != STATUS_OK ? failed(st) : json_pack("{sO}", "versions", list);
    json_decref(list);
    return json;
}

static json_t *do_increment(void) {
    const struct lc_mutation add =
        lc_mutation_increment(bytes(order, "key"), (int64_t)number(order, "amount"), 0);
    const struct lc_commit commit = {keyspace, .mutations = &add, .mutation_count = 1};
    struct lc_reply reply;
    struct lc_counter counter;
    const bool known = lc_commit_wait(client, &commit, 0, &reply) == STATUS_OK &&
                       lc_result_counter(&reply.result, add.key, &counter) == STATUS_OK;
    json_t *value = known ? json_sprintf("%" PRId64, counter.value) : json_null();
    return outcome(&reply, json_pack("{so}", "value", value));
}

static json_t *do_settle(void) {
    struct lc_reply reply;
    const struct lc_result *result = &reply.result;
    (void)!lc_txn_settle_wait(client, keyspace, bytes(order, "txn_id").data, bytes(order, "key"),
                              &reply);
    if (result->known && result->outcome == LC_ABORTED) {
        lc_reply_free(&reply);
        return json_pack("{sn}", "timestamp");
    }
    return outcome(&reply, json_pack("{so}", "timestamp", decimal(result->timestamp)));
}

struct burst {
    pthread_mutex_t mu;
    pthread_cond_t changed;
    uint64_t ended;
    json_t *failure;  // the first
};

static void burst_done(void *ctx, const struct lc_result *result) {
    struct burst *burst = ctx;
    (void)pthread_mutex_lock(&burst->mu);
    if (result->status != STATUS_OK && burst->failure == NULL) {
        burst->failure = failed_result(result);
    }
    burst->ended++;
    (void)pthread_cond_signal(&burst->changed);
    (void)pthread_mutex_unlock(&burst->mu);
}

static json_t *do_burst(void) {
    struct burst burst = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, 0, NULL};
    const struct lc_call call = {.done = burst_done, .ctx = &burst};
    const struct slice prefix = bytes(order, "prefix");
    const uint64_t count = number(order, "count");
    char *key = memcpy(scratch(prefix.size + NAME_SIZE), prefix.data, prefix.size);
    struct lc_mutation put = {LC_PUT, .value = bytes(order, "value")};
    const struct lc_commit commit = {keyspace, .mutations = &put, .mutation_count = 1};
    for (uint64_t i = 0; i < count; i++) {
        const int digits = snprintf(key + prefix.size, NAME_SIZE, "%" PRIu64, i);
        put.key = slice_make(key, prefix.size + (size_t)digits);
        const enum status st = lc_commit(client, &commit, &call);
        if (st != STATUS_OK) { burst_done(&burst, &(struct lc_result){LC_ABORTED, .status = st}); }
    }
    (void)pthread_mutex_lock(&burst.mu);
    while (burst.ended < count) {
        (void)pthread_cond_wait(&burst.changed, &burst.mu);
    }
    (void)pthread_mutex_unlock(&burst.mu);
    return burst.failure != NULL ? burst.failure : json_object();
}

static json_t *do_clear(void) {
    uint64_t count = 0;
    const enum status st = lc_clear_prefix(client, keyspace, bytes(order, "prefix"), &count, &err);
    return st != STATUS_OK ? failed(st) : json_pack("{sI}", "deleted", (json_int_t)count);
}

static json_t *do_pack(void) {
    const json_t *items = json_object_get(order, "items");
    struct lc_tuple tuple = {0};
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *it = json_array_get(items, i);
        const json_t *string = json_object_get(it, "string");
        if (string != NULL) {
            lc_tuple_add_string(&tuple,
                                slice_make(json_string_value(string), json_string_length(string)));
        } else if (has(it, "bytes")) {
            lc_tuple_add_bytes(&tuple, bytes(it, "bytes"));
        } else {
            lc_tuple_add_integer(&tuple, (int64_t)number(it, "integer"));
        }
    }
    struct slice key;
    const enum status st = lc_tuple_key(&tuple, &key);
    return st != STATUS_OK ? failed(st) : json_pack("{so}", "key", hex(key));
}

static struct lc_topic topic(void) {
    return (struct lc_topic){keyspace, text(order, "topic")};
}

static json_t *do_backlog(void) {
    struct lc_backlog backlog;
    const enum status st = lc_topic_backlog(client, topic(), &backlog, &err);
    if (st != STATUS_OK) { return failed(st); }
    return json_pack("{sI sI}", "pending", (json_int_t)backlog.pending, "dead",
                     (json_int_t)backlog.dead);
}

static bool add_letter(void *list, const struct lc_dead_letter *letter) {
    json_array_append_new(list, json_pack("{so so ss}", "key", hex(letter->key), "payload",
                                          hex(letter->payload), "reason", letter->reason));
    return true;
}

static json_t *do_dead_letters(void) {
    json_t *list = json_array();
    const enum status st = lc_topic_dead_letters(client, topic(), add_letter, list, &err);
    json_t *json = st != STATUS_OK ? failed(st) : json_pack("{sO}", "messages", list);
    json_decref(list);
    return json;
}

static json_t *do_cancel_messages(void) {
    uint64_t count = 0;
    const enum status st = lc_topic_cancel(client, topic(), bytes(order, "key"), &count, &err);
    return st != STATUS_OK ? failed(st) : json_pack("{sI}", "canceled", (json_int_t)count);
}

// --- Transactions ---

// A status that no call of a transaction returns.
static const enum status RAISED = STATUS_NOT_CACHED;

static enum status txn_get(struct lc_txn *txn) {
    const struct slice key = bytes(order, "key");
    struct lc_reply reply;
    const enum status st =
        lc_txn_read(txn, &(struct lc_txn_read){&key, 1, flag("for_update")}, &reply);
    if (st == STATUS_OK) { answer(row_of(&reply.result)); }
    lc_reply_free(&reply);
    return st;
}

static enum status txn_scan(struct lc_txn *txn) {
    const struct slice prefix = bytes(order, "prefix");
    const uint64_t take = number(order, "take");
    struct lc_txn_scan scan = {prefix, .end = end_of(prefix)};
    json_t *rows = json_array();
    enum status st = STATUS_OK;
    for (bool more = true; more && json_array_size(rows) < take;) {
        struct lc_reply reply;
        const struct lc_result *page = &reply.result;
        st = lc_txn_scan(txn, &scan, &reply);
        uint32_t used = 0;
        while (used < page->row_count && json_array_size(rows) < take) {
            json_array_append_new(rows, pair_of(&page->rows[used++]));
        }
        if (json_array_size(rows) == take) { lc_txn_scan_used(txn, used); }
        more = st == STATUS_OK && page->more;
        if (more) {
            const size_t size = page->resume.size;
            scan.start = slice_make(memcpy(scratch(size), page->resume.data, size), size);
        }
        lc_reply_free(&reply);
    }
    if (st == STATUS_OK) { answer(json_pack("{sO}", "rows", rows)); }
    json_decref(rows);
    return st;
}

static enum status txn_write(struct lc_txn *txn) {
    uint32_t count = 0;
    const struct lc_mutation *items = mutations(&count);
    const enum status st = lc_txn_write(txn, items, count);
    if (st == STATUS_OK) { answer(json_object()); }
    return st;
}

static json_t *dispatch(void);

static enum status dispatch_outside(void *ctx) {
    (void)ctx;
    answer(dispatch());
    return STATUS_OK;
}

static enum status attempt(struct lc_txn *txn, void *ctx) {
    lc_txn_set_note(txn, text(ctx, "note"));
    answer(json_pack("{sb}", "attempt", 1));
    enum status st = STATUS_OK;
    while (st == STATUS_OK) {
        if (!read_order() || is(order, "op", "raise")) { return RAISED; }
        if (is(order, "op", "return")) { break; }
        if (is(order, "via", "outside")) {
            st = lc_outside_transaction(dispatch_outside, NULL);
        } else if (is(order, "via", "db")) {
            answer(dispatch());
        } else if (is(order, "op", "get")) {
            st = txn_get(txn);
        } else if (is(order, "op", "scan")) {
            st = txn_scan(txn);
        } else if (is(order, "op", "write")) {
            st = txn_write(txn);
        } else {
            answer(dispatch());
        }
    }
    return st;
}

static json_t *do_transact(void) {
    struct lc_reply reply;
    const struct lc_txn_options options = {.keyspace = keyspace};
    json_t *first = json_incref(order);
    const enum status st = lc_txn_run(client, &options, attempt, first, &reply);
    json_decref(first);
    if (st == RAISED) {
        lc_reply_free(&reply);
        return json_pack("{sb}", "raised", 1);
    }
    return outcome(&reply, json_pack("{sb}", "done", 1));
}

// --- Streams and locks ---

static struct object *find(const char *name) {
    for (size_t i = 0; i < OBJECTS_MAX; i++) {
        if (strcmp(objects[i].name, name) == 0) { return &objects[i]; }
    }
    abort();
}

static enum status close_object(struct object *self) {
    lc_scan_close(self->scan);
    lc_watch_close(self->watch);
    lc_observer_close(self->observer);
    if (self->delivery != NULL) {
        lc_answer(self->subscription, &(struct lc_answer){self->delivery, .kind = LC_UNSTARTED}, 1);
    }
    lc_delivery_free(self->delivery);
    (void)lc_subscription_close(self->subscription);
    const enum status st = lc_lock_release(self->lock, &err);
    *self = (struct object){.name = ""};
    return st;
}

// Keeps the object under the order's name if it was opened.
static json_t *opened(struct object object, enum status st) {
    if (st != STATUS_OK) {
        (void)close_object(&object);
        return failed(st);
    }
    (void)snprintf(object.name, sizeof(object.name), "%s", text(order, "name"));
    *find("") = object;
    return object.lock != NULL ? json_pack("{so}", "token", decimal(lc_lock_token(object.lock)))
                               : json_object();
}

static json_t *do_scan(void) {
    const struct lc_scan_options options = {.keyspace = keyspace,
                                            .start = bytes(order, "start"),
                                            .end = bytes(order, "end"),
                                            .limit = number(order, "limit"),
                                            .reverse = flag("reverse"),
                                            .one_snapshot = true};
    struct lc_scan *scan = NULL;
    const enum status st =
        lc_scan_open_prefix(client, bytes(order, "prefix"), &options, &scan, &err);
    if (st == STATUS_OK) { lc_scan_set_page_timeout(scan, timeout_ms); }
    return opened((struct object){.scan = scan}, st);
}

static json_t *do_watch(void) {
    const bool one = has(order, "key");
    const struct slice start = bytes(order, one ? "key" : "prefix");
    const struct lc_watch_options options = {keyspace, start, end_of(start),
                                             .after = number(order, "after")};
    const uint32_t flags =
        (flag("writers") ? LC_WATCH_WRITERS : 0U) | (flag("oldest") ? LC_WATCH_OLDEST : 0U);
    struct object object = {.watch = one ? lc_watch_open_key(client, &options, flags)
                                         : lc_watch_open_with(client, &options, flags)};
    enum status st = STATUS_OK;
    while (st == STATUS_OK && object.changes.resolved == 0) {
        st = lc_watch_next(object.watch, WAIT_MS, &object.changes, &err);
    }
    return opened(object, st);
}

static json_t *do_observe(void) {
    return opened((struct object){.observer = lc_observe(client, keyspace, bytes(order, "key"))},
                  STATUS_OK);
}

static json_t *do_consume(void) {
    const struct lc_subscribe_options options = {keyspace, text(order, "topic"),
                                                 .room = (uint32_t)number(order, "room")};
    return opened((struct object){.subscription = lc_subscribe(client, &options)}, STATUS_OK);
}

static json_t *do_lock(void) {
    const struct lc_lock_options options = {keyspace, bytes(order, "key"),
                                            (uint32_t)number(order, "ttl_ms"),
                                            .wait_ms = number(order, "wait_ms")};
    struct lc_lock *lock = NULL;
    const enum status st = lc_campaign(client, &options, text(order, "text"), &lock, &err);
    if (st == STATUS_CONDITION_FAILED) {
        return failure("LOCK_BUSY", slice_from_string(err.message));
    }
    return opened((struct object){.lock = lock}, st);
}

// Each of these sets *item, unless none came within WAIT_MS.

static enum status next_row(struct object *self, json_t **item) {
    const struct lc_row *row = NULL;
    const enum status st = lc_scan_next(self->scan, &row, &err);
    *item = row != NULL ? pair_of(row) : json_null();
    return st;
}

static enum status next_change(struct object *self, json_t **item) {
    if (self->changes.count == self->taken) {
        self->taken = 0;
        return lc_watch_next(self->watch, WAIT_MS, &self->changes, &err);
    }
    const uint32_t i = self->taken++;
    *item = change_of(&self->changes.items[i].row, lc_watch_writers(self->watch, i));
    return STATUS_OK;
}

static enum status next_holder(struct object *self, json_t **item) {
    const struct lc_holder *holder = NULL;
    const enum status st = lc_observer_next(self->observer, WAIT_MS, &holder, &err);
    if (holder != NULL) {
        *item = json_pack("{ss?}", "holder", holder->found ? holder->text : NULL);
    }
    return st;
}

static enum status next_delivery(struct object *self, json_t **item) {
    lc_delivery_free(self->delivery);
    const enum status st = lc_subscription_next(self->subscription, WAIT_MS, &self->delivery, &err);
    const struct lc_delivery *it = self->delivery;
    if (it != NULL) {
        *item = json_pack("{so so sI}", "key", hex(it->key), "payload", hex(it->payload), "tries",
                          (json_int_t)it->tries);
    }
    return st;
}

static json_t *do_next(void) {
    struct object *self = find(text(order, "on"));
    enum status (*next)(struct object *, json_t **) = next_delivery;
    if (self->scan != NULL) { next = next_row; }
    if (self->watch != NULL) { next = next_change; }
    if (self->observer != NULL) { next = next_holder; }
    json_t *item = NULL;
    enum status st = STATUS_OK;
    while (st == STATUS_OK && item == NULL) {
        st = next(self, &item);
    }
    return st != STATUS_OK ? failed(st) : json_pack("{so}", "item", item);
}

static json_t *do_answer(void) {
    struct object *self = find(text(order, "on"));
    const struct lc_answer reply = {self->delivery, is(order, "how", "done") ? LC_DONE : LC_REFUSED,
                                    .reason = text(order, "reason")};
    lc_answer(self->subscription, &reply, 1);
    lc_delivery_free(self->delivery);
    self->delivery = NULL;
    return json_object();
}

static json_t *do_held(void) {
    return json_pack("{sb}", "held", lc_lock_held(find(text(order, "on"))->lock, NULL));
}

static json_t *do_close(void) {
    const enum status st = close_object(find(text(order, "on")));
    const bool was_lost = st == STATUS_CONDITION_FAILED;
    return st != STATUS_OK && !was_lost ? failed(st) : json_object();
}

// --- Connecting ---

static json_t *do_disconnect(void) {
    for (size_t i = 0; i < OBJECTS_MAX; i++) {
        (void)close_object(&objects[i]);
    }
    lc_close(client);
    client = NULL;
    json_decref(target);
    target = NULL;
    return json_object();
}

// Creates the keyspace if `out_created` is set.
static enum status connect_now(bool *out_created) {
    timeout_ms = (uint32_t)number(target, "timeout_ms");
    // Like the other clients, it keeps to the URL's addresses.
    struct lc_url_options options = {.url = text(target, "url"),
                                     .token = has(target, "token") ? text(target, "token") : NULL,
                                     .config = {.via_gateway = true, .timeout_ms = timeout_ms},
                                     .create = out_created != NULL,
                                     .shard_count = (uint32_t)number(order, "shards")};
    options.out_created = out_created;
    const bool no_strict = json_is_false(json_object_get(order, "strict"));
    return lc_connect_url_with(&options, no_strict ? LC_URL_NO_STRICT : 0, &client, &keyspace,
                               &err);
}

static json_t *do_create_keyspace(void) {
    bool created = false;
    lc_close(client);
    client = NULL;
    const enum status st = connect_now(&created);
    return st != STATUS_OK ? failed(st) : json_pack("{sb}", "created", created);
}

// The other clients connect at their first call, so the cases expect most errors there.
static json_t *do_connect(void) {
    json_decref(do_disconnect());
    target = json_incref(order);
    const enum status st = connect_now(NULL);
    return st == STATUS_INVALID_ARGUMENT ? failed(st) : json_object();
}

static json_t *dispatch(void) {
    static const struct {
        const char *op;
        json_t *(*run)(void);
    } calls[] = {
        {"get", do_get},
        {"count", do_count},
        {"commit", do_commit},
        {"history", do_history},
        {"increment", do_increment},
        {"settle", do_settle},
        {"burst", do_burst},
        {"clear", do_clear},
        {"pack", do_pack},
        {"backlog", do_backlog},
        {"dead_letters", do_dead_letters},
        {"cancel_messages", do_cancel_messages},
        {"transact", do_transact},
        {"scan", do_scan},
        {"watch", do_watch},
        {"observe", do_observe},
        {"consume", do_consume},
        {"lock", do_lock},
        {"next", do_next},
        {"answer", do_answer},
        {"held", do_held},
        {"close", do_close},
    };
    if (is(order, "op", "connect")) { return do_connect(); }
    if (is(order, "op", "create_keyspace")) { return do_create_keyspace(); }
    if (is(order, "op", "disconnect")) { return do_disconnect(); }
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
        if (!is(order, "op", calls[i].op)) { continue; }
        if (target == NULL) { return failure("FAILED_PRECONDITION", SLICE_LITERAL("no client")); }
        const enum status st = client != NULL ? STATUS_OK : connect_now(NULL);
        return st != STATUS_OK ? failed(st) : calls[i].run();
    }
    return json_pack("{sb}", "unsupported", 1);
}

int main(void) {
    json_get_alloc_funcs(&allocate, &release);
    while (read_order()) {
        answer(dispatch());
    }
    json_decref(do_disconnect());
    return 0;
}
