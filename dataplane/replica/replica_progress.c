// SPDX-License-Identifier: Apache-2.0
// A replica keeps one bit per listener, so progress that nobody awaits costs one test.
#include "dataplane/replica/replica_progress.h"

#include "dataplane/base/assert.h"
#include "dataplane/replica/replica_internal.h"

void replica_table_listen(struct replica_table *self, enum replica_listener listener,
                          replica_progress_fn on_progress, void *ctx) {
    ASSERT(listener < REPLICA_LISTENER_COUNT);
    self->listeners[listener].on_progress = on_progress;
    self->listeners[listener].ctx = ctx;
}

void replica_await_progress(struct replica *self, enum replica_listener listener) {
    ASSERT(listener < REPLICA_LISTENER_COUNT);
    self->awaited_by |= 1U << listener;
}

void replica__note_progress(struct replica *self) {
    const struct replica_table *table = self->table;
    const uint32_t awaited_by = self->awaited_by;
    self->awaited_by = 0;
    for (uint32_t i = 0; awaited_by >> i != 0; i++) {
        if ((awaited_by >> i & 1) != 0 && table->listeners[i].on_progress != NULL) {
            table->listeners[i].on_progress(table->listeners[i].ctx, self->descriptor.id);
        }
    }
}

struct hlc_ts replica_share_progress(struct replica *self, struct hlc_ts shared) {
    struct replica_table *table = self->table;
    ASSERT(raft_is_leader(self->raft));
    replica__advance_closed(self);
    if (!hlc_before(shared, self->closed)) { return self->closed; }
    struct codec_writer w = codec_rewrite(&table->scratch);
    replica__put_frontier(&w, self);
    ASSERT(w.status == STATUS_OK);
    for (uint32_t i = 0; i < table->peer_count; i++) {
        const struct node_id peer = table->peers[i].node;
        if (replica__has_member(self, peer)) {
            env_send(table->config.env, peer, PEER_FRONTIER, buf_slice(&table->scratch));
        }
    }
    return self->closed;
}
