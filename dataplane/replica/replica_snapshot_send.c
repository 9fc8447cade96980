// SPDX-License-Identifier: Apache-2.0
// replica_snapshot_send.c - the leader's side of a snapshot: when it begins, what is on its way,
// when it is given up.
//
//            header            TAKE                 every chunk acknowledged
//   (want) --------> OFFERED --------> STREAMING ----------------------------> FINISHING
//      ^                |                  |                                       |
//      +-- BUSY --------+                  |            DONE: SNAPSHOT_SENT(index) |
//                       +------------------+---------------------------------------+--> FREE
//            REFUSED, silence, lost leadership, another membership: SNAPSHOT_SENT(0)
//
// | transition | function |
// |---|---|
// | want -> OFFERED | begin |
// | OFFERED -> STREAMING, STREAMING -> FINISHING | on_take |
// | any -> FREE | end |
//
// Nothing here survives a restart of this node, and nothing needs to: raft asks again.
//
// The view is opened at the end of a turn, when everything applied is visible, so index and
// contents belong together. Chunks that are not acknowledged stay in memory, at most a window of
// them; on silence the receiver is asked which one it lacks.
//
// The receiver has a window of its own, and drops what exceeds it. It names that window in each
// acknowledgment. Below cluster version 14 it cannot, so the window is inferred from losses.
//
// A receiver that is busy with the transfer, or stood still for a moment, lets its support lapse.
// That ends nothing: a transfer goes on where it stopped, since one that begins again for each
// lapse never ends on a busy machine. While support is gone the receiver is asked how far it is,
// and gets no chunks. But an export pins the store's files and holds the log back, so a receiver
// that says nothing for STALL_NS loses it, and so does one that takes nothing for PROGRESS_NS.
// While another node waits for the slot, the limit for a receiver without support is YIELD_NS.

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/replica/replica_snapshot_internal.h"

#include <string.h>

#define STALL_NS      UINT64_C(10000000000)
#define YIELD_NS      UINT64_C(2000000000)
#define PROGRESS_NS   UINT64_C(60000000000)
#define RESEND_NS_MAX UINT64_C(1600000000)
#define RETRY_NS      UINT64_C(250000000)  // after a failure, or when the receiver had no place
#define FILL_NS       UINT64_C(10000000)   // between two batches of empty entries
#define CHUNK_WAY_NS  UINT64_C(4000000)    // what a chunk takes of a link of 32 MB/s
#define UNREAD_NS     UINT64_C(2000000)    // between two looks for a chunk that a job reads
#define PACE_BURST_NS UINT64_C(50000000)
#define WIDEN_NS      UINT64_C(2000000000)  // without a loss, until an inferred window doubles
enum {
    WHOLE_RUN_MAX = 4 * REPLICA_CHUNKS_MAX,
    BACKOFF_STEPS_MAX = 8,  // each doubles RETRY_NS
    FILL_COUNT = 64,
    FILL_MAX = 1 << 20,  // a peer cannot have acknowledged more that this leader does not have
};

// --- what raft asked for

static void want_add(struct replica_table *table, const struct replica_want *want) {
    ARRAY_RESERVE(table->wants, table->want_count, table->want_capacity, 16);
    table->wants[table->want_count++] = *want;
}

static void want_remove(struct replica_table *table, uint32_t place) {
    ASSERT(place < table->want_count);
    table->want_count--;
    memmove(&table->wants[place], &table->wants[place + 1],
            (table->want_count - place) * sizeof(*table->wants));
}

static void outgoing_free(struct replica_outgoing *out) {
    const struct state_machine *machine = out->replica->machine;
    if (out->export != NULL) { machine->export_close(machine->ctx, out->export); }
    for (uint32_t i = 0; i < REPLICA_CHUNKS_MAX; i++) {
        bytes_unref(out->chunks[i]);
        bytes_unref(out->briefs[i]);
    }
    bytes_unref(out->membership);
    bytes_unref(out->end);
    *out = (struct replica_outgoing){0};
}

