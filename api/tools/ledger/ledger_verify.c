// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { PREFETCHED_TILES = 16 };

enum line_state { READABLE = 0, ERASED = 1, ERASED_AND_LISTED = 3 };

struct check {
    struct ledger_report *report;
    struct ledger_entry previous;
    struct ledger_source source;
    uint8_t *states;  // a line_state of two bits for each record
    size_t states_size;
    uint64_t prefetched;      // the index of the last tile
    uint64_t unlisted_count;  // of erased records that no erase record has listed yet
};

static enum line_state state_of(const struct check *self, uint64_t index) {
    if (index / 4 >= self->states_size) { return READABLE; }
    return (enum line_state)(self->states[index / 4] >> (index % 4 * 2) & 3);
}

static void raise_state(struct check *self, uint64_t index, enum line_state state) {
    if (index / 4 >= self->states_size) {
        const size_t size = index / 2 + 1;
        self->states = mem_realloc(self->states, size);
        memset(self->states + self->states_size, 0, size - self->states_size);
        self->states_size = size;
    }
    self->states[index / 4] |= (uint8_t)(state << (index % 4 * 2));
}

static void note_erased(struct check *self, uint64_t index) {
    raise_state(self, index, ERASED);
    self->unlisted_count++;
    self->report->erased++;
}

static enum status note_listed(struct check *self, const struct ledger_reader *at,
                               struct err *err) {
    const json_t *indexes = json_object_get(at->record.json, "indexes");
    for (size_t i = 0; i < json_array_size(indexes); i++) {
        const uint64_t index = (uint64_t)json_integer_value(json_array_get(indexes, i));
        if (index + 1 >= at->next_index) {
            return ledger_reader_fail(at, "lists an invalid index", err);
        }
        if (state_of(self, index) != READABLE) {
            self->unlisted_count -= state_of(self, index) == ERASED;
            raise_state(self, index, ERASED_AND_LISTED);
            continue;
        }
        struct slice text = SLICE_EMPTY;
        struct ledger_entry entry;
        const enum status st = ledger_tree_entry(at->tree, index, &text, err);
        if (st != STATUS_OK) { return st; }
        if (ledger_entry_parse(text, &entry) != STATUS_OK || !ledger_kind_has_key(entry.kind)) {
            return ledger_reader_fail(at, "lists an invalid index", err);
        }
        self->report->unfinished += !self->report->was_overtaken;
    }
    return STATUS_OK;
}

static bool is_in_order(const struct check *self, const struct ledger_reader *at) {
    const struct ledger_source *source = &at->record.source;
    const enum ledger_kind before = self->previous.kind;
    const uint64_t timestamp = at->entry.timestamp;
    const bool in_snapshot = before == LEDGER_START || before == LEDGER_ROW;
    const bool is_sealed = before == LEDGER_SEAL || before == LEDGER_ERASE;
    const bool advances =
        timestamp > self->report->sealed_until && timestamp >= self->previous.timestamp;
    if (at->next_index == 1 && at->entry.kind != LEDGER_START) { return false; }
    switch (at->entry.kind) {
    case LEDGER_START:
        return is_sealed && timestamp == source->started_at;
    case LEDGER_ROW:
        return in_snapshot && timestamp <= self->source.started_at;
    case LEDGER_PUT:
    case LEDGER_DELETE:
        return !in_snapshot && advances;
    case LEDGER_SEAL:
        return (in_snapshot ? timestamp == source->started_at : advances) &&
               source->started_at == self->source.started_at &&
               source->keyspace_id == self->source.keyspace_id &&
               strcmp(source->cluster_id, self->source.cluster_id) == 0;
    case LEDGER_ERASE:
        return is_sealed && timestamp == self->report->sealed_until;
    }
    return false;
}

static void note_start(struct check *self, const struct ledger_reader *at) {
    self->source = at->record.source;
    if (at->next_index == 1) { return; }
    json_t *gap = json_pack("{s:I,s:O}", "index", (json_int_t)at->next_index - 1, "reason",
                            json_object_get(at->record.json, "reason"));
    cli_json_timestamp(gap, "after", self->report->sealed_until);
    cli_json_timestamp(gap, "until", at->entry.timestamp);
    (void)json_array_append_new(self->report->gaps, gap);
}

static void prefetch(struct check *self, const struct ledger_reader *at) {
    struct ledger_store *store = at->tree->store;
    char path[LEDGER_PATH_SIZE];
    const uint64_t end = min_u64(at->next_index / LEDGER_TILE_WIDTH + PREFETCHED_TILES,
                                 at->tree->count / LEDGER_TILE_WIDTH);
    while (store->prefetch != NULL && self->prefetched + 1 < end) {
        self->prefetched++;
        for (int level = LEDGER_ENTRIES; level <= 0; level++) {
            const struct ledger_tile tile = {level, self->prefetched, LEDGER_TILE_WIDTH};
            store->prefetch(store, ledger_tile_path(tile, path));
        }
    }
}

