// SPDX-License-Identifier: Apache-2.0
// node_epoch.c - each new leader of the catalog adds an epoch (catalog_epoch_list.h).

#include "controlplane/catalog/catalog_epochs.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"

#define DEADLINE_NS UINT64_C(3000000000)

uint64_t node_core__term_without_epoch(const struct node_core *self) {
    const struct replica *replica = replica_table_find(self->table, SHARD_CATALOG);
    // A catalog that is being migrated would reject the epoch.
    if (replica == NULL || catalog_cluster_version(self->catalog) < CLUSTER_VERSION_MIN) {
        return 0;
    }
    uint64_t term = 0;
    (void)replica_leader(replica, &term);
    return term != catalog_epochs_term(self->catalog) ? term : 0;
}

// After a failure, the next round of upkeep tries again.
static void on_added(struct router_call *call, const struct router_result *result) {
    (void)result;
    call->done = NULL;
}

void node_core__epoch_check(struct node_core *self) {
    const uint64_t term = node_core__term_without_epoch(self);
    if (term == 0 || self->epoch_call.done != NULL || node_core_is_rebuilding(self) ||
        !replica_is_leader(replica_table_find(self->table, SHARD_CATALOG))) {
        return;
    }
    // One wrong clock must not put all later epochs into the future. But until it is confirmed, the
    // core's time may be that of old files, which would order the epoch too early.
    const uint64_t wall_us =
        self->time.was_confirmed ? node_core_wall_us(self) : env_wall_us(self->outer);
    const struct catalog_add_epoch command = {term, wall_us / 1000,
                                              (uint32_t)env_random(self->config.env)};
    struct codec_writer w = codec_rewrite(&self->epoch_payload);
    catalog_add_epoch_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    self->epoch_call = (struct router_call){
        .kind = COMMAND_CATALOG,
        .payload = buf_slice(&self->epoch_payload),
        .deadline_ns = env_now(self->config.env) + DEADLINE_NS,
        .done = on_added,
    };
    router_start(self->router, &self->epoch_call);
}