static void tell_raft(struct replica *self, const struct replica_want *about, uint64_t index) {
    if (!raft_is_leader(self->raft) || raft_term(self->raft) != about->term) { return; }
    struct raft_event event = {.type = RAFT_EVENT_SNAPSHOT_SENT};
    event.u.sent.node = about->node;
    event.u.sent.incarnation = about->incarnation;
    event.u.sent.index = index;
    enum status st = replica__step(self, &event);
    ASSERT(st == STATUS_OK);
}

void replica__snapshot_wanted(struct replica *self, struct node_id node, uint64_t incarnation,
                              uint64_t min_index) {
    struct replica_table *table = self->table;
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_outgoing *out = &table->outgoing[i];
        if (out->replica == self && node_id_equal(out->node, node)) { outgoing_free(out); }
    }
    for (uint32_t i = 0; i < table->want_count; i++) {
        struct replica_want *want = &table->wants[i];
        if (want->replica == self && node_id_equal(want->node, node)) {
            want_remove(table, i);
            break;
        }
    }
    struct replica_want want = {.replica = self,
                                .node = node,
                                .incarnation = incarnation,
                                .min_index = min_index,
                                .term = raft_term(self->raft),
                                .due_ns = self->snapshot_due_ns};
    want_add(table, &want);
    replica__mark_dirty(self);
}

void replica__snapshots_abort(struct replica *self) {
    struct replica_table *table = self->table;
    for (uint32_t i = table->want_count; i > 0; i--) {
        if (table->wants[i - 1].replica == self) { want_remove(table, i - 1); }
    }
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (table->outgoing[i].replica == self) {
            MARK("replica.snapshot.send_aborted");
            outgoing_free(&table->outgoing[i]);
        }
    }
}

// --- messages

static struct replica_snapshot_message message_of(const struct replica_outgoing *out,
                                                  enum replica_snapshot_kind kind) {
    return (struct replica_snapshot_message){.kind = kind,
                                             .shard = out->replica->descriptor.id,
                                             .from_incarnation = out->replica->incarnation,
                                             .to_incarnation = out->incarnation,
                                             .id = out->id};
}

static void post(struct replica_outgoing *out, const struct replica_snapshot_message *message) {
    struct replica_table *table = out->replica->table;
    replica__snapshot_encode(&table->scratch, message);
    env_send(table->config.env, out->node, PEER_SNAPSHOT, buf_slice(&table->scratch));
}

static void send_header(struct replica_outgoing *out) {
    struct replica_snapshot_message message = message_of(out, REPLICA_SNAPSHOT_HEADER);
    out->header.sequence = support_next_sequence(out->replica->table->config.support);
    message.header = out->header;
    message.end = bytes_slice(out->end);
    if (out->header.shard_epoch > 1) {
        replica__proofs_load(out->replica->machine, message.shard, &message.proofs);
    }
    post(out, &message);
}

// What goes out for a chunk: itself, or what tells whether the receiver has it.
static const struct bytes *form_of(const struct replica_outgoing *out, uint64_t number) {
    const struct bytes *brief = out->briefs[number % REPLICA_CHUNKS_MAX];
    const bool whole = !out->brief || number <= out->whole_until || brief == NULL;
    return whole ? out->chunks[number % REPLICA_CHUNKS_MAX] : brief;
}

static void send_chunk(struct replica_outgoing *out, uint64_t number) {
    const struct bytes *form = form_of(out, number);
    ASSERT(form != NULL);
    const bool whole = form == out->chunks[number % REPLICA_CHUNKS_MAX];
    struct replica_snapshot_message message =
        message_of(out, whole ? REPLICA_SNAPSHOT_CHUNK : REPLICA_SNAPSHOT_BRIEF);
    message.number = number;
    message.last = number == out->last;
    message.payload = bytes_slice(form);
    post(out, &message);
}

// The receiver is asked after this silence: an answer takes a round trip at least.
static void await_answer(struct replica_outgoing *out) {
    const struct replica_table_config *config = &out->replica->table->config;
    out->resend_ns = config->resend_ns + support_distance_ns(config->support, out->node);
    out->resend_at_ns = out->heard_ns + out->resend_ns;
}

