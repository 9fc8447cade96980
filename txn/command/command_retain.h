// SPDX-License-Identifier: Apache-2.0
// command_retain.h - commands that advance or pin a shard's GC threshold, and the state that they
// change.
// Invariants: an order's encoding is its log entry; a LOOK or LOOK_AT_HOLD enters no log.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/retention.md; tests/unit/txn/apply/apply_retain_test.c;
//             docs/internals/protocols/backup.md
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "txn/command/command_fence.h"
#include "txn/command/command_follower.h"

enum { COMMAND_PINS_MAX = 64, COMMAND_PIN_OWNER_SIZE = 96, COMMAND_BACKUPS_MAX = 4 };
#define COMMAND_PIN_TTL_US_MAX    (UINT64_C(7) * 24 * 3600 * 1000 * 1000)
#define COMMAND_BACKUP_AGE_US_MAX (UINT64_C(366) * 24 * 3600 * 1000 * 1000)

// By value in logs: append only.
enum command_retain_action {
    COMMAND_RETAIN_LOOK,
    COMMAND_RETAIN_FRONTIER,
    COMMAND_RETAIN_PIN,    // an id that is there gets the new timestamp and time
    COMMAND_RETAIN_UNPIN,  // also removes the follower and the command_backup with that id
    // Sets a command_backup: saved up to `at`, due `ttl_us` later.
    COMMAND_RETAIN_BACKUP,
    // Makes all receipts cover every key, if the GC threshold has reached `at`. Only for a shard
    // whose receipts have keys.
    COMMAND_RETAIN_WIDEN,
    // The rest needs CLUSTER_VERSION_FOLLOWERS. Answers to it have no sizes.
    COMMAND_RETAIN_LOOK_AT_HOLD,
    COMMAND_RETAIN_CLAIM,  // first shard: creates or takes over a follower; HOLD must follow
    COMMAND_RETAIN_SAVE,   // first shard: moves a claimed follower forward
    COMMAND_RETAIN_HOLD,   // lowers the hold, removes the pin with that id, and acts as CHECK
    COMMAND_RETAIN_MOVE,   // replaces the hold with a copy of the first shard's
    COMMAND_RETAIN_CHECK,  // notes the check `at`; `until_min` is the last completed one
    // First shard: the check `at` is complete, and `until_min` is the latest that a shard has
    // missed. Fails if that has undone the follower `id`.
    COMMAND_RETAIN_CHECKED,
    COMMAND_RETAIN_ACTION_COUNT
};

struct command_retain {
    enum command_retain_action action;
    struct hlc_ts
        at;           // FRONTIER: the one that is wanted; PIN: what it keeps, zero = the present gc
    uint64_t id;      // PIN, UNPIN; not zero
    uint64_t ttl_us;  // PIN: from its entry on
    char owner[COMMAND_PIN_OWNER_SIZE];
    bool effects;  // PIN: as in command_pin
    // PIN: if not zero, the pin must exist and last this long.
    struct hlc_ts until_min;
    // CLAIM and SAVE take `id`, `at`, `ttl_us` and `until_min` as PIN does, and these:
    struct command_follower follower;  // with the same id and position, and without times
    uint64_t lease_us;
    bool resumes;              // an existing follower keeps its position and state
    struct command_hold hold;  // HOLD, MOVE
};

static inline bool command_retain_sets_follower(const struct command_retain *self) {
    return self->action == COMMAND_RETAIN_CLAIM || self->action == COMMAND_RETAIN_SAVE;
}
bool command_is_retain(struct slice encoded);
void command_retain_encode(struct codec_writer *w, const struct command_retain *self);
NODISCARD enum status command_retain_decode(struct slice encoded, struct command_retain *out);

struct command_pin {
    uint64_t id;
    struct hlc_ts at;
    struct hlc_ts until;
    char owner[COMMAND_PIN_OWNER_SIZE];
    bool effects;  // it also keeps the shard's journal
};
// Returns whether the pin belongs to `backup follow`.
bool command_pin_follows(const struct command_pin *self);

// How recent a keyspace's backups are, for the alert. Its first shard keeps this until it is
// removed, since a pin expires while backups are stopped.
struct command_backup {
    uint64_t id;
    struct hlc_ts saved;  // zero = nothing yet
    struct hlc_ts due;    // of the next scheduled backup; zero = the backup is continuous
};

// See docs/internals/protocols/backup.md.
struct command_journal {
    struct hlc_ts after;     // it has all later changes; zero = the shard keeps none
    struct hlc_ts imported;  // when records were last imported
    // The latest ABSORB before the shard was split off. It may have moved entries to the left.
    struct hlc_ts moved;
};

