// SPDX-License-Identifier: Apache-2.0
// Reads over several shards, at one snapshot r (docs/internals/protocols/snapshot-reads.md).
//
//   strong   ROWS at r = this gateway's clock; a shard that cannot exclude that something above r
//            was acknowledged before names it, and all is read again at the largest such timestamp,
//            with each shard's clock of first contact
//   strict   the same, then VALIDATE: every key read again as it is now; something changed: anew
//   at       ROWS at the timestamp given
//   session  ROWS at the token
//   bounded, any   CLOSED: each shard at what it has; then those that are ahead again, at the
//            smallest
//
// A range is too long to be read again, and under load always holds something uncertain. So a
// strong read of one takes two rounds first, SETTLE and CLOCKS, and then ROWS at the largest clock.
//
// Rounds begin in gateway_turn, for answers may come where the router must not be called.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_read_partial.h"

#include <stddef.h>
#include <string.h>

enum {
    REQUEST_SIZE_MAX = COMMAND_READ_KEYS_MAX * (SHARD_KEY_SIZE_MAX + 4) + 64,
    PAGES_AT_ONCE = 4,
};

// --- Pool ---

static void empty_parts(struct gateway_read *read) {
    for (uint32_t i = 0; i < read->part_count; i++) {
        gateway__buf_trim(&read->parts[i].request);
        gateway__buf_trim(&read->parts[i].rows);
    }
    fair_pool_release(read->gateway->row_pool, read->owner, read->charged);
    read->charged = 0;
}

static struct gateway_read *take_read(struct gateway *self, uint64_t owner) {
    if (!fair_pool_take(&self->read_pool, owner, 1)) { return NULL; }
    struct gateway_read *read = self->reads_free;
    if (read != NULL) {
        self->reads_free = read->next;
    } else {
        read = mem_alloc(sizeof(*read));
        read->gateway = self;
        read->place = self->read_count;
        self->reads[self->read_count++] = read;
    }
    read->owner = owner;
    read->round = GATEWAY_READ_SPLIT;
    read->part_count = 0;
    read->calling = 0;
    read->rounds = 0;
    read->waits = 0;
    read->failure_count = 0;
    read->made_strong = false;
    read->skips_expired = false;
    read->due_ns = UINT64_MAX;
    read->starting = false;
    return read;
}

static void cancel_parts(struct gateway_read *read) {
    for (uint32_t i = 0; i < read->part_count; i++) {
        struct gateway_read_part *part = &read->parts[i];
        if (part->calling) { router_cancel(read->gateway->config.router, &part->call); }
        ASSERT(!part->calling);
    }
}

// The object is free before the client hears of it: its end may be the beginning of the next.
static void end(struct gateway_read *read, const struct router_result *result) {
    struct gateway *self = read->gateway;
    struct router_call *call = read->call;
    ASSERT(call != NULL);
    for (uint32_t i = 0; i < read->part_count; i++) {
        if (read->parts[i].calling) { story_join(call->story, &read->parts[i].story); }
    }
    read->call = NULL;
    read->generation++;
    cancel_parts(read);
    heap_remove(&self->read_timers, &read->timer);
    timer_stop(&self->yielded_reads, &read->next_turn);
    empty_parts(read);
    fair_pool_release(&self->read_pool, read->owner, 1);
    read->next = self->reads_free;
    self->reads_free = read;
    call->id = 0;
    call->done(call, result);
}

static void end_text(struct gateway_read *read, enum status st, const char *text) {
    const struct router_result result = {.status = st, .detail = slice_from_string(text)};
    end(read, &result);
}

void gateway__read_close(struct gateway_read *read) {
    if (read->call != NULL) { end_text(read, STATUS_CANCELLED, "the node is stopping"); }
}

void gateway__read_free(struct gateway_read *read) {
    ASSERT(read->call == NULL);
    for (uint32_t i = 0; i < read->part_capacity; i++) {
        buf_deinit(&read->parts[i].request);
        buf_deinit(&read->parts[i].rows);
    }
    mem_free(read->parts);
    mem_free(read->keys);
    mem_free(read->failures);
    mem_free(read);
}