static void came_on(struct replica_outgoing *out) {
    out->heard_ns = env_now(out->replica->table->config.env);
    out->moved_ns = out->heard_ns;
    await_answer(out);
}

// An answer of any kind. After a silence nobody knows what of the window arrived: the receiver is
// asked soon, unless it comes on by itself.
static void heard(struct replica_outgoing *out) {
    out->heard_ns = env_now(out->replica->table->config.env);
    if (!out->polled) { return; }
    out->polled = false;
    await_answer(out);
}

// --- the end of one

// index: what the receiver holds durably; 0 = it failed, or must be tried again.
static void end(struct replica_outgoing *out, uint64_t index, bool busy) {
    struct replica *self = out->replica;
    struct replica_want want = {.replica = self,
                                .node = out->node,
                                .incarnation = out->incarnation,
                                .min_index = out->min_index,
                                .term = out->header.term,
                                .due_ns = replica__now(self) + RETRY_NS};
    outgoing_free(out);
    if (busy) {
        want_add(self->table, &want);
        return;
    }
    if (index == 0) {
        self->snapshot_due_ns = replica__now(self) + (RETRY_NS << self->unreadable_exports);
    }
    tell_raft(self, &want, index);
}

static void give_up(struct replica_outgoing *out, const char *why) {
    MARK("replica.snapshot.send_failed");
    metric_add(metric_of(METRIC_snapshots_total, "out", "failed"), 1);
    LOG_INFO("replica.snapshot.send_failed", LOG_U64("shard", out->replica->descriptor.id.v),
             LOG_U64("to", out->node.v), LOG_U64("index", out->header.index), LOG_STR("why", why));
    struct replica_snapshot_message message = message_of(out, REPLICA_SNAPSHOT_ABORT);
    post(out, &message);
    end(out, 0, false);
}

// --- the beginning of one

static bool is_member(const struct replica *self, struct node_id node, uint64_t incarnation) {
    const struct raft_member *member = raft_membership_find(raft_members(self->raft), node);
    return member != NULL && member->incarnation == incarnation;
}

// A node that can send but not receive keeps its liveness lease, yet no snapshot reaches it.
static bool is_present(const struct replica_table *table, struct node_id node) {
    const uint64_t now_ns = env_now(table->config.env);
    return support_granted(table->config.support, node, now_ns) != 0 &&
           support_is_answering(table->config.support, node, now_ns);
}

static bool is_sent_one(const struct replica *self, struct node_id node) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        const struct replica_outgoing *out = &self->table->outgoing[i];
        if (out->replica == self && node_id_equal(out->node, node)) { return true; }
    }
    return false;
}

// A voter may have to give its state up for a snapshot. It has to wait while another one is
// without: else the loss of one more node could take the last copy. Not for one that is away or
// that cannot be helped now: that may need this very voter for its help, since only entries that
// commit can take a snapshot as far as a damaged log went. A new leader gives the others a moment
// to be heard.
static bool must_keep_state(const struct replica *self, struct replica_want *want) {
    const struct raft_membership *members = raft_members(self->raft);
    const struct raft_member *own = raft_membership_find(members, want->node);
    if (!raft_member_votes(own) || raft_copy_of(self->raft, want->node) == RAFT_COPY_GONE) {
        return false;
    }
    bool unheard = false;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *other = &members->members[i];
        const bool counts = raft_member_votes(other) && !node_id_equal(other->node, want->node) &&
                            !node_id_equal(other->node, self->table->config.self);
        if (!counts || !is_present(self->table, other->node)) { continue; }
        if (is_sent_one(self, other->node) || raft_can_restore(self->raft, other->node)) {
            return true;
        }
        unheard = unheard || raft_copy_of(self->raft, other->node) == RAFT_COPY_UNKNOWN;
    }
    const bool wait = unheard && !want->patient;
    want->patient = true;
    return wait;
}

