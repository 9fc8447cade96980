// SPDX-License-Identifier: Apache-2.0
// One page of an export. An effect that was pending at T is either still there in the first pass,
// or in some shard's journal by the second. One that goes in between is exported twice.
// A merge can bring records in before the cursor, which then steps back and repeats others.
#include "txn/apply/apply_backup.h"
#include "txn/outbox/outbox.h"

#include <string.h>

struct paging {
    struct apply *apply;
    const struct apply_shard *shard;
    const struct command_export *request;
    enum command_pass pass;
    uint8_t kind;  // of the outcomes that the pass reads: first legacy ones, then receipts
    struct apply__spans spans;
    struct codec_writer records;
    struct codec_writer next;
};

static enum status take_effect(struct paging *self, struct slice key, struct slice value) {
    uint8_t full_key[SHARD_KEY_SIZE_MAX];
    uint8_t name[COMMAND_RECORD_KEY_SIZE_MAX];
    struct command_effect effect;
    if (outbox_key_decode(key, full_key, &effect) != STATUS_OK) { return STATUS_CORRUPT; }
    struct command_fact fact = {shard_user_key(effect.key), .topic = effect.topic,
                                .position = effect.position};
    struct command_record record = {command_fact_key(&fact, name), .value = value};
    if (command_fact_decode(&record, &fact) != STATUS_OK) { return STATUS_CORRUPT; }
    record.version = fact.created;
    if (!hlc_before(self->request->at, fact.created)) {
        command_record_encode(&self->records, &record);
    }
    return STATUS_OK;
}

static enum status take_change(struct paging *self, struct slice key, struct slice value) {
    const struct hlc_ts at = self->request->at;
    struct apply__journal_entry entry;
    if (apply__journal_decode(key, value, &entry) != STATUS_OK) { return STATUS_CORRUPT; }
    if (self->request->after.v == 0) {
        if (hlc_before(at, entry.fact.created) || !hlc_before(at, entry.removed)) {
            return STATUS_OK;
        }
        entry.record.version = entry.fact.created;
    } else if (entry.removed.v != 0) {
        entry.record.value = SLICE_EMPTY;
    }
    command_record_encode(&self->records, &entry.record);
    return STATUS_OK;
}

static enum status take_outcome(struct paging *self, struct slice key, struct slice value) {
    const struct command_export *request = self->request;
    struct command_outcome outcome;
    if (value.size == 0) { return STATUS_OK; }
    if (key.size != APPLY_OUTCOME_KEY_SIZE) { return STATUS_CORRUPT; }
    if (key.data[0] == APPLY_LOCAL_RECEIPTS) {
        const struct apply__age age = {.kept_us = self->apply->kept_us};
        if (!apply__receipts_outcome(value, &age, false, &outcome)) { return STATUS_OK; }
    } else if (apply__outcome_decode(value, &outcome) != STATUS_OK) {
        return STATUS_CORRUPT;
    }
    // An imported outcome came later than its timestamp says.
    const struct hlc_ts came = hlc_larger(outcome.timestamp, self->shard->held.journal.imported);
    if (outcome.status != STATUS_OK || !hlc_before(request->outcomes_after, came) ||
        apply__is_old(self->apply->kept_us, outcome.timestamp, request->at) ||
        hlc_before(request->at, outcome.timestamp)) {
        return STATUS_OK;
    }
    uint8_t name[COMMAND_RECORD_KEY_SIZE_MAX];
    uint8_t content[COMMAND_FACT_VALUE_SIZE_MAX];
    struct txn_id txn;
    memcpy(txn.v, key.data + APPLY_SHARD_KEY_SIZE, sizeof(txn.v));
    const struct command_fact fact = apply__outcome_fact(self->shard, txn, &outcome);
    const struct command_record record = {command_fact_key(&fact, name),
                                          command_fact_value(&fact, content), fact.created};
    command_record_encode(&self->records, &record);
    return STATUS_OK;
}

static enum status take(struct paging *self, struct slice key, struct slice value) {
    if (self->pass == COMMAND_PASS_EFFECTS) { return take_effect(self, key, value); }
    return self->pass == COMMAND_PASS_JOURNAL ? take_change(self, key, value)
                                              : take_outcome(self, key, value);
}

// Returns what the pass has yet to read of this shard.
static struct snapshot_span rest_of(struct paging *self, uint8_t space[APPLY_OUTCOME_KEY_SIZE]) {
    const struct command_export *request = self->request;
    const bool resumes = hlc_equal(request->place.merged, self->shard->held.merged);
    const struct slice from = resumes ? request->place.from : SLICE_EMPTY;
    struct snapshot_span span = self->spans.items[APPLY_SPAN_EFFECTS];
    if (self->pass == COMMAND_PASS_OUTCOMES) {
        // A split renames the space, so only the id is taken.
        struct txn_id txn = {{0}};
        if (from.size == APPLY_OUTCOME_KEY_SIZE) {
            memcpy(txn.v, from.data + APPLY_SHARD_KEY_SIZE, sizeof(txn.v));
        }
        const bool has_legacy = self->shard->has_legacy || self->shard->closed_count > 0;
        const bool in_receipts = from.size > 0 ? from.data[0] == APPLY_LOCAL_RECEIPTS : !has_legacy;
        span = self->spans.items[in_receipts ? APPLY_SPAN_RECEIPTS : APPLY_SPAN_OUTCOMES];
        self->kind = in_receipts ? APPLY_LOCAL_RECEIPTS : APPLY_LOCAL_OUTCOME;
        span.start = apply__space_key(self->kind, self->shard->space, txn, space);
        return span;
    }
    if (self->pass == COMMAND_PASS_JOURNAL) {
        const bool state = request->after.v == 0;
        const struct shard_id id = self->shard->id;
        span = (struct snapshot_span){
            ENGINE_LOCAL,
            apply__journal_bound(id, state ? request->at : request->after, self->spans.journal_low),
            apply__journal_bound(id, state ? HLC_MAX : request->at, self->spans.journal_high)};
    }
    if (slice_compare(from, span.start) > 0) { span.start = from; }
    return span;
}