void gateway__read_check(const struct gateway_read *read) {
    uint32_t calling = 0;
    ASSERT((read->call != NULL) == heap_has(&read->timer));
    for (uint32_t i = 0; i < read->part_count; i++) {
        calling += read->parts[i].calling ? 1 : 0;
    }
    ASSERT_IF(read->call == NULL, calling == 0);
    ASSERT_IF(read->call != NULL, calling == read->calling);
    ASSERT_IF(read->call != NULL,
              (read->due_ns == UINT64_MAX) == (calling > 0 || heap_has(&read->next_turn.node)));
}

struct gateway_read *gateway__read_of_call(const struct gateway *self,
                                           const struct router_call *call) {
    if ((call->id & GATEWAY_ID_READ) == 0) { return NULL; }
    const uint64_t place = call->id & ~GATEWAY_ID_READ;
    if (place >= self->read_count || self->reads[place]->call != call) { return NULL; }
    return self->reads[place];
}

static void set_timer(struct gateway_read *read) {
    const uint64_t deadline = read->call->deadline_ns;
    heap_put(&read->gateway->read_timers, &read->timer,
             read->due_ns < deadline ? read->due_ns : deadline);
}

static void begin_round(struct gateway_read *read, enum gateway_read_round round) {
    read->round = round;
    read->due_ns = gateway__now(read->gateway);
    set_timer(read);
}

// --- Parts ---

struct gateway_read_part *gateway__read_add_part(struct gateway_read *read,
                                                 const struct shard_descriptor *shard) {
    if (read->part_count == read->part_capacity) {
        const uint32_t capacity = read->part_capacity == 0 ? 4 : 2 * read->part_capacity;
        struct gateway_read_part *parts = mem_alloc_array(capacity, sizeof(parts[0]));
        if (read->part_capacity > 0) {
            memcpy(parts, read->parts, read->part_capacity * sizeof(parts[0]));
        }
        for (uint32_t i = read->part_capacity; i < capacity; i++) {
            buf_init(&parts[i].request, REQUEST_SIZE_MAX);
            buf_init(&parts[i].rows, COMMAND_PAYLOAD_SIZE_MAX);
        }
        mem_free(read->parts);
        read->parts = parts;
        read->part_capacity = capacity;
    }
    struct gateway_read_part *part = &read->parts[read->part_count++];
    const struct buf request = part->request;
    const struct buf rows = part->rows;
    *part = (struct gateway_read_part){.read = read,
                                       .shard = shard->id,
                                       .epoch = shard->epoch,
                                       .contact = read->snapshot.contact,
                                       .request = request,
                                       .rows = rows};
    if (read->failure_count > 0) { gateway__part_recall_failure(part); }
    return part;
}

static void forget_rows(struct gateway_read *read) {
    for (uint32_t i = 0; i < read->part_count; i++) {
        read->parts[i].has_rows = read->parts[i].failure != 0;
    }
}

// --- The end, with rows ---

// Returns NULL if all have failed.
static const struct gateway_read_part *first_present(const struct gateway_read *read) {
    for (uint32_t i = 0; i < read->part_count; i++) {
        if (read->parts[i].failure == 0) { return &read->parts[i]; }
    }
    return NULL;
}

static struct command_certificate joint_certificate(const struct gateway_read *read) {
    const struct gateway_read_part *first = first_present(read);
    if (first == NULL) { return (struct command_certificate){0}; }
    struct command_certificate certificate = first->certificate;
    certificate.timestamp = read->r;
    for (uint32_t i = 0; i < read->part_count; i++) {
        if (read->parts[i].failure != 0) { continue; }
        certificate.closed = hlc_smaller(certificate.closed, read->parts[i].certificate.closed);
    }
    return certificate;
}

static struct command_bounds joint_bounds(const struct gateway_read *read) {
    struct command_bounds bounds = {.unchanged_until = HLC_MAX};
    for (uint32_t i = 0; i < read->part_count; i++) {
        const struct command_bounds *part = &read->parts[i].bounds;
        bounds.watermark = hlc_larger(bounds.watermark, part->watermark);
        bounds.unchanged_until = hlc_smaller(bounds.unchanged_until, part->unchanged_until);
    }
    return bounds;
}

