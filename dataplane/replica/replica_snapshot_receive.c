// SPDX-License-Identifier: Apache-2.0
// replica_snapshot_receive.c - the follower's side of a snapshot: from the offer to a state that
// this replica answers for.
//
//            accepted by raft           last chunk          end() of the turn
//   (offer) ----------------> INGESTING ----------> ENDED ------------------> FLUSHING
//                             |      ^                                            |
//      silence, abort, refuse |      | another leader's offer                     | a flush begins
//                             v      |                                            v
//                            FREE ---+      <---------- INSTALLED <---------- FLUSHED
//                                     durable: DONE             it finished
//
// | transition | function | a crash right after it leaves |
// |---|---|---|
// | offer -> INGESTING | begin | the mark of hollowness, durable or not: if it is not, the old
//   state stands as it was, since marking and wiping are one batch and what follows comes after |
// | INGESTING -> ENDED -> FLUSHING -> FLUSHED | on_chunk, ended, flush_begin | a hollow shard,
//   or (if a flush happened to cover it) the new state with its base and an old log: the opening
//   redoes the base (replica_open.c) |
// | FLUSHED -> INSTALLED | install | the new state with its base; the log is old or begins anew |
// | INSTALLED -> FREE | finish | all of it |
//
// Where the disk has room, a whole replica stays whole while INGESTING: chunks go to a stage beside
// its state. The last chunk seals the stage, and MOVING puts it in place before ENDED. A crash then
// leaves the old state, or a sealed stage, which the opening moves without any peer. After a
// missed split or merge, the range changes with the seal, and absorbed shards stay until then.
//
// A replica that is hollow keeps its log: it votes and stores, so that a shard with one replica
// being rebuilt loses no more than that replica's reads. What is durable of the state is told by
// the state machine alone; this file remembers nothing across a restart.
//
// Taking in a chunk writes to the store on the loop that serves all shards. So transfers get
// a share of its time (replica_snapshot_pace.c); and none
// is taken in while the store would make the writer wait (state_machine.ingest_ready): what this
// node applies for its other shards would wait behind it. What came meanwhile stays in memory, at
// most a window of chunks; only what was taken in is acknowledged. One chunk a turn was too little:
// on a busy machine each turn waits tens of milliseconds for a processor.

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_snapshot_internal.h"
#include "dataplane/replica/replica_split_internal.h"

// A sender gives up after ten seconds; what is silent for longer than that is not coming back.
#define SILENCE_NS UINT64_C(12000000000)
#define READING_NS UINT64_C(1000000)   // until the state machine is asked again for its job
#define CROWDED_NS UINT64_C(10000000)  // until the store is asked again whether it has room

const struct replica_incoming *replica__incoming_of(const struct replica *self) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (self->table->incoming[i].replica == self) { return &self->table->incoming[i]; }
    }
    return NULL;
}

static struct replica_incoming *incoming_of(const struct replica *self) {
    return (struct replica_incoming *)replica__incoming_of(self);
}

static struct replica_incoming *free_place(struct replica_table *table) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (table->incoming[i].state == REPLICA_INCOMING_FREE) { return &table->incoming[i]; }
    }
    return NULL;
}

static void incoming_free(struct replica_incoming *in) {
    for (uint32_t i = 0; i < REPLICA_CHUNKS_MAX; i++) {
        bytes_unref(in->early[i]);
    }
    bytes_unref(in->membership);
    bytes_unref(in->end);
    *in = (struct replica_incoming){0};
}

void replica__snapshots_forget(struct replica *self) {
    struct replica_incoming *in = incoming_of(self);
    if (in != NULL) { incoming_free(in); }
}

// --- answers

struct whom {
    struct node_id node;
    uint64_t incarnation;
    uint64_t id;
};

static void post(struct replica_table *table, struct node_id node,
                 const struct replica_snapshot_reply *reply) {
    replica__snapshot_reply_encode(&table->scratch, reply);
    env_send(table->config.env, node, PEER_SNAPSHOT_REPLY, buf_slice(&table->scratch));
}

// number: the index of DONE.
static void answer(struct replica *self, const struct whom *to, enum replica_snapshot_answer what,
                   uint64_t number) {
    struct replica_table *table = self->table;
    struct replica_snapshot_reply reply = {.shard = self->descriptor.id,
                                           .from_incarnation = self->incarnation,
                                           .to_incarnation = to->incarnation,
                                           .id = to->id,
                                           .answer = what};
    if (what == REPLICA_SNAPSHOT_DONE) { reply.index = number; }
    post(table, to->node, &reply);
}

