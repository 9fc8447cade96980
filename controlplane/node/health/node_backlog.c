// SPDX-License-Identifier: Apache-2.0
// No replica keeps a count of its messages, so their keys are walked. Only the first record of a
// key is read, and only if it can be its topic's oldest due message.
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/health/node_health_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"
#include "txn/outbox/outbox.h"

#include <string.h>

enum { STEP_SIZE = 1000, REST_TIMES = 100 };  // a shard costs a step as much as a record
enum { READ_UNIT_SIZE = 4096 };               // and so does reading this many bytes
enum { OVERDUE_US = 1000000 };                // a shorter wait does not claim a series
enum { STUCK_FAILURES = 10 };                 // with backoff, these take about eight minutes
enum { POSTPONED_MS = 600000 };               // longer than any backoff, so a consumer chose it
#define OTHER_LABEL "(other)"
#define PASS_NS     UINT64_C(1000000000)
// A step in which the process was paused must not silence the gauges for a hundred times as long.
#define REST_NS_MAX UINT64_C(5000000000)

static const struct catalog_keyspace *keyspace_of(const struct node_core *core,
                                                  const struct shard_descriptor *shard) {
    return catalog_keyspace_shown(node_host(core)->catalog,
                                  shard_keyspace_of(bytes_slice(shard->start)));
}

static bool is_counted(const struct node_core *core, const struct shard_descriptor *shard) {
    const struct replica *replica = replica_table_find(node_host(core)->table, shard->id);
    const struct slice start = bytes_slice(shard->start);
    // The catalog's shard begins before all keyspaces.
    if (replica == NULL || !replica_is_ready(replica) || start.size < SHARD_KEYSPACE_PREFIX_SIZE) {
        return false;
    }
    const struct catalog_keyspace *keyspace = keyspace_of(core, shard);
    return keyspace != NULL && keyspace->topic_count > 0;
}

// The name of a home includes its region, which is arbitrary text.
static bool is_valid_label(const char *text) {
    const size_t size = strlen(text);
    return size <= CATALOG_KEYSPACE_NAME_SIZE_MAX && strcspn(text, "\"\\\n") == size;
}

static void lower(uint64_t *due_us, uint64_t other_us) {
    if (*due_us == 0 || other_us < *due_us) { *due_us = other_us; }
}

// Each backoff restarts the wait, so a queue whose deliveries all fail would never look stalled.
static uint64_t waiting_since_us(const struct command_effect *effect,
                                 struct command_outbox_row row) {
    if (row.retry.counts.failures + row.retry.counts.excused >= STUCK_FAILURES &&
        row.retry.delay_ms < POSTPONED_MS) {
        row.retry.due_us = 0;
    }
    return outbox_due_us(effect, &row);
}

// Returns the number of bytes read, or SIZE_MAX after a cache miss.
static size_t note_due(struct node_backlog *self, const struct catalog_keyspace *keyspace,
                       struct outbox_walk *walk) {
    const uint64_t line = hash64(walk->at.key, walk->at.topic);
    const uint32_t slot = command_topic_slot(walk->at.topic);
    uint64_t *due_us = &self->due_us[slot];
    struct command_outbox_row row;
    struct slice record;
    const bool matters = line != self->line && catalog_topic_at(keyspace, slot) == walk->at.topic &&
                         !keyspace->settings[slot].paused &&
                         (*due_us == 0 || *due_us > hlc_wall_us(walk->at.position.commit));
    const enum status st = matters ? outbox_walk_read(walk, &record, &row) : STATUS_NOT_FOUND;
    if (st == STATUS_NOT_CACHED) { return SIZE_MAX; }
    self->line = line;
    if (st != STATUS_OK) { return 0; }
    lower(due_us, waiting_since_us(&walk->at, row));
    return record.size;
}

static struct node_backlog_series *series_of(struct node_backlog *self, const char *keyspace,
                                             const char *topic) {
    if (!is_valid_label(keyspace) || !is_valid_label(topic)) {
        return &self->series[NODE_BACKLOG_SERIES_MAX];
    }
    const uint64_t name = hash64(slice_from_string(topic), hash64(slice_from_string(keyspace), 0));
    uint32_t i = 0;
    while (i < self->series_count && self->series[i].name != name) {
        i++;
    }
    if (i == self->series_count && i < NODE_BACKLOG_SERIES_MAX) {
        self->series[self->series_count++] = (struct node_backlog_series){
            .name = name, .metric = metric_acquire(METRIC_outbox_due_seconds, keyspace, topic)};
    }
    return &self->series[i];
}

