// SPDX-License-Identifier: Apache-2.0
// replica_digest_walk.c - views of states that are being digested, a slice at a time.
//
//   entry DIGEST applied -> view opened -> slice, slice, ... -> digest of that index
//                               |
//                               +-> dropped: the state goes (fence, snapshot, removal, closing),
//                                   the disk fills up, the store fails, writes outrun the walk
//
// The view has to be taken when the entry is applied, so every walk under way has one. All of a
// node share one slice every WALK_STEP_NS and take turns: small shards are done in one, and a large
// one does not hold them up. A view pins memtables and files that the store would drop. Hence the
// bound on how many there are, and none while the disk fills up. Beside an import a view would soon
// keep a second copy of the store, and removing that at once stalls the disk: a walk has to keep up
// with what the node applies. A replica that drops or passes over a digest says nothing, and the
// leader repeats the round.
//
// A walk that has started also pins a block of each level and level-0 file, which can be as large
// as a value. So only the first few of the list take turns, and the others wait in order.

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_internal.h"

enum { WALKS_MAX = 256, STARTED_MIN = 2, LAG_SIZE_PER_STARTED = 8 << 20 };

// Slices of 64 KiB at this distance make 32 MiB/s, well above what a leader asks for.
#define WALK_STEP_NS UINT64_C(2000000)

bool replica__walks_full(const struct replica_table *table) {
    return table->walk_count >= WALKS_MAX;
}

static uint64_t lag_size(const struct replica_table *table) {
    const uint64_t size = table->config.digest_lag_size;
    return size != 0 ? size : REPLICA_DIGEST_LAG_SIZE;
}

// Returns how many walks take turns. Like the lag, that scales with the node's memory.
static uint64_t started_count(const struct replica_table *table) {
    return min_u64(table->walk_count, max_u64(lag_size(table) / LAG_SIZE_PER_STARTED, STARTED_MIN));
}

static struct replica_digest_walk **link_at(struct replica_table *table, uint64_t position) {
    struct replica_digest_walk **link = &table->walk_head;
    for (; position > 0 && *link != NULL; position--) {
        link = &(*link)->next;
    }
    return link;
}

static void insert(struct replica_table *table, struct replica_digest_walk *walk,
                   uint64_t position) {
    struct replica_digest_walk **link = link_at(table, position);
    walk->next = *link;
    *link = walk;
}

static void unlink_walk(struct replica_table *table, const struct replica_digest_walk *walk) {
    struct replica_digest_walk *before = NULL;
    struct replica_digest_walk *at = table->walk_head;
    while (at != walk) {
        before = at;
        at = at->next;
    }
    if (before == NULL) { table->walk_head = walk->next; }
    if (before != NULL) { before->next = walk->next; }
}

bool replica__walk_open(struct replica *self) {
    struct replica_table *table = self->table;
    const struct state_machine *machine = self->machine;
    if (self->walk != NULL) {
        MARK("replica.digest.passed_over");
        return false;
    }
    if (replica__walks_full(table) || table->room != REPLICA_ROOM_ENOUGH) { return false; }
    struct state_digest *state = machine->digest_open(machine->ctx, self->descriptor.id);
    if (state == NULL) { return false; }
    struct replica_digest_walk *walk = mem_alloc(sizeof(*walk));
    *walk = (struct replica_digest_walk){.replica = self,
                                         .state = state,
                                         .index = self->applied,
                                         .opened_ns = replica__now(self),
                                         .opened_at_size = table->debt.total_size};
    self->walk = walk;
    insert(table, walk, table->walk_count++);
    return true;
}

void replica__walk_drop(struct replica *self) {
    struct replica_digest_walk *walk = self->walk;
    if (walk == NULL) { return; }
    self->walk = NULL;
    unlink_walk(self->table, walk);
    self->table->walk_count--;
    self->machine->digest_close(self->machine->ctx, walk->state);
    mem_free(walk);
}

static void give_up(struct replica *self, enum status why) {
    MARK("replica.digest.given_up");
    // A split or a burst of writes ends the walk, and that is no fault.
    if (why != STATUS_FAILED_PRECONDITION && why != STATUS_OVERLOADED) {
        LOG_WARN("replica.digest.failed", LOG_U64("shard", self->descriptor.id.v),
                 LOG_U64("index", self->walk->index), LOG_U64("size", self->walk->size),
                 LOG_STATUS("status", why));
    }
    if (self->walk->size > self->digest_size) { self->digest_size = self->walk->size; }
    replica__walk_drop(self);
}

// One slice of the walk whose turn it is; returns what it came to, 0 while a job walks it.
static uint64_t go_on(struct replica_table *table, uint32_t size_max) {
    struct replica_digest_walk *walk = table->walk_head;
    struct replica *self = walk->replica;
    struct state_digest_slice slice = {0};
    enum status st = self->machine->digest_next(self->machine->ctx, walk->state, size_max, &slice);
    if (st != STATUS_OK && st != STATUS_NOT_CACHED) {
        give_up(self, st);
        return size_max;
    }
    ASSERT((slice.size > 0) == (st == STATUS_OK));
    walk->size += slice.size;
    if (slice.last) {
        replica__digest_done(self, walk, &slice);
        replica__walk_drop(self);
        return slice.size;
    }
    unlink_walk(table, walk);
    insert(table, walk, started_count(table) - 1);
    return slice.size;
}

// A store in debt compacts all the time: what was walked earns nothing then.
static bool give_up_if_outrun(struct replica_table *table, uint64_t position) {
    const struct replica_digest_walk *walk = *link_at(table, position);
    if (walk == NULL) { return false; }
    const uint64_t walked = replica_table_debt(table).slows ? 0 : walk->size;
    if (table->debt.total_size - walk->opened_at_size <= walked + lag_size(table)) { return false; }
    walk->replica->digest_asked = 0;  // the writes may be other shards'
    give_up(walk->replica, STATUS_OVERLOADED);
    return true;
}

void replica__walks_on_time(struct replica_table *table, uint64_t now_ns) {
    if (table->walk_head == NULL || now_ns < table->walk_due_ns) { return; }
    table->walk_due_ns = now_ns + WALK_STEP_NS;
    uint32_t left = table->config.digest_slice_size;
    if (left == 0) { left = REPLICA_DIGEST_SLICE_SIZE; }
    uint32_t unready = 0;
    while (table->walk_head != NULL && left > 0 && unready < started_count(table)) {
        if (table->room != REPLICA_ROOM_ENOUGH) {
            give_up(table->walk_head->replica, STATUS_NO_SPACE);
            continue;
        }
        // Of the waiting walks, the first is the oldest.
        if (give_up_if_outrun(table, 0) || give_up_if_outrun(table, started_count(table))) {
            continue;
        }
        uint64_t size = go_on(table, left);
        unready += size == 0 ? 1 : 0;
        left -= size < left ? (uint32_t)size : left;
    }
}

uint64_t replica__walks_deadline(const struct replica_table *table) {
    return table->walk_head == NULL ? UINT64_MAX : table->walk_due_ns;
}