enum verdict { BEGIN, WAIT, DROP };

// Entries without payload until the log has reached what the snapshot must: only then does a
// damaged replica know that it forgot nothing.
static enum verdict fill(struct replica *self, struct replica_want *want) {
    uint64_t last = raft_last_index(self->raft) + self->gathered_count;
    if (want->min_index > last + FILL_MAX) { return DROP; }
    for (uint32_t i = 0; i < FILL_COUNT && last < want->min_index; i++, last++) {
        replica__append_empty(self);
    }
    want->due_ns = replica__now(self) + FILL_NS;
    return WAIT;
}

static enum verdict judge(struct replica_table *table, struct replica_want *want, uint64_t now) {
    struct replica *self = want->replica;
    if (!raft_is_leader(self->raft) || raft_term(self->raft) != want->term) { return DROP; }
    if (!is_member(self, want->node, want->incarnation)) { return DROP; }
    if (now < want->due_ns) { return WAIT; }
    if (!is_present(table, want->node)) { return DROP; }
    if (self->applied < want->min_index || self->applied == 0) { return fill(self, want); }
    struct raft_membership members;
    if (!raft_snapshot_members(self->raft, self->applied, &members)) {
        want->due_ns = now + FILL_NS;
        return WAIT;
    }
    if (must_keep_state(self, want)) {
        MARK("replica.snapshot.one_at_a_time");
        want->due_ns = now + RETRY_NS;
        return WAIT;
    }
    return BEGIN;
}

static struct replica_outgoing *free_place(struct replica_table *table) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (table->outgoing[i].state == REPLICA_OUTGOING_FREE) { return &table->outgoing[i]; }
    }
    return NULL;
}

static void fill_header(struct replica_outgoing *out) {
    const struct replica *self = out->replica;
    struct replica_table *table = self->table;
    struct raft_membership members;
    const bool known = raft_snapshot_members(self->raft, self->applied, &members);
    ASSERT(known);
    struct codec_writer w = codec_rewrite(&table->chunk);
    raft_membership_encode(&w, &members);
    ASSERT(w.status == STATUS_OK);
    out->membership = bytes_copy(buf_slice(&table->chunk));
    out->end = bytes_ref(self->descriptor.end);
    const struct replica_table_config *config = &table->config;
    out->header = (struct replica_snapshot_header){
        .term = raft_term(self->raft),
        .index = self->applied,
        .index_term = replica__term_at(self, self->applied),
        .ceiling = hlc_larger(self->ceiling_log, self->closed),
        .committed = self->ceiling_committed,
        .timestamp = hlc_larger(self->timestamp_applied, self->closed),
        .closed = self->closed,
        .shard_epoch = self->descriptor.epoch,
        .total =
            config->state_size == NULL ? 0 : config->state_size(config->ctx, self->descriptor.id),
        .membership = bytes_slice(out->membership),
    };
}

// False when the log cannot tell the term of what was applied last.
static bool begin(struct replica_table *table, const struct replica_want *want) {
    struct replica *self = want->replica;
    struct replica_outgoing *out = free_place(table);
    ASSERT(out != NULL);
    ASSERT(!self->hollow);
    *out = (struct replica_outgoing){.state = REPLICA_OUTGOING_OFFERED,
                                     .replica = self,
                                     .node = want->node,
                                     .incarnation = want->incarnation,
                                     .min_index = want->min_index,
                                     .window = REPLICA_WINDOW_SIZE};
    while (out->id == 0) {
        out->id = env_random(table->config.env);
    }
    fill_header(out);
    if (out->header.index_term == 0) {
        outgoing_free(out);
        return false;
    }
    out->export = self->machine->export_open(self->machine->ctx, self->descriptor.id);
    ASSERT(out->export != NULL);
    came_on(out);
    send_header(out);
    return true;
}

