// SPDX-License-Identifier: Apache-2.0
// A recovery commits a whole log, which may split its shard or absorb a neighbor. So each log is
// read to its end, along with the logs of the shards that it creates or absorbs.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_recover.h"
#include "dataplane/shard/shard_range.h"
#include "txn/apply/apply_remnant.h"

enum { COPY_SIZE_MIN = 24 };
enum { LEADS = 1, UNSYNCED = 2 };  // 0.5 reads either flag as "leads"

struct reader {
    struct node_inventory *out;
    struct node_core *core;
    const struct catalog *catalog;
    uint32_t keyspace;
};

// A copy whose log is being read.
struct walk {
    struct node_copy copy;
    uint64_t applied;
    struct hlc_ts promised;  // the highest closed timestamp in its entries
    struct hlc_ts ceiling;   // the highest one that is known to be committed
};

static void set_range(struct node_copy *self, struct shard_range range) {
    self->start = bytes_copy(range.start);
    self->end = bytes_copy(range.end);
    self->applied_end = bytes_ref(self->end);
    self->epoch = self->applied_epoch = range.epoch;
}

static void set_end(struct node_copy *self, struct slice end, uint64_t epoch) {
    struct bytes *before = self->end;
    self->end = bytes_copy(end);
    self->epoch = epoch;
    bytes_unref(before);
}

static void copy_deinit(struct node_copy *self) {
    bytes_unref(self->start);
    bytes_unref(self->end);
    bytes_unref(self->applied_end);
}

static void add(struct node_inventory *self, const struct node_copy *copy) {
    ARRAY_RESERVE(self->copies, self->count, self->capacity, 16);
    self->copies[self->count++] = *copy;
}

static bool has_unsynced_log(const struct replica *replica) {
    if (replica == NULL) { return false; }
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    return f.durable < f.last;
}

// --- Where a walk begins ---

static void begin_open(const struct replica *replica, struct walk *out) {
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    const struct shard_descriptor *here = replica_descriptor(replica);
    struct node_copy *copy = &out->copy;
    const bool blank = f.health == RAFT_WHOLE && f.incarnation == 1 && here->config_epoch == 1;
    copy->kind = replica_has_copy(replica)  ? NODE_COPY_COMPLETE
                 : f.health == RAFT_DAMAGED ? NODE_COPY_DAMAGED
                 : blank                    ? NODE_COPY_BLANK
                                            : NODE_COPY_EMPTY;
    set_range(copy, shard_range_of(here));
    copy->cedes = replica_is_ceded(replica);
    copy->leads = f.role == RAFT_LEADER;
    copy->unsynced = has_unsynced_log(replica);
    copy->incarnation = f.incarnation;
    copy->last_term = replica_last_term(replica);
    copy->last_index = f.last;
    copy->commit = f.commit;
    copy->closed = f.closed;
    copy->members = *replica_members(replica);
    out->applied = f.applied;
    out->ceiling = f.ceiling;
}

// Takes the position and the latest members from a log that is not open.
static void take_log(const struct node_core *core, const struct log_bounds *bounds,
                     struct node_copy *copy) {
    const struct log_store *log = raftlog_store(node_host(core)->log);
    struct log_membership found[LOG_MEMBERSHIPS_MAX];
    uint32_t count = 0;
    copy->incarnation = max_u64(bounds->hard_state.incarnation, 1);
    copy->commit = bounds->hard_state.commit;
    if (bounds->last_index > copy->last_index) {
        copy->last_index = bounds->last_index;
        copy->last_term = max_u64(bounds->last_term, bounds->trim_term);
    }
    if (log->memberships(log->ctx, copy->shard, found, &count) != STATUS_OK) { return; }
    for (uint32_t i = 0; i < count; i++) {
        struct codec_reader r;
        codec_reader_init(&r, found[i].encoded);
        (void)!raft_membership_decode(&r, &copy->members);
        bytes_unref(found[i].owner);
    }
}

