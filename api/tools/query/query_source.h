// SPDX-License-Identifier: Apache-2.0
// query_source.h - where a query gets its indexes and documents: a cluster, or a fake in tests.
// Ownership:  pages are reference counted, and count toward the query's memory limit.
// Thread:     a source may create pages on any thread. All else runs on the query's thread.
// See:        api/tools/query/README.md
#pragma once

#include "api/client/lightcone_collection.h"

struct query_row {
    struct lc_doc_key key;
    struct slice json;  // empty = a get has found no document
};

// A copy of one response.
struct query_page {
    uint32_t references;
    size_t size;          // in bytes
    uint64_t count;       // with `count_only`, there are no rows behind it
    struct slice resume;  // empty = this is the last page
    struct query_row rows[];
};

// Returns NULL at the memory limit.
struct query_page *query_page_create(const struct lc_doc_result *result, bool count_only);
// NULL is allowed.
void query_page_release(struct query_page *self);

// A get if it has keys, and otherwise a find. The source adds the keyspace.
struct query_read {
    struct lc_doc_get get;
    struct lc_doc_find find;
    struct query_page *page;  // the result
};

// Concurrent reads. Only the first must succeed. The others are read ahead, so they are left
// without a page if they fail, or once the pages exceed `size_max` bytes.
struct query_round {
    struct query_read *reads;
    size_t count;
    size_t size_max;
    bool (*keeps_waiting)(void *ctx);  // false ends the round with CANCELLED
    void *ctx;
};

struct query_description {
    struct lc_indexes indexes;
    bool lacks_text_keys;
};

struct query_source {
    void *ctx;
    // Lists the indexes at a timestamp, or for 0 at a snapshot that includes all acknowledged
    // writes to the collection. NOT_FOUND if the collection has neither an index nor a document.
    enum status (*describe)(void *ctx, const char *collection, uint64_t at,
                            struct query_description *out, struct err *err);
    // Leaves no pages after a failure. RESOURCE_EXHAUSTED if a response is too large. At the memory
    // limit, it succeeds without the first page.
    enum status (*read)(void *ctx, const struct query_round *round, struct err *err);
};

struct query_cluster {
    struct lc_client *client;
    uint32_t keyspace;
    uint32_t timeout_ms;  // of each request
};

// Borrows the cluster.
struct query_source query_source_of(struct query_cluster *cluster);
