// SPDX-License-Identifier: Apache-2.0
// Serves the links in turn. If the stored progress is in doubt, the receiver reloads it.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "txn/homes/homes_internal.h"

enum { ATTEMPTS_MAX = 30 };
// After a restart, the reported lag starts from the stored progress.
#define STORE_INTERVAL_NS UINT64_C(15000000000)

static void start_over(struct homes_receiver *self) {
    homes__join_clear(&self->join);
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS; home++) {
        homes__link_close(self, &self->links[home]);
    }
    self->phase = HOMES_LOADING;
    self->is_unstored = false;
}

static void end_join(struct homes_receiver *self) {
    homes__join_clear(&self->join);
    self->phase = HOMES_READY;
}

static void adopt_join(struct homes_receiver *self) {
    struct homes_join *join = &self->join;
    // Removals and restores of homes rely on positions that never go back.
    struct crdt_vector lost = crdt_progress_min(&self->progress);
    const struct crdt_vector reached = crdt_progress_min(&join->progress);
    crdt_vector_drop_known(&lost, &reached);
    ASSERT(crdt_vector_homes(&lost) == 0);
    crdt_progress_deinit(&self->progress);
    self->progress = join->progress;
    join->progress = (struct crdt_progress){0};
    if (join->link != NULL) {
        for (uint32_t i = 0; i < join->page_count; i++) {
            homes__link_pop(self, join->link);
        }
        homes__set_bytes(&join->link->cursor, bytes_slice(join->cursor));
        join->link->active_ns = homes__now(self->homes);
    }
    end_join(self);
}

// --- Results ---

static enum status on_loaded(struct homes_receiver *self) {
    struct command_row row;
    enum status st = homes__call_row(&self->call, &row);
    if (st != STATUS_OK) { return st; }
    st = crdt_progress_load(&self->progress, row.meta, shard_home_number(self->keyspace), HLC_MAX);
    self->version = row.version;
    if (st == STATUS_OK) { self->phase = HOMES_READY; }
    return st;
}

static enum status on_compared(struct homes_receiver *self) {
    enum status st = self->call.status;
    if (st == STATUS_OK) { st = homes__join_add_scanned(self, bytes_slice(self->call.response)); }
    if (st == STATUS_OK) {
        homes__join_commit(self);
    } else {
        end_join(self);
    }
    return st;
}

// Retries with fewer pages, and then by a scan, whose joins always fit.
static void shrink(struct homes_receiver *self) {
    struct homes_link *link = self->join.link;
    if (link != NULL) {
        if (link->is_narrow || self->join.page_count <= 1) { link->state = HOMES_LINK_NEEDS_SCAN; }
        link->is_narrow |= self->join.page_count > 1;
    }
    end_join(self);
}

static enum status on_committed(struct homes_receiver *self) {
    const enum status st = self->call.status;
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, bytes_slice(self->call.response));
    if (st == STATUS_OK && command_outcome_decode(&r, &outcome) == STATUS_OK) {
        self->homes->stats.joins++;
        self->homes->stats.keys += self->join.batch.count;
        self->version = outcome.timestamp;
        self->is_unstored = false;
        self->stored_ns = homes__now(self->homes);
        adopt_join(self);
    } else if (st == STATUS_INVALID_ARGUMENT || st == STATUS_RESOURCE_EXHAUSTED) {
        shrink(self);
    } else if (st == STATUS_CONDITION_FAILED || ++self->join.attempts == ATTEMPTS_MAX) {
        MARK("homes.start_over");
        start_over(self);
    }
    return st;
}

static enum status take_result(struct homes_receiver *self) {
    if (self->phase == HOMES_LOADING) { return on_loaded(self); }
    return self->phase == HOMES_COMPARING ? on_compared(self) : on_committed(self);
}

// --- Work ---

static void serve(struct homes_receiver *self, struct homes_link *link) {
    const struct homes_join *join = &self->join;
    homes__join_begin(self, link);
    if (link->pages->page.scan) {
        self->phase = HOMES_COMPARING;
        homes__call_scan(&self->call, HLC_ZERO, homes__join_scan_start(link),
                         link->pages->page.end);
        return;
    }
    homes__join_add_streamed(self);
    if (join->batch.count > 0 || join->progress.count != self->progress.count) {
        homes__join_commit(self);
    } else if (join->page_count > 0) {
        self->is_unstored = true;
        adopt_join(self);
        timer_by(self->homes->timers, &self->timer, TIMER_AT_ONCE);  // it may unblock another link
    } else {
        end_join(self);
    }
}

