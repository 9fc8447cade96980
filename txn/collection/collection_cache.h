// SPDX-License-Identifier: Apache-2.0
// collection_cache.h - what this gateway last saw in the schema keys. Private to the package.
// Any entry is a useful guess, which a commit can validate by assuming the key's version. A trusted
// entry needs no such check, because the commit's `schema_at` protects it.
// Invariants: the cache has a bounded size. An entry is trusted for at most a minute, and only if
//             it comes from collection__load.
// Ownership:  an entry lasts until the next change to the cache.
// Thread:     the shard loop.
// See:        docs/internals/protocols/collections.md "The schema cache"
#pragma once

#include "dataplane/base/tables.h"
#include "txn/collection/collection_internal.h"

// The content of a schema key.
struct collection_content {
    bool is_found;
    struct hlc_ts version;
    struct collection_schema *schema;  // NULL if the key is absent, or holds something else
};

struct collection_cached {
    struct collection_content content;
    struct hlc_ts seen_at;     // the latest snapshot with this content; zero = it is only a guess
    struct hlc_ts trusted_at;  // zero = never
    struct hlc_ts cutoff;      // the highest that has refused it
    uint64_t trusted_ns;
    uint64_t next_load_ns;
    uint32_t use_count;  // stops counting once the name is busy
    struct table_handle hh;
    uint8_t root[];
};

struct collection_cache {
    struct collection_cached *entries;  // oldest first
    size_t size, size_max;
    uint32_t load_count;  // in the background
};

// The progress of collection__load.
struct collection_load {
    const struct slice *keys;
    uint32_t count, guarded_count;
    collection_step_fn next;
};

void collection__cache_clear(struct collection_cache *self);
// Returns NULL if there is no entry.
const struct collection_cached *collection__cache_find(const struct collection_cache *self,
                                                       struct slice root);
// Returns the content of a row that was current at `at`, and caches it unless the cache is newer.
// The caller must release its schema.
struct collection_content collection__cache_put(struct collection_cache *self, struct slice root,
                                                const struct command_row *row, struct hlc_ts at);
// Does the same for a mutation that has committed, if it wrote a schema key.
void collection__cache_note_write(struct collection_cache *self,
                                  const struct command_mutation *mutation, struct hlc_ts at);
// Returns the `schema_at` of a trusted entry, and zero for any other or NULL.
struct hlc_ts collection__cache_trust(const struct collection_cached *entry, uint64_t now_ns);
// A shard has refused the entry, and admits a `schema_at` from `cutoff` on.
void collection__cache_distrust(struct collection_cache *self, struct slice root,
                                struct hlc_ts cutoff);
// Counts a commit, and returns whether the name has had so many that a load costs less than their
// assumptions.
bool collection__cache_count_use(struct collection_cache *self, struct slice root);
// Says that a commit has use for a trusted entry. If there is none, or its trust will soon end,
// this starts one load in the background, which serves all commits.
void collection__cache_refresh(struct collection_service *service, struct slice root);

// Ends a call because its schema key holds something else.
void collection__fail_schema(struct collection_op *op, struct slice root);
// Makes the entries of these schema keys trusted. It takes the op's attempt, which has no snapshot.
void collection__load(struct collection_op *op, const struct slice *keys, uint32_t count,
                      collection_step_fn next);