// An idle shard or an old token may lead a follower read to a snapshot from long before a key has
// expired. The read then begins again, once, with a floor that is recent. Returns whether it does.
static bool skips_expired(struct gateway_read *read) {
    if (command_consistency_is_strong(read->snapshot.consistency) || read->snapshot.at.v != 0 ||
        read->skips_expired) {
        return false;
    }
    const uint64_t wall_us = env_wall_us(read->gateway->config.env);
    const uint64_t grace_us = participant_expiry_grace_us(&read->snapshot);
    const struct hlc_ts oldest = hlc_from_wall(wall_us > grace_us ? wall_us - grace_us : 0);
    if (!hlc_before(read->r, oldest)) { return false; }
    for (uint32_t i = 0; i < read->part_count && !read->skips_expired; i++) {
        const struct gateway_read_part *part = &read->parts[i];
        read->skips_expired = part->failure == 0 && read->shape->may_expire_by(part, oldest);
    }
    if (!read->skips_expired) { return false; }
    read->floor = hlc_larger(read->floor, oldest);
    forget_rows(read);
    begin_round(read, GATEWAY_READ_CLOSED);
    return true;
}

static void finish(struct gateway_read *read) {
    if (read->call->kind != COMMAND_COUNT_ROWS && skips_expired(read)) { return; }
    struct codec_writer w;
    gateway__buf_trim(&read->gateway->told);
    codec_writer_init(&w, &read->gateway->told);
    for (uint32_t i = 0; read->failure_count > 0 && i < read->part_count; i++) {
        if (read->parts[i].failure != 0) { read->shape->put_gap(&read->parts[i], &w); }
    }
    const size_t gaps_size = read->gateway->told.size;
    read->has_gaps = gaps_size > 0;
    const enum status st = read->shape->join(read, &w);
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        end_text(read, st, "the values read exceed 16 MiB in total; read fewer keys");
        return;
    }
    if (st != STATUS_OK) {
        end_text(read, STATUS_UNAVAILABLE, "cannot decode a shard's rows");
        return;
    }
    const struct slice told = buf_slice(&read->gateway->told);
    const struct router_result result = {
        .status = STATUS_OK,
        .certificate = joint_certificate(read),
        .bounds = joint_bounds(read),
        .payload = slice_make(told.data + gaps_size, told.size - gaps_size),
        .gaps = slice_make(told.data, gaps_size)};
    end(read, &result);
}

// --- Rounds ---

static bool is_strong(const struct gateway_read *read) {
    return command_consistency_is_strong(read->snapshot.consistency);
}

// Whoever chose the snapshot raises it.
static bool is_given(const struct gateway_read *read) {
    return is_strong(read) && read->snapshot.at.v != 0;
}

static bool another_round(struct gateway_read *read) {
    read->gateway->stats.read_rounds++;
    if (++read->rounds < GATEWAY_READ_ROUNDS_MAX) { return true; }
    MARK("gateway.read_rounds");
    end_text(read, STATUS_ABORTED_RETRY,
             "the data is changing too quickly to read at a single snapshot");
    return false;
}

static void forget_contacts(struct gateway_read *read) {
    forget_rows(read);
    for (uint32_t i = 0; i < read->part_count; i++) {
        read->parts[i].contact = HLC_ZERO;
    }
}

static void raise_snapshot(struct gateway_read *read) {
    if (is_given(read)) {
        const struct router_result result = {.status = STATUS_ABORTED_RETRY,
                                             .certificate = read->parts[0].certificate,
                                             .uncertain = read->raise};
        end(read, &result);
        return;
    }
    if (!another_round(read)) { return; }
    MARK("gateway.read_raised");
    ASSERT(hlc_before(read->r, read->raise));
    read->r = read->raise;
    forget_rows(read);
    begin_round(read, GATEWAY_READ_ROWS);
}

