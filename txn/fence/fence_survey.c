// SPDX-License-Identifier: Apache-2.0
// The first shard speaks for all only while no log loses entries. An unsafe recovery cuts each log
// at a different point, so then every shard has to show the steps that were taken before it.
#include "txn/fence/fence_survey.h"

#include "dataplane/shard/shard_mode.h"
#include "dataplane/shard/shard_recovery.h"

#include <inttypes.h>

static bool is_decided(const struct command_fence *fence) {
    return fence->decision != COMMAND_FENCE_UNDECIDED;
}

static uint64_t progress(const struct command_fence *fence) {
    return (uint64_t)fence->restore.id * 3 + (fence->frozen.v != 0) + is_decided(fence);
}

void fence_survey_add(struct fence_survey *self, const struct command_fence *fence) {
    if (progress(fence) > progress(&self->ahead)) { self->ahead = *fence; }
    if (self->count++ == 0 || progress(fence) < progress(&self->behind)) { self->behind = *fence; }
}

// Returns when a shard of the keyspace was last recovered, or zero.
static struct hlc_ts recovered_at(const struct shard_map *map, uint32_t keyspace) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    struct hlc_ts latest = HLC_ZERO;
    shard_keyspace_prefix(keyspace, prefix);
    const struct slice start = slice_make(prefix, sizeof(prefix));
    for (const struct shard_descriptor *it = shard_map_at_or_after(map, start);
         it != NULL && slice_has_prefix(bytes_slice(it->start), start);
         it = shard_map_at_or_after(map, bytes_slice(it->end))) {
        struct shard_recovery recovery;
        if (shard_recovery_of(it, &recovery)) { latest = hlc_larger(latest, recovery.since); }
    }
    return latest;
}

static bool is_torn(const struct fence_survey *self, const struct command_fence *first,
                    struct hlc_ts recovered) {
    const struct command_fence *ahead = &self->ahead;
    if (is_decided(ahead) && hlc_before(ahead->reopened, recovered)) {
        return progress(&self->behind) != progress(ahead);
    }
    if (ahead->frozen.v != 0 && hlc_before(ahead->frozen, recovered)) {
        return self->behind.restore.id != ahead->restore.id ||
               !hlc_equal(first->frozen, ahead->frozen);
    }
    return hlc_before(ahead->since, recovered) && first->restore.id != ahead->restore.id;
}

static bool decides_to_finish(const struct fence_config *config,
                              const struct command_fence *first) {
    return (config->goal == FENCE_DECIDE || config->goal == FENCE_LIFT) &&
           config->order.decision == COMMAND_FENCE_FINISH &&
           (first->restore.id != config->order.restore.id || !is_decided(first));
}

enum status fence_survey_check(const struct fence_survey *self, const struct fence_config *config,
                               struct fence_result *result) {
    const uint32_t restore = config->order.restore.id;
    const uint32_t latest = self->ahead.restore.id;
    // A staging keyspace is fenced under its own id, and has no clients.
    const uint32_t own = shard_restore_id(config->keyspace);
    if (restore == own || latest == own) { return STATUS_OK; }
    if ((result->raised || restore == latest) &&
        is_torn(self, &result->first, recovered_at(config->map, config->keyspace))) {
        return err_set(&result->err, STATUS_FAILED_PRECONDITION,
                       "an unsafe recovery may have lost part of restore %" PRIu32
                       ", so it can neither resume nor abort: restore again with --replace --swap, "
                       "and delete the old staging keyspace",
                       latest);
    }
    const uint32_t staging = config->keyspace - own + restore;  // it has the mode of its target
    if (decides_to_finish(config, &result->first) && recovered_at(config->map, staging).v != 0) {
        return err_set(&result->err, STATUS_FAILED_PRECONDITION,
                       "the staging keyspace may have lost rows in an unsafe recovery: "
                       "abort this restore, and start it again");
    }
    return STATUS_OK;
}
