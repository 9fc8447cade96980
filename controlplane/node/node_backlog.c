// SPDX-License-Identifier: Apache-2.0
// No replica keeps a count of its effects, so their keys are walked. Values are not read.
#include "controlplane/node/node_backlog.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/obs/metrics.h"
#include "txn/outbox/outbox.h"

#include <string.h>

enum { STEP_SIZE = 1000, REST_TIMES = 100 };  // a shard costs a step as much as a record
#define PASS_NS UINT64_C(1000000000)
// A step in which the process was paused must not silence the gauges for a hundred times as long.
#define REST_NS_MAX UINT64_C(5000000000)

static bool is_counted(const struct node_core *core, const struct shard_descriptor *shard) {
    const struct replica *replica = replica_table_find(core->table, shard->id);
    const struct slice start = bytes_slice(shard->start);
    // The catalogue's shard begins before all keyspaces.
    if (replica == NULL || !replica_is_ready(replica) || start.size < SHARD_KEYSPACE_PREFIX_SIZE) {
        return false;
    }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_shown(core->catalog, shard_keyspace_of(start));
    return keyspace != NULL && keyspace->topic_count > 0;
}

// Returns whether the shard is done. An unreadable record ends it; deliveries report that.
static bool walk_shard(struct node_backlog *self, struct node_core *core,
                       const struct shard_descriptor *shard, uint32_t *room) {
    if (self->at.key.size == 0) { self->at.key = bytes_slice(shard->start); }
    struct outbox_walk walk;
    outbox_walk_open(&walk, apply_effects(core->apply, shard->id), self->at);
    enum status st = STATUS_OK;
    for (; *room > 0; (*room)--) {
        st = outbox_walk_next(&walk);
        if (st != STATUS_OK) { break; }
        if (walk.at.topic >= COMMAND_TOPIC_DEAD) {
            self->dead_count++;
            continue;
        }
        const struct hlc_ts commit = walk.at.position.commit;
        self->oldest = self->count++ == 0 ? commit : hlc_smaller(self->oldest, commit);
    }
    memmove(self->key, walk.at.key.data, walk.at.key.size);
    self->at = walk.at;
    self->at.key.data = self->key;
    outbox_walk_close(&walk);
    return *room > 0 && st != STATUS_NOT_CACHED;
}

static void publish(const struct node_backlog *self, struct node_core *core) {
    const int64_t age_us = (int64_t)node_core_wall_us(core) - (int64_t)hlc_wall_us(self->oldest);
    core->dead_letters = self->dead_count;
    metrics_set(METRIC_outbox_dead_letters, NULL, (int64_t)self->dead_count);
    metrics_set(METRIC_outbox_pending_messages, NULL, (int64_t)self->count);
    metrics_set(METRIC_outbox_oldest_seconds, NULL,
                self->count > 0 && age_us > 0 ? age_us * 1000 : 0);
}

void node_backlog_step(struct node_backlog *self, struct node_core *core, uint64_t now_ns) {
    if (now_ns < self->due_ns) { return; }
    const uint64_t began_ns = env_now(core->config.env);
    const uint32_t count = catalog_shard_count(core->catalog);
    for (uint32_t room = STEP_SIZE; room > 0 && self->position < count; room--) {
        const struct shard_descriptor *shard = catalog_shard_at(core->catalog, self->position);
        if (is_counted(core, shard) && !walk_shard(self, core, shard, &room)) { break; }
        self->position++;
        self->at = (struct command_effect){0};
    }
    const uint64_t rest_ns = REST_TIMES * (env_now(core->config.env) - began_ns);
    self->due_ns = now_ns + (rest_ns < REST_NS_MAX ? rest_ns : REST_NS_MAX);
    if (self->position < count) { return; }
    publish(self, core);
    self->due_ns += PASS_NS;
    self->position = 0;
    self->count = 0;
    self->dead_count = 0;
}

uint64_t node_backlog_dead_letters(const struct node_core *core) {
    return core->dead_letters;
}