static struct replica_snapshot_reply reply_of(const struct replica_incoming *in,
                                              enum replica_snapshot_answer what) {
    return (struct replica_snapshot_reply){.shard = in->replica->descriptor.id,
                                           .from_incarnation = in->replica->incarnation,
                                           .to_incarnation = in->from_incarnation,
                                           .id = in->id,
                                           .answer = what};
}

static void answer_question(const struct replica_incoming *in, uint64_t question) {
    struct replica_snapshot_reply reply = reply_of(in, REPLICA_SNAPSHOT_LACKS);
    reply.index = question;
    reply.next = in->next;
    while (reply.next - in->next < REPLICA_CHUNKS_MAX &&
           in->early[reply.next % REPLICA_CHUNKS_MAX] != NULL) {
        reply.next++;
    }
    post(in->replica->table, in->from, &reply);
}

static uint64_t window_of(const struct replica_incoming *in) {
    const uint64_t budget = in->replica->table->config.budgets.snapshot_size;
    return budget != 0 ? budget : REPLICA_WINDOW_SIZE;
}

static void answer_state(const struct replica_incoming *in) {
    const struct replica *self = in->replica;
    struct replica_snapshot_reply reply = reply_of(in, REPLICA_SNAPSHOT_FLUSHING);
    if (in->state == REPLICA_INCOMING_INGESTING) {
        reply.answer = REPLICA_SNAPSHOT_TAKE;
        reply.next = in->next;
        if (env_has_version(self->table->config.env, CLUSTER_VERSION_SNAPSHOT_STREAMS)) {
            reply.window = window_of(in);
        }
        if (in->brief) { reply.index = REPLICA_SNAPSHOT_BRIEFS; }
        if (in->brief && in->whole == in->next) { reply.index = REPLICA_SNAPSHOT_WHOLE; }
    }
    post(self->table, in->from, &reply);
}

// --- the offer

static enum status offer(const struct replica_incoming *in, bool keeps_state) {
    struct replica *self = in->replica;
    struct raft_message raft = {.type = RAFT_SNAPSHOT_OFFER,
                                .from = in->from,
                                .to = self->table->config.self,
                                .from_incarnation = in->from_incarnation,
                                .to_incarnation = self->incarnation,
                                .term = in->header.term,
                                .sequence = in->header.sequence,
                                .index = in->header.index,
                                .index_term = in->header.index_term,
                                .keeps_state = keeps_state};
    struct raft_event event = {.type = RAFT_EVENT_MESSAGE};
    event.u.message = &raft;
    return replica__step(self, &event);
}

// Offers the snapshot once more, in earnest. To raft that is a header which came late: it refuses
// when a later leader has spoken, or when the log has come as far.
static enum status give_state_up(struct replica_incoming *in) {
    struct replica *self = in->replica;
    const enum status st = offer(in, false);
    if (st != STATUS_OK) { return st; }
    replica__absorb_forget(self);
    self->hollow = true;
    self->applied = 0;
    replica__digest_forget(self);
    return STATUS_OK;
}

// A stage may grow to the size of its snapshot, and stays until its copy is in place.
static bool has_room_for_stages(const struct replica_table *table) {
    uint64_t spare = table->spare_size / 2;
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (table->incoming[i].header.total >= spare) { return false; }
        spare -= table->incoming[i].header.total;
    }
    return true;
}

// `target` is the range of a snapshot of another epoch, or NULL.
static bool begin_stage(const struct replica *self, const struct shard_range *target) {
    const struct state_machine *machine = self->machine;
    const bool wanted = target == NULL
                            ? self->applied > 0
                            : !self->hollow || replica__holds_absorbed(self->table, target);
    return wanted && machine->stage_begin != NULL && has_room_for_stages(self->table) &&
           machine->stage_begin(machine->ctx, self->descriptor.id, target);
}

static void begin_in_place(struct replica *self, const struct shard_range *target) {
    if (target != NULL) {
        replica__retire_absorbed(self->table, target);
        self->machine->rerange(self->machine->ctx, self->descriptor.id, target);
        replica__follow_range(self);
    }
    self->machine->ingest_begin(self->machine->ctx, self->descriptor.id);
}