// Gaps in a home's log that do not count toward the age of outcomes (txn/apply/apply_garbage.h).
struct command_gaps {
    uint64_t older_us;  // 0 = there are none, and the rest is zero
    uint64_t newer_us;
    struct hlc_ts due;  // when the older gaps are dropped, and the newer ones replace them
};

// See "Receipts" in docs/internals/protocols/transactions.md.
struct command_receipts {
    bool are_used;            // false = the rest is zero
    struct hlc_ts watermark;  // commits up to this one are resolved in the whole keyspace
    struct hlc_ts awaited;    // at or above the shard's cross-shard commits, and their `begin`
    struct hlc_ts due;        // when it needs a higher watermark; zero = it needs none
    // New receipts keep their keys (CLUSTER_VERSION_RECEIPT_KEYS). False = the rest is zero.
    bool have_keys;
    struct hlc_ts coarse;   // receipts up to this one may cover far more than their keys
    struct hlc_ts widened;  // receipts up to this one cover every key
    struct hlc_ts purged;   // the GC threshold at that time
};

// The GC threshold and the pins of a shard: the same on all replicas at one index.
struct command_held {
    struct hlc_ts gc;
    struct command_fence fence;
    uint32_t pin_count;
    struct command_pin *pins;  // in the order of their coming
    struct command_journal journal;
    struct hlc_ts merged;  // of the latest ABSORB that involved its keys
    bool ceded;            // the shard waits for its left neighbor to absorb it
    struct command_gaps gaps;
    struct command_receipts receipts;
    uint32_t backup_count;
    struct command_backup backups[COMMAND_BACKUPS_MAX];
    struct command_hold hold;
    struct command_checks checks;
    struct command_followers followers;  // not part of the encoding
};
// Returns whether there is anything to store.
bool command_held_is_used(const struct command_held *self);
void command_held_encode(struct codec_writer *w, const struct command_held *self);
// Allocates the pins; the caller frees them, also after an error of the reader.
void command_held_decode(struct codec_reader *r, struct command_held *out);
void command_held_deinit(struct command_held *self);
// The followers come last in a message, unless there are none.
void command_held_encode_followers(struct codec_writer *w, const struct command_held *self);
void command_held_decode_followers(struct codec_reader *r, struct command_held *out);

// What a sweep of a replica's versions has left, in bytes before compression.
struct command_census {
    struct hlc_ts gc;  // the threshold that it used; zero = there has been none
    uint64_t alive;    // the newest version of each key that has a value
    uint64_t history;  // other versions that count
    uint64_t dead;     // those that do not, and were too few for a compaction
};

// The leader's answer to every action.
struct command_space {
    struct command_held held;  // with all followers for LOOK and UNPIN, one for CLAIM and SAVE
    struct slice end;          // of the shard
    // Bytes of the store's files.
    uint64_t versions_size;
    uint64_t effects_size;
    uint64_t outcomes_size;  // with the records of transactions
    struct command_census census;
};
void command_space_encode(struct codec_writer *w, const struct command_space *self);
// The caller ends out->held, whatever the status. out->end is a view.
NODISCARD enum status command_space_decode(struct slice encoded, struct command_space *out);

// --- Backup status ---
// How the backup alert interprets a shard's backup statuses and pins.
// Invariants: the id of a continuous backup is its pin's, a random odd number. A status that a swap
//             has inherited has an even id.

enum {
    COMMAND_BACKUP_SCHEDULE = 1,
    // The followers of a replaced keyspace that had only a pin, as in release 0.3. They never
    // release an inherited status, so the shard drops this one once it has a follower of its own.
    COMMAND_BACKUP_INHERITED = 2,
};

static inline bool command_backup_is_inherited(uint64_t id) {
    return id % 2 == 0;
}

// Returns the id under which a swap copies the status of a follower. It names the replaced keyspace
// and most of the pin's id, so a later continuous backup can tell whether its store has that log.
static inline uint64_t command_backup_inherited_id(uint32_t keyspace, uint64_t pin) {
    return (uint64_t)keyspace << 32 | (pin & (UINT32_MAX - 1));
}

// Returns the replaced keyspace in such an id, or 0 for any other id.
static inline uint32_t command_backup_predecessor(uint64_t id) {
    return command_backup_is_inherited(id) ? (uint32_t)(id >> 32) : 0;
}

// Lowers worst->saved to the slowest continuous backup, and worst->due to the deadline of the next
// scheduled one. Zero stands for no such backup.
void command_backup_add(struct command_backup *worst, const struct command_held *held);

// The statuses that a swap copies to the new keyspace. Some may have neither `saved` nor `due`.
struct command_backups {
    uint32_t count;
    struct command_backup items[COMMAND_BACKUPS_MAX + 2];
};
// `held` is that of the keyspace's first shard. The schedule comes last.
void command_backup_bequeath(uint32_t keyspace, const struct command_held *held,
                             struct command_backups *out);
