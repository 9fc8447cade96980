// SPDX-License-Identifier: Apache-2.0
// Requests name a home by its id, so retries cannot reach another. What remains is to give all
// threads the same home for a bare name, and to reject state from a client that chose differently.
#include "api/client/homes.h"

#include "api/client/home_state.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/mem.h"

#include <string.h>

// A renamed home gets another entry, because the application may hold the old name.
struct lc_home {
    struct lc_home *next;  // older
    uint32_t id;
    bool is_chosen;  // for the bare name
    bool is_named;   // in full, by the application
    char name[];
};

// Returns whether `full` is a home of the keyspace that a bare or full name refers to.
static bool is_home_of(const char *full, const char *name) {
    const size_t size = strcspn(name, "@");
    return strncmp(full, name, size) == 0 && full[size] == '@';
}

// The mutex is held.
static struct lc_home *find(const struct lc_client *self, uint32_t id) {
    struct lc_home *home = self->homes;
    while (home != NULL && home->id != id) {
        home = home->next;
    }
    return home;
}

// The mutex is held.
static struct lc_home *remember(struct lc_client *self, uint32_t id, const char *name) {
    struct lc_home *known = find(self, id);
    if (known != NULL && strcmp(known->name, name) == 0) { return known; }
    struct lc_home *home = mem_alloc(sizeof(*home) + strlen(name) + 1);
    *home = known != NULL ? *known : (struct lc_home){.id = id};
    memcpy(home->name, name, strlen(name) + 1);
    home->next = self->homes;
    self->homes = home;
    return home;
}

void lc__homes_free(struct lc_client *self) {
    for (struct lc_home *home; (home = self->homes) != NULL;) {
        self->homes = home->next;
        mem_free(home);
    }
}

void lc__home_named(struct lc_client *self, uint32_t keyspace, const char *name) {
    if (!shard_is_home(keyspace)) { return; }
    (void)pthread_mutex_lock(&self->mu);
    remember(self, keyspace, name)->is_named = true;
    (void)pthread_mutex_unlock(&self->mu);
}

const char *lc_keyspace_home(struct lc_client *self, uint32_t keyspace) {
    (void)pthread_mutex_lock(&self->mu);
    const struct lc_home *home = find(self, keyspace);
    (void)pthread_mutex_unlock(&self->mu);
    return home != NULL ? home->name : NULL;
}

// --- Choosing

uint32_t lc__home_cached(struct lc_client *self, const char *name) {
    if (strchr(name, '@') != NULL) { return 0; }
    uint32_t id = 0;
    (void)pthread_mutex_lock(&self->mu);
    for (uint32_t i = 0; i < self->keyspace_count && id == 0; i++) {
        const struct lc_keyspace_entry *it = &self->keyspaces[i];
        const struct lc_home *home = is_home_of(it->name, name) ? find(self, it->id) : NULL;
        if (home != NULL && home->is_chosen) { id = remember(self, it->id, it->name)->id; }
    }
    (void)pthread_mutex_unlock(&self->mu);
    return id;
}

// A node lists the homes when it refuses the bare name.
static enum status ask_nearest(struct lc_client *self, const char *name, uint32_t *out_id,
                               struct err *err) {
    Lightcone__V1__ReadRequest request = LIGHTCONE__V1__READ_REQUEST__INIT;
    request.keyspace = (char *)name;
    *out_id = 0;
    const struct lc_admin_call call = {
        .method = "Data/Read", .request = &request.base, .out_home = out_id};
    ProtobufCMessage *response = NULL;
    const enum status st = lc_admin(self, &call, &response, err);
    protobuf_c_message_free_unpacked(response, NULL);
    return *out_id != 0 ? STATUS_OK : st;
}

// Chooses `*id`, unless a home of its keyspace was chosen before. The mutex is held.
static enum status decide(struct lc_client *self, const Lightcone__V1__MapGetResponse *map,
                          uint32_t *id, struct err *err) {
    const struct lc_home *before = self->homes;
    while (before != NULL && !(before->is_chosen &&
                               shard_keyspace_serial(before->id) == shard_keyspace_serial(*id))) {
        before = before->next;
    }
    if (before != NULL) { *id = before->id; }
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        if (map->keyspaces[i]->id != *id) { continue; }
        remember(self, *id, map->keyspaces[i]->name)->is_chosen = true;
        return STATUS_OK;
    }
    return before != NULL
               ? err_set(err, STATUS_NOT_FOUND, "home %s was removed; name another home in full",
                         before->name)
               : err_set(err, STATUS_UNAVAILABLE, "the homes of the keyspace have just changed");
}

static enum status no_such_home(const char *name, const Lightcone__V1__MapGetResponse *map,
                                struct err *err) {
    struct err text;
    const char *separator = ":";
    (void)err_set(&text, STATUS_NOT_FOUND, "no home '%s'; the keyspace's homes are", name);
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        if (!is_home_of(map->keyspaces[i]->name, name)) { continue; }
        (void)err_set(&text, text.status, "%s%s %s", text.message, separator,
                      map->keyspaces[i]->name);
        separator = ",";
    }
    return err_set(err, text.status, "%s", text.message);
}