// Returns NULL if the replica has that range already.
static const struct shard_range *target_of(const struct replica *self,
                                           const struct shard_range *range) {
    return replica__range_differs(self, range->epoch) ? range : NULL;
}

static bool may_take_range(struct replica *self, const struct shard_range *range) {
    return target_of(self, range) == NULL ||
           (replica__has_place_for(self, range) && !replica__must_replay(self) &&
            !replica__absorbed_must_replay(self->table, range));
}

static void begin(struct replica_incoming *in, const struct replica_incoming *offered,
                  const struct shard_range *range) {
    struct replica *self = offered->replica;
    ASSERT(!raft_is_leader(self->raft));
    if (in->state != REPLICA_INCOMING_FREE) {
        MARK("replica.snapshot.replaced");
        incoming_free(in);
    }
    *in = *offered;
    in->membership = bytes_copy(in->header.membership);
    in->header.membership = bytes_slice(in->membership);
    in->end = bytes_copy(range->end);
    in->staged = begin_stage(self, target_of(self, range));
    if (in->staged) {
        in->kept = self->applied;
    } else {
        if (!self->hollow) { MARK("replica.snapshot.erases_state"); }
        const enum status st = give_state_up(in);
        ASSERT(st == STATUS_OK);  // raft has just wanted it
        begin_in_place(self, target_of(self, range));
    }
    replica__touch_machine(self->table, self->machine);
    replica__mark_dirty(self);
    LOG_INFO("replica.snapshot.receive", LOG_U64("shard", self->descriptor.id.v),
             LOG_U64("from", in->from.v), LOG_U64("index", in->header.index),
             LOG_BOOL("keeps_state", in->staged));
    answer_state(in);
}

static void on_header(struct replica *self, struct node_id from,
                      const struct replica_snapshot_message *message) {
    struct whom to = {from, message->from_incarnation, message->id};
    struct replica_incoming *in = incoming_of(self);
    if (in != NULL && in->id == message->id) {
        in->heard_ns = replica__now(self);
        answer_state(in);
        return;
    }
    if (message->id == self->snapshot_id) {
        answer(self, &to, REPLICA_SNAPSHOT_DONE, self->snapshot_index);
        return;
    }
    if (self->absorbing.stuck && message->header.index < self->absorbing.index) {
        answer(self, &to, REPLICA_SNAPSHOT_REFUSED, 0);  // it would stop at the same ABSORB
        return;
    }
    // What is ingested already becomes the state first: then the newer one may prove unnecessary.
    bool late = in != NULL && in->state != REPLICA_INCOMING_INGESTING;
    if (in == NULL) { in = free_place(self->table); }
    const struct shard_range range = {message->header.shard_epoch,
                                      bytes_slice(self->descriptor.start), message->end};
    const bool splits_known = replica__proofs_receive(self, &range, &message->proofs);
    if (late || !splits_known || in == NULL || !may_take_range(self, &range)) {
        answer(self, &to, REPLICA_SNAPSHOT_BUSY, 0);
        return;
    }
    const struct replica_incoming offered = {.state = REPLICA_INCOMING_INGESTING,
                                             .replica = self,
                                             .from = from,
                                             .from_incarnation = message->from_incarnation,
                                             .id = message->id,
                                             .header = message->header,
                                             .next = 1,
                                             .brief = self->machine->ingest_brief != NULL,
                                             .heard_ns = replica__now(self)};
    enum status st = offer(&offered, true);
    if (st == STATUS_OK) {
        begin(in, &offered, &range);
    } else if (st == STATUS_ALREADY_EXISTS) {
        bool durable = raft_durable_index(self->raft) >= message->header.index;
        answer(self, &to, durable ? REPLICA_SNAPSHOT_DONE : REPLICA_SNAPSHOT_BUSY,
               message->header.index);
    } else {
        answer(self, &to, REPLICA_SNAPSHOT_REFUSED, 0);
    }
}

// --- chunks

// Ends the transfer. The replica stays as it is until raft has asked for another one.
static void break_off(struct replica_incoming *in) {
    const struct replica_snapshot_reply reply = reply_of(in, REPLICA_SNAPSHOT_REFUSED);
    post(in->replica->table, in->from, &reply);
    metric_add(metric_of(METRIC_snapshots_total, "in", "failed"), 1);
    incoming_free(in);
}

