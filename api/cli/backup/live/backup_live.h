// SPDX-License-Identifier: Apache-2.0
// backup_live.h - the cluster's side of a backup: a keyspace described, pinned, and read at a
// timestamp.
// Invariants: a source that has a pin renews it while it reads.
// Ownership:  the caller closes a source; it borrows the session and the pin.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/backup/format/backup_rows.h"
#include "api/cli/session/retain.h"
#include "api/cli/session/session.h"

#define BACKUP_RATE_OPTION                                                                 \
    {                                                                                      \
        .name = "rate", .kind = ARGS_NUMBER, .placeholder = "SIZE", .unit = UNITS_BYTES,   \
        .bare_unit = UNITS_BYTES, .number_max = UINT64_MAX, .per_second = true,            \
        .help = "maximum size of keys and values to transfer per second, such as 50MB; 0 " \
                "means unlimited",                                                         \
        .fallback = "64MB"                                                                 \
    }

// Slows its caller down to a rate. All zero but for `rate` at first.
struct backup_pace {
    uint64_t rate;  // 0 = none
    uint64_t owed;  // bytes that are not paid for
    uint64_t due_ns;
};
void backup_pace(struct backup_pace *self, const struct backup_row *row);

// Fills in name, id, retention, ttl, cuts and definition of the session's keyspace.
NODISCARD enum status backup_describe(const struct session *session, struct backup_manifest *out,
                                      struct err *err);
// SNAPSHOT_TOO_OLD: the keyspace was recovered after `at`, so that snapshot may have changed.
#define BACKUP_RECOVERED "an unsafe recovery may have lost commits"
NODISCARD enum status backup_check_recovery(const struct session *session, uint64_t at,
                                            struct err *err);

struct backup_pin_spec {
    uint64_t id;
    uint64_t at;
    uint64_t ttl_ms;
    const char *owner_prefix;  // the operator's name follows
    bool effects;
    uint64_t until_min;  // as in ShardRetainRequest
};
// Sets or renews a pin on every shard.
NODISCARD enum status backup_set_pin(const struct session *session, struct backup_pin_spec spec,
                                     retain_visit_fn visit, void *ctx, struct err *err);
// A pin is the evidence that the cluster still has the history that was saved so far: nodes that
// were reset to older files lack it, or its last renewal. So every renewal passes `until_min`.
// It also checks first, because the nodes may have gone back to a version that ignores that.
struct backup_pin_state {
    uint64_t id;
    uint64_t at_min;
    uint64_t at_max;  // 0 = any
    uint64_t until_min;
    bool skips_unavailable;  // only a shard that answers can fail the check
};
// SNAPSHOT_TOO_OLD: a shard has no such pin.
NODISCARD enum status backup_check_pin(const struct session *session, struct backup_pin_state pin,
                                       struct err *err);
// Pins all shards at backup->timestamp for a day, under backup->pin or a new id. A timestamp of 0
// becomes the present: it lies above all that was acknowledged before. SNAPSHOT_TOO_OLD.
NODISCARD enum status backup_pin(const struct session *session, struct backup_manifest *backup,
                                 struct err *err);
// The same, but a backup that has a pin and a timestamp must first pass backup_check_pin.
NODISCARD enum status backup_keep_pin(const struct session *session, struct backup_manifest *backup,
                                      struct err *err);

// Returns whether to retry a read that was first sent at begin_ns, and pauses if so.
bool backup_retries(enum status st, uint64_t begin_ns);

// Opens the rows of the session's keyspace behind `after`. They are those at backup->timestamp, or
// without a backup the newest of each page. They have their state if the backup has a progress.
struct backup_source *backup_live_open(const struct session *session,
                                       struct backup_manifest *backup, struct slice after);
// Returns how many rows of such a source had concurrent values, in its longest pass.
uint64_t backup_live_rows_with_others(const struct backup_source *source);