// After a crash, a node may have the log of a shard that its own catalog does not show yet.
static bool begin_closed(const struct reader *self, struct walk *out) {
    struct apply *apply = node_host(self->core)->apply;
    const struct state_machine *machine = apply_machine(apply);
    const struct shard_id id = out->copy.shard;
    const struct log_bounds bounds = node_core__bounds(self->core, id);
    const struct shard_descriptor *at = catalog_shard(self->catalog, id);
    if (at == NULL) { at = catalog_absorbed(self->catalog, id); }
    if (at == NULL || shard_id_equal(id, SHARD_CATALOG) || bounds.last_index == 0 ||
        bounds.damaged_from != 0 || replica_table_is_retiring(node_host(self->core)->table, id) ||
        (at->split_off && !apply_is_ranged(apply, id)) || machine->hollow(machine->ctx, id) ||
        machine->applied(machine->ctx, id) < bounds.trim_index) {
        return false;
    }
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    set_range(&out->copy, apply_is_ranged(apply, id) ? apply_range(apply, id)
                                                     : catalog_first_range(self->catalog, at, end));
    replica_members_of(at, &out->copy.members);
    take_log(self->core, &bounds, &out->copy);
    out->copy.cedes = machine->ceded(machine->ctx, id);
    out->applied = machine->applied(machine->ctx, id);
    return true;
}

static bool begin(const struct reader *self, struct shard_id shard, struct shard_id source,
                  struct walk *out) {
    const struct node_host *host = node_host(self->core);
    const struct replica *replica = replica_table_find(host->table, shard);
    *out = (struct walk){.copy = {host->id, shard, source}};
    if (replica == NULL && !begin_closed(self, out)) { return false; }
    if (replica != NULL) { begin_open(replica, out); }
    // After a restart, the committed ceiling is unknown if the log has no committed entry left.
    if (!shard_id_equal(shard, SHARD_CATALOG)) {
        out->ceiling = hlc_larger(out->ceiling, apply_latest(host->apply, shard));
    }
    return true;
}

// --- Reading a log ---

static void walk_until(const struct reader *self, struct walk *walk, uint64_t last);

// An entry may be from a deposed leader. Its successors write only above the committed ceiling.
static struct hlc_ts closed_of(const struct walk *self) {
    return hlc_larger(self->copy.closed, hlc_smaller(self->promised, self->ceiling));
}

static void split(const struct reader *self, struct walk *left, const struct shard_split *entry) {
    struct node_core *core = self->core;
    struct shard_descriptor half;
    shard_split_describe(entry, left->copy.epoch + 1, bytes_slice(left->copy.end), &half);
    set_end(&left->copy, entry->key, half.epoch);
    const struct log_bounds bounds = node_core__bounds(core, half.id);
    if (shard_descriptor_has_node(&half, left->copy.node) && bounds.removed_incarnation == 0 &&
        bounds.damaged_from == 0 && !apply_is_ranged(node_host(core)->apply, half.id)) {
        struct walk right = {{left->copy.node, half.id, left->copy.source,
                              .last_term = REPLICA_RIGHT_TERM, .last_index = REPLICA_RIGHT_INDEX,
                              .closed = closed_of(left)},
                             .applied = REPLICA_RIGHT_INDEX};
        set_range(&right.copy, shard_range_of(&half));
        right.copy.applied_epoch = 0;
        right.copy.unsynced = left->copy.unsynced ||
                              has_unsynced_log(replica_table_find(node_host(core)->table, half.id));
        replica_members_of(&half, &right.copy.members);
        take_log(core, &bounds, &right.copy);
        walk_until(self, &right, right.copy.last_index);
        add(self->out, &right.copy);
    }
    shard_descriptor_deinit(&half);
}

// Finds a right half that an earlier entry of this walk has created.
static const struct node_copy *find_created(const struct reader *self, const struct walk *walk,
                                            struct shard_id shard) {
    for (uint32_t i = self->out->count; i > 0; i--) {
        const struct node_copy *it = &self->out->copies[i - 1];
        if (shard_id_equal(it->shard, shard) && shard_id_equal(it->source, walk->copy.source) &&
            node_id_equal(it->node, walk->copy.node)) {
            return it;
        }
    }
    return NULL;
}

static bool has_entry(const struct node_core *core, const struct shard_absorb *absorb) {
    struct log_entry entry;
    if (!node_recovery__read_entry(core, absorb->right, absorb->index, &entry)) { return false; }
    const bool matches = entry.term == absorb->term;
    log_entry_unref(&entry);
    return matches;
}