static struct slice base_of(const struct replica_incoming *in) {
    replica__base_encode(&in->replica->table->chunk, &in->header);
    return buf_slice(&in->replica->table->chunk);
}

static enum status seal(struct replica_incoming *in) {
    struct replica *self = in->replica;
    const struct state_machine *machine = self->machine;
    const struct shard_range range = {in->header.shard_epoch, bytes_slice(self->descriptor.start),
                                      bytes_slice(in->end)};
    const struct shard_range *target = target_of(self, &range);
    // The neighbors may have changed during the transfer. The next one finds its chunks staged.
    if (!may_take_range(self, &range)) { return STATUS_FAILED_PRECONDITION; }
    const enum status st = give_state_up(in);
    if (st != STATUS_OK) { return st; }
    if (target != NULL) { replica__retire_absorbed(self->table, target); }
    in->state = REPLICA_INCOMING_MOVING;
    // Each chunk was verified, so this fails only if the sender is faulty, or if the snapshot is
    // older than a state that was lost before it began.
    if (!machine->stage_seal(machine->ctx, self->descriptor.id, target, in->header.index,
                             base_of(in))) {
        begin_in_place(self, target);
        return STATUS_CORRUPT;
    }
    replica__follow_range(self);
    return STATUS_OK;
}

// STATUS_CORRUPT when the state machine says that something is missing.
static enum status ingested(struct replica_incoming *in) {
    if (in->staged) { return seal(in); }
    const struct state_machine *machine = in->replica->machine;
    const struct shard_id shard = in->replica->descriptor.id;
    in->state = REPLICA_INCOMING_ENDED;
    machine->ingest_end(machine->ctx, shard, in->header.index, base_of(in));
    return machine->hollow(machine->ctx, shard) ? STATUS_CORRUPT : STATUS_OK;
}

// A chunk in brief counts as taken in when this replica holds just that, and else is wanted whole.
static enum status take_brief(struct replica_incoming *in, struct slice brief, bool *out_taken) {
    const struct replica *self = in->replica;
    enum state_brief verdict = STATE_DIFFERS;
    const enum status st =
        self->machine->ingest_brief(self->machine->ctx, self->descriptor.id, brief, &verdict);
    *out_taken = verdict == STATE_SAME;
    if (st != STATUS_OK) { return st; }
    if (verdict == STATE_SAME) { MARK("replica.snapshot.went_on"); }
    if (verdict == STATE_DIFFERS) { in->whole = in->next; }
    if (verdict == STATE_ABSENT) { in->brief = false; }
    return STATUS_OK;
}

static struct bytes **wanted_chunk(struct replica_incoming *in) {
    return &in->early[in->next % REPLICA_CHUNKS_MAX];
}

// Announces the whole chunks that follow without a gap, from the wanted one on.
static void announce(struct replica_incoming *in) {
    const struct state_machine *machine = in->replica->machine;
    if (machine->ingest_ahead == NULL) { return; }
    for (uint64_t number = max_u64(in->next, in->announced + 1);
         number - in->next < REPLICA_CHUNKS_MAX; number++) {
        struct bytes *chunk = in->early[number % REPLICA_CHUNKS_MAX];
        if (chunk == NULL || in->early_brief[number % REPLICA_CHUNKS_MAX] ||
            !machine->ingest_ahead(machine->ctx, in->replica->descriptor.id, chunk)) {
            return;
        }
        in->announced = number;
    }
}

static enum status take_chunk(struct replica_incoming *in) {
    const struct replica *self = in->replica;
    // The stage holds what differs from one state: over another one it would make a mixture.
    if (self->applied != in->kept && !MUTANT(STAGE_OVER_LATER_STATE)) {
        return STATUS_FAILED_PRECONDITION;
    }
    announce(in);
    struct bytes *chunk = *wanted_chunk(in);
    bool taken = true;
    enum status st =
        in->early_brief[in->next % REPLICA_CHUNKS_MAX]
            ? take_brief(in, bytes_slice(chunk), &taken)
            : self->machine->ingest(self->machine->ctx, self->descriptor.id, bytes_slice(chunk));
    in->is_comparing = st == STATUS_NOT_CACHED;
    if (in->is_comparing) { return st; }
    *wanted_chunk(in) = NULL;
    in->early_size -= chunk->size;
    if (st == STATUS_OK && taken) {
        in->next++;
        in->bytes += chunk->size;
        metric_add(metric_of(METRIC_snapshot_bytes_total, "in", NULL), chunk->size);
        if (in->next == in->last + 1) { st = ingested(in); }
    }
    bytes_unref(chunk);
    return st;
}