static void begin_wanted(struct replica_table *table) {
    uint64_t now = table->want_count > 0 ? env_now(table->config.env) : 0;
    uint32_t place = 0;
    while (place < table->want_count && free_place(table) != NULL) {
        enum verdict verdict = judge(table, &table->wants[place], now);
        if (verdict == WAIT) {
            place++;
            continue;
        }
        struct replica_want want = table->wants[place];
        want_remove(table, place);
        if (verdict == BEGIN && begin(table, &want)) { continue; }
        want.replica->snapshot_due_ns = now + RETRY_NS;
        tell_raft(want.replica, &want, 0);
    }
}

// --- on its way

static bool may_send(struct replica_table *table, size_t size) {
    uint64_t rate = table->config.snapshot_bytes_per_s;
    if (rate == 0) { return true; }
    uint64_t now = env_now(table->config.env);
    if (table->pace_ns > now + PACE_BURST_NS) { return false; }
    if (table->pace_ns < now) { table->pace_ns = now; }
    table->pace_ns += (uint64_t)size * 1000000000 / rate;
    return true;
}

// Without it the chunk goes out whole.
static void make_brief(struct replica_outgoing *out) {
    const struct state_machine *machine = out->replica->machine;
    struct buf *buf = &out->replica->table->chunk;
    struct bytes **place = &out->briefs[out->made % REPLICA_CHUNKS_MAX];
    bytes_unref(*place);
    *place = NULL;
    if (!out->brief || machine->export_brief == NULL) { return; }
    buf_reset(buf);
    if (machine->export_brief(machine->ctx, out->export, buf) != STATUS_OK) { return; }
    *place = bytes_copy(buf_slice(buf));
}

// Reads the next chunk into its place. False when it is not there yet, or the export broke.
static bool make_chunk(struct replica_outgoing *out) {
    const struct state_machine *machine = out->replica->machine;
    struct buf *buf = &out->replica->table->chunk;
    bool last = false;
    buf_reset(buf);
    const uint32_t size = replica__chunk_size(out->replica->table);
    out->compresses =
        machine->export_compress != NULL &&
        env_has_version(out->replica->table->config.env, CLUSTER_VERSION_SNAPSHOT_STREAMS);
    if (out->compresses) { machine->export_compress(machine->ctx, out->export); }
    enum status st = machine->export_next(machine->ctx, out->export, size, buf, &last);
    if (st == STATUS_NOT_CACHED) {
        out->due_ns = replica__now(out->replica) + UNREAD_NS;
        return false;
    }
    if (st == STATUS_CORRUPT || st == STATUS_IO) {
        replica_note_unreadable(out->replica);
        out->replica->unreadable_exports += out->replica->unreadable_exports < BACKOFF_STEPS_MAX;
    }
    if (st != STATUS_OK || buf->size > REPLICA_CHUNK_SIZE_MAX) {
        LOG_WARN("replica.snapshot.export", LOG_U64("shard", out->replica->descriptor.id.v),
                 LOG_STATUS("status", st), LOG_U64("size", buf->size));
        give_up(out, "export");
        return false;
    }
    out->made++;
    out->flying += buf->size;
    bytes_unref(out->chunks[out->made % REPLICA_CHUNKS_MAX]);
    out->chunks[out->made % REPLICA_CHUNKS_MAX] = bytes_copy(buf_slice(buf));
    make_brief(out);
    if (last) {
        out->last = out->made;
        out->replica->unreadable_exports = 0;
        machine->export_close(machine->ctx, out->export);
        out->export = NULL;
    }
    return true;
}

// Returns the most that the receiver may hold of what was sent: a brief can exceed its chunk.
static uint64_t unacked_size(const struct replica_outgoing *out) {
    uint64_t size = 0;
    for (uint64_t number = out->acked + 1; number <= out->sent; number++) {
        size += max_u64(out->chunks[number % REPLICA_CHUNKS_MAX]->size, form_of(out, number)->size);
    }
    return size;
}

// One chunk may always be under way: entries that crowd the link must not starve the transfer.
static bool has_window(const struct replica_outgoing *out) {
    const uint64_t count = out->sent - out->acked;
    if (count >= REPLICA_CHUNKS_MAX || unacked_size(out) >= out->window) { return false; }
    return count == 0 || !support_is_crowded(out->replica->table->config.support, out->node);
}