static void end_shard(struct node_backlog *self, struct node_core *core,
                      const struct catalog_keyspace *keyspace) {
    const uint64_t wall_us = node_host_wall_us(core);
    for (uint32_t slot = 0; slot < keyspace->topic_count; slot++) {
        const uint64_t due_us = self->due_us[slot];
        if (due_us != 0 && due_us < wall_us - OVERDUE_US && catalog_topic_at(keyspace, slot) != 0) {
            lower(&series_of(self, keyspace->name, keyspace->topics[slot])->due_us, due_us);
        }
    }
}

// Returns whether the shard is done. An unreadable record ends it; deliveries report that.
static bool walk_shard(struct node_backlog *self, struct node_core *core,
                       const struct shard_descriptor *shard, uint32_t *room) {
    const struct catalog_keyspace *keyspace = keyspace_of(core, shard);
    if (self->at.key.size == 0 || shard_keyspace_of(self->at.key) != keyspace->id) {
        self->at = (struct command_effect){.key = bytes_slice(shard->start)};
        self->line = 0;
        memset(self->due_us, 0, sizeof(self->due_us));
    }
    struct outbox_walk walk;
    outbox_walk_open(&walk, apply_effects(node_host(core)->apply, shard->id), self->at);
    enum status st = STATUS_OK;
    for (; *room > 0; (*room)--) {
        st = outbox_walk_next(&walk);
        if (st != STATUS_OK) { break; }
        if (walk.at.topic >= COMMAND_TOPIC_DEAD) {
            self->dead_count++;
            continue;
        }
        const size_t size = note_due(self, keyspace, &walk);
        if (size == SIZE_MAX) {
            st = STATUS_NOT_CACHED;
            break;
        }
        const struct hlc_ts commit = walk.at.position.commit;
        self->oldest = self->count++ == 0 ? commit : hlc_smaller(self->oldest, commit);
        *room -= (uint32_t)min_u64(size / READ_UNIT_SIZE, *room - 1);
    }
    memmove(self->key, walk.at.key.data, walk.at.key.size);
    self->at = walk.at;
    self->at.key.data = self->key;
    outbox_walk_close(&walk);
    if (*room == 0 || st == STATUS_NOT_CACHED) { return false; }
    end_shard(self, core, keyspace);
    return true;
}

// Returns whether the series has a due message.
static bool publish_age(struct node_backlog_series *series, uint64_t wall_us) {
    const bool is_due = series->due_us != 0 && series->due_us < wall_us;
    metric_set(series->metric, is_due ? (int64_t)(wall_us - series->due_us) * 1000 : 0);
    series->due_us = 0;
    return is_due;
}

static void publish_due(struct node_backlog *self, uint64_t wall_us) {
    struct node_backlog_series *other = &self->series[NODE_BACKLOG_SERIES_MAX];
    if (other->metric == NULL) {
        other->metric = metric_acquire(METRIC_outbox_due_seconds, OTHER_LABEL, OTHER_LABEL);
    }
    (void)publish_age(other, wall_us);
    for (uint32_t i = self->series_count; i-- > 0;) {
        if (publish_age(&self->series[i], wall_us)) { continue; }
        metric_release(self->series[i].metric);
        self->series[i] = self->series[--self->series_count];
    }
}

static void publish(const struct node_backlog *self, struct node_core *core) {
    const int64_t age_us = (int64_t)node_host_wall_us(core) - (int64_t)hlc_wall_us(self->oldest);
    node_host(core)->health->dead_letters = self->dead_count;
    metrics_set(METRIC_outbox_dead_letters, NULL, (int64_t)self->dead_count);
    metrics_set(METRIC_outbox_pending_messages, NULL, (int64_t)self->count);
    metrics_set(METRIC_outbox_oldest_seconds, NULL,
                self->count > 0 && age_us > 0 ? age_us * 1000 : 0);
}

void node_backlog_step(struct node_backlog *self, struct node_core *core, uint64_t now_ns) {
    const struct node_host *host = node_host(core);
    if (now_ns < self->due_ns) { return; }
    const uint64_t began_ns = env_now(host->env);
    const uint32_t count = catalog_shard_count(host->catalog);
    for (uint32_t room = STEP_SIZE; room > 0 && self->position < count; room--) {
        const struct shard_descriptor *shard = catalog_shard_at(host->catalog, self->position);
        if (is_counted(core, shard) && !walk_shard(self, core, shard, &room)) { break; }
        self->position++;
        self->at = (struct command_effect){0};
    }
    const uint64_t rest_ns = REST_TIMES * (env_now(host->env) - began_ns);
    self->due_ns = now_ns + (rest_ns < REST_NS_MAX ? rest_ns : REST_NS_MAX);
    if (self->position < count) { return; }
    publish(self, core);
    publish_due(self, node_host_wall_us(core));
    self->due_ns += PASS_NS;
    self->position = 0;
    self->count = 0;
    self->dead_count = 0;
}

uint64_t node_backlog_dead_letters(const struct node_core *core) {
    return node_host(core)->health->dead_letters;
}