static enum status move_slice(struct replica_incoming *in) {
    const struct state_machine *machine = in->replica->machine;
    const struct shard_id shard = in->replica->descriptor.id;
    const enum status st =
        machine->stage_move(machine->ctx, shard, replica__chunk_size(in->replica->table));
    if (!machine->hollow(machine->ctx, shard)) { in->state = REPLICA_INCOMING_ENDED; }
    return st;
}

static bool has_work(struct replica_incoming *in) {
    return in->state == REPLICA_INCOMING_MOVING ||
           (in->state == REPLICA_INCOMING_INGESTING && *wanted_chunk(in) != NULL);
}

// Takes in the chunk that is wanted, or moves a slice of the stage, when its time has come and the
// store has room. False when it did not, or when the transfer ended with it.
static bool take_next(struct replica_incoming *in) {
    struct replica *self = in->replica;
    const struct state_machine *machine = self->machine;
    const uint64_t now = replica__now(self);
    if (!has_work(in) || now < in->take_at_ns) { return false; }
    if (machine->ingest_ready != NULL && !machine->ingest_ready(machine->ctx)) {
        MARK("replica.snapshot.store_crowded");
        in->take_at_ns = now + CROWDED_NS;
        return false;
    }
    const enum status st = in->state == REPLICA_INCOMING_MOVING ? move_slice(in) : take_chunk(in);
    if (st == STATUS_NOT_CACHED) {
        in->take_at_ns = now + READING_NS;
        return false;
    }
    if (st != STATUS_OK) {
        MARK("replica.snapshot.chunk_refused");
        LOG_WARN("replica.snapshot.chunk", LOG_U64("shard", self->descriptor.id.v),
                 LOG_U64("from", in->from.v), LOG_STATUS("status", st));
        break_off(in);
        return false;
    }
    replica__touch_machine(self->table, machine);
    replica__mark_dirty(self);
    in->take_at_ns = replica__chunk_due(self->table, in->take_at_ns, now);
    return true;
}

// What may be taken in now; tells the sender when that was anything.
static bool take_some(struct replica_incoming *in) {
    bool any = false;
    while (take_next(in)) {
        any = true;
    }
    if (any && in->state != REPLICA_INCOMING_FREE) { answer_state(in); }
    return any;
}

// Drops what a sender that does not know the window has sent beyond it. The chunks that are wanted
// last go first: they would hold the memory until everything before them has been resent.
static void drop_beyond_window(struct replica_incoming *in) {
    const uint64_t window = window_of(in);
    uint64_t size = 0;
    for (uint32_t i = 0; i < REPLICA_CHUNKS_MAX && in->early_size > window; i++) {
        struct bytes **place = &in->early[(in->next + i) % REPLICA_CHUNKS_MAX];
        if (*place == NULL) { continue; }
        if (size < window) {
            size += (*place)->size;
            continue;
        }
        MARK("replica.snapshot.chunk_dropped");
        in->early_size -= (*place)->size;
        bytes_unref(*place);
        *place = NULL;
    }
}

static void keep_chunk(struct replica_incoming *in,
                       const struct replica_snapshot_message *message) {
    struct bytes **place = &in->early[message->number % REPLICA_CHUNKS_MAX];
    bool in_window = message->number >= in->next && message->number - in->next < REPLICA_CHUNKS_MAX;
    bool *place_brief = &in->early_brief[message->number % REPLICA_CHUNKS_MAX];
    const bool brief = message->kind == REPLICA_SNAPSHOT_BRIEF;
    const bool in_use = in->is_comparing && message->number == in->next;
    const bool more = *place == NULL || (*place_brief && !brief && !in_use);
    if (!in_window || !more) {
        MARK("replica.snapshot.chunk_repeated");
        return;
    }
    in->early_size += message->payload.size - (*place != NULL ? (*place)->size : 0);
    bytes_unref(*place);
    *place = bytes_copy(message->payload);
    *place_brief = brief;
    drop_beyond_window(in);
}