static void leave_shard(struct paging *self) {
    struct command_export_place next = {self->pass,
                                        .shard = apply__user_bound(self->shard->range_end),
                                        .restarted = self->request->place.restarted};
    if (next.shard.size == 0) {
        next.pass = self->request->after.v != 0 ? COMMAND_PASS_COUNT : self->pass + 1;
    }
    if (next.pass != COMMAND_PASS_COUNT) { command_export_place_encode(&self->next, &next); }
}

static void continue_at(struct paging *self, struct slice key) {
    const struct command_export_place next = {
        self->pass, apply__user_bound(self->shard->range_start), key, self->shard->held.merged,
        self->request->place.restarted};
    command_export_place_encode(&self->next, &next);
}

static enum status fill(struct paging *self) {
    uint8_t space[APPLY_OUTCOME_KEY_SIZE];
    const struct snapshot_span span = rest_of(self, space);
    struct engine_cursor *cursor =
        self->pass == COMMAND_PASS_OUTCOMES
            ? apply__space_cursor_with_gaps(self->apply, self->shard, self->kind)
            : NULL;
    if (cursor == NULL) {
        cursor = engine_cursor_create_below(apply_loop_store(self->apply), span.family, span.end);
    }
    engine_cursor_reach(cursor, ENGINE_REACH_BULK);
    engine_cursor_seek(cursor, span.start);
    enum status st = STATUS_OK;
    struct bytes *last_key = NULL;
    size_t last_offset = 0;
    for (size_t count = 0, size = 0; st == STATUS_OK; count++, engine_cursor_next(cursor)) {
        // The key behind the tombstones is unknown, so the last record starts the next page.
        if (count > 1 && !engine_cursor_valid(cursor) &&
            engine_cursor_status(cursor) == STATUS_NOT_CACHED) {
            self->records.buf->size = last_offset;
            continue_at(self, bytes_slice(last_key));
            break;
        }
        if (!engine_cursor_valid(cursor) ||
            slice_compare(engine_cursor_key(cursor), span.end) >= 0) {
            st = engine_cursor_status(cursor);
            if (self->kind == APPLY_LOCAL_OUTCOME && self->shard->held.receipts.are_used) {
                continue_at(self, self->spans.items[APPLY_SPAN_RECEIPTS].start);
            } else {
                leave_shard(self);
            }
            break;
        }
        const struct slice key = engine_cursor_key(cursor);
        if (count == COMMAND_RECORDS_MAX || size >= COMMAND_RECORDS_SIZE ||
            self->records.buf->size >= COMMAND_RECORDS_SIZE) {
            continue_at(self, key);
            break;
        }
        size += key.size + engine_cursor_value(cursor).size;
        bytes_unref(last_key);
        last_key = bytes_copy(key);
        last_offset = self->records.buf->size;
        st = take(self, key, engine_cursor_value(cursor));
    }
    bytes_unref(last_key);
    engine_cursor_destroy(cursor);
    if (st == STATUS_OK) { st = self->records.status; }
    return st == STATUS_OK ? self->next.status : st;
}

// A merge and a split leave the journal of these keys with some earlier shard.
static bool must_restart(const struct paging *self) {
    return self->pass == COMMAND_PASS_JOURNAL &&
           hlc_before(command_export_min_snapshot(self->request), self->shard->held.journal.moved);
}

static enum status restart(struct paging *self) {
    const struct command_export_place first = {self->pass,
                                               .restarted = self->shard->held.journal.moved};
    command_export_place_encode(&self->next, &first);
    return self->next.status;
}

enum status apply_records_page(struct apply *self, struct shard_id id,
                               const struct command_export *request, struct codec_writer *w) {
    const bool state = request->after.v == 0;
    struct paging paging = {self, apply__shard(self, id), request,
                            .pass = state ? request->place.pass : COMMAND_PASS_JOURNAL};
    const struct command_journal *journal = &paging.shard->held.journal;
    const bool kept = apply__has_journal(paging.shard) &&
                      !hlc_before(state ? request->at : request->after, journal->after);
    apply__spans(paging.shard, &paging.spans);
    if (paging.shard->hollow || paging.spans.count < APPLY_SPAN_COUNT) {
        return STATUS_UNAVAILABLE;
    }
    if (!state && !kept) { return STATUS_SNAPSHOT_TOO_OLD; }
    struct buf records;
    struct buf next;
    buf_init(&records, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&next, COMMAND_RECORDS_SIZE);
    codec_writer_init(&paging.records, &records);
    codec_writer_init(&paging.next, &next);
    const enum status st = must_restart(&paging) ? restart(&paging) : fill(&paging);
    const struct command_export_page page = {
        buf_slice(&records), buf_slice(&next),
        .inexact = !kept || (state && hlc_before(request->at, journal->imported))};
    command_export_page_encode(w, &page);
    buf_deinit(&records);
    buf_deinit(&next);
    return st == STATUS_OK ? w->status : st;
}