static bool join(struct node_copy *left, const struct node_copy *right) {
    if (!right->cedes || !slice_equal(bytes_slice(left->end), bytes_slice(right->start))) {
        return false;
    }
    set_end(left, bytes_slice(right->end), max_u64(left->epoch, right->epoch) + 1);
    left->unsynced |= right->unsynced;
    return true;
}

// Returns whether the right shard can reach its CEDE here.
static bool absorb(const struct reader *self, struct walk *left, const struct shard_absorb *entry) {
    const bool proven = has_entry(self->core, entry);
    const struct node_copy *created = find_created(self, left, entry->right);
    struct walk right;
    left->copy.absorbs = entry->right;
    if (created != NULL) { return proven && join(&left->copy, created); }
    if (!begin(self, entry->right, left->copy.source, &right)) { return false; }
    const bool complete = right.copy.kind == NODE_COPY_COMPLETE;
    if (complete && proven) { walk_until(self, &right, entry->index); }
    const bool joined = complete && join(&left->copy, &right.copy);
    copy_deinit(&right.copy);
    return joined;
}

// A leader proposes nothing while a SPLIT or CEDE is in flight. So if the next command is of the
// same epoch, the entry had no effect.
static bool was_refused(const struct reader *self, const struct node_copy *copy, uint64_t index) {
    struct log_entry next;
    while (node_recovery__read_entry(self->core, copy->shard, ++index, &next)) {
        const bool found = next.kind == LOG_ENTRY_COMMAND;
        const bool refused = next.shard_epoch == copy->epoch &&
                             !shard_reshape_decode(next.payload, &(struct shard_reshape){0});
        log_entry_unref(&next);
        if (found) { return refused; }
    }
    return false;
}

// Returns false at an entry that cannot be applied.
static bool take_command(const struct reader *self, struct walk *walk,
                         const struct log_entry *entry) {
    struct node_copy *copy = &walk->copy;
    const struct shard_range range = {copy->epoch, bytes_slice(copy->start),
                                      bytes_slice(copy->end)};
    struct shard_reshape reshape;
    struct shard_split halves;
    struct shard_absorb merge;
    if (shard_reshape_decode(entry->payload, &reshape)) {
        set_end(copy, reshape.end, reshape.epoch);
        copy->cedes = false;
    } else if (entry->shard_epoch != copy->epoch || copy->cedes) {
        return true;
    } else if (shard_split_decode(entry->payload, &halves) == STATUS_OK) {
        if (shard_range_splits_at(&range, halves.key) && !was_refused(self, copy, entry->index)) {
            split(self, walk, &halves);
        }
    } else if (shard_absorb_decode(entry->payload, &merge)) {
        return absorb(self, walk, &merge);
    } else if (command_is_fence_order(entry->payload)) {
        copy->restored = entry->timestamp;
    } else {
        copy->cedes = shard_is_merge(entry->payload) && !was_refused(self, copy, entry->index);
    }
    return true;
}

static void walk_until(const struct reader *self, struct walk *walk, uint64_t last) {
    struct node_copy *copy = &walk->copy;
    const bool has_range = !shard_id_equal(copy->shard, SHARD_CATALOG);
    struct log_entry entry;
    struct hlc_ts applied_by_leader = HLC_ZERO;  // see replica_infer_commit
    if (node_recovery__read_entry(self->core, copy->shard, copy->last_index, &entry)) {
        applied_by_leader = entry.closed;
        copy->last_term = entry.term;
        log_entry_unref(&entry);
    }
    uint64_t term = copy->last_term;
    if (node_recovery__read_entry(self->core, copy->shard, walk->applied, &entry)) {
        term = entry.term;
        walk->promised = entry.closed;
        walk->ceiling = hlc_larger(walk->ceiling, entry.ceiling);
        log_entry_unref(&entry);
    }
    for (uint64_t index = walk->applied + 1;
         index <= last && node_recovery__read_entry(self->core, copy->shard, index, &entry);
         index++) {
        if (index <= copy->commit ||
            (entry.timestamp.v != 0 && !hlc_before(applied_by_leader, entry.timestamp))) {
            walk->ceiling = hlc_larger(walk->ceiling, entry.ceiling);
        }
        walk->promised = hlc_larger(walk->promised, entry.closed);
        if (has_range && entry.kind == LOG_ENTRY_COMMAND && !take_command(self, walk, &entry)) {
            copy->blocked_at = index;
            copy->last_index = last = index - 1;
            copy->last_term = term;
        }
        term = entry.term;
        log_entry_unref(&entry);
    }
    copy->closed = closed_of(walk);
}

