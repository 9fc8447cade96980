// SPDX-License-Identifier: Apache-2.0
// Gets a timestamp closed at the replica that serves a feed, without waiting for a heartbeat:
//
//   a write         the leader sends its closed timestamp to the followers, if it is a standby
//   a feed's need   a follower passes it on to the leader, which closes it and sends the result
//
// Feeds thus stay at the followers, and these messages do not multiply with their number. They do
// multiply with the shards of a watch, and small pages cost more per change than large ones. So
// this work has a budget, and beyond it heartbeats and timers collect changes into batches.
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_progress.h"
#include "txn/changes/changes_internal.h"

enum { BURST_NS = 50000000, MESSAGE_COST_NS = 50000 };

// --- The budget ---

void changes__spend(struct changes *self, uint64_t cost_ns) {
    const uint64_t now_ns = env_now(self->config.env);
    self->spent_until_ns =
        min_u64(max_u64(self->spent_until_ns, now_ns) + cost_ns, now_ns + UINT64_C(2) * BURST_NS);
}

bool changes__has_budget(const struct changes *self) {
    return self->spent_until_ns < env_now(self->config.env) + BURST_NS;
}

// --- At a follower ---

// The copy has the lowest number, so it only raises the need of a reader that the leader has.
void changes__relay_need(const struct changes_reader *reader, const struct replica *replica) {
    struct changes_shard *shard = reader->shard;
    struct changes *self = shard->changes;
    uint64_t term = 0;
    const struct node_id leader = replica_leader(replica, &term);
    if (!hlc_before(hlc_larger(shard->closed, shard->relayed), reader->request.need) ||
        leader.v == 0 || replica_is_leader(replica) || !changes__has_budget(self)) {
        return;
    }
    struct command_watch copy = reader->request;
    copy.number = 1;
    copy.mode = COMMAND_WATCH_STANDBY;
    copy.on_demand = false;
    struct codec_writer w = codec_rewrite(&self->message);
    command_watch_encode(&w, &copy);
    if (w.status != STATUS_OK) { return; }
    MARK("changes.need_relayed");
    env_send(self->config.env, leader, PEER_WATCH, buf_slice(&self->message));
    changes__spend(self, MESSAGE_COST_NS);
    shard->relayed = copy.need;
}

// --- At the leader ---

// A leader closes nothing above its clock. If the clock refuses to follow, the feed's renewal
// decides, as for any call of a peer.
void changes__note_need(struct changes_shard *shard, const struct replica *replica,
                        const struct command_watch *request) {
    const struct changes_config *config = &shard->changes->config;
    const bool stands_by = request->mode != COMMAND_WATCH_FETCH;
    if (request->on_demand) { shard->on_demand = true; }
    if (stands_by) { shard->standby_until_ns = shard->asked_ns + CHANGES_STANDBY_KEPT_NS; }
    if (request->need.v == 0 || !(request->on_demand || replica_is_leader(replica)) ||
        hlc_observe(config->hlc, request->need, env_wall_us(config->env)) != STATUS_OK) {
        return;
    }
    shard->demanded = hlc_larger(shard->demanded, request->need);
    if (!stands_by) { return; }
    shard->owed = hlc_larger(shard->owed, request->need);
    changes__share_soon(shard);
}

void changes__share_soon(struct changes_shard *shard) {
    if (shard->standby_until_ns != 0) {
        timer_by(shard->changes->config.timers, &shard->share_timer, TIMER_AT_ONCE);
    }
}

// Needs are always answered, because the followers have paid for them from their own budgets.
void changes__share_closed(void *changes_shard) {
    struct changes_shard *shard = changes_shard;
    struct changes *self = shard->changes;
    struct replica *replica = replica_table_find(self->config.table, shard->id);
    if (env_now(self->config.env) >= shard->standby_until_ns) { shard->standby_until_ns = 0; }
    if (shard->standby_until_ns == 0 || replica == NULL || !replica_is_leader(replica)) { return; }
    const struct hlc_ts wanted =
        changes__has_budget(self) ? hlc_larger(shard->owed, changes__latest(shard)) : shard->owed;
    if (!hlc_before(shard->shared, wanted)) { return; }
    const struct hlc_ts closed = replica_share_progress(replica, shard->shared);
    if (hlc_before(shard->shared, closed)) {
        MARK("changes.closed_shared");
        shard->shared = closed;
        changes__spend(self, MESSAGE_COST_NS);
    }
    if (hlc_before(closed, wanted)) { replica_await_progress(replica, REPLICA_LISTENER_WATCHES); }
}