// Something is newer than what was read: anew, as if nothing had been asked.
static void read_anew(struct gateway_read *read) {
    if (!another_round(read)) { return; }
    MARK("gateway.read_invalid");
    read->r = gateway__clock(read->gateway);
    forget_contacts(read);
    begin_round(read, GATEWAY_READ_ROWS);
}

// Goes on at r, which is final. Below the floor, a PIN must check that all shards still have r.
static void pinned(struct gateway_read *read) {
    if (read->call->kind == COMMAND_PIN && !hlc_before(read->r, read->floor)) {
        finish(read);
        return;
    }
    if (skips_expired(read)) { return; }
    forget_rows(read);
    begin_round(read, GATEWAY_READ_ROWS);
}

// What was acknowledged before the read began is resolved at each leader, whose clock is above it.
static void choose_clock(struct gateway_read *read) {
    for (uint32_t i = 0; i < read->part_count; i++) {
        read->r = hlc_larger(read->r, read->parts[i].contact);
    }
    pinned(read);
}

// The smallest snapshot at which somebody answered; who answered at a later one is asked again.
static void choose_closed(struct gateway_read *read) {
    struct hlc_ts r = HLC_MAX;
    for (uint32_t i = 0; i < read->part_count; i++) {
        if (read->parts[i].failure != 0) { continue; }
        r = hlc_smaller(r, read->parts[i].certificate.timestamp);
    }
    read->r = r;
    if (read->shape->pins) {
        pinned(read);
        return;
    }
    bool all = true;
    for (uint32_t i = 0; i < read->part_count; i++) {
        struct gateway_read_part *part = &read->parts[i];
        part->has_rows = part->failure != 0 || hlc_equal(part->certificate.timestamp, r);
        all = all && part->has_rows;
    }
    if (all) {
        finish(read);
    } else if (another_round(read)) {
        begin_round(read, GATEWAY_READ_ROWS);
    }
}

static void resume(void *ctx) {
    struct gateway_read *read = ctx;
    read->due_ns = 0;
    set_timer(read);
}

// After pages that ran on the loop, the next ones wait until it has served others.
static void end_round(struct gateway_read *read, bool ran_on_loop) {
    if (read->stale) {
        MARK("gateway.read_recut");
        begin_round(read, GATEWAY_READ_SPLIT);
        return;
    }
    for (uint32_t i = 0; i < read->part_count; i++) {
        if (read->parts[i].has_rows) { continue; }
        if (ran_on_loop) {
            read->next_turn = (struct timer){.fire = resume, .ctx = read};
            timer_by(&read->gateway->yielded_reads, &read->next_turn,
                     gateway__now(read->gateway) + 1);
        } else {
            begin_round(read, read->round);
        }
        return;
    }
    if (read->failure_count > 0 && first_present(read) == NULL) {
        finish(read);
        return;
    }
    switch (read->round) {
    case GATEWAY_READ_SETTLE:
        forget_contacts(read);
        begin_round(read, GATEWAY_READ_CLOCKS);
        return;
    case GATEWAY_READ_CLOCKS:
        choose_clock(read);
        return;
    case GATEWAY_READ_ROWS:
        if (read->raise.v != 0 && !read->shape->pins) {
            raise_snapshot(read);
        } else if (read->snapshot.consistency == COMMAND_STRICT && !read->shape->pins) {
            forget_rows(read);
            begin_round(read, GATEWAY_READ_VALIDATE);
        } else {
            finish(read);
        }
        return;
    case GATEWAY_READ_VALIDATE:
        if (read->changed) {
            read_anew(read);
        } else {
            finish(read);
        }
        return;
    case GATEWAY_READ_CLOSED:
        choose_closed(read);
        return;
    case GATEWAY_READ_SPLIT:
        break;
    }
    ASSERT(false);
}

// --- Answers of shards ---

// OK, or why the rows cannot be kept.
static enum status take_rows(struct gateway_read_part *part, const struct router_result *result) {
    struct gateway_read *read = part->read;
    part->has_rows = true;
    if (read->round != GATEWAY_READ_VALIDATE) {
        if (part->contact.v == 0) { part->contact = result->contact; }
        read->raise = hlc_larger(read->raise, result->uncertain);
        part->certificate = result->certificate;
        part->bounds = result->bounds;
    }
    return read->shape->take(part, result->payload);
}