// --- Taking an inventory ---

static bool is_wanted(const struct reader *self, const struct bytes *start) {
    return self->keyspace == 0 || (start->size >= SHARD_KEYSPACE_PREFIX_SIZE &&
                                   shard_keyspace_of(bytes_slice(start)) == self->keyspace);
}

static struct hlc_ts restored_of(const struct reader *self, struct shard_id shard) {
    const struct command_fence *fence = apply_fence(node_host(self->core)->apply, shard);
    return hlc_larger(fence->since, fence->reopened);
}

static void take_shard(const struct reader *self, struct shard_id shard) {
    struct walk walk;
    if (!begin(self, shard, shard, &walk)) { return; }
    if (!is_wanted(self, walk.copy.start)) {
        copy_deinit(&walk.copy);
        return;
    }
    if (walk.copy.kind == NODE_COPY_COMPLETE && !shard_id_equal(shard, SHARD_CATALOG)) {
        walk.copy.restored = restored_of(self, shard);
    }
    if (walk.copy.kind == NODE_COPY_COMPLETE) { walk_until(self, &walk, walk.copy.last_index); }
    add(self->out, &walk.copy);
}

static void take_if_closed(void *ctx, struct shard_id shard, const struct log_bounds *bounds) {
    const struct reader *self = ctx;
    (void)bounds;
    if (replica_table_find(node_host(self->core)->table, shard) == NULL) {
        take_shard(self, shard);
    }
}

static void take_remnants(const struct reader *self) {
    struct apply_remnant it;
    for (uint32_t position = 0; apply_remnant_next(node_host(self->core)->apply, &position, &it);) {
        struct node_copy copy = {node_host(self->core)->id, it.id, it.id, .closed = it.complete,
                                 .restored = restored_of(self, it.id)};
        copy.unsynced = it.unflushed;
        if (it.unflushed) { node_host_request_flush(self->core); }
        set_range(&copy, it.range);
        if (it.range.epoch != 0 && is_wanted(self, copy.start)) {
            add(self->out, &copy);
        } else {
            copy_deinit(&copy);
        }
    }
}

static void add_bare(const struct reader *self, const struct shard_descriptor *shard,
                     enum node_copy_kind kind, uint64_t incarnation) {
    struct node_copy copy = {node_host(self->core)->id, shard->id, shard->id, kind,
                             .incarnation = incarnation};
    set_range(&copy, shard_range_of(shard));
    add(self->out, &copy);
}

static void take_tombstones_and_routes(const struct reader *self) {
    const struct shard_map *map = catalog_shard_map(node_host(self->core)->catalog);
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        if (!is_wanted(self, shard->start)) { continue; }
        const uint64_t removed = replica_table_is_retiring(node_host(self->core)->table, shard->id)
                                     ? UINT64_MAX
                                     : node_core__bounds(self->core, shard->id).removed_incarnation;
        if (removed != 0) { add_bare(self, shard, NODE_COPY_REMOVED, removed); }
    }
    for (const struct shard_descriptor *it = shard_map_at_or_after(map, SLICE_EMPTY); it != NULL;
         it = it->end->size > 0 ? shard_map_at_or_after(map, bytes_slice(it->end)) : NULL) {
        const struct shard_descriptor *known = catalog_shard(self->catalog, it->id);
        if (is_wanted(self, it->start) && (known == NULL || known->epoch != it->epoch)) {
            add_bare(self, it, NODE_COPY_ROUTE, 0);
        }
    }
}