// The transfers that are streaming share the budget equally.
static uint64_t window_size(const struct replica_outgoing *out) {
    const struct replica_table *table = out->replica->table;
    const uint64_t budget = table->config.budgets.snapshot_size;
    uint32_t count = 1;
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        count += &table->outgoing[i] != out && table->outgoing[i].flying > 0;
    }
    return budget == 0 ? REPLICA_WINDOW_SIZE : budget / count;
}

// Reads the next chunk unless the window is full or the loop is owed time for other work.
static bool read_ahead(struct replica_outgoing *out) {
    if (out->last != 0 || out->flying >= window_size(out)) { return false; }
    const uint64_t now = replica__now(out->replica);
    if (now < out->read_at_ns) {
        out->due_ns = out->read_at_ns;
        return false;
    }
    if (!make_chunk(out)) { return false; }
    out->read_at_ns = replica__chunk_due(out->replica->table, out->read_at_ns, now);
    return true;
}

static void stream(struct replica_outgoing *out) {
    struct replica_table *table = out->replica->table;
    while (out->state == REPLICA_OUTGOING_STREAMING && has_window(out)) {
        if (out->sent == out->made && !read_ahead(out)) { return; }
        if (!may_send(table, form_of(out, out->sent + 1)->size)) {
            out->due_ns = table->pace_ns - PACE_BURST_NS;
            return;
        }
        out->sent++;
        send_chunk(out, out->sent);
        replica__link_used(table, out->node);
    }
}

// Has what follows that chunk sent again. A question under way tells nothing of these copies.
static void rewind_to(struct replica_outgoing *out, uint64_t number) {
    if (number < out->sent) { out->sent = number > out->acked ? number : out->acked; }
    out->asked = 0;
}

// Repeats one question until it is answered: on a slow link the answer takes several silences.
static void ask(struct replica_outgoing *out) {
    if (out->asked == 0) {
        out->question++;
        out->asked = out->sent;
    }
    struct replica_snapshot_message message = message_of(out, REPLICA_SNAPSHOT_ASK);
    message.number = out->question;
    post(out, &message);
}

static void pump(struct replica_outgoing *out) {
    struct replica *self = out->replica;
    ASSERT(raft_is_leader(self->raft) && raft_term(self->raft) == out->header.term);
    out->due_ns = 0;
    if (!is_member(self, out->node, out->incarnation)) {
        give_up(out, "no member");
    } else if (is_present(self->table, out->node)) {
        stream(out);
    }
}

void replica__snapshots_send(struct replica_table *table) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (table->outgoing[i].state != REPLICA_OUTGOING_FREE) { pump(&table->outgoing[i]); }
    }
    begin_wanted(table);
}

// A silent transfer gives its slot to another node, unless it has begun and its receiver is up.
static bool yield_slot(const struct replica_outgoing *out, uint64_t now_ns) {
    struct replica_table *table = out->replica->table;
    if (now_ns - out->heard_ns < YIELD_NS ||
        (out->state != REPLICA_OUTGOING_OFFERED && is_present(table, out->node))) {
        return false;
    }
    for (uint32_t i = 0; i < table->want_count && free_place(table) == NULL; i++) {
        const struct replica_want want = table->wants[i];
        if (node_id_equal(want.node, out->node) || !is_present(table, want.node)) { continue; }
        memmove(&table->wants[1], &table->wants[0], i * sizeof(want));
        table->wants[0] = want;
        return true;
    }
    return false;
}