static void part_done(struct router_call *call, const struct router_result *result) {
    struct gateway_read_part *part =
        (struct gateway_read_part *)(void *)((char *)call -
                                             offsetof(struct gateway_read_part, call));
    struct gateway_read *read = part->read;
    ASSERT(part->calling && read->calling > 0);
    part->calling = false;
    read->calling--;
    if (read->call == NULL) { return; }  // cancelled
    story_join(read->call->story, &part->story);
    // An old token or an idle shard may point below a floor, or into a restore.
    const bool missed =
        result->status == STATUS_SNAPSHOT_TOO_OLD && read->snapshot.at.v == 0 && !is_strong(read);
    const bool stale = missed || result->status == STATUS_STALE_SHARD_MAP;
    read->made_strong = read->made_strong || missed;
    read->stale = read->stale || stale;
    const bool failed = !stale && result->status != STATUS_OK && result->uncertain.v == 0;
    if (failed && (read->call->partial_ms == 0 || !gateway_partial_tolerates(result))) {
        end(read, result);
        return;
    }
    if (failed) { gateway__part_fail(part, result); }
    const enum status st = stale || failed ? STATUS_OK : take_rows(part, result);
    if (st != STATUS_OK) {
        end_text(read, st,
                 st == STATUS_CORRUPT ? "cannot decode a shard's rows"
                                      : "too little memory for the rows; read fewer keys at once");
        return;
    }
    if (read->calling == 0 && !read->starting) { end_round(read, false); }
}

// --- Asking ---

static struct hlc_ts bounded_floor(const struct gateway_read *read) {
    const uint64_t wall_us = env_wall_us(read->gateway->config.env);
    const uint64_t staleness_us = read->snapshot.staleness_us;
    return hlc_from_wall(wall_us > staleness_us ? wall_us - staleness_us : 0);
}

bool gateway_is_partitioned(const struct gateway *self, struct shard_id shard) {
    return self->config.is_partitioned != NULL &&
           self->config.is_partitioned(self->config.ctx, shard);
}

static struct command_snapshot part_snapshot(const struct gateway_read *read,
                                             const struct gateway_read_part *part) {
    struct command_snapshot out = read->snapshot;
    if (read->round == GATEWAY_READ_CLOSED) {
        // A leader may answer with the present at an old timestamp; the other shards would then be
        // read at that one, where it is the past (decisions/0018).
        if (out.consistency == COMMAND_BOUNDED) {
            out.at_least = hlc_larger(out.at_least, bounded_floor(read));
        }
        if (read->floor.v != 0 && !gateway_is_partitioned(read->gateway, part->shard)) {
            out.at_least = hlc_larger(out.at_least, read->floor);
        }
        return out;
    }
    out = (struct command_snapshot){
        .consistency = COMMAND_AT, .at = read->r, .ignores_fence = read->snapshot.ignores_fence};
    if (is_strong(read) && !(read->shape->pins && read->round == GATEWAY_READ_ROWS)) {
        out.consistency = read->snapshot.consistency == COMMAND_STRONG_READ_INDEX
                              ? COMMAND_STRONG_READ_INDEX
                              : COMMAND_STRONG;
        out.contact = part->contact;
    }
    if (read->round == GATEWAY_READ_VALIDATE) {
        out.at = HLC_ZERO;
        out.contact = HLC_ZERO;
    }
    return out;
}

static uint64_t partial_deadline_ns(const struct gateway_read *read) {
    return gateway_partial_deadline_ns(gateway__now(read->gateway), read->call->deadline_ns,
                                       read->call->partial_ms);
}

// A partial PIN probes all shards at once, to wait for the unreachable ones only once.
static bool reads_pages(const struct gateway_read *read) {
    return read->shape->pins && read->round == GATEWAY_READ_ROWS && read->call->partial_ms == 0;
}

