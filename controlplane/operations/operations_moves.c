// SPDX-License-Identifier: Apache-2.0
// Remembers why each shard last moved, and keeps rebalancing out of the way of splits.
//
// The catalog stores targets without a reason. The controller announces its orders in heartbeats
// instead, so that every node can explain them and a successor can tell them from an operator's.
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/units.h"

#include <inttypes.h>
#include <stdio.h>

#define ANNOUNCE_NS (5 * OPERATIONS_SECOND)  // for an order that ends at once

// --- Orders

static struct node_id first_of(const struct operations_view *view, uint64_t nodes) {
    return nodes != 0 ? view->places[operations__first(nodes)].node->id : (struct node_id){0};
}

void operations__note_move(struct operations *self, const struct operations_view *view,
                           const struct shard_descriptor *shard, enum operations_cause cause,
                           uint64_t members) {
    struct operations_shard *known = operations__find_shard(self, shard->id);
    if (known == NULL) { return; }
    const uint64_t holders = operations__members(view, shard, SHARD_VOTER) |
                             operations__members(view, shard, SHARD_LEARNER);
    const struct node_id from = first_of(view, members != 0 ? holders & ~members : 0);
    const struct node_id to = first_of(view, members & ~holders);
    known->move = (struct operations_move){.shard = shard->id,
                                           .config_epoch = shard->config_epoch,
                                           .cause = cause,
                                           .from = from,
                                           .to = to,
                                           .from_percent = operations_busy_percent(self, from),
                                           .to_percent = operations_busy_percent(self, to)};
    known->move_ns = self->now_ns;
    known->announces_move = true;
    if (cause == OPERATIONS_CAUSE_SPLIT) { known->yielded_epoch = shard->epoch; }
}

static bool is_running(const struct shard_descriptor *shard, const struct operations_move *move) {
    return shard->target_count > 0 && shard->targets_epoch == move->config_epoch &&
           (move->to.v != 0 ? shard_descriptor_target(shard, move->to) != NULL
                            : move->from.v != 0 && !shard_descriptor_target(shard, move->from));
}

void operations__report_moves(const struct operations *self,
                              struct operations_heartbeat *heartbeat) {
    for (uint32_t i = 0; i < self->shard_count && heartbeat->move_count < OPERATIONS_MOVES_MAX;
         i++) {
        const struct operations_shard *known = &self->shards[i];
        const struct shard_descriptor *shard =
            known->announces_move ? catalog_shard(self->catalog, known->id) : NULL;
        if (shard != NULL &&
            (self->now_ns - known->move_ns < ANNOUNCE_NS || is_running(shard, &known->move))) {
            heartbeat->moves[heartbeat->move_count++] = known->move;
        }
    }
}

// Two orders have one epoch if the first had no effect. A node's own order then stands while it is
// new, because its own heartbeats and those of its predecessor may be older.
void operations__hear_moves(struct operations *self, const struct operations_heartbeat *heartbeat) {
    for (uint32_t i = 0; heartbeat->has_moves && i < heartbeat->move_count; i++) {
        const struct operations_move *move = &heartbeat->moves[i];
        struct operations_shard *known = operations__find_shard(self, move->shard);
        if (known == NULL || move->config_epoch < known->move.config_epoch) { continue; }
        if (move->config_epoch == known->move.config_epoch &&
            ((move->cause == known->move.cause && node_id_equal(move->to, known->move.to)) ||
             (known->announces_move && self->now_ns - known->move_ns < ANNOUNCE_NS))) {
            continue;
        }
        known->move = *move;
        known->move_ns = self->now_ns;
        known->announces_move = false;
    }
}

// Returns whether the latest change of the shard's members carried out the recorded order.
static bool has_followed(const struct shard_descriptor *shard,
                         const struct operations_shard *known) {
    const struct operations_move *move = &known->move;
    return move->shard.v != 0 && move->config_epoch >= known->epoch_before_move &&
           move->config_epoch < shard->config_epoch &&
           (move->to.v == 0 || shard_descriptor_has_node(shard, move->to));
}

bool operations__is_placed_by_hand(const struct operations *self,
                                   const struct shard_descriptor *shard) {
    const struct operations_shard *known = operations__shard(self, shard->id);
    return known->epoch_before_move != 0 && !has_followed(shard, known) &&
           self->now_ns - known->moved_ns <
               operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS);
}

// --- Splits
// A shard cannot split while it moves. A split copies nothing and makes the moves smaller, so it
// goes first. It may also keep failing, so it holds up a move only for a limited time.