void node_inventory_take(struct node_inventory *self, struct node_core *core,
                         const struct catalog *catalog, uint32_t keyspace) {
    const struct node_host *host = node_host(core);
    struct reader reader = {self, core, catalog, keyspace};
    for (uint32_t i = 0; i < replica_table_count(host->table); i++) {
        take_shard(&reader, replica_shard(replica_table_at(host->table, i)));
    }
    raftlog_each(host->log, take_if_closed, &reader);
    take_remnants(&reader);
    take_tombstones_and_routes(&reader);
}

const struct node_copy *node_inventory_take_one(struct node_inventory *self, struct node_core *core,
                                                struct shard_id shard) {
    take_shard(&(struct reader){self, core, node_host(core)->catalog, 0}, shard);
    return &self->copies[self->count - 1];
}

void node_inventory_deinit(struct node_inventory *self) {
    while (self->count > 0) {
        copy_deinit(&self->copies[--self->count]);
    }
    mem_free(self->copies);
    *self = (struct node_inventory){0};
}

// --- Encoding ---

void node_inventory_encode(struct codec_writer *w, const struct node_inventory *self) {
    codec_put_varint(w, self->count);
    for (uint32_t position = 0; position < self->count; position++) {
        const struct node_copy *it = &self->copies[position];
        const uint64_t flags = (it->leads ? LEADS : 0) | (it->unsynced ? UNSYNCED : 0);
        const uint64_t numbers[] = {
            it->shard.v,     it->source.v,  it->kind,      it->cedes,
            flags,           it->epoch,     it->absorbs.v, it->applied_epoch,
            it->incarnation, it->last_term, it->commit,    it->last_index};
        for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
            codec_put_varint(w, numbers[i]);
        }
        codec_put_u64(w, it->closed.v);
        codec_put_u64(w, it->restored.v);
        codec_put_slice(w, bytes_slice(it->start));
        codec_put_slice(w, bytes_slice(it->end));
        codec_put_slice(w, bytes_slice(it->applied_end));
        codec_put_u8(w, it->members.count > 0);
        if (it->members.count > 0) { raft_membership_encode(w, &it->members); }
    }
}

static void decode_copy(struct codec_reader *r, struct node_copy *out) {
    out->shard.v = codec_get_varint(r);
    out->source.v = codec_get_varint(r);
    const uint64_t kind = codec_get_varint(r);
    out->kind = (enum node_copy_kind)(kind % NODE_COPY_KIND_COUNT);
    out->cedes = codec_get_varint(r) != 0;
    const uint64_t flags = codec_get_varint(r);
    out->leads = (flags & LEADS) != 0;
    out->unsynced = (flags & UNSYNCED) != 0;
    out->epoch = codec_get_varint(r);
    out->absorbs.v = codec_get_varint(r);
    out->applied_epoch = codec_get_varint(r);
    out->incarnation = codec_get_varint(r);
    out->last_term = codec_get_varint(r);
    out->commit = codec_get_varint(r);
    out->last_index = codec_get_varint(r);
    out->closed.v = codec_get_u64(r);
    out->restored.v = codec_get_u64(r);
    out->start = bytes_copy(codec_get_slice(r, SHARD_KEY_SIZE_MAX));
    out->end = bytes_copy(codec_get_slice(r, SHARD_KEY_SIZE_MAX));
    out->applied_end = bytes_copy(codec_get_slice(r, SHARD_KEY_SIZE_MAX));
    if ((codec_get_u8(r) != 0 && raft_membership_decode(r, &out->members) != STATUS_OK) ||
        kind >= NODE_COPY_KIND_COUNT || out->shard.v == 0 || out->shard.v >= SHARD_SPLIT_ID_MAX) {
        codec_fail(r);
    }
}

void node_inventory_decode(struct codec_reader *r, struct node_id node,
                           struct node_inventory *self) {
    const uint32_t before = self->count;
    const uint64_t count = codec_get_count(r, COPY_SIZE_MIN);
    for (uint64_t i = 0; i < count && r->status == STATUS_OK; i++) {
        struct node_copy copy = {.node = node};
        decode_copy(r, &copy);
        add(self, &copy);
    }
    while (r->status != STATUS_OK && self->count > before) {
        copy_deinit(&self->copies[--self->count]);
    }
}