static void ask_part(struct gateway_read_part *part) {
    struct gateway_read *read = part->read;
    const struct command_snapshot snapshot = part_snapshot(read, part);
    struct codec_writer w = codec_rewrite(&part->request);
    part->call = (struct router_call){.deadline_ns = read->call->deadline_ns, .done = part_done};
    part->call.privileged = read->call->privileged;
    part->call.is_background = read->call->is_background;
    if (!read->shape->pins) { part->call.order = read->call->order; }
    part->call.story = story_fork(read->call->story, &part->story);
    if (read->call->partial_ms != 0) {
        part->call.deadline_ns = partial_deadline_ns(read);
        part->lock_us = part->story.waits.us[COMMAND_WAIT_LOCK];
    }
    // Pages at a final snapshot go on at their key, in whichever shard.
    if (!reads_pages(read)) { part->call.epoch = part->epoch; }
    read->shape->encode(part, &snapshot, &w);
    if (w.status != STATUS_OK) {
        end_text(read, STATUS_RESOURCE_EXHAUSTED, "out of memory for the read");
        return;
    }
    part->call.payload = buf_slice(&part->request);
    part->calling = true;
    read->calling++;
    router_start(read->gateway->config.router, &part->call);
}

// Asks the shards that have no rows for this round: all of a read of keys, some of a range. The
// call may end on the way.
static void ask_all(struct gateway_read *read) {
    uint32_t left = reads_pages(read) ? PAGES_AT_ONCE : COMMAND_READ_KEYS_MAX;
    const uint64_t generation = read->generation;
    if (reads_pages(read) && gateway__read_divide(read, PAGES_AT_ONCE) != STATUS_OK) {
        end_text(read, STATUS_RESOURCE_EXHAUSTED, "out of memory for the read");
        return;
    }
    read->raise = HLC_ZERO;
    read->changed = false;
    read->due_ns = UINT64_MAX;
    set_timer(read);
    read->starting = true;
    for (uint32_t i = 0; i < read->part_count; i++) {
        struct gateway_read_part *part = &read->parts[i];
        if (part->has_rows || left == 0) { continue; }
        left--;
        ask_part(part);
        // It may have ended, and the object may serve another call by now.
        if (read->generation != generation) { return; }
    }
    read->starting = false;
    if (read->calling == 0) { end_round(read, true); }
}

// --- The beginning ---

// A count has no key in its call.
static struct slice some_key(const struct gateway_read *read) {
    struct command_scan scan;
    const bool is_range =
        read->shape->pins && command_scan_decode(read->call->payload, &scan) == STATUS_OK;
    return is_range ? scan.start : read->call->key;
}

// One idle shard, or an old token, would choose a snapshot that a busy shard has dropped or soon
// will. A partitioned replica is exempt: it can neither close the floor nor drop history.
static void keep_within_retention(struct gateway_read *read) {
    const struct gateway_config *config = &read->gateway->config;
    const uint64_t half_us =
        config->retention_us != NULL ? config->retention_us(config->ctx, some_key(read)) / 2 : 0;
    const uint64_t wall_us = env_wall_us(config->env);
    // A shard without writes and without a leader answers at timestamp 1, where all are empty.
    if (read->snapshot.consistency == COMMAND_ANY) {
        read->snapshot.at_least = hlc_larger(read->snapshot.at_least, (struct hlc_ts){2});
    }
    if (half_us == 0 || half_us > wall_us) { return; }
    read->floor = hlc_from_wall(wall_us - half_us);
}

// A session's token may be older than the keyspace allows, or below a floor that some shard cannot
// close. The replicas then choose the snapshot.
static bool reads_at_token(const struct gateway_read *read) {
    const struct gateway_config *config = &read->gateway->config;
    if (read->snapshot.at_least.v == 0) { return false; }
    // A count cannot begin again, so it must learn of expiry times first.
    if (read->call->kind == COMMAND_COUNT_ROWS) { return false; }
    const bool is_old = hlc_before(read->snapshot.at_least, read->floor);
    for (uint32_t i = 0; is_old && i < read->part_count; i++) {
        if (gateway_is_partitioned(read->gateway, read->parts[i].shard)) { return false; }
    }
    return config->read_age == NULL || config->read_age(config->ctx, some_key(read)).max_us == 0;
}