bool operations__is_too_large(const struct operations *self, const struct shard_descriptor *shard) {
    return catalog_setting(self->catalog, CATALOG_KEY_SPLITS) != 0 &&
           !shard_id_equal(shard->id, SHARD_CATALOG) &&
           operations__shard(self, shard->id)->mib >
               catalog_setting(self->catalog, CATALOG_KEY_RANGES_SIZE_MAX_MB);
}

void operations__observe_split(const struct operations *self, const struct shard_descriptor *shard,
                               struct operations_shard *known) {
    const bool is_due = known->report.epoch == shard->epoch &&
                        (known->awaits_load_split || operations__is_too_large(self, shard));
    if (!is_due) {
        known->awaits_ns = 0;
    } else if (known->awaits_ns == 0) {
        known->awaits_ns = self->now_ns;
    }
}

// Returns whether the split has been due for ranges.busy_ms, counted from `since_ns` at the
// earliest.
static bool has_waited(const struct operations *self, const struct operations_shard *known,
                       int64_t since_ns) {
    if (since_ns < known->awaits_ns) { since_ns = known->awaits_ns; }
    return self->now_ns - since_ns >= operations__setting_ns(self, CATALOG_KEY_RANGES_BUSY_MS);
}

bool operations__splits_first(const struct operations *self, const struct operations_shard *known) {
    return known->awaits_ns != 0 && !has_waited(self, known, known->moved_ns);
}

// A split that has had its turn and failed cancels no further move.
bool operations__delays_split(const struct operations *self, const struct shard_descriptor *shard) {
    const struct operations_shard *known = operations__shard(self, shard->id);
    const enum operations_cause cause = known->move.cause;
    const bool rebalances = cause == OPERATIONS_CAUSE_LOAD || cause == OPERATIONS_CAUSE_BALANCE;
    return rebalances && is_running(shard, &known->move) && known->awaits_ns != 0 &&
           known->yielded_epoch != shard->epoch && has_waited(self, known, known->move_ns);
}

// --- Sentences

static void describe_cause(const struct operations_move *move, char *out, size_t size) {
    static const char *const TEXTS[OPERATIONS_CAUSE_COUNT] = {
        [OPERATIONS_CAUSE_NONE] = "",
        [OPERATIONS_CAUSE_BALANCE] = "to even out data sizes and replica counts",
        [OPERATIONS_CAUSE_SPLIT] = "to let the shard split",
        [OPERATIONS_CAUSE_MERGE] = "for a merge",
        [OPERATIONS_CAUSE_POLICY] = "to meet the placement policy",
        [OPERATIONS_CAUSE_LEAVING] = "because of a decommission",
        [OPERATIONS_CAUSE_DISK] = "because of a full disk",
        [OPERATIONS_CAUSE_DEAD] = "because of a dead node"};
    if (move->cause == OPERATIONS_CAUSE_LOAD) {
        (void)snprintf(out, size,
                       "to spread load: their shard loops were %" PRIu32 "%% and %" PRIu32
                       "%% busy",
                       move->from_percent, move->to_percent);
    } else {
        (void)snprintf(out, size, "%s", TEXTS[move->cause]);
    }
}

bool operations__describe_move(const struct operations *self, const struct shard_descriptor *shard,
                               char *out, size_t size) {
    const struct operations_shard *known = operations__shard(self, shard->id);
    const struct operations_move *move = &known->move;
    char cause[OPERATIONS_TEXT_SIZE / 2];
    char nodes[OPERATIONS_TEXT_SIZE / 4];
    char ago[UNITS_TEXT_SIZE];
    if (move->to.v == 0) { return false; }
    describe_cause(move, cause, sizeof(cause));
    if (move->from.v != 0) {
        (void)snprintf(nodes, sizeof(nodes), "from node %" PRIu32 " to node %" PRIu32, move->from.v,
                       move->to.v);
    } else {
        (void)snprintf(nodes, sizeof(nodes), "to node %" PRIu32, move->to.v);
    }
    if (is_running(shard, move)) {
        (void)snprintf(out, size, "a replica is moving %s %s", nodes, cause);
        return true;
    }
    if (shard->target_count > 0 || !has_followed(shard, known)) { return false; }
    const int64_t seconds = (self->now_ns - known->moved_ns) / OPERATIONS_SECOND + 1;
    (void)snprintf(out, size, "%s ago, a replica moved %s %s",
                   units_format_duration((uint64_t)(seconds * OPERATIONS_SECOND), ago), nodes,
                   cause);
    return true;
}
