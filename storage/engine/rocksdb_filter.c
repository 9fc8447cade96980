// SPDX-License-Identifier: Apache-2.0
// Gives each compaction of `data` the filter that the store's user makes. RocksDB asks for it
// without a lock of its own, so the filter may open a cursor.
#include "dataplane/base/assert.h"
#include "storage/engine/rocksdb_internal.h"

static void check(int rc) {
    ASSERT(rc == 0);
}

static const char *name(void *state) {
    (void)state;
    return "lightcone.filter";
}

// The C API gives the value to keep as it is when `changed` stays zero.
// lint: allow parameters: RocksDB's callback
static unsigned char drops(void *state, int level, const char *key, size_t key_size,
                           const char *value, size_t value_size, char **new_value, size_t *new_size,
                           unsigned char *changed) {
    struct engine_filter *filter = state;
    (void)level;
    *new_value = NULL;
    *new_size = 0;
    *changed = 0;
    const uint8_t prefix = key_size > 1 ? (uint8_t)key[0] : 0;
    return prefix > 0 && prefix <= ENGINE_FAMILY_COUNT &&
           filter->drops(filter, (enum engine_family)(prefix - 1),
                         slice_make(key + 1, key_size - 1), slice_make(value, value_size));
}

static void destroy(void *state) {
    struct engine_filter *filter = state;
    filter->destroy(filter);
}

static rocksdb_compactionfilter_t *create(void *state, rocksdb_compactionfiltercontext_t *context) {
    struct rocksdb_engine *self = state;
    (void)context;
    check(pthread_mutex_lock(&self->filters_mu));
    struct engine_filter *filter =
        self->filters != NULL ? self->filters->create(self->filters, &self->base) : NULL;
    check(pthread_mutex_unlock(&self->filters_mu));
    return filter != NULL ? rocksdb_compactionfilter_create(filter, destroy, drops, name) : NULL;
}

static void leave(void *state) {
    (void)state;
}

void rocksdb_filter__install(struct rocksdb_engine *self) {
    rocksdb_options_set_compaction_filter_factory(
        self->options, rocksdb_compactionfilterfactory_create(self, leave, create, name));
}

void rocksdb_filter__set(struct engine *base, struct engine_filters *filters) {
    struct rocksdb_engine *self = (struct rocksdb_engine *)(void *)base;
    check(pthread_mutex_lock(&self->filters_mu));
    self->filters = filters;
    check(pthread_mutex_unlock(&self->filters_mu));
}