static void on_silence(struct replica_outgoing *out, uint64_t now_ns) {
    const bool silent = now_ns - out->heard_ns >= STALL_NS || yield_slot(out, now_ns);
    if (silent || now_ns - out->moved_ns >= PROGRESS_NS) {
        give_up(out, silent ? "silence" : "no progress");
        return;
    }
    if (now_ns < out->resend_at_ns) { return; }
    MARK("replica.snapshot.resend");
    out->resend_ns = 2 * out->resend_ns < RESEND_NS_MAX ? 2 * out->resend_ns : RESEND_NS_MAX;
    out->resend_at_ns = now_ns + out->resend_ns;
    if (out->state == REPLICA_OUTGOING_STREAMING) {
        ask(out);
    } else if (out->state == REPLICA_OUTGOING_OFFERED) {
        send_header(out);
    } else {
        // Not the header: a receiver that has restarted would begin anew, with chunks gone.
        out->polled = true;
        struct replica_snapshot_message poll = message_of(out, REPLICA_SNAPSHOT_POLL);
        post(out, &poll);
    }
}

void replica__snapshots_ask_soon(struct replica_table *table, struct node_id node) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_outgoing *out = &table->outgoing[i];
        if (node_id_equal(out->node, node)) { out->resend_at_ns = env_now(table->config.env); }
    }
}

void replica__snapshots_send_on_time(struct replica_table *table, uint64_t now_ns) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        if (table->outgoing[i].state != REPLICA_OUTGOING_FREE) {
            on_silence(&table->outgoing[i], now_ns);
        }
    }
}

uint64_t replica__snapshots_send_deadline(const struct replica_table *table) {
    uint64_t at = UINT64_MAX;
    bool place = false;
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        const struct replica_outgoing *out = &table->outgoing[i];
        place = place || out->state == REPLICA_OUTGOING_FREE;
        if (out->state == REPLICA_OUTGOING_FREE) { continue; }
        if (out->resend_at_ns < at) { at = out->resend_at_ns; }
        if (out->due_ns != 0 && out->due_ns < at) { at = out->due_ns; }
    }
    for (uint32_t i = 0; place && i < table->want_count; i++) {
        if (table->wants[i].due_ns < at) { at = table->wants[i].due_ns; }
    }
    return at;
}

// --- answers

static struct replica_outgoing *outgoing_by(struct replica_table *table, struct node_id from,
                                            const struct replica_snapshot_reply *reply) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        struct replica_outgoing *out = &table->outgoing[i];
        if (out->state != REPLICA_OUTGOING_FREE && out->id == reply->id &&
            node_id_equal(out->node, from) && out->incarnation == reply->from_incarnation &&
            shard_id_equal(out->replica->descriptor.id, reply->shard)) {
            return out;
        }
    }
    return NULL;
}

// Returns about how many chunks a link carries in one round trip.
static uint32_t chunks_a_round_trip(const struct replica_outgoing *out) {
    const struct support *support = out->replica->table->config.support;
    return 1 + (uint32_t)(support_steady_distance_ns(support, out->node) / CHUNK_WAY_NS);
}

// A brief that proves wrong costs a round trip: it is followed by the whole chunks that fill one,
// and each further one in a row by twice as many as the one before.
static void on_wish(struct replica_outgoing *out, uint64_t wish) {
    if (!out->brief) { return; }
    if (wish == REPLICA_SNAPSHOT_CHUNKS) {
        out->brief = false;
        rewind_to(out, out->whole_until);
    } else if (wish == REPLICA_SNAPSHOT_WHOLE && out->acked >= out->whole_until) {
        out->whole_run = out->whole_run == 0 ? chunks_a_round_trip(out) : 2 * out->whole_run;
        if (out->whole_run > WHOLE_RUN_MAX) { out->whole_run = WHOLE_RUN_MAX; }
        out->whole_until = out->acked + out->whole_run;
        rewind_to(out, out->acked);
    }
}

// The question arrived behind all that was sent before it: what the receiver lacks of that is lost.
static void on_lacks(struct replica_outgoing *out, uint64_t first, uint64_t question) {
    if (question != out->question) { return; }
    if (first > out->acked && first <= out->asked) {
        if (!out->window_is_told) {
            out->window = unacked_size(out) / 2 + 1;
            out->widen_at_ns = out->heard_ns + WIDEN_NS;
        }
        rewind_to(out, first - 1);
    }
    out->asked = 0;
}

