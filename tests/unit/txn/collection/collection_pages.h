// SPDX-License-Identifier: Apache-2.0
// collection_pages.h - finds, index changes and verifications on the fleet of collection_fixture.h.
// Ownership:  pages last until teardown.
// Thread:     one.
#pragma once

#include "tests/unit/txn/collection/collection_fixture.h"

// How a call ended.
struct page {
    struct collection_call call;
    bool has_ended;
    enum status status;
    struct collection_rejection why;
    struct collection_result result;  // only its numbers, and `resume`
    // The keys of the documents, as in `a b`, or the problems, as in `missing email a repaired;`.
    const char *text;
    struct slice first_json;
    size_t size;  // of the documents
};

struct page *start_page(uint32_t node, struct collection_call call);
struct page *run_page(uint32_t node, struct collection_call call);
// A NULL value matches all. Both strings use single quotes.
struct collection_call find_call(const char *index, const char *value);
struct collection_call create_call(const char *name, const char *type, bool is_unique);
// Returns the keys of all pages, with a bar between pages.
const char *all_pages(uint32_t node, struct collection_call call);
// Returns all the problems.
const char *verify(bool repairs);
void expect_failure(const struct page *page, enum status st, const char *reason, const char *text);

// Commits puts to one shard without the guard. `make` returns the one with that number.
void plant_many(uint32_t count, struct command_mutation (*make)(uint32_t number));
void plant_put(struct slice key, struct slice value);
// The document "00007" is {"email": "e7", "group": 1}.
struct command_mutation numbered_document(uint32_t number);
const char *numbered_name(uint32_t number);
// Counts the keys under (c, "index").
uint64_t index_key_count(void);
// Returns the number of requests to shards that a node has started.
uint64_t request_count(uint32_t node);
