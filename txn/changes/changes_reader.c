// SPDX-License-Identifier: Apache-2.0
// Answers requests. Positions come from the notes and the reader's window.
#include "dataplane/base/mark.h"
#include "txn/changes/changes_internal.h"

enum { SHARED_SLICES = 128 };

void changes__send(struct changes *self, struct node_id to, const struct command_changes *page) {
    struct codec_writer w = codec_rewrite(&self->message);
    command_changes_encode(&w, page);
    if (w.status == STATUS_OK) {
        env_send(self->config.env, to, PEER_CHANGES, buf_slice(&self->message));
    }
}

// --- Positions ---

void changes__release_tasks(struct changes_reader *reader) {
    changes__page_release(reader);
    changes__window_release(reader);
}

static bool is_in_range(const struct command_watch *request, struct slice key) {
    return slice_compare(request->start, key) <= 0 && slice_compare(key, request->end) < 0;
}

static bool is_noted(const struct changes_reader *reader) {
    return !changes__precedes(reader->request.after, reader->shard->floor);
}

static struct command_place earlier(struct command_place a, struct command_place b) {
    return command_place_compare(a, b) < 0 ? a : b;
}

// Returns the position up to which the notes and the window have everything that the reader needs.
static struct command_place reach_of(struct changes_reader *reader) {
    const struct changes_shard *shard = reader->shard;
    const struct command_place after = reader->request.after;
    struct command_place reach = {.ts = shard->closed};
    const bool noted = is_noted(reader);
    const int order = command_place_compare(after, reach);
    // A scan that ended below the first note would need a second one.
    if (order > 0 || (!noted && (order == 0 || hlc_before(shard->closed, shard->first_floor)))) {
        return after;
    }
    if (noted && !reader->request.expirations) {
        changes__window_release(reader);
        return reach;
    }
    changes__window_acquire(reader, after, !noted);
    const struct changes_window *window = reader->window;
    if (window->state != CHANGES_LOADED) { return after; }
    // A page that lacked an expiry is built again without newer writes, which could bring another.
    if (command_place_compare(after, *window->seen) < 0) { reach = earlier(reach, *window->seen); }
    return earlier(reach, *window->to);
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
static struct hlc_ts next_expiry(const struct changes_reader *reader, struct command_place after) {
    const struct changes_window *window = reader->window;
    if (!changes__may_expire(reader, after)) { return HLC_ZERO; }
    if (hlc_before(reader->shard->closed, after.ts)) { return (struct hlc_ts){after.ts.v + 1}; }
    if (window == NULL || window->state != CHANGES_LOADED) { return HLC_ZERO; }
    const struct changes_iterator it = changes_set_after(&window->positions, after);
    const struct command_place *first = changes_iterator_get(&it);
    const struct hlc_ts next = hlc_smaller(window->to->ts, first != NULL ? first->ts : HLC_MAX);
    return hlc_equal(next, HLC_MAX) ? HLC_ZERO : next;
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

// Returns how many positions of other ranges a page may skip. A reconnect can leave many readers
// far behind at once.
static uint64_t skip_limit(const struct changes_reader *reader) {
    const uint64_t slice = reader->shard->changes->config.limits.slice;
    return slice + slice * SHARED_SLICES / (HASH_COUNT(reader->shard->readers) + 1);
}

// Lists the positions of the reader's page, if there are any. Returns where the page ends.
static struct command_place list_positions(struct changes_reader *reader,
                                           struct command_place reach) {
    const struct command_watch *request = &reader->request;
    struct command_place last = request->after;
    if (command_place_compare(reach, last) <= 0) { return last; }
    uint64_t skips_left = skip_limit(reader);
    struct changes_iterator its[2] = {0};
    if (is_noted(reader)) { its[0] = changes_set_after(&reader->shard->notes, last); }
    if (reader->window != NULL) { its[1] = changes_set_after(&reader->window->positions, last); }
    for (const struct command_place *next; (next = take_earlier(its)) != NULL;) {
        if (command_place_compare(reach, *next) < 0) { break; }
        // A position can be in both sets.
        if (!is_in_range(request, next->key) || command_place_compare(*next, last) == 0) {
            if (--skips_left == 0) { return *next; }
        } else if (changes__page_add(reader, *next)) {
            last = *next;
        } else {
            return last;
        }
    }
    return reach;
}

static bool is_loading(const struct changes_reader *reader) {
    return (reader->page != NULL && reader->page->task.busy) ||
           (reader->window != NULL && reader->window->state < CHANGES_LOADED);
}

static bool scans_long(const struct changes_reader *reader) {
    return reader->window != NULL && reader->window->state < CHANGES_READING_INDEX &&
           reader->window->lacks_index;
}

// The reply views the reader's page, its window or the notes.
static enum status fill(struct changes_reader *reader, struct command_changes *reply) {
    for (;; changes__page_release(reader)) {
        if (reader->page == NULL) {
            const struct command_place next = list_positions(reader, reach_of(reader));
            if (reader->window != NULL && reader->window->state == CHANGES_FAILED) {
                return reader->window->scan.task.status;
            }
            if (reader->page == NULL) {
                if (command_place_compare(reply->next, next) >= 0) { return STATUS_OK; }
                reply->next = next;
                (void)changes__window_learn(reader->window, SLICE_EMPTY, next);
                return STATUS_OK;
            }
            // Catching up leaves the loop to other work.
            changes__page_read(reader, next, is_noted(reader));
        }
        const struct changes_page *page = reader->page;
        if (page->task.busy) { return STATUS_OK; }
        if (page->task.status != STATUS_OK) { return page->task.status; }
        if (changes__window_learn(reader->window, buf_slice(&page->rows), *page->next)) {
            reply->next = *page->next;
            reply->rows = buf_slice(&page->rows);
            return STATUS_OK;
        }
        MARK("changes.page_rebuilt");
    }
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

// Apply lists expiry times only so far ahead. A backfill adds later ones before they are needed.
static void extend_expiries(const struct changes_reader *reader) {
    struct changes_shard *shard = reader->shard;
    const struct apply_coverage coverage = apply_coverage(shard->changes->config.apply, shard->id);
    if (reader->request.expirations && changes__needs_index(reader) &&
        coverage.expiries_until.v != 0 && hlc_before(coverage.expiries_until, coverage.ceiling)) {
        (void)changes__index_backfill(shard, coverage.expiries_until);
    }
}

// Has the index cover the expiry times for a failover, but never scans for writes. Returns whether
// this replica could serve the position without a long scan.
static bool stand_by(struct changes_reader *reader) {
    struct changes_shard *shard = reader->shard;
    const struct command_place after = reader->request.after;
    const struct command_place closed = {.ts = shard->closed};
    const struct command_place noted =
        is_noted(reader) ? after : (struct command_place){.ts = shard->floor};
    if (scans_long(reader) ||
        (reader->window != NULL && command_place_compare(*reader->window->seen, after) < 0)) {
        changes__window_release(reader);
    }
    if (reader->slices != 1 && !reader->is_one_key && reader->page == NULL && !is_loading(reader) &&
        changes__may_expire(reader, noted) && !changes__index_covers(shard, noted, false, true) &&
        changes__index_use(shard)) {
        if (reader->slices > 1) {
            (void)changes__index_backfill(shard, noted.ts);
        } else if (shard->closed.v != 0) {  // a window finds out whether the range is small
            changes__window_release(reader);
            changes__window_acquire(reader, earlier(noted, closed), false);
        }
    }
    return changes__precedes(after, shard->closed) && !is_loading(reader) &&
           (reader->slices == 1 || changes__index_covers(shard, after, !is_noted(reader),
                                                         changes__may_expire(reader, after)));
}

// Returns whether the page should be sent now.
static bool fetch(struct changes_reader *reader, struct command_changes *page, bool due) {
    struct command_watch *request = &reader->request;
    const struct command_place closed = {.ts = reader->shard->closed};
    if (fill(reader, page) != STATUS_OK) {
        changes__release_tasks(reader);
        *page = (struct command_changes){request->feed, request->number,
                                         .state = COMMAND_CHANGES_REFUSED};
        return true;
    }
    // A short job is not worth a message.
    const bool scanning = is_loading(reader) && command_place_compare(request->after, closed) < 0 &&
                          (scans_long(reader) || due || reader->scanning);
    page->next_expiry = next_expiry(reader, page->next);
    const bool sooner =
        page->next_expiry.v != 0 && !hlc_equal(page->next_expiry, reader->next_expiry);
    if (!due && page->rows.size == 0 && scanning == reader->scanning && !sooner) {
        const bool needed = request->need.v != 0 && !changes__precedes(page->next, request->need);
        if (command_place_compare(page->next, closed) == 0) { request->after = closed; }
        if (!needed && command_place_compare(page->next, request->after) == 0) { return false; }
    }
    // A gateway on this node would ask for page after page within one turn.
    reader->has_yielded = !is_loading(reader) && command_place_compare(page->next, closed) < 0 &&
                          command_place_compare(page->next, request->after) > 0;
    reader->scanning = scanning;
    reader->next_expiry = page->next_expiry;
    if (scanning) { page->state = COMMAND_CHANGES_WALKING; }
    page->gap = command_fence_gap_span(fence_of(reader), reader->asked_after, page->next.ts);
    return true;
}

void changes__serve(struct changes_reader *reader, enum command_changes_state state, bool due) {
    const struct command_watch *request = &reader->request;
    struct command_changes page = {request->feed, request->number, state, .next = request->after};
    if (reader->page != NULL && (command_place_compare(*reader->page->after, request->after) != 0 ||
                                 reader->page->size_max > request->page_size)) {
        changes__page_release(reader);
    }
    extend_expiries(reader);
    if (request->mode != COMMAND_WATCH_FETCH) {
        reader->waits = reader->scanning = false;
        const bool ready = stand_by(reader) && state == COMMAND_CHANGES_SERVED;
        if (!ready || request->mode != COMMAND_WATCH_PROBE || is_too_old(reader)) { return; }
        page.state = COMMAND_CHANGES_READY;
    } else if (is_too_old(reader)) {
        MARK("changes.too_old");
        changes__release_tasks(reader);
        page.state = COMMAND_CHANGES_TOO_OLD;
        page.next.ts = oldest_start(reader);
    } else if (!fetch(reader, &page, due)) {
        return;
    }
    reader->waits = false;
    changes__send(reader->shard->changes, gateway_of(reader), &page);
    if (request->mode == COMMAND_WATCH_FETCH && !is_loading(reader)) {
        changes__page_release(reader);
    }
}