// An inferred window grows by time, not by round trips: each overshoot costs a silence.
static void on_window(struct replica_outgoing *out, uint64_t window) {
    if (window != 0) {
        out->window = window;
        out->window_is_told = true;
    } else if (!out->window_is_told && out->heard_ns >= out->widen_at_ns) {
        out->window = min_u64(2 * out->window, REPLICA_WINDOW_SIZE);
        out->widen_at_ns = out->heard_ns + WIDEN_NS;
    }
}

static enum status on_take(struct replica_outgoing *out, uint64_t next, uint64_t wish) {
    if (next == 0 || next - 1 > out->made) { return STATUS_CORRUPT; }
    if (out->state == REPLICA_OUTGOING_OFFERED) {
        out->brief = wish == REPLICA_SNAPSHOT_BRIEFS;
        out->state = REPLICA_OUTGOING_STREAMING;
        came_on(out);
        // Not at the offer, which is repeated while the receiver has no place.
        LOG_INFO("replica.snapshot.send", LOG_U64("shard", out->replica->descriptor.id.v),
                 LOG_U64("to", out->node.v), LOG_U64("index", out->header.index));
    }
    if (next - 1 > out->acked) { came_on(out); }
    while (out->acked < next - 1) {
        out->acked++;
        if (out->acked > out->whole_until) { out->whole_run = 0; }
        struct bytes **chunk = &out->chunks[out->acked % REPLICA_CHUNKS_MAX];
        out->flying -= (*chunk)->size;
        out->bytes += (*chunk)->size;
        out->content +=
            max_u64((*chunk)->size, out->compresses ? replica__chunk_size(out->replica->table) : 0);
        metric_add(metric_of(METRIC_snapshot_bytes_total, "out", NULL), (*chunk)->size);
        bytes_unref(*chunk);
        *chunk = NULL;
    }
    if (out->sent < out->acked) { out->sent = out->acked; }
    if (next - 1 == out->acked) { on_wish(out, wish); }
    if (out->last != 0 && out->acked == out->last) { out->state = REPLICA_OUTGOING_FINISHING; }
    return STATUS_OK;
}

enum status replica__on_snapshot_reply(struct replica_table *table, struct node_id from,
                                       struct slice body) {
    struct replica_snapshot_reply reply;
    enum status st = replica__snapshot_reply_decode(body, &reply);
    if (st != STATUS_OK) { return st; }
    struct replica_outgoing *out = outgoing_by(table, from, &reply);
    if (out == NULL) { return STATUS_OK; }  // of a transfer that ended
    replica__mark_dirty(out->replica);      // what follows is sent at the end of the turn
    heard(out);
    switch (reply.answer) {
    case REPLICA_SNAPSHOT_TAKE:
        on_window(out, reply.window);
        return on_take(out, reply.next, reply.index);
    case REPLICA_SNAPSHOT_FLUSHING:
        if (out->last == 0) { return STATUS_CORRUPT; }
        out->moved_ns = out->heard_ns;  // polled at a slackening pace
        return on_take(out, out->last + 1, REPLICA_SNAPSHOT_CHUNKS);
    case REPLICA_SNAPSHOT_LACKS:
        on_lacks(out, reply.next, reply.index);
        break;
    case REPLICA_SNAPSHOT_BUSY:
        MARK("replica.snapshot.busy");
        end(out, 0, true);
        break;
    case REPLICA_SNAPSHOT_DONE:
        if (reply.index < out->header.index) { return STATUS_CORRUPT; }
        metric_add(metric_of(METRIC_snapshots_total, "out", "done"), 1);
        LOG_INFO("replica.snapshot.sent", LOG_U64("shard", out->replica->descriptor.id.v),
                 LOG_U64("to", out->node.v), LOG_U64("index", out->header.index));
        end(out, out->header.index, false);
        break;
    case REPLICA_SNAPSHOT_REFUSED:
        MARK("replica.snapshot.refused");
        end(out, 0, false);
        break;
    case REPLICA_SNAPSHOT_ANSWER_COUNT:
        break;
    }
    return STATUS_OK;
}
