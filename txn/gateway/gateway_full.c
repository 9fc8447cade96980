// SPDX-License-Identifier: Apache-2.0
// Remembers which shards are out of disk space, so that commits prepare there first. A refusal then
// needs no abort records, which would use up the ballast. A stale entry costs one round trip.
#include "dataplane/base/tables.h"
#include "txn/command/command_reach.h"
#include "txn/gateway/gateway_txn_internal.h"

struct gateway_full_shard {
    struct shard_id id;
    bool refuses_all;  // even parts that only read or delete
    struct table_handle hh;
};

static const struct shard_descriptor *shard_of(const struct gateway_member *member) {
    return shard_map_find(member->txn->gateway->config.map, member->anchor);
}

static struct gateway_full_shard *find(const struct gateway_member *member) {
    struct gateway_full_shard *table = member->txn->gateway->full_shards;
    const struct shard_descriptor *shard = table != NULL ? shard_of(member) : NULL;
    struct gateway_full_shard *full = NULL;
    if (shard != NULL) { HASH_FIND(hh, table, &shard->id, sizeof(shard->id), full); }
    return full;
}

static struct gateway_full_shard *add(struct gateway *self, struct shard_id id) {
    // Only this removes the shards that no longer exist.
    if (HASH_COUNT(self->full_shards) > 2 * shard_map_count(self->config.map)) {
        gateway__full_clear(self);
    }
    struct gateway_full_shard *full = mem_alloc(sizeof(*full));
    full->id = id;
    HASH_ADD(hh, self->full_shards, id, sizeof(full->id), full);
    return full;
}

static bool adds_data(const struct gateway_member *member) {
    return command_commit_adds_data(command_prepare_of(member->prepare).part);
}

void gateway__full_begin(struct gateway_txn *txn) {
    struct coordinator *coordinator = &txn->coordinator;
    if (coordinator->first < coordinator->count) { return; }
    for (uint32_t i = 0; i < coordinator->count; i++) {
        const struct gateway_member *member = &txn->members[i];
        const struct gateway_full_shard *full = find(member);
        if (full != NULL && (full->refuses_all || adds_data(member))) {
            const struct command_txn_answer why = {.state = COMMAND_TXN_ABORTED,
                                                   .reason = COMMAND_REASON_SUPERSEDED};
            coordinator_begin_with(coordinator, i, &why);
            txn->begins_at_full = true;
            return;
        }
    }
}

void gateway__full_note(const struct gateway_member *member, bool is_refused) {
    struct gateway *self = member->txn->gateway;
    struct gateway_full_shard *full = find(member);
    if (full == NULL) {
        const struct shard_descriptor *shard = is_refused ? shard_of(member) : NULL;
        if (shard == NULL) { return; }
        full = add(self, shard->id);
    }
    if (!adds_data(member)) {
        full->refuses_all = is_refused;
    } else if (!is_refused) {
        HASH_DEL(self->full_shards, full);
        mem_free(full);
    }
}

void gateway__full_clear(struct gateway *self) {
    struct gateway_full_shard *full = self->full_shards;
    HASH_CLEAR(hh, self->full_shards);
    while (full != NULL) {
        struct gateway_full_shard *next = full->hh.next;
        mem_free(full);
        full = next;
    }
}
