// SPDX-License-Identifier: Apache-2.0
// backup_restore_internal.h - finds and writes the differences for an in-place restore.
// See:        docs/internals/protocols/restore.md
#pragma once

#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

enum { BACKUP_RESOLVED_INTERVAL_MS = 200, BACKUP_WATCH_WAIT_MS = 120000 };

// --- The keys that a restore has to look at: a bounded list, or else all keys.
// Invariants: a list that outgrows its bound is dropped, and stands for all keys from then on.
// Ownership:  keys are copied. A source borrows the list, which must not change meanwhile.
// See:        tests/unit/api/tools/backup_replace_test.c

// A zeroed struct stands for all keys.
struct backup_keys {
    size_t size_left;                // bytes; 0 = all keys
    struct backup_keys_item *items;  // private
};

void backup_keys_add(struct backup_keys *self, struct slice key);
// Frees the list.
void backup_keys_set_all(struct backup_keys *self);
bool backup_keys_are_all(const struct backup_keys *self);

// Opens the rows with these keys, which lie in the range, as backup_live_open does. The client must
// belong to a restore's run: other point reads return no types.
struct store_source *backup_keys_open(struct backup_keys *self, const struct backup_scope *range,
                                      const struct session *session,
                                      struct backup_manifest *snapshot);

// --- Compares two keyspaces, and makes one equal to the other.
// Invariants: memory does not grow with the rows. When a function returns OK, all of its commits
//             have been answered.
// See:        tests/cluster/backup/replace_test.py

struct backup_diff {
    struct cli *cli;
    const struct session *from;
    struct backup_manifest *snapshot;  // of `from`; NULL = its newest rows
    const struct session *to;
    struct backup_keys *keys;  // to compare
    const struct backup_scope *range;
    struct backup_locks *locks;  // NULL = locks are rows like any other
    bool drops_locks;            // marked locks of `from` always differ, and are written as absent
    uint64_t rate;               // of writes; 0 = no limit
    uint64_t changed;            // read-only: rows written or deleted
};

// Adds the keys that differ to `out`, until that overflows.
NODISCARD enum status backup_diff_list(struct backup_diff *self, struct backup_keys *out,
                                       struct err *err);
// Writes the rows that differ, and reads them back. CORRUPT: they still differ.
NODISCARD enum status backup_diff_write(struct backup_diff *self, struct err *err);

// Gets a key that would be written, and whether it has a row before and after.
typedef void (*backup_change_fn)(void *ctx, struct slice key, bool exists, bool remains);
// Compares `rows` with the range of `to`, whose keyspace may be 0. Needs no `from` or `keys`.
NODISCARD enum status backup_diff_preview(struct backup_diff *self, struct store_source *rows,
                                          backup_change_fn visit, void *ctx, struct err *err);

// --- Makes the messages of a range agree with its restored rows.
// Invariants: the functions may be repeated while the target is fenced.

struct backup_outbox {
    const struct session *target;
    const char *name;
    const struct backup_scope *range;
    uint64_t timestamp;     // that is restored
    uint64_t undone_until;  // later messages stay pending
    bool foreign;           // as in the plan
    bool only_counts;
    const struct backup_pending *saved;
    // Read-only.
    bool has_topics;
    uint64_t dead_letters;
    uint64_t requeued;
};

// Returns whether the source is a backup with all messages that were pending at its time.
bool backup_outbox_is_exact(const struct backup_restore *spec);
// Dead-letters the messages of undone commits, and requeues those of commits that come back.
NODISCARD enum status backup_outbox_undo(struct backup_outbox *self, struct err *err);
// Adds what the staging keyspace had at its fence: all records of another keyspace, or the target's
// own messages that have been consumed since.
NODISCARD enum status backup_outbox_restore(struct backup_outbox *self, struct cli *cli,
                                            const struct session *staging, uint64_t at,
                                            struct err *err);
// Counts the saved messages that this would make pending.
NODISCARD enum status backup_outbox_count(struct backup_outbox *self, struct store_source *records,
                                          struct err *err);

// --- Refuses a prefix whose restore would leave the other keys inconsistent with it.
// See:        tests/cluster/backup/prefix_test.py

struct backup_prefix_check {
    const struct session *target;
    const char *name;
    const struct backup_scope *range;
    // The commits in (after, until] are undone.
    uint64_t after;
    uint64_t until;
    bool keeps_messages;
    uint64_t checked;                   // the `until` of an earlier check that has passed; 0 = none
    const struct backup_restore *spec;  // may lack its source
    bool foreign;                       // as in the plan
};

// FAILED_PRECONDITION: the range cuts through a collection with indexes, or a pending message
// outside it is from an undone commit, or from one that no history or log covers.
NODISCARD enum status backup_prefix_check(const struct backup_prefix_check *self, struct err *err);
// FAILED_PRECONDITION: the staged rows include the indexes of a partial collection.
NODISCARD enum status backup_prefix_check_staged(const struct backup_scope *range,
                                                 const struct session *staging, struct err *err);

// --- Prints what a restore would change, or reports the failure. The target's keyspace may be 0.

enum cli_exit backup_preview(struct cli *cli, const struct backup_restore *spec,
                             const struct session *target, bool foreign);
