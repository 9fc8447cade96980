// SPDX-License-Identifier: Apache-2.0
// No write waits for the cache. Until a load in the background has made an entry trusted, writes
// assume the version of the schema key.
#include "txn/collection/collection_cache.h"

#include "txn/collection/collection_key.h"
#include "txn/collection/collection_runner.h"
#include "txn/gateway/gateway_cutoff.h"

#include <string.h>

#define TRUST_NS        UINT64_C(60000000000)
#define LOAD_PAUSE_NS   UINT64_C(100000000)  // between the loads of one entry
#define LOAD_TIMEOUT_NS UINT64_C(2000000000)

enum { LOADS_MAX = 64, BUSY_USES = 16 };

// --- Entries

static size_t size_of(const struct collection_cached *entry) {
    const struct collection_schema *schema = entry->content.schema;
    return sizeof(*entry) + entry->hh.keylen + (schema != NULL ? schema->memory_size : 0);
}

static struct collection_cached *find(const struct collection_cache *self, struct slice root) {
    struct collection_cached *entry = NULL;
    HASH_FIND(hh, self->entries, root.data, root.size, entry);
    return entry;
}

static void evict(struct collection_cache *self, struct collection_cached *entry) {
    self->size -= size_of(entry);
    HASH_DEL(self->entries, entry);
    collection_schema_unref(entry->content.schema);
    mem_free(entry);
}

// Takes the content's reference.
static struct collection_cached *add(struct collection_cache *self, struct slice root,
                                     struct collection_content content) {
    struct collection_cached *entry = mem_alloc(sizeof(*entry) + root.size);
    memcpy(entry->root, root.data, root.size);
    entry->content = content;
    HASH_ADD_KEYPTR(hh, self->entries, entry->root, root.size, entry);
    self->size += size_of(entry);
    while (self->size > self->size_max && self->entries != entry) {
        evict(self, self->entries);
    }
    return entry;
}

void collection__cache_clear(struct collection_cache *self) {
    while (self->entries != NULL) {
        evict(self, self->entries);
    }
}

const struct collection_cached *collection__cache_find(const struct collection_cache *self,
                                                       struct slice root) {
    return find(self, root);
}

static struct collection_content share(struct collection_content content) {
    if (content.schema != NULL) { collection_schema_ref(content.schema); }
    return content;
}

static bool has_row(const struct collection_content *content, const struct command_row *row) {
    if (!row->found || !content->is_found) { return row->found == content->is_found; }
    return hlc_equal(content->version, row->version) &&
           (content->schema == NULL || slice_equal(content->schema->text, row->value));
}

struct collection_content collection__cache_put(struct collection_cache *self, struct slice root,
                                                const struct command_row *row, struct hlc_ts at) {
    struct collection_cached *entry = find(self, root);
    if (entry != NULL && has_row(&entry->content, row)) {
        entry->seen_at = hlc_larger(entry->seen_at, at);
        return share(entry->content);
    }
    struct collection_content content = {row->found, row->version, NULL};
    if (row->found && collection_schema_parse(root, row->value, &content.schema) != STATUS_OK) {
        content.schema = NULL;
    }
    const bool is_uncommitted = row->found && row->version.v == 0;
    if (is_uncommitted || (entry != NULL && hlc_before(at, entry->seen_at))) { return content; }
    const struct hlc_ts cutoff = entry != NULL ? entry->cutoff : HLC_ZERO;
    if (entry != NULL) { evict(self, entry); }
    entry = add(self, root, share(content));
    entry->seen_at = at;
    entry->cutoff = cutoff;
    return content;
}

void collection__cache_note_write(struct collection_cache *self,
                                  const struct command_mutation *mutation, struct hlc_ts at) {
    const bool is_put = mutation->kind == COMMAND_PUT;
    if (!is_put && mutation->kind != COMMAND_DELETE) { return; }
    const struct collection_key key = collection_key_classify(mutation->key);
    if (key.kind != COLLECTION_KEY_SCHEMA) { return; }
    const struct command_row row = {is_put, .value = mutation->value, .version = at};
    collection_schema_unref(collection__cache_put(self, key.root, &row, at).schema);
}

struct hlc_ts collection__cache_trust(const struct collection_cached *entry, uint64_t now_ns) {
    const bool is_trusted = entry != NULL && now_ns < entry->trusted_ns + TRUST_NS &&
                            !hlc_before(entry->trusted_at, entry->cutoff);
    return is_trusted ? entry->trusted_at : HLC_ZERO;
}

void collection__cache_distrust(struct collection_cache *self, struct slice root,
                                struct hlc_ts cutoff) {
    struct collection_cached *entry = find(self, root);
    if (entry != NULL) { entry->cutoff = hlc_larger(entry->cutoff, cutoff); }
}

bool collection__cache_count_use(struct collection_cache *self, struct slice root) {
    struct collection_cached *entry = find(self, root);
    if (entry == NULL) { entry = add(self, root, (struct collection_content){0}); }
    if (entry->use_count == BUSY_USES) { return true; }
    entry->use_count++;
    return false;
}