static void on_chunk(struct replica_incoming *in, const struct replica_snapshot_message *message) {
    if (message->last) { in->last = message->number; }
    // Not before the first one, which says what the others are of.
    const bool lacks_one = in->next > 1 && message->number > in->next;
    if (MUTANT(CHUNK_UNCHECKED) && lacks_one) { in->next = message->number; }
    keep_chunk(in, message);
    // The sender must hear that this replica lives, also while it takes nothing in.
    if (!take_some(in) && in->state != REPLICA_INCOMING_FREE) { answer_state(in); }
}

// A chunk, or a poll for the answer to one.
static void on_progress(struct replica *self, struct node_id from,
                        const struct replica_snapshot_message *message) {
    struct replica_incoming *in = incoming_of(self);
    if (in == NULL || in->id != message->id || !node_id_equal(in->from, from)) {
        struct whom to = {from, message->from_incarnation, message->id};
        bool done = message->id == self->snapshot_id;
        answer(self, &to, done ? REPLICA_SNAPSHOT_DONE : REPLICA_SNAPSHOT_REFUSED,
               self->snapshot_index);
        return;
    }
    in->heard_ns = replica__now(self);
    if (in->state != REPLICA_INCOMING_INGESTING || message->kind == REPLICA_SNAPSHOT_POLL) {
        answer_state(in);
    } else if (message->kind == REPLICA_SNAPSHOT_ASK) {
        answer_state(in);
        answer_question(in, message->number);
    } else {
        on_chunk(in, message);
    }
}

static void on_abort(struct replica *self, struct node_id from, uint64_t id) {
    struct replica_incoming *in = incoming_of(self);
    if (in == NULL || in->id != id || !node_id_equal(in->from, from)) { return; }
    if (in->state == REPLICA_INCOMING_INGESTING) { incoming_free(in); }
}

enum status replica__on_snapshot(struct replica_table *table, struct node_id from,
                                 struct slice body) {
    struct replica_snapshot_message message;
    enum status st = replica__snapshot_decode(body, &message);
    if (st != STATUS_OK) { return st; }
    struct replica *self = replica__wanted(table, message.shard, message.to_incarnation);
    if (self == NULL || self->incarnation != message.to_incarnation) { return STATUS_OK; }
    switch (message.kind) {
    case REPLICA_SNAPSHOT_HEADER:
        on_header(self, from, &message);
        break;
    case REPLICA_SNAPSHOT_CHUNK:
    case REPLICA_SNAPSHOT_BRIEF:
    case REPLICA_SNAPSHOT_POLL:
    case REPLICA_SNAPSHOT_ASK:
        on_progress(self, from, &message);
        break;
    case REPLICA_SNAPSHOT_ABORT:
        on_abort(self, from, message.id);
        break;
    case REPLICA_SNAPSHOT_KIND_COUNT:
        break;
    }
    return STATUS_OK;
}

// --- from ingested to durable

static void finish(struct replica_incoming *in) {
    struct replica *self = in->replica;
    struct whom to = {in->from, in->from_incarnation, in->id};
    self->snapshot_id = in->id;
    self->snapshot_index = in->header.index;
    incoming_free(in);
    answer(self, &to, REPLICA_SNAPSHOT_DONE, self->snapshot_index);
}

// What the entries up to the snapshot's index would have taught this replica about time.
static void adopt(struct replica *self, const struct replica_snapshot_header *header) {
    hlc_adopt(self->table->config.hlc, header->timestamp);
    self->applied = header->index;
    self->flush_applied = header->index;
    self->hollow = false;
    self->ceiling_log = hlc_larger(self->ceiling_log, header->ceiling);
    self->ceiling_committed = hlc_larger(self->ceiling_committed, header->committed);
    self->timestamp_log = hlc_larger(self->timestamp_log, header->timestamp);
    self->timestamp_applied = hlc_larger(self->timestamp_applied, header->timestamp);
    // Not the larger of both: this state may be older than the one that was lost, and then what
    // was closed there is not whole here.
    const bool kept = MUTANT(CLOSED_OF_LOST_STATE);
    self->closed = kept ? hlc_larger(self->closed, header->closed) : header->closed;
}

// It contradicts what is committed here, which no correct leader sends: begin again.
static void refuse(struct replica_incoming *in, enum status why) {
    struct replica *self = in->replica;
    LOG_ERROR("replica.snapshot.not_installed", LOG_U64("shard", self->descriptor.id.v),
              LOG_U64("index", in->header.index), LOG_STATUS("status", why));
    self->machine->ingest_begin(self->machine->ctx, self->descriptor.id);
    replica__touch_machine(self->table, self->machine);
    break_off(in);
}

