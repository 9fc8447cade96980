// SPDX-License-Identifier: Apache-2.0
// directory.h - an immutable snapshot of the keyspaces: names and defaults, for the pollers.
// Invariants: only its freshness changes once it is shared; names are unique, ids too.
// Ownership:  counted; a holder swaps whole directories, readers hold the one they got.
// Thread:     a directory: any. directory_holder_*: any, under a mutex held for a few instructions.
// See:        api/data/README.md; tests/unit/api/data/directory_test.c
#pragma once

#include "dataplane/base/bytes.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

struct directory;
struct home_list;

struct directory_entry {
    uint32_t id;        // 1 and up
    struct slice name;  // copied by directory_create
};

// One reference is the caller's. Names and ids must be unique.
struct directory *directory_create(const struct directory_entry *entries, uint32_t count);
struct directory *directory_ref(struct directory *self);
// NULL is allowed.
void directory_unref(struct directory *self);
// 0 = no such keyspace.
uint32_t directory_find(const struct directory *self, struct slice name);
bool directory_has(const struct directory *self, uint32_t id);
// Returns the name of a keyspace, which lives as long as the directory; empty = no such keyspace.
struct slice directory_name(const struct directory *self, uint32_t id);
// Returns whether the keyspace has the name of one that a restore is filling.
bool directory_is_staging(const struct directory *self, uint32_t id);
// Gives a keyspace its topics, before the directory is shared. Takes the caller's reference.
void directory_set_topics(struct directory *self, uint32_t keyspace, struct directory *topics);
// Sets the loop_monotonic_ns from which it may lack keyspaces or topics. At first that is never.
void directory_set_stale_at(struct directory *self, uint64_t at_ns);
bool directory_is_stale(const struct directory *self);
// Gives a keyspace its default ttl, before the directory is shared.
void directory_set_ttl(struct directory *self, uint32_t keyspace, uint64_t ttl_ms);
// 0 = none, or no such keyspace.
uint64_t directory_ttl_ms(const struct directory *self, uint32_t keyspace);
// Turns provenance on for a keyspace, before the directory is shared.
void directory_set_provenance(struct directory *self, uint32_t keyspace);
bool directory_has_provenance(const struct directory *self, uint32_t keyspace);
// 0 = no such topic.
uint32_t directory_find_topic(const struct directory *self, uint32_t keyspace, struct slice name);
// Empty = no such topic.
struct slice directory_topic_name(const struct directory *self, uint32_t keyspace, uint32_t topic);
// Gives a directory of topics the id that stands for deleted ones, before it is shared.
void directory_set_placeholder(struct directory *self, uint32_t id);
// 0 = the keyspace has never deleted a topic.
uint32_t directory_topic_placeholder(const struct directory *self, uint32_t keyspace);
// Adds a copy of an active-active keyspace, before the directory is shared.
void directory_add_homes(struct directory *self, const struct home_list *list);
// These find one by its bare name, or by the id of any home that it ever had. NULL = none.
const struct home_list *directory_homes_named(const struct directory *self, struct slice name);
const struct home_list *directory_homes_of(const struct directory *self, uint32_t keyspace);

// The current directory of a process.
struct directory_holder {
    pthread_mutex_t mu;
    struct directory *current;  // guarded by mu; NULL = none yet
};

void directory_holder_init(struct directory_holder *self);
void directory_holder_deinit(struct directory_holder *self);
// Takes the caller's reference of `next`.
void directory_holder_take(struct directory_holder *self, struct directory *next);
// A new reference, or NULL when there is none yet.
struct directory *directory_holder_get(struct directory_holder *self);
