// SPDX-License-Identifier: Apache-2.0
// access_table.h - grants in a form that any thread can check.
// See:        api/access/README.md; tests/unit/api/access/access_table_test.c
#pragma once

#include "controlplane/catalog/catalog_access.h"

// --- An immutable snapshot of grants and tokens ---
// Invariants: a table never changes; a span is covered when each of its keys is, by whichever
//             grants; NULL rights are those of a user without grants.
// Ownership:  counted; rights, tokens and names live as long as their table.
// Thread:     any.

struct access_table;
struct access_rights;

// User keys of one keyspace: `start` alone, or [start, end), where an empty end is unbounded.
struct access_span {
    uint32_t keyspace;
    struct slice start;
    struct slice end;
    bool is_key;
};

enum access_use {
    ACCESS_READ,
    ACCESS_WRITE,
    ACCESS_CONSUME,  // the span's key is the name of a topic
    ACCESS_RETAIN,   // pins and follower records; the span is a whole keyspace
    ACCESS_USE_COUNT
};

// One thing that a job needs, and that every runner therefore has.
struct access_job_need {
    struct access_span span;  // its keyspace is a serial number, or CATALOG_ALL_KEYSPACES
    enum access_use use;
};

// The kinds of job that exist, of those that need more than their keyspace.
struct access_job_kinds {
    bool backup;
    bool cluster_backup;
    bool ledger;
};

// What a table copies. Tokens come in the order of ids.
struct access_source {
    const struct catalog_grant **grants;
    const struct catalog_token **tokens;
    const struct catalog_keyspace **keyspaces;  // those that are not deleted
    uint32_t grant_count;
    uint32_t token_count;
    uint32_t keyspace_count;
    bool only_logs;
    const struct access_job_need *job_needs;
    uint32_t job_need_count;
    struct access_job_kinds job_kinds;
};

// One reference is the caller's.
struct access_table *access_table_create(const struct access_source *source);
struct access_table *access_table_ref(struct access_table *self);
// NULL is allowed.
void access_table_unref(struct access_table *self);

bool access_table_only_logs(const struct access_table *self);
struct access_job_kinds access_table_job_kinds(const struct access_table *self);
// These three return NULL for what the table does not hold.
const struct access_rights *access_table_rights(const struct access_table *self, const char *user);
const struct catalog_token *access_table_token(const struct access_table *self, uint64_t id);
const char *access_table_keyspace(const struct access_table *self, uint32_t id);

// Returns the union of the rights of a user and its groups, or NULL. It is valid while the table
// is, and must be passed to access_rights_release.
const struct access_rights *access_table_rights_of(const struct access_table *self,
                                                   const char *user, const char *const *groups,
                                                   uint32_t group_count);
// NULL is allowed.
void access_rights_release(const struct access_rights *self);

bool access_rights_is_admin(const struct access_rights *self);
// An admin is an operator, too.
bool access_rights_is_operator(const struct access_rights *self);
bool access_rights_is_runner(const struct access_rights *self);
// Returns whether any key or topic at all may be read.
bool access_rights_has_data(const struct access_rights *self);
// Returns whether a key or topic of the keyspace may be read; with CATALOG_ALL_KEYSPACES, of each.
bool access_rights_reach(const struct access_rights *self, uint32_t keyspace);
// Whether any key of the keyspace may be written.
bool access_rights_write_some(const struct access_rights *self, uint32_t keyspace);
// A writer of a whole keyspace may also consume its topics.
bool access_rights_cover(const struct access_rights *self, const struct access_span *span,
                         enum access_use use);
// Narrows a range to begin with its first readable key, and to end after its last one. Returns
// false when it has none. The new bounds may lie in the table.
bool access_rights_clip(const struct access_rights *self, struct access_span *range);

// Returns a value that changes with the set of audited grants; 0 = none is audited.
uint64_t access_rights_audit_mark(const struct access_rights *self);
// Returns the id of an audited grant that overlaps the span, whether or not that grant permits the
// use; 0 = none does. A cluster-wide role overlaps everything, and is all that overlaps NULL.
uint64_t access_rights_auditor(const struct access_rights *self, const struct access_span *span,
                               enum access_use use);

// --- The keys that a stream has used, which are rechecked when grants change ---
// Invariants: each span that was added lies within a held one of the same use, except those that
//             were not granted, of which the first is kept. A held span grows only within what is
//             granted, so there are no more of them than granted ranges.
// Ownership:  the spans are copies.
// Thread:     any; a mutex inside.

struct access_held;

struct access_held *access_held_create(void);
// NULL is allowed.
void access_held_destroy(struct access_held *self);
void access_held_reset(struct access_held *self);
void access_held_add(struct access_held *self, const struct access_rights *rights,
                     const struct access_span *span, enum access_use use);
// Returns the keyspace of a held span that the rights do not cover; 0 = they cover all.
uint32_t access_held_lost(struct access_held *self, const struct access_rights *rights);
