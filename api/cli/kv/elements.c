// SPDX-License-Identifier: Apache-2.0
// Point reads do not return the type, so a scan of the one key asks for it.
// That scan cannot see a transaction's own writes, so the transaction lists them.
#include "api/cli/kv/elements.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/codec.h"

bool elements_next(struct slice *rest, struct slice *out) {
    struct codec_reader r;
    codec_reader_init(&r, *rest);
    *out = codec_get_slice(&r, rest->size);
    if (r.status != STATUS_OK) { return false; }
    *rest = codec_get_raw(&r, codec_remaining(&r));
    return true;
}

static bool is_encoded_set(struct slice value) {
    struct slice element = SLICE_EMPTY;
    for (struct slice last = SLICE_EMPTY; value.size > 0; last = element) {
        if (!elements_next(&value, &element) || slice_compare(last, element) >= 0) { return false; }
    }
    return true;
}

// Leaves *is_set alone if the key is new in a transaction, or was deleted since a stale read.
static enum status check_type(const struct elements_read *read, struct slice key, bool *is_set,
                              struct err *err) {
    struct buf end;
    buf_init(&end, TEXT_BUF_MAX);
    range_prefix_end(key, &end);  // the key with a zero byte appended may be too long
    const struct lc_scan_options options = {.keyspace = read->session->keyspace,
                                            .start = key,
                                            .end = buf_slice(&end),
                                            .limit = 1,
                                            .keys_only = true,
                                            .timeout_ms = read->timeout_ms,
                                            LC_SNAPSHOT_OF(read->snapshot)};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    enum status st = lc_scan_open(read->session->client, &options, &scan, err);
    if (st == STATUS_OK) { st = lc_scan_next(scan, &row, err); }
    if (st == STATUS_OK && row != NULL && slice_equal(row->key, key)) {
        *is_set = row->type == LC_SET || row->type == LC_GROW_SET;
    }
    lc_scan_close(scan);
    buf_deinit(&end);
    return st;
}

void elements_add_key(struct buf *keys, struct slice key) {
    struct codec_writer w;
    codec_writer_init(&w, keys);
    codec_put_slice(&w, key);
    ASSERT(w.status == STATUS_OK);  // a transaction's writes are far smaller
}

bool elements_has_key(struct slice keys, struct slice key) {
    for (struct slice it; elements_next(&keys, &it);) {
        if (slice_equal(it, key)) { return true; }
    }
    return false;
}

enum status elements_check(const struct elements_read *read, struct slice key,
                           const struct lc_row *row, struct err *err) {
    if (!row->found) { return STATUS_OK; }
    bool is_set = is_encoded_set(row->value) && !elements_has_key(read->other_types, key);
    const enum status st = is_set ? check_type(read, key, &is_set, err) : STATUS_OK;
    if (st != STATUS_OK || is_set) { return st; }
    return err_set(err, STATUS_CONDITION_FAILED, "the key's value is not a set");
}
