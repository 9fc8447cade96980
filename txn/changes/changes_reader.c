// SPDX-License-Identifier: Apache-2.0
// Pages: the places come from the notes or from a walk, the values from the versions. A node runs
// one walk at a time.
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/changes/changes_internal.h"
#include "txn/command/command_merge.h"

enum { WALK_PAUSE_NS = 1000000, CROWDED_SIZE = 16 << 10, SHARES = 8, SHARES_WHEN_FULL = 1024 };

void changes__send(struct changes *self, struct node_id to, const struct command_changes *page) {
    struct codec_writer w = codec_rewrite(&self->message);
    command_changes_encode(&w, page);
    if (w.status == STATUS_OK) {
        env_send(self->config.env, to, PEER_CHANGES, buf_slice(&self->message));
    }
}

// --- Walks ---

static void leave_line(struct changes_reader *reader) {
    if (reader->prev != NULL) { DL_DELETE(reader->shard->changes->walkers, reader); }
    reader->prev = NULL;
}

void changes__drop_walk(struct changes_reader *reader) {
    leave_line(reader);
    if (reader->walk == NULL) { return; }
    if (reader->walk->ended) { reader->shard->changes->found_size -= reader->walk->found.size; }
    changes_walk_destroy(reader->walk);
    reader->walk = NULL;
}

void changes__walk(void *ctx) {
    struct changes *self = ctx;
    const struct changes_config *config = &self->config;
    struct changes_reader *reader = self->walkers;
    if (reader == NULL) { return; }
    if (reader->walk == NULL) {
        const size_t all = config->limits.size_max;
        const size_t left = self->found_size < all ? all - self->found_size : 0;
        reader->walk = changes_walk_create(&reader->request, reader->shard->closed,
                                           left / SHARES + all / SHARES_WHEN_FULL);
    }
    if (changes_walk_step(reader->walk, config->engine, config->limits.slice) != STATUS_OK) {
        reader->broken = true;
        changes__drop_walk(reader);
    } else if (reader->walk->ended) {
        self->found_size += reader->walk->found.size;
        leave_line(reader);
    }
    if (reader->prev == NULL) { timer_by(config->timers, &reader->shard->timer, TIMER_AT_ONCE); }
    timer_by(config->timers, &self->walk_timer, env_now(config->env) + WALK_PAUSE_NS);
}

// Returns the places behind the reader's, all up to *out_to; NULL while there are none.
static const struct changes_list *places_for(struct changes_reader *reader,
                                             struct command_place *out_to) {
    const struct changes_shard *shard = reader->shard;
    const struct changes_walk *walk = reader->walk;
    const struct command_place after = reader->request.after;
    const bool noted =
        command_place_compare((struct command_place){.ts = shard->floor}, after) <= 0;
    if (!noted && walk != NULL && command_place_compare(*walk->from, after) <= 0 &&
        command_place_compare(after, walk->to) < 0) {
        *out_to = walk->to;
        return walk->ended ? &walk->found : NULL;
    }
    if (noted || walk != NULL) { changes__drop_walk(reader); }
    *out_to = (struct command_place){.ts = shard->closed};
    if (command_place_compare(after, *out_to) >= 0) { return NULL; }
    if (noted) { return &shard->notes; }
    // A walk that ended below the first note would need a second one.
    if (reader->prev == NULL && !hlc_before(shard->closed, shard->first_floor)) {
        struct changes *self = shard->changes;
        DL_APPEND(self->walkers, reader);
        timer_by(self->config.timers, &self->walk_timer, env_now(self->config.env) + WALK_PAUSE_NS);
    }
    return NULL;
}

// --- Pages ---

static struct node_id gateway_of(const struct changes_reader *reader) {
    return (struct node_id){(uint32_t)reader->name[0]};
}

static struct hlc_ts gc_of(const struct changes_reader *reader) {
    return apply_gc(reader->shard->changes->config.apply, reader->shard->id);
}

// The pin of `backup follow` proves the upgrade, even if this node has not heard of it yet.
static bool sends_types(const struct changes_shard *shard) {
    const struct changes_config *config = &shard->changes->config;
    return env_has_version(config->env, CLUSTER_VERSION_CHANGE_TYPES) ||
           apply_followed_from(config->apply, shard->id).v != 0;
}

