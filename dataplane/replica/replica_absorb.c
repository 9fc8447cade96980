// SPDX-License-Identifier: Apache-2.0
// Applies an ABSORB, for which this node's replica of the right shard must have applied its CEDE.
//
// If it does not get there, the left replica asks for a snapshot of the union, by reporting to Raft
// that it has no state. It keeps its state until one arrives, because the right replica may still
// catch up.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_split_internal.h"

#define WAIT_NS UINT64_C(1000000000)

bool replica__stops_at_absorb(struct replica *self, const struct log_entry *entry) {
    struct shard_absorb absorb;
    if (self->machine->absorb == NULL || entry->shard_epoch != self->descriptor.epoch ||
        !shard_absorb_decode(entry->payload, &absorb)) {
        return false;
    }
    self->absorbing =
        (struct replica_absorbing){entry->index, absorb, .since_ns = replica__now(self)};
    LL_PREPEND2(self->table->absorbing, self, absorbing.next);
    return true;
}

void replica__absorb_forget(struct replica *self) {
    if (self->absorbing.index == 0) { return; }
    ASSERT(self->table->absorbing != NULL);
    LL_DELETE2(self->table->absorbing, self, absorbing.next);
    self->absorbing = (struct replica_absorbing){0};
}

static void step(struct replica *self, struct raft_event event) {
    const enum status st = replica__step(self, &event);
    ASSERT(st == STATUS_OK);
}

// Returns whether the replica has applied an entry, or has reached an ABSORB.
static bool apply_committed(struct replica *self) {
    const uint64_t applied = self->applied;
    const uint64_t absorbing = self->absorbing.index;
    replica__apply(self, false);
    replica__tell_outcomes(self->table);
    replica__open_halves(self->table);
    return self->applied != applied || self->absorbing.index != absorbing;
}

// Without a stage, a snapshot erases its receiver's copy of the right shard. Voters without one go
// first (must_keep_state), so they need time to ask.
static void delay_snapshots(struct replica *self) {
    self->snapshot_due_ns = replica__now(self) + 2 * WAIT_NS;
    for (uint32_t i = 0; i < self->table->want_count; i++) {
        struct replica_want *want = &self->table->wants[i];
        if (want->replica == self) { want->due_ns = self->snapshot_due_ns; }
    }
}

static void absorb(struct replica *self, struct replica *right) {
    struct replica_table *table = self->table;
    const struct shard_id id = right->descriptor.id;
    if (self->absorbing.stuck) { step(self, (struct raft_event){.type = RAFT_EVENT_RESUMED}); }
    replica__absorb_forget(self);
    replica__proofs_inherit(self, id, self->descriptor.id);
    replica__retire(right);
    if (replica__collect(self, self->applied + 1, 1) != 1) {
        FATAL("shard %llu: cannot read a committed entry",
              (unsigned long long)self->descriptor.id.v);
    }
    hlc_adopt(table->config.hlc, table->collect[0].timestamp);
    replica__touch_machine(table, self->machine);
    self->machine->absorb(self->machine->ctx, self->descriptor.id, &table->collect[0], id);
    replica__follow_range(self);
    replica__applied(self, &table->collect[0], &(struct apply_result){.status = STATUS_OK});
    replica__collect_release(self, 1);
    step(self, (struct raft_event){.type = RAFT_EVENT_APPLIED, .u.applied_index = self->applied});
    LOG_INFO("replica.absorbed", LOG_U64("shard", self->descriptor.id.v), LOG_U64("right", id.v),
             LOG_U64("epoch", self->descriptor.epoch));
    delay_snapshots(self);
    self->renew_wanted = true;  // the empty entry carries the commit index to the followers
    replica__mark_dirty(self);
    if (table->config.absorbed != NULL) {
        table->config.absorbed(table->config.ctx, &self->descriptor, id);
    }
    (void)apply_committed(self);
}

// The right group may have lost its quorum, since nodes close it as they absorb it.
static bool catch_up(struct replica *right, const struct shard_absorb *entry) {
    if (raft_commit_index(right->raft) < entry->index) {
        step(right, (struct raft_event){.type = RAFT_EVENT_COMMITTED,
                                        .u.committed = {entry->index, entry->term}});
    }
    return apply_committed(right);
}

static void await_snapshot(struct replica *self) {
    if (self->absorbing.stuck || replica__now(self) - self->absorbing.since_ns < WAIT_NS) {
        return;
    }
    MARK("replica.absorb.stuck");
    LOG_WARN("replica.absorb.needs_snapshot", LOG_U64("shard", self->descriptor.id.v),
             LOG_U64("right", self->absorbing.entry.right.v));
    self->absorbing.stuck = true;
    step(self, (struct raft_event){.type = RAFT_EVENT_HOLLOWED});
}

bool replica_table_is_stuck_on(const struct replica_table *self, struct shard_id right) {
    for (const struct replica *it = self->absorbing; it != NULL; it = it->absorbing.next) {
        if (it->absorbing.stuck && shard_id_equal(it->absorbing.entry.right, right)) {
            return true;
        }
    }
    return false;
}

static bool awaits_reads(const struct replica *self, const struct replica *right) {
    const struct state_machine *machine = self->machine;
    return machine->absorb_waits != NULL &&
           machine->absorb_waits(machine->ctx, self->descriptor.id, right->descriptor.id);
}

// Returns whether anything was applied, which may have changed the list.
static bool advance(struct replica *self) {
    struct replica *right = replica_table_find(self->table, self->absorbing.entry.right);
    if (right != NULL && replica_is_ceded(right)) {
        if (!replica__may_apply(self) || !replica__load(self, self->applied + 1) ||
            awaits_reads(self, right)) {
            return false;
        }
        absorb(self, right);
        return true;
    }
    if (right != NULL && !right->hollow) {
        if (catch_up(right, &self->absorbing.entry)) { return true; }
        if (right->applied < raft_commit_index(right->raft) && !right->absorbing.stuck) {
            return false;
        }
    }
    await_snapshot(self);
    return false;
}

// The side channel's timer brings a turn often enough.
void replica__absorb_all(struct replica_table *table) {
    for (struct replica *it = table->absorbing; it != NULL;) {
        it = advance(it) ? table->absorbing : it->absorbing.next;
    }
}