enum status lc__home_choose(struct lc_client *self, const char *name,
                            const Lightcone__V1__MapGetResponse *map, uint32_t *out_id,
                            struct err *err) {
    uint32_t id = 0;
    bool has_homes = false;
    *out_id = 0;
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = map->keyspaces[i];
        if (it->home == NULL || !is_home_of(it->name, name)) { continue; }
        has_homes = true;
        if (strcmp(it->home->region, self->region) == 0 && !it->home->initializing) { id = it->id; }
    }
    if (!has_homes) { return STATUS_OK; }
    if (strchr(name, '@') != NULL) { return no_such_home(name, map, err); }
    enum status st = id != 0 ? STATUS_OK : ask_nearest(self, name, &id, err);
    if (st != STATUS_OK) { return st; }
    (void)pthread_mutex_lock(&self->mu);
    st = decide(self, map, &id, err);
    (void)pthread_mutex_unlock(&self->mu);
    if (st == STATUS_OK) { *out_id = id; }
    return st;
}

// --- Refusing

bool lc__home_is_implicit(struct lc_client *self, uint32_t keyspace) {
    if (!shard_is_home(keyspace)) { return false; }
    (void)pthread_mutex_lock(&self->mu);
    const struct lc_home *home = find(self, keyspace);
    const bool is_implicit = home != NULL && !home->is_named;
    (void)pthread_mutex_unlock(&self->mu);
    return is_implicit;
}

bool lc__home_rejects_token(struct lc_client *self, uint32_t keyspace,
                            enum lc_consistency consistency, uint64_t at_least) {
    return (at_least != 0 || (consistency == LC_SESSION && self->has_foreign_token)) &&
           lc__home_is_implicit(self, keyspace);
}

enum status lc__home_check_lock(uint32_t keyspace, struct err *err) {
    if (!shard_is_home(keyspace)) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the keyspace is active-active: locks and elections need an ordinary keyspace, "
                   "because each region would have its own owner");
}

// --- Concurrent values ---
// struct lc_row has no room for a pointer. Nodes send `others` after the value, so the row stores
// how far the message extends beyond its value, and the fields there are decoded on demand.

enum status lc__row_set_others(struct lc_row *row, struct slice message) {
    const uint8_t *start = row->value.size > 0 ? row->value.data + row->value.size : message.data;
    size_t size = 0;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        struct proto_fields other;
        const uint8_t *end = message.data + message.size;
        if (field.number == LC_FIELD_HOME_STATE ||
            (field.number == LC_FIELD_STOCK && row->value.size > 0)) {
            size = (size_t)(end - start);
        }
        if (field.number != LC_FIELD_OTHERS) { continue; }
        if (field.type != PROTO_BYTES || field.bytes.data < start ||
            !proto_fields_of(field.bytes, &other)) {
            return STATUS_CORRUPT;
        }
        size = (size_t)(field.bytes.data + field.bytes.size - start);
    }
    if (size == 0) { return r.status; }
    if (size > UINT32_MAX - LC_TAIL_BASE || lc_row_expires_at(row) != 0) { return STATUS_CORRUPT; }
    if (row->value.size == 0) { row->value.data = start; }
    row->end_low = LC_TAIL_BASE + (uint32_t)size;
    return r.status;
}

uint32_t lc_row_others(const struct lc_row *row, struct lc_other *out, uint32_t capacity) {
    const size_t size = lc__row_bytes(row).size - row->value.size;
    if (size == 0) { return 0; }
    uint32_t count = 0;
    struct proto_reader r;
    proto_reader_init(&r, slice_make(row->value.data + row->value.size, size));
    for (struct proto_field field; count < LC_OTHERS_MAX && proto_next(&r, &field);) {
        struct proto_fields other;
        if (field.number != LC_FIELD_OTHERS || !proto_fields_of(field.bytes, &other)) { continue; }
        if (count < capacity) {
            out[count] = (struct lc_other){other.bytes[PB_OTHER_VALUE_VALUE],
                                           (enum lc_merge_type)other.values[PB_OTHER_VALUE_TYPE],
                                           other.bytes[PB_OTHER_VALUE_HOME],
                                           other.values[PB_OTHER_VALUE_TIMESTAMP]};
        }
        count++;
    }
    return count;
}

static bool find_in_tail(const struct lc_row *row, uint32_t number, struct proto_field *out) {
    const size_t size = lc__row_bytes(row).size - row->value.size;
    if (size == 0) { return false; }
    struct proto_reader r;
    proto_reader_init(&r, slice_make(row->value.data + row->value.size, size));
    while (proto_next(&r, out)) {
        if (out->number == number) { return true; }
    }
    return false;
}

bool lc_row_is_stock(const struct lc_row *row) {
    struct proto_field field;
    return find_in_tail(row, LC_FIELD_STOCK, &field) && field.type != PROTO_BYTES &&
           field.value != 0;
}

struct slice lc_row_home_state(const struct lc_row *row) {
    struct proto_field field;
    return find_in_tail(row, LC_FIELD_HOME_STATE, &field) && field.type == PROTO_BYTES
               ? field.bytes
               : SLICE_EMPTY;
}

// struct lc_result cannot grow, and a failed condition has no other use for `limit`.
uint64_t lc_result_stock_elsewhere(const struct lc_result *result) {
    return result->status == STATUS_CONDITION_FAILED ? result->limit : 0;
}