static enum status read_row(const struct changes_reader *reader, struct slice key, struct hlc_ts ts,
                            struct command_row *out) {
    struct mvcc_version version = {0};
    const enum status st =
        mvcc_read(apply_reader(reader->shard->changes->config.apply), key, ts, &version);
    mvcc_forget_delete(&version, gc_of(reader));
    MARK("changes.read");
    *out = (struct command_row){.found = st == STATUS_OK,
                                .value = version.value,
                                .version = version.ts,
                                .expires = version.expires};
    if (out->found && version.kind >= MVCC_TYPED && sends_types(reader->shard)) {
        out->type = (uint8_t)(version.kind - MVCC_TYPED + COMMAND_MERGE_COUNTER);
    }
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

// Below a floor, only the rows that exist at the floor are changes. Compactions drop the rest.
static enum status add_change(const struct changes_reader *reader, struct command_place place,
                              struct codec_writer *w) {
    struct command_row row;
    enum status st = read_row(reader, place.key, hlc_larger(place.ts, reader->floor), &row);
    // A merge that found no room has a note and no version.
    if (st != STATUS_OK || !hlc_equal(row.version, place.ts)) { return st; }
    codec_put_slice(w, place.key);
    command_read_row_encode(w, &row);
    row = (struct command_row){0};
    if (reader->request.old_values && hlc_before(reader->floor, place.ts)) {
        st = read_row(reader, place.key, (struct hlc_ts){place.ts.v - 1}, &row);
    }
    command_read_row_encode(w, &row);
    return st == STATUS_OK ? w->status : st;
}

static enum status fill(struct changes_reader *reader, struct command_changes *page) {
    struct changes *self = reader->shard->changes;
    const struct command_watch *request = &reader->request;
    struct command_place to;
    const struct changes_list *list = places_for(reader, &to);
    if (list == NULL) { return STATUS_OK; }
    // A gateway behind a slow link asks again before its page has come.
    const bool crowded =
        request->page_size > CROWDED_SIZE && env_crowded(self->config.env, gateway_of(reader));
    const uint32_t page_size = crowded ? CROWDED_SIZE : request->page_size;
    uint32_t room = self->config.limits.slice;
    struct codec_writer w = codec_rewrite(&self->rows);
    for (uint32_t i = changes_list_behind(list, request->after); i < list->sorted; i++) {
        const struct command_place place = *list->items[i];
        if (slice_compare(place.key, request->start) < 0 ||
            slice_compare(place.key, request->end) >= 0) {
            continue;
        }
        if (command_place_compare(place, page->next) == 0) { continue; }  // merges at one timestamp
        if (room-- == 0 || self->rows.size > page_size) { return STATUS_OK; }
        const enum status st = add_change(reader, place, &w);
        if (st != STATUS_OK) { return st; }
        page->next = place;
        page->rows = buf_slice(&self->rows);
    }
    page->next = to;
    return STATUS_OK;
}

// LIMIT: a watch that loses its reader below the floor, as at a split, ends as too old.
static bool is_too_old(struct changes_reader *reader) {
    const struct command_place after = reader->request.after;
    const struct command_fence *fence =
        apply_fence(reader->shard->changes->config.apply, reader->shard->id);
    if (fence->created.v != 0 && hlc_equal(fence->created, gc_of(reader)) &&
        !MUTANT(WATCH_STOPS_AT_FLOOR)) {
        if (after.ts.v == 1) { reader->floor = fence->created; }
        if (hlc_equal(reader->floor, fence->created)) { return false; }
    }
    return command_place_compare(after, (struct command_place){.ts = gc_of(reader)}) < 0 ||
           (after.key.size == 0 && command_fence_predates_creation(fence, after.ts));
}

void changes__serve(struct changes_reader *reader, enum command_changes_state state, bool due) {
    struct command_watch *request = &reader->request;
    struct command_changes page = {request->feed, request->number, state, .next = request->after};
    if (is_too_old(reader) && !MUTANT(STREAM_UNCHECKED)) {
        MARK("changes.too_old");
        changes__drop_walk(reader);
        page.state = COMMAND_CHANGES_TOO_OLD;
    } else if (reader->broken || fill(reader, &page) != STATUS_OK) {
        page = (struct command_changes){request->feed, request->number,
                                        .state = COMMAND_CHANGES_REFUSED};
        reader->broken = false;
    } else if (!due && page.rows.size == 0) {
        const struct command_place closed = {.ts = reader->shard->closed};
        const bool needed =
            request->need.v != 0 &&
            command_place_compare((struct command_place){.ts = request->need}, page.next) <= 0;
        if (command_place_compare(page.next, closed) == 0) { request->after = closed; }
        if (!needed && command_place_compare(page.next, request->after) == 0) { return; }
    }
    if (reader->prev != NULL) { page.state = COMMAND_CHANGES_WALKING; }
    reader->waits = false;
    changes__send(reader->shard->changes, gateway_of(reader), &page);
}
