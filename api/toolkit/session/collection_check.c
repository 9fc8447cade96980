// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/collection_check.h"

#include "api/toolkit/base/suggest.h"
#include "dataplane/codec/tuple.h"

#include <string.h>

enum { SUGGESTION_SCANS_MAX = 32, SUGGESTION_TIMEOUT_MS = 1000 };

// Finds the first key from `start` on, and returns its first element if that is a string.
static bool next_name(struct lc_client *client, uint32_t keyspace, struct slice start,
                      struct lc_element *out) {
    const struct lc_scan_options options = {.keyspace = keyspace,
                                            .start = start,
                                            .end = SLICE_LITERAL("\x03"),
                                            .limit = 1,
                                            .keys_only = true,
                                            .timeout_ms = SUGGESTION_TIMEOUT_MS};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    struct err err = {0};
    const bool found = lc_scan_open(client, &options, &scan, &err) == STATUS_OK &&
                       lc_scan_next(scan, &row, &err) == STATUS_OK && row != NULL &&
                       lc_tuple_get(row->key, 0, out) == STATUS_OK;
    lc_scan_close(scan);
    return found;
}

// Collections have no catalog, so this skips from one name to the next, as far as grants allow.
static enum status refuse_unknown(struct lc_client *client, uint32_t keyspace,
                                  const char *collection, struct err *err) {
    struct suggest suggest = {.typed = collection};
    struct lc_tuple start = {.size = 1, .data = {TUPLE_CODE_STRING}};
    struct lc_element name;
    for (int i = 0; i < SUGGESTION_SCANS_MAX; i++) {
        if (!next_name(client, keyspace, slice_make(start.data, start.size), &name)) { break; }
        if (strcmp(name.data, collection) != 0) { suggest_offer(&suggest, "", name.data); }
        start.size = 0;
        lc_tuple_add_string(&start, slice_make(name.data, name.size));
        if (start.status != STATUS_OK || start.size == LC_TUPLE_SIZE_MAX) { break; }
        start.data[start.size++] = 0xff;
    }
    return err_set(err, STATUS_NOT_FOUND, "collection \"%.80s\" has no documents and no indexes%s",
                   collection, suggest.text);
}

enum status collection_check_exists(struct lc_client *client,
                                    const struct lc_collection *collection,
                                    struct lc_snapshot snapshot, struct err *err) {
    const struct lc_doc_find first = {collection->keyspace, collection->name, .limit = 1,
                                      .snapshot = snapshot};
    uint64_t count = 0;
    enum status st = lc_doc_count(client, &first, collection->timeout_ms, &count, err);
    if (st != STATUS_OK || count > 0) { return st; }
    struct lc_indexes indexes;
    st = lc_index_list(client, collection, &snapshot, &indexes, err);
    if (st != STATUS_OK) { return st; }
    count = indexes.count;
    lc_indexes_free(&indexes);
    return count > 0 ? STATUS_OK
                     : refuse_unknown(client, collection->keyspace, collection->name, err);
}
