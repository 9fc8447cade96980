// SPDX-License-Identifier: Apache-2.0
// Builds pages. Positions come from the notes and indexes; the store says what happened at each.
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/shard/shard_home.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/changes/changes_internal.h"
#include "txn/command/command_merge.h"

enum { CROWDED_SIZE = 16 << 10, LOOKAHEAD_MAX = 256, SHARED_SLICES = 128 };

void changes__send(struct changes *self, struct node_id to, const struct command_changes *page) {
    struct codec_writer w = codec_rewrite(&self->message);
    command_changes_encode(&w, page);
    if (w.status == STATUS_OK) {
        env_send(self->config.env, to, PEER_CHANGES, buf_slice(&self->message));
    }
}

// --- Positions ---

// The sets that have all of a reader's positions up to `to`.
struct sources {
    const struct changes_set *writes;
    const struct changes_index *expiries;
    struct command_place to;
    bool scanning;
    bool failed;
};

void changes__release_indexes(struct changes_reader *reader) {
    for (int kind = 0; kind < CHANGES_KIND_COUNT; kind++) {
        changes__cache_release(&reader->handles[kind]);
    }
}

static bool precedes(struct command_place place, struct hlc_ts ts) {
    return command_place_compare(place, (struct command_place){.ts = ts}) < 0;
}

static bool is_in_range(const struct command_watch *request, struct slice key) {
    return slice_compare(request->start, key) <= 0 && slice_compare(key, request->end) < 0;
}

static const struct changes_index *use_index(struct changes_reader *reader, enum changes_kind kind,
                                             struct sources *sources) {
    const struct command_watch *request = &reader->request;
    const struct changes_query query = {kind, request->start, request->end, request->after};
    const struct changes_index *index =
        changes__cache_acquire(reader->shard, &reader->handles[kind], &query);
    const struct command_place to = index->state == CHANGES_LOADED ? *index->to : request->after;
    if (command_place_compare(to, sources->to) < 0) { sources->to = to; }
    sources->failed |= index->state == CHANGES_FAILED;
    sources->scanning |=
        index->state < CHANGES_LOADED && precedes(request->after, reader->shard->closed);
    return index;
}

static struct sources sources_of(struct changes_reader *reader) {
    const struct changes_shard *shard = reader->shard;
    const struct command_place after = reader->request.after;
    struct sources sources = {&shard->notes, .to = {.ts = shard->closed}};
    if (reader->request.expirations) {
        sources.expiries = use_index(reader, CHANGES_EXPIRIES, &sources);
    }
    if (!precedes(after, shard->floor)) {
        changes__cache_release(&reader->handles[CHANGES_WRITES]);
    } else if (precedes(after, shard->closed) && !hlc_before(shard->closed, shard->first_floor)) {
        sources.writes = &use_index(reader, CHANGES_WRITES, &sources)->positions;
    } else {
        sources.to = after;  // a scan that ended below the first note would need a second one
    }
    return sources;
}

// Takes the earlier position of two iterators; NULL when both have ended.
static const struct command_place *take_earlier(struct changes_iterator its[2]) {
    const struct command_place *a = changes_iterator_get(&its[0]);
    const struct command_place *b = changes_iterator_get(&its[1]);
    if (a == NULL && b == NULL) { return NULL; }
    const bool second = a == NULL || (b != NULL && command_place_compare(*b, *a) < 0);
    changes_iterator_next(&its[second]);
    return second ? b : a;
}

// Returns a time at or before the range's next expiry; zero = there is none, or it is unknown yet.
static struct hlc_ts next_expiry(const struct command_watch *request,
                                 const struct changes_index *index, struct command_place after) {
    if (index == NULL || index->state != CHANGES_LOADED) { return HLC_ZERO; }
    struct changes_iterator it = changes_set_after(&index->positions, after);
    const struct command_place *place;
    for (int i = 0; (place = changes_iterator_get(&it)) != NULL; i++) {
        if (i == LOOKAHEAD_MAX || is_in_range(request, place->key)) { return place->ts; }
        changes_iterator_next(&it);
    }
    return hlc_equal(index->to->ts, HLC_MAX) ? HLC_ZERO : index->to->ts;
}

// --- Pages ---

static struct node_id gateway_of(const struct changes_reader *reader) {
    return (struct node_id){(uint32_t)reader->name[0]};
}

