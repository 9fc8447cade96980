// SPDX-License-Identifier: Apache-2.0
// Counts how long deleted keyspaces have been kept. A wall clock that jumps must not erase data, so
// each node counts on its monotonic clock from the moment it saw the record, and the controller
// writes the sum into the catalog now and then. A restart loses a part of the count, and never adds
// any.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"

enum { STEPS = 24, STEP_MS_MIN = 60000, NS_PER_MS = 1000000 };

static const struct operations_deleted *find(const struct operations *self,
                                             const struct catalog_keyspace *keyspace) {
    for (uint32_t i = 0; i < self->deleted_count; i++) {
        const struct operations_deleted *known = &self->deleted[i];
        if (known->keyspace == keyspace->id && known->version == keyspace->deletion.version &&
            known->kept_ms == keyspace->deletion.kept_ms) {
            return known;
        }
    }
    return NULL;
}

void operations__observe_deleted(struct operations *self) {
    const uint32_t count = catalog_keyspace_count(self->catalog);
    struct operations_deleted *deleted = NULL;
    uint32_t deleted_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(self->catalog, i);
        if (!catalog_keyspace_is_deleted(keyspace)) { continue; }
        if (deleted == NULL) { deleted = mem_alloc_array(count - i, sizeof(*deleted)); }
        const struct operations_deleted *known = find(self, keyspace);
        const enum operations_expiry expiry = operations__expiry(self, keyspace);
        if (expiry == OPERATIONS_EXPIRY_PAUSED) { known = NULL; }
        deleted[deleted_count++] = (struct operations_deleted){
            keyspace->id, keyspace->deletion.version, keyspace->deletion.kept_ms,
            known != NULL ? known->seen_ns : self->now_ns, expiry};
    }
    mem_free(self->deleted);
    self->deleted = deleted;
    self->deleted_count = deleted_count;
}

static uint64_t kept_ms(const struct operations *self, const struct operations_deleted *known) {
    return known->kept_ms + (uint64_t)(self->now_ns - known->seen_ns) / NS_PER_MS;
}

uint64_t operations_left_ms(const struct operations *self,
                            const struct catalog_keyspace *keyspace) {
    const uint64_t keep = catalog_setting(self->catalog, CATALOG_KEY_KEYSPACES_KEEP_MS);
    const struct operations_deleted *known = find(self, keyspace);
    const uint64_t kept = known != NULL ? kept_ms(self, known) : keyspace->deletion.kept_ms;
    return keep > kept ? keep - kept : 0;
}

void operations__retire(const struct operations *self, struct catalog_retire *out) {
    const uint64_t keep = catalog_setting(self->catalog, CATALOG_KEY_KEYSPACES_KEEP_MS);
    const uint64_t step = keep / STEPS > STEP_MS_MIN ? keep / STEPS : STEP_MS_MIN;
    *out = (struct catalog_retire){.keyspace = 0};
    for (uint32_t i = 0; i < self->deleted_count && out->keyspace == 0; i++) {
        const struct operations_deleted *known = &self->deleted[i];
        if (known->expiry == OPERATIONS_EXPIRY_PAUSED) { continue; }
        const uint64_t kept = known->expiry == OPERATIONS_EXPIRY_NOW ? keep : kept_ms(self, known);
        if (kept < keep && kept - known->kept_ms < step) { continue; }
        *out = (struct catalog_retire){kept < keep ? CATALOG_RETIRE_AGE : CATALOG_RETIRE_ERASE,
                                       known->keyspace, .deletion = {known->version, kept}};
    }
}
