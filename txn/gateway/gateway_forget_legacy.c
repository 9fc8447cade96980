// SPDX-License-Identifier: Apache-2.0
// A committed record in the legacy format ignores watermarks, and stays until it gets a FORGET of
// its own. Its shard reports it once it is old enough to go (txn/apply/legacy).
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "txn/gateway/gateway_txn_internal.h"

struct leftover {
    struct txn_id txn;
    struct txn_attempt attempt;
};

// The records of one shard that one log entry forgets.
struct gateway_leftovers {
    struct hlc_ts newest;  // commit timestamp
    uint32_t count;
    struct leftover items[COMMAND_RESOLUTIONS_MAX];
};

// Returns NULL if the record must be dropped.
static struct gateway_leftovers *leftovers_with_room(struct gateway *self, struct shard_id shard) {
    struct gateway_forget_request *it = gateway__forget_waiting(self);
    for (; it != NULL; it = it->next) {
        if (it->leftovers != NULL && shard_id_equal(it->shard, shard) &&
            it->leftovers->count < COMMAND_RESOLUTIONS_MAX) {
            return it->leftovers;
        }
    }
    it = gateway__forget_add(self, shard);
    if (it == NULL) { return NULL; }
    it->leftovers = mem_alloc(sizeof(*it->leftovers));
    return it->leftovers;
}

void gateway_forget(struct gateway *self, struct shard_id shard, struct txn_id txn,
                    struct txn_attempt attempt, struct hlc_ts commit) {
    struct gateway_leftovers *leftovers = leftovers_with_room(self, shard);
    if (leftovers == NULL) { return; }
    for (uint32_t i = 0; i < leftovers->count; i++) {
        if (txn_id_equal(leftovers->items[i].txn, txn)) { return; }
    }
    leftovers->items[leftovers->count++] = (struct leftover){txn, attempt};
    leftovers->newest = hlc_larger(leftovers->newest, commit);
}

bool gateway__leftovers_encode(struct codec_writer *w, const struct gateway_leftovers *self,
                               struct hlc_ts watermark) {
    if (hlc_before(watermark, self->newest) && !MUTANT(FORGETS_UNRESOLVED)) { return false; }
    command_resolve_begin(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        const struct command_resolution item = {self->items[i].txn, self->items[i].attempt,
                                                .decision = COMMAND_DECIDE_FORGET,
                                                .commit = self->newest};
        command_resolution_encode(w, &item);
    }
    return true;
}