// --- For calls

struct collection_schema *collection__cached(struct collection_op *op, struct slice root) {
    const struct collection_cached *entry = find(&op->service->cache, root);
    return entry != NULL ? share(entry->content).schema : NULL;
}

void collection__fail_schema(struct collection_op *op, struct slice root) {
    collection__fail(op, STATUS_NOT_SUPPORTED,
                     "the schema key of collection %s holds a value that is not a schema of this "
                     "release; use another name, or delete that key",
                     collection_show_root(root).text);
}

struct collection_schema *collection__schema_of(struct collection_op *op, struct slice root,
                                                const struct command_row *row) {
    const struct collection_content content =
        collection__cache_put(&op->service->cache, root, row, op->snapshot);
    if (!content.is_found) { return collection_schema_empty(root); }
    if (content.schema == NULL) { collection__fail_schema(op, root); }
    return content.schema;
}

// --- Loading

static void on_loaded(struct collection_op *op) {
    struct collection_cache *cache = &op->service->cache;
    for (uint32_t i = 0; i < op->row_count; i++) {
        const struct command_row *row = &op->rows[i];
        const struct slice root = collection_key_classify(row->key).root;
        collection_schema_unref(collection__cache_put(cache, root, row, op->snapshot).schema);
        struct collection_cached *entry = find(cache, root);
        if (entry != NULL && has_row(&entry->content, row)) {
            entry->trusted_at = hlc_larger(entry->trusted_at, op->snapshot);
            entry->trusted_ns = collection__now_ns(op);
        }
    }
    collection__yield(op, collection__run_of(op)->load.next);
}

static void guard_next(struct collection_op *op);

static void on_guarded(struct collection_op *op, const struct router_result *result) {
    if (result->status == STATUS_OK) {
        collection__yield(op, guard_next);
    } else {
        collection__end(op, result);
    }
}

static void guard_next(struct collection_op *op) {
    struct collection_load *load = &collection__run_of(op)->load;
    if (load->guarded_count == load->count) {
        op->level = (struct command_snapshot){.at_least = collection__clock(op->service)};
        collection__read(op, load->keys, load->count, on_loaded);
        return;
    }
    struct router_call *call = collection__prepare(op, COMMAND_RETAIN);
    call->key = load->keys[load->guarded_count++];
    collection__expect(op, on_guarded);
    gateway_guard_schema(op->service->config.gateway, call);
}

void collection__load(struct collection_op *op, const struct slice *keys, uint32_t count,
                      collection_step_fn next) {
    ASSERT(op->snapshot.v == 0);
    collection__run_of(op)->load = (struct collection_load){keys, count, .next = next};
    collection__yield(op, guard_next);
}

// --- In the background

struct refresh {
    struct collection_call call;
    struct collection_service *service;
    struct slice key;
    uint8_t root[];
};

static void on_refreshed(struct collection_call *call, const struct collection_result *result) {
    struct refresh *refresh = (struct refresh *)(void *)call;
    struct collection_cache *cache = &refresh->service->cache;
    struct collection_cached *entry = find(cache, call->root);
    (void)result;
    if (entry != NULL) {
        entry->next_load_ns = env_now(refresh->service->config.env) + LOAD_PAUSE_NS;
    }
    cache->load_count--;
    mem_free(refresh);
}

static void load_one(struct collection_op *op) {
    struct refresh *refresh = (struct refresh *)(void *)op->call;
    refresh->key = collection__key(op, op->call->root, collection_key_schema);
    collection__load(op, &refresh->key, 1, collection__finish);
}

static void begin_refresh(struct collection_op *op) {
    collection__begin(op, false, load_one);
}

void collection__cache_refresh(struct collection_service *service, struct slice root) {
    struct collection_cache *cache = &service->cache;
    const uint64_t now_ns = env_now(service->config.env);
    struct collection_cached *entry = find(cache, root);
    if (entry == NULL) {
        // A name that is used only once is not worth a load.
        (void)add(cache, root, (struct collection_content){0});
        return;
    }
    if (collection__cache_trust(entry, now_ns + TRUST_NS / 2).v != 0 ||
        now_ns < entry->next_load_ns || cache->load_count == LOADS_MAX ||
        hlc_before(collection__clock(service), entry->cutoff)) {
        return;
    }
    entry->next_load_ns = now_ns + LOAD_TIMEOUT_NS;
    cache->load_count++;
    struct refresh *refresh = mem_alloc(sizeof(*refresh) + root.size);
    memcpy(refresh->root, root.data, root.size);
    refresh->service = service;
    refresh->call = (struct collection_call){.kind = COLLECTION_CALL_LIST,
                                             .root = slice_make(refresh->root, root.size),
                                             .deadline_ns = now_ns + LOAD_TIMEOUT_NS,
                                             .rate_mode = GATEWAY_RATE_FREE,
                                             .done = on_refreshed};
    collection__drive(collection__create(service, &refresh->call, begin_refresh));
}