static enum status check_next(struct check *self, struct ledger_reader *at, struct err *err) {
    struct ledger_report *report = self->report;
    enum status st = ledger_reader_seek(at, at->next_index, err);
    if (st != STATUS_OK) { return st; }
    const bool is_skipped =
        report->filter.size > 0 && ledger_kind_has_key(at->entry.kind) &&
        memmem(at->line.data, at->line.size, report->filter.data, report->filter.size) == NULL;
    if (!at->is_erased && !is_skipped) { st = ledger_reader_parse(at, err); }
    if (st != STATUS_OK) { return st; }
    if (!is_in_order(self, at)) { return ledger_reader_fail(at, "is out of order", err); }
    self->previous = at->entry;
    if (at->is_erased) { note_erased(self, at->next_index - 1); }
    if (at->is_erased || is_skipped) { return STATUS_OK; }
    if (at->entry.kind == LEDGER_START) { note_start(self, at); }
    if (at->entry.kind == LEDGER_SEAL) { report->sealed_until = at->entry.timestamp; }
    if (at->entry.kind == LEDGER_ERASE) { st = note_listed(self, at, err); }
    return st == STATUS_OK && report->visit != NULL ? report->visit(report->ctx, at, err) : st;
}

// An erasure is sealed before it removes a line, so the newest checkpoint lists all that were seen.
static enum status read_later_erasures(struct check *self, struct ledger_tree *checked,
                                       const struct ledger_key *key, struct err *err) {
    const struct ledger_checkpoint head = ledger_tree_head(checked);
    struct ledger_tree *tree = ledger_tree_create(checked->store);
    struct ledger_reader at = {0};
    self->report->was_overtaken = true;
    enum status st = ledger_tree_open(tree, LEDGER_CHECKPOINT, key, err);
    if (st == STATUS_OK) { st = ledger_tree_extends(tree, &head, err); }
    if (st == STATUS_OK) { st = ledger_reader_open(&at, tree, err); }
    for (uint64_t i = head.count; i < tree->count && st == STATUS_OK; i++) {
        st = ledger_reader_seek(&at, i, err);
        if (st != STATUS_OK || at.entry.kind != LEDGER_ERASE) { continue; }
        st = ledger_reader_parse(&at, err);
        if (st == STATUS_OK) { st = note_listed(self, &at, err); }
    }
    ledger_reader_close(&at);
    ledger_tree_destroy(tree);
    return st;
}

static enum status blame_unlisted(const struct check *self, struct ledger_tree *tree,
                                  struct err *err) {
    struct ledger_reader at;
    uint64_t index = 0;
    while (state_of(self, index) != ERASED) {
        index++;
    }
    enum status st = ledger_reader_open(&at, tree, err);
    if (st == STATUS_OK) { st = ledger_reader_seek(&at, index, err); }
    if (st == STATUS_OK) { st = ledger_reader_fail(&at, "is null, but no erasure lists it", err); }
    ledger_reader_close(&at);
    return st;
}

enum status ledger_verify(struct ledger_tree *tree, const struct ledger_key *key,
                          struct ledger_report *report, struct err *err) {
    struct check self = {report, .previous = {.kind = LEDGER_SEAL}};
    struct ledger_reader at;
    report->gaps = json_array();
    enum status st = ledger_reader_open(&at, tree, err);
    while (st == STATUS_OK && at.next_index < tree->count) {
        prefetch(&self, &at);
        st = check_next(&self, &at, err);
    }
    if (st == STATUS_OK && at.entry.kind != LEDGER_SEAL && at.entry.kind != LEDGER_ERASE) {
        st = ledger_reader_fail(&at, "is not a seal", err);
    }
    report->has_tail = at.rest.size > 0 || at.next_file < at.file_count;
    ledger_reader_close(&at);
    if (st == STATUS_OK && self.unlisted_count > 0) {
        st = read_later_erasures(&self, tree, key, err);
    }
    if (st == STATUS_OK && self.unlisted_count > 0) { st = blame_unlisted(&self, tree, err); }
    mem_free(self.states);
    return st;
}

struct search {
    struct slice key;
    ledger_visit_fn visit;
    void *ctx;
};

static enum status visit_match(void *ctx, const struct ledger_reader *at, struct err *err) {
    const struct search *self = ctx;
    const bool matches = ledger_kind_has_key(at->entry.kind)
                             ? slice_equal(buf_slice(&at->record.key), self->key)
                             : at->entry.kind == LEDGER_START;
    return matches ? self->visit(self->ctx, at, err) : STATUS_OK;
}

// Parsing is the slow part, so lines without the key's text are skipped.
enum status ledger_search(struct ledger_tree *tree, struct slice key, ledger_visit_fn visit,
                          void *ctx, struct err *err) {
    struct buf text;
    json_t *member = json_object();
    buf_init(&text, TEXT_BUF_MAX);
    cli_json_bytes(member, "key", key);
    ledger_members_format(member, &text);
    json_decref(member);
    struct ledger_report report = {visit_match, &(struct search){key, visit, ctx},
                                   .filter = buf_slice(&text)};
    const enum status st = ledger_verify(tree, NULL, &report, err);
    json_decref(report.gaps);
    buf_deinit(&text);
    return st;
}