static struct hlc_ts gc_of(const struct changes_reader *reader) {
    return apply_gc(reader->shard->changes->config.apply, reader->shard->id);
}

static const struct command_fence *fence_of(const struct changes_reader *reader) {
    return apply_fence(reader->shard->changes->config.apply, reader->shard->id);
}

// A home or the pin of `backup follow` proves the upgrade, even if this node has not stored the new
// version yet. Both depend on types: a home would take an untyped copy of its write for a removal.
static bool sends_types(const struct changes_shard *shard, struct slice key) {
    const struct changes_config *config = &shard->changes->config;
    return env_has_version(config->env, CLUSTER_VERSION_CHANGE_TYPES) ||
           shard_key_is_in_home(key) || apply_followed_from(config->apply, shard->id).v != 0;
}

static enum status read_row(const struct changes_reader *reader, struct slice key, struct hlc_ts ts,
                            struct command_row *out, bool *out_expired) {
    struct mvcc_version version = {0};
    ENGINE_MAY_BLOCK("the values of a watch");
    const enum status st =
        mvcc_read_stored(apply_reader(reader->shard->changes->config.apply), key, ts, &version);
    mvcc_expire(&version, ts);
    *out_expired = st == STATUS_OK && version.kind == MVCC_DELETE;
    mvcc_forget_delete(&version, gc_of(reader));
    MARK("changes.read");
    *out = (struct command_row){.found = st == STATUS_OK && !*out_expired,
                                .value = version.value,
                                .version = version.ts,
                                .expires = version.expires,
                                .meta = version.meta,
                                .writers = version.writers};
    if (out->found && version.kind >= MVCC_TYPED && sends_types(reader->shard, key)) {
        out->type = (uint8_t)(version.kind - MVCC_TYPED + COMMAND_MERGE_COUNTER);
    }
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

// Below a floor, only the rows that exist at the floor are changes. Compactions drop the rest.
static enum status add_change(const struct changes_reader *reader, struct command_place place,
                              struct codec_writer *w) {
    struct command_row row;
    bool expired;
    enum status st =
        read_row(reader, place.key, hlc_larger(place.ts, reader->floor), &row, &expired);
    // A later write has canceled the expiry, or a merge that found no room left no version.
    if (st != STATUS_OK || !hlc_equal(row.version, place.ts)) { return st; }
    if (expired && !reader->request.expirations) { return STATUS_OK; }
    command_change_begin(w, place.key, expired);
    command_read_row_encode(w, &row);
    row = (struct command_row){0};
    if (reader->request.old_values && hlc_before(reader->floor, place.ts)) {
        st = read_row(reader, place.key, (struct hlc_ts){place.ts.v - 1}, &row, &expired);
        row.writers = SLICE_EMPTY;
    }
    command_read_row_encode(w, &row);
    return st == STATUS_OK ? w->status : st;
}

// Returns how many positions of other ranges a page may skip. A reconnect can leave many readers
// far behind at once.
static uint64_t skip_limit(const struct changes_reader *reader) {
    const uint64_t slice = reader->shard->changes->config.limits.slice;
    return slice + slice * SHARED_SLICES / (HASH_COUNT(reader->shard->readers) + 1);
}

static enum status fill(const struct changes_reader *reader, const struct sources *sources,
                        struct command_changes *page) {
    struct changes *self = reader->shard->changes;
    const struct command_watch *request = &reader->request;
    if (command_place_compare(sources->to, request->after) <= 0) { return STATUS_OK; }
    // A gateway behind a slow link asks again before its page has come.
    const bool crowded =
        request->page_size > CROWDED_SIZE && env_crowded(self->config.env, gateway_of(reader));
    const uint32_t page_size = crowded ? CROWDED_SIZE : request->page_size;
    uint32_t room = self->config.limits.slice;
    uint64_t skips_left = skip_limit(reader);
    struct codec_writer w = codec_rewrite(&self->rows);
    struct changes_iterator its[2] = {changes_set_after(sources->writes, request->after)};
    if (sources->expiries != NULL) {
        its[1] = changes_set_after(&sources->expiries->positions, request->after);
    }
    for (const struct command_place *next; (next = take_earlier(its)) != NULL;) {
        const struct command_place place = *next;
        if (command_place_compare(sources->to, place) < 0) { break; }
        // A key that is written exactly at its expiry time is in both sets.
        if (!is_in_range(request, place.key) || command_place_compare(place, page->next) == 0) {
            if (--skips_left > 0) { continue; }
            page->next = place;
            return STATUS_OK;
        }
        if (room-- == 0 || self->rows.size > page_size) { return STATUS_OK; }
        const enum status st = add_change(reader, place, &w);
        if (st == STATUS_NOT_CACHED) {  // the page ends before this change
            page->rows.data = self->rows.data;
            return STATUS_OK;
        }
        if (st != STATUS_OK) { return st; }
        page->next = place;
        page->rows = buf_slice(&self->rows);
    }
    page->next = sources->to;
    return STATUS_OK;
}

// LIMIT: a watch that loses its reader below the floor, as at a split, ends as too old.
static bool is_too_old(struct changes_reader *reader) {
    const struct command_place after = reader->request.after;
    const struct command_fence *fence = fence_of(reader);
    if (fence->created.v != 0 && hlc_equal(fence->created, gc_of(reader))) {
        if (after.ts.v == 1) { reader->floor = fence->created; }
        if (hlc_equal(reader->floor, fence->created)) { return false; }
    }
    return command_place_compare(after, (struct command_place){.ts = gc_of(reader)}) < 0 ||
           (after.key.size == 0 && command_fence_predates_creation(fence, after.ts));
}

// Returns the first retained timestamp after the reader's that does not lie inside a restore.
static struct hlc_ts oldest_start(const struct changes_reader *reader) {
    const struct hlc_ts retained = hlc_larger(reader->request.after.ts, gc_of(reader));
    return hlc_larger(retained, command_fence_gap_end(fence_of(reader), retained));
}

// Keeps the expiry index loaded for a failover, but never scans for writes. Returns whether this
// replica could serve the position from memory.
static bool stand_by(struct changes_reader *reader) {
    const bool noted = !precedes(reader->request.after, reader->shard->floor);
    if (!noted) { reader->request.after = (struct command_place){.ts = reader->shard->floor}; }
    const struct sources sources = sources_of(reader);
    if (sources.failed) { changes__release_indexes(reader); }
    return noted && command_place_compare(reader->request.after, sources.to) < 0;
}

// Returns whether the page should be sent now.
static bool fetch(struct changes_reader *reader, struct command_changes *page, bool due) {
    struct command_watch *request = &reader->request;
    const struct sources sources = sources_of(reader);
    if (sources.failed || fill(reader, &sources, page) != STATUS_OK) {
        changes__release_indexes(reader);
        *page = (struct command_changes){request->feed, request->number,
                                         .state = COMMAND_CHANGES_REFUSED};
        return true;
    }
    if (!due && page->rows.size == 0 && sources.scanning == reader->scanning) {
        const struct command_place closed = {.ts = reader->shard->closed};
        const bool needed = request->need.v != 0 && !precedes(page->next, request->need);
        if (command_place_compare(page->next, closed) == 0) { request->after = closed; }
        if (!needed && command_place_compare(page->next, request->after) == 0) { return false; }
    }
    // A gateway on this node would ask for page after page within one turn.
    reader->has_yielded = command_place_compare(page->next, sources.to) < 0;
    reader->scanning = sources.scanning;
    if (sources.scanning) { page->state = COMMAND_CHANGES_WALKING; }
    page->next_expiry = next_expiry(request, sources.expiries, page->next);
    page->gap = command_fence_gap_span(fence_of(reader), reader->asked_after, page->next.ts);
    return true;
}

void changes__serve(struct changes_reader *reader, enum command_changes_state state, bool due) {
    const struct command_watch *request = &reader->request;
    struct command_changes page = {request->feed, request->number, state, .next = request->after};
    if (request->mode != COMMAND_WATCH_FETCH) {
        reader->waits = reader->scanning = false;
        const bool ready = stand_by(reader) && state == COMMAND_CHANGES_SERVED;
        if (!ready || request->mode != COMMAND_WATCH_PROBE || is_too_old(reader)) { return; }
        page.state = COMMAND_CHANGES_READY;
    } else if (is_too_old(reader)) {
        MARK("changes.too_old");
        changes__release_indexes(reader);
        page.state = COMMAND_CHANGES_TOO_OLD;
        if (env_has_version(reader->shard->changes->config.env, CLUSTER_VERSION_HISTORY)) {
            page.next.ts = oldest_start(reader);
        }
    } else if (!fetch(reader, &page, due)) {
        return;
    }
    reader->waits = false;
    changes__send(reader->shard->changes, gateway_of(reader), &page);
}
