// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/store_rows.h"
#include "api/tools/ledger/ledger_internal.h"

enum { SORT_SIZE = 32 << 20, PIN_TTL_MS = 6 * 3600 * 1000 };
static const struct store_key NO_KEY;

struct comparison {
    struct ledger_live *live;
    struct ledger_source source;
    uint64_t at;
    struct store_sort *sort;
    struct store_source *sorted;
    struct buf text;
};

static struct ledger_hash digest(struct comparison *self, const json_t *record) {
    static const char *const names[] = {"value", "value_base64", "type", "expires_at", "others"};
    json_t *members = json_object();
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        (void)json_object_set(members, names[i], json_object_get(record, names[i]));
    }
    buf_reset(&self->text);
    if (json_object_size(members) > 0) { ledger_members_format(members, &self->text); }
    json_decref(members);
    return ledger_hash_of(buf_slice(&self->text), SLICE_EMPTY);
}

static enum status add_record(void *ctx, const struct ledger_reader *at, struct err *err) {
    struct comparison *self = ctx;
    if (at->entry.kind == LEDGER_START) {
        struct store_source *earlier = store_sort_finish(self->sort, NULL, 0);
        earlier->close(earlier);
        self->sort = store_sort_create(&NO_KEY, false, SORT_SIZE);
    }
    if (!ledger_kind_has_key(at->entry.kind)) { return STATUS_OK; }
    const struct ledger_hash hash = digest(self, at->record.json);
    const struct store_row row = {buf_slice(&at->record.key), slice_make(&hash, sizeof(hash)),
                                  at->entry.timestamp, .gone = at->entry.kind == LEDGER_DELETE};
    return store_sort_add(self->sort, &row, err);
}

static enum status differs(struct comparison *self, struct slice key, const char *how,
                           struct err *err) {
    buf_reset(&self->text);
    key_escape(&self->text, key);
    return err_set(err, STATUS_CORRUPT, "a key %s: %s", how, text_string(&self->text));
}

// `row` is NULL after the last one.
static enum status compare_row(void *ctx, const struct lc_row *row, struct err *err) {
    struct comparison *self = ctx;
    struct store_row own;
    const enum status st = self->sorted->next(self->sorted, &own, err);
    if (st != STATUS_OK || (row == NULL && own.key.size == 0)) { return st; }
    if (row == NULL || (own.key.size > 0 && slice_compare(own.key, row->key) < 0)) {
        return differs(self, own.key, "is missing from the keyspace", err);
    }
    if (!slice_equal(own.key, row->key)) {
        return differs(self, row->key, "is missing from the ledger", err);
    }
    json_t *members =
        ledger_cluster_members(&(struct lc_change){.row = *row}, (struct lc_writers){0});
    const struct ledger_hash hash = digest(self, members);
    json_decref(members);
    self->live->rows++;
    return own.version == row->version && slice_equal(own.value, slice_make(&hash, sizeof(hash)))
               ? STATUS_OK
               : differs(self, row->key, "has a different value or version in the keyspace", err);
}

static enum status compare(struct comparison *self, const struct ledger_report *report,
                           struct err *err) {
    enum status st = ledger_cluster_scan(self->live->session, self->at, compare_row, self, err);
    if (st == STATUS_OK) { st = compare_row(self, NULL, err); }
    if (st == STATUS_CORRUPT && (report->unfinished > 0 || report->was_overtaken)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "an erasure was in progress, so verify again once it is done: %s",
                       err->message);
    }
    if (st == STATUS_SNAPSHOT_TOO_OLD) {
        err_wrap(err, "cannot read the keyspace at the last seal, so wait for the next");
    }
    return st;
}

static void note_restore(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    uint64_t *at = ctx;
    for (size_t i = 0; i < shard->n_fences; i++) {
        const Lightcone__V1__FenceInterval *it = shard->fences[i];
        if (it->after < *at && (it->before == 0 || *at < it->before)) { *at = 0; }
    }
}

static enum status find_seal(struct comparison *self, struct ledger_tree *tree, struct err *err) {
    const struct session *session = self->live->session;
    struct ledger_reader seal;
    struct ledger_target now = {0};
    enum status st = ledger_reader_open(&seal, tree, err);
    if (st == STATUS_OK) { st = ledger_reader_last_seal(&seal, err); }
    self->source = seal.record.source;
    self->at = seal.entry.timestamp;
    ledger_reader_close(&seal);
    if (st == STATUS_OK) {
        st = ledger_cluster_ask(session, self->live->keyspace, &self->source, &now, err);
    }
    if (st != STATUS_OK) { return st; }
    if (now.gap != NULL || session->keyspace != self->source.keyspace_id) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "--live: %s",
                       now.gap != NULL ? now.gap : "the ledger has followed another keyspace");
    }
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    (void)!retain_walk(session, request, note_restore, &self->at, err);  // or else the scan fails
    return self->at != 0 ? STATUS_OK
                         : err_set(err, STATUS_FAILED_PRECONDITION,
                                   "the last seal lies inside a restore: wait for the next seal");
}

// The follower moves its own pin meanwhile. A user who may not pin has the retention period.
enum status ledger_live_verify(struct ledger_live *live, struct ledger_tree *tree,
                               const struct ledger_key *key, struct ledger_report *report,
                               struct err *err) {
    struct comparison self = {.live = live};
    struct err ignored = {0};
    enum status st = find_seal(&self, tree, err);
    if (st != STATUS_OK) { return st; }
    // The id is fixed, so that interrupted runs do not use up the shards' pins.
    const struct retain_pin_spec pin = {ledger_pin_id(key) ^ 4, self.at, PIN_TTL_MS,
                                        .owner_prefix = LEDGER_PIN_OWNER " verify by "};
    (void)!retain_set_pin(live->session, pin, NULL, NULL, &ignored);
    buf_init(&self.text, TEXT_BUF_MAX);
    self.sort = store_sort_create(&NO_KEY, false, SORT_SIZE);
    *report = (struct ledger_report){.visit = add_record, .ctx = &self};
    st = ledger_verify(tree, key, report, err);
    report->ctx = NULL;
    self.sorted = store_sort_finish(self.sort, NULL, self.at);
    if (st == STATUS_OK) { st = compare(&self, report, err); }
    self.sorted->close(self.sorted);
    buf_deinit(&self.text);
    (void)!retain_release(live->session, pin.id, &ignored);
    return st;
}
