// SPDX-License-Identifier: Apache-2.0
// The catalog's leader reopens topics whose deletion has stalled for a whole period. Reopening too
// early is safe: it only makes that deletion fail.
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum { CHECK_NS = 250000000, COMMAND_SIZE_MAX = 32 };
#define PERIOD_NS UINT64_C(10000000000)

struct node_topic_reopen {
    struct router_call call;  // first
    struct node_core *core;
    struct timer timer;
    struct buf command;
    bool calling;
    uint64_t period_end_ns;
    // Catalog versions.
    uint64_t seen;
    uint64_t period_start;
    uint64_t expired;  // at least one period old
};

// Finds a closed topic that was last renewed at or before a catalog version.
static bool find_closed(const struct catalog *catalog, uint64_t version,
                        struct catalog_delete_topic *out) {
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        for (uint32_t slot = 0; slot < keyspace->topic_count; slot++) {
            const struct command_topic *topic = &keyspace->settings[slot];
            if (topic->closed == 0 || topic->renewed > version) { continue; }
            *out = (struct catalog_delete_topic){keyspace->id, catalog_topic_at(keyspace, slot),
                                                 .step = CATALOG_TOPIC_REOPEN};
            return true;
        }
    }
    return false;
}

static void on_reopened(struct router_call *call, const struct router_result *result) {
    (void)result;  // the next check retries
    ((struct node_topic_reopen *)call)->calling = false;
}

static void check(void *ctx) {
    struct node_topic_reopen *self = ctx;
    const struct node_host *host = node_host(self->core);
    struct catalog_delete_topic command;
    if (!find_closed(host->catalog, UINT64_MAX, &command)) { return; }
    const uint64_t now_ns = env_now(host->env);
    timer_by(host->timers, &self->timer, now_ns + CHECK_NS);
    if (now_ns >= self->period_end_ns) {
        self->expired = self->period_start;
        self->period_start = catalog_version(host->catalog);
        self->period_end_ns = now_ns + PERIOD_NS;
    }
    const struct replica *replica = replica_table_find(host->table, SHARD_CATALOG);
    if (self->calling || replica == NULL || !replica_is_ready(replica) ||
        !find_closed(host->catalog, self->expired, &command)) {
        return;
    }
    struct codec_writer w = codec_rewrite(&self->command);
    catalog_delete_topic_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    self->calling = true;
    self->call = (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&self->command),
                                      .deadline_ns = now_ns + PERIOD_NS, .done = on_reopened};
    router_start(host->router, &self->call);
}

void node_topic_reopen__turn(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (host->cleanup->reopen->seen == catalog_version(host->catalog)) { return; }
    host->cleanup->reopen->seen = catalog_version(host->catalog);
    check(host->cleanup->reopen);
}

void node_topic_reopen__init(struct node_core *self) {
    struct node_topic_reopen *reopen = node_host(self)->cleanup->reopen =
        mem_alloc(sizeof(*reopen));
    *reopen = (struct node_topic_reopen){.core = self, .timer = {.fire = check, .ctx = reopen}};
    buf_init(&reopen->command, COMMAND_SIZE_MAX);
}

void node_topic_reopen__deinit(struct node_core *self) {
    const struct node_host *host = node_host(self);
    struct node_topic_reopen *reopen = host->cleanup->reopen;
    if (reopen == NULL) { return; }
    if (reopen->calling) { router_cancel(host->router, &reopen->call); }
    timer_stop(host->timers, &reopen->timer);
    buf_deinit(&reopen->command);
    mem_free(reopen);
    host->cleanup->reopen = NULL;
}
