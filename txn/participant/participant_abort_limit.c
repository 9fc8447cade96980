// SPDX-License-Identifier: Apache-2.0
// Limits the rate of abort records while a ballast is draining. Rejected transactions would
// otherwise take the rest, which reads and garbage collection need. A refused resolution is
// equivalent to a lost one: its sender retries, and reports no outcome meanwhile.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/participant/participant_internal.h"

#define RECORD_NS UINT64_C(1000000000)
#define BURST_NS  (256 * RECORD_NS)

void participant_limit_aborts(struct participant *self, bool is_limited) {
    self->limits_aborts = is_limited;
}

bool participant__aborts_exhausted(const struct participant *self) {
    return self->limits_aborts && self->aborts_paid_ns > participant__now(self) + BURST_NS;
}

static struct command_resolve_reader open_items(const struct participant_exec *self) {
    struct command_resolve_reader reader;
    const enum status st = command_resolve_open(&reader, self->payload);
    ASSERT(st == STATUS_OK);
    return reader;
}

static struct command_resolution next_item(struct command_resolve_reader *reader) {
    struct command_resolution item;
    const enum status st = command_resolve_next(reader, &item);
    ASSERT(st == STATUS_OK);
    return item;
}

// A lock on another shard is released only after this one has recorded the abort.
static bool releases_local_lock(const struct participant_exec *self) {
    const struct participant_config *config = &self->participant->config;
    for (uint32_t i = 0; i < replica_table_count(config->table); i++) {
        const struct shard_id shard = replica_shard(replica_table_at(config->table, i));
        if (shard_id_equal(shard, SHARD_CATALOG)) { continue; }
        const struct lock_table *locks = apply_locks(config->apply, shard);
        if (locks == NULL || lock_table_count(locks) == 0) { continue; }
        struct command_resolve_reader reader = open_items(self);
        for (uint32_t k = 0; k < reader.count; k++) {
            if (lock_table_find(locks, next_item(&reader).txn) != NULL) { return true; }
        }
    }
    return false;
}

bool participant__refuses_aborts(struct participant_exec *self, const struct replica *replica,
                                 struct command_response *out) {
    struct participant *participant = self->participant;
    if (!participant->limits_aborts || !replica_is_ready(replica)) { return false; }
    struct command_resolve_reader reader = open_items(self);
    uint32_t aborts = 0;
    for (uint32_t i = 0; i < reader.count; i++) {
        const enum command_decision decision = next_item(&reader).decision;
        aborts += decision == COMMAND_DECIDE_ABORT || decision == COMMAND_DECIDE_PROBE;
    }
    if (aborts == reader.count && participant__aborts_exhausted(participant) &&
        !releases_local_lock(self)) {
        participant__refuse(out, STATUS_NO_SPACE, "the disk has no space for abort records");
        return true;
    }
    const uint64_t now_ns = participant__now(participant);
    const uint64_t paid_ns = max_u64(participant->aborts_paid_ns, now_ns) + aborts * RECORD_NS;
    participant->aborts_paid_ns = min_u64(paid_ns, now_ns + 2 * BURST_NS);
    return false;
}