static void install(struct replica_incoming *in) {
    struct replica *self = in->replica;
    struct raft_membership membership;
    struct codec_reader r;
    codec_reader_init(&r, in->header.membership);
    enum status st = raft_membership_decode(&r, &membership);
    ASSERT(st == STATUS_OK);  // it was checked when the header came
    struct raft_event event = {.type = RAFT_EVENT_SNAPSHOT_INSTALLED};
    event.u.installed.index = in->header.index;
    event.u.installed.term = in->header.index_term;
    event.u.installed.membership = &membership;
    self->installing = in;
    st = replica__step(self, &event);
    self->installing = NULL;
    if (st != STATUS_OK) {
        refuse(in, st);
        return;
    }
    adopt(self, &in->header);
    replica__follow_ceded(self);
    in->state = REPLICA_INCOMING_INSTALLED;
    in->sequence = self->sequence_submitted - self->sequence_base;
    metric_add(metric_of(METRIC_snapshots_total, "in", "done"), 1);
    LOG_INFO("replica.snapshot.installed", LOG_U64("shard", self->descriptor.id.v),
             LOG_U64("index", self->applied), LOG_U64("bytes", in->bytes));
    replica__mark_dirty(self);
    if (in->sequence <= self->durable_sequence) { finish(in); }
}

void replica__snapshots_ended(struct replica_table *table) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_incoming *in = &table->incoming[i];
        if (in->state != REPLICA_INCOMING_ENDED) { continue; }
        in->state = REPLICA_INCOMING_FLUSHING;
        if (MUTANT(SNAPSHOT_BEFORE_FLUSH)) { install(in); }
    }
}

// A stage waits for the next transfer, unless the log has helped instead or the disk needs room.
static void drop_idle_stage(const struct replica *self) {
    if (self->hollow || self->machine->stage_drop == NULL || incoming_of(self) != NULL) { return; }
    if (raft_is_caught_up(self->raft) || self->table->room != REPLICA_ROOM_ENOUGH) {
        self->machine->stage_drop(self->machine->ctx, self->descriptor.id);
    }
}

void replica__snapshots_flush_begin(struct replica_table *table) {
    for (uint32_t i = 0; i < table->count; i++) {
        drop_idle_stage(table->replicas[i]);
    }
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_incoming *in = &table->incoming[i];
        if (in->state == REPLICA_INCOMING_FLUSHING) { in->state = REPLICA_INCOMING_FLUSHED; }
    }
}

void replica__snapshots_flush_done(struct replica_table *table, bool flushed) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_incoming *in = &table->incoming[i];
        if (in->state != REPLICA_INCOMING_FLUSHED) { continue; }
        if (flushed) {
            install(in);
        } else {
            in->state = REPLICA_INCOMING_FLUSHING;
        }
    }
}

bool replica_table_flush_wanted(const struct replica_table *self) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (self->incoming[i].state == REPLICA_INCOMING_FLUSHING) { return true; }
    }
    return self->removal_waits;
}

// A persist became durable.
void replica__snapshots_durable(struct replica *self) {
    struct replica_incoming *in = incoming_of(self);
    if (in != NULL && in->state == REPLICA_INCOMING_INSTALLED &&
        in->sequence <= self->durable_sequence) {
        finish(in);
    }
}

// --- time

void replica__snapshots_receive_on_time(struct replica_table *table, uint64_t now_ns) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_incoming *in = &table->incoming[i];
        if (in->state == REPLICA_INCOMING_INGESTING && now_ns - in->heard_ns >= SILENCE_NS) {
            MARK("replica.snapshot.sender_silent");
            incoming_free(in);
        } else if (has_work(in)) {
            (void)take_some(in);
        }
    }
}

uint64_t replica__snapshots_receive_deadline(const struct replica_table *table) {
    uint64_t at = UINT64_MAX;
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_incoming *in = &table->incoming[i];
        if (has_work(in) && in->take_at_ns < at) { at = in->take_at_ns; }
        if (in->state != REPLICA_INCOMING_INGESTING) { continue; }
        if (in->heard_ns + SILENCE_NS < at) { at = in->heard_ns + SILENCE_NS; }
    }
    return at;
}