// In a strict keyspace, the floor in `at_least` covers all that was acknowledged.
static bool counts_above_floor(const struct gateway_read *read) {
    return read->call->kind == COMMAND_COUNT_ROWS && read->call->strict != NULL;
}

static void begin(struct gateway_read *read) {
    struct gateway *self = read->gateway;
    self->stats.reads_many++;
    read->r = gateway__clock(self);
    read->floor = HLC_ZERO;
    // A gateway whose time may lag cannot tell how old a snapshot is.
    if (read->snapshot.consistency == COMMAND_BOUNDED && read->snapshot.at.v == 0 &&
        self->config.hlc->lag_us > 0) {
        read->snapshot.consistency = COMMAND_STRONG;
    }
    if (read->made_strong) { read->snapshot.consistency = COMMAND_STRONG; }
    switch (read->snapshot.consistency) {
    case COMMAND_STRONG:
    case COMMAND_STRONG_READ_INDEX:
    case COMMAND_STRICT:
        read->r = hlc_larger(read->r, read->snapshot.at_least);
        if (read->snapshot.at.v != 0) { read->r = read->snapshot.at; }
        read->round = GATEWAY_READ_ROWS;
        if (read->shape->pins && !is_given(read) && !counts_above_floor(read)) {
            read->round = MUTANT(PIN_UNSETTLED) ? GATEWAY_READ_CLOCKS : GATEWAY_READ_SETTLE;
        }
        break;
    case COMMAND_AT:
        read->r = read->snapshot.at;
        read->round = GATEWAY_READ_ROWS;
        break;
    case COMMAND_SESSION:
        keep_within_retention(read);
        read->round = reads_at_token(read) ? GATEWAY_READ_ROWS : GATEWAY_READ_CLOSED;
        read->r = hlc_larger(read->snapshot.at_least, read->floor);
        break;
    case COMMAND_BOUNDED:
    case COMMAND_ANY:
    case COMMAND_CONSISTENCY_COUNT:
        read->round = GATEWAY_READ_CLOSED;
        keep_within_retention(read);
        break;
    }
    ask_all(read);
}

static void split_and_begin(struct gateway_read *read) {
    struct gateway *self = read->gateway;
    empty_parts(read);
    read->part_count = 0;
    read->stale = false;
    const enum status st = read->shape->split(read);
    if (st == STATUS_UNAVAILABLE) {
        story_turn(read->call->story, gateway__now(self), COMMAND_WAIT_LEADER);
        read->due_ns = gateway__now(self) + gateway__backoff_ns(self, read->waits++);
        set_timer(read);
    } else if (st != STATUS_OK) {
        end_text(read, STATUS_INVALID_ARGUMENT, "cannot decode the read");
    } else {
        begin(read);
    }
}

void gateway__read_start(struct gateway *self, struct router_call *call) {
    struct gateway_read *read = take_read(self, router_call_owner(call));
    if (read == NULL) {
        self->stats.overloaded++;
        gateway__end_call(call, STATUS_OVERLOADED, "too many cross-shard reads in flight");
        return;
    }
    read->call = call;
    const bool ranged = command_traits(call->kind).reach == COMMAND_RANGE_SHARDS;
    read->shape = ranged ? &gateway__read_range : &gateway__read_keys;
    call->id = GATEWAY_ID_READ | read->place;
    if (call->partial_ms != 0) { read->map_until_ns = partial_deadline_ns(read); }
    set_timer(read);
    split_and_begin(read);
}

void gateway__read_cancel(struct gateway_read *read, enum status st) {
    end_text(read, st, "");
}

void gateway__read_on_timer(struct gateway_read *read) {
    const uint64_t now = gateway__now(read->gateway);
    ASSERT(read->call != NULL);
    if (now >= read->call->deadline_ns) {
        end_text(read, STATUS_DEADLINE_EXCEEDED,
                 read->round == GATEWAY_READ_SPLIT ? "no known shard holds one of the keys"
                                                   : "not all shards have responded");
    } else if (read->round == GATEWAY_READ_SPLIT) {
        split_and_begin(read);
    } else {
        ASSERT(now >= read->due_ns);
        ask_all(read);
    }
}