static void find_work(struct homes_receiver *self, uint64_t now_ns) {
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS && self->phase == HOMES_READY; i++) {
        self->turn = (self->turn + 1) % SHARD_HOME_NUMBERS;
        struct homes_link *link = &self->links[self->turn];
        if (link->pages != NULL && link->state == HOMES_LINK_OPEN) { serve(self, link); }
    }
    if (self->phase == HOMES_READY && self->is_unstored &&
        now_ns >= self->stored_ns +
                      homes__quarter_retention_ns(self->homes, self->keyspace, STORE_INTERVAL_NS)) {
        homes__join_begin(self, NULL);
        homes__join_commit(self);
    }
}

static void start_call(struct homes_receiver *self, uint64_t now_ns) {
    if (now_ns < self->retry_ns) {
        timer_by(self->homes->timers, &self->timer, self->retry_ns);
    } else if (self->phase == HOMES_LOADING) {
        homes__call_read_progress(&self->call, HLC_ZERO);
    } else if (self->phase == HOMES_COMMITTING) {
        homes__call_retry(&self->call);
    } else {
        find_work(self, now_ns);
    }
}

static bool should_run(const struct homes *homes, uint32_t keyspace) {
    return homes->config.leads(homes->config.ctx, keyspace) &&
           homes__are_peers(homes, keyspace, keyspace);
}

static void on_timer(void *ctx) {
    struct homes_receiver *self = ctx;
    const uint64_t now_ns = homes__now(self->homes);
    if (!should_run(self->homes, self->keyspace)) {
        homes__receiver_destroy(self);
        return;
    }
    timer_by(self->homes->timers, &self->timer, now_ns + HOMES_HEARTBEAT_NS);
    if (homes__call_take(&self->call) && take_result(self) != STATUS_OK) {
        self->retry_ns = now_ns + HOMES_PAUSE_NS;
    }
    if (self->call.state == HOMES_CALL_IDLE) { start_call(self, now_ns); }
    if (self->phase != HOMES_LOADING) { homes__links_maintain(self); }
}

// --- Entry points ---

static struct homes_receiver *find(const struct homes *homes, uint32_t keyspace) {
    struct homes_receiver *self;
    HASH_FIND(hh, homes->receivers, &keyspace, sizeof(keyspace), self);
    return self;
}

void homes_ensure_receiver(struct homes *self, uint32_t keyspace) {
    if (find(self, keyspace) != NULL || !should_run(self, keyspace)) { return; }
    struct homes_receiver *receiver = mem_alloc(sizeof(*receiver));
    *receiver = (struct homes_receiver){self, .timer = {.fire = on_timer, .ctx = receiver},
                                        .keyspace = keyspace};
    homes__call_init(&receiver->call, self, &receiver->timer, keyspace);
    HASH_ADD(hh, self->receivers, keyspace, sizeof(keyspace), receiver);
    timer_by(self->timers, &receiver->timer, TIMER_AT_ONCE);
}

void homes__receiver_destroy(struct homes_receiver *self) {
    HASH_DEL(self->homes->receivers, self);
    homes__call_deinit(&self->call);
    timer_stop(self->homes->timers, &self->timer);
    start_over(self);
    crdt_progress_deinit(&self->progress);
    mem_free(self);
}

void homes__on_reply(struct homes *homes, const struct homes_message *message,
                     struct bytes *owner) {
    struct homes_receiver *self = find(homes, message->target);
    if (self == NULL) { return; }
    homes__link_on_reply(self, message, owner);
    timer_by(homes->timers, &self->timer, TIMER_AT_ONCE);
}

bool homes_status(const struct homes *self, uint32_t keyspace, struct homes_status *out) {
    const struct homes_receiver *receiver = find(self, keyspace);
    if (receiver == NULL || receiver->phase == HOMES_LOADING) { return false; }
    const struct crdt_vector reached = crdt_progress_min(&receiver->progress);
    *out = (struct homes_status){0};
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS && out->source_count < SHARD_HOMES_MAX;
         home++) {
        const struct homes_link *link = &receiver->links[home];
        if (link->source == 0) { continue; }
        out->catching_up |= link->scans;
        // Spans that differ only for a removed home stay that way.
        for (uint32_t i = 0; i < receiver->progress.count; i++) {
            out->catching_up |=
                hlc_before(reached.of[home], receiver->progress.spans[i].vector.of[home]);
        }
        out->sources[out->source_count++] = (struct homes_source_status){
            link->source, reached.of[home], link->received > 0, link->scans};
    }
    return true;
}
