// SPDX-License-Identifier: Apache-2.0
// Writers are escaped even in a pipe, because the author of a note may want to mislead its reader.
#include "api/toolkit/session/change_json.h"

#include "api/toolkit/base/document.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/lifetime.h"
#include "dataplane/base/assert.h"

json_t *change_json_event(const char *kind, uint64_t timestamp) {
    json_t *object = json_pack("{s:s}", "kind", kind);
    cli_json_timestamp(object, "timestamp", timestamp);
    return object;
}

static void add_history(json_t *object, const struct lc_change *change, struct lc_writers writers) {
    if (lc_row_expires_at(&change->old) != 0) {
        cli_json_timestamp(object, "old_expires_at", lc_row_expires_at(&change->old));
    }
    change_json_writers(object, writers);
}

json_t *change_json(struct cli *cli, const char *kind, const struct lc_change *change,
                    struct lc_writers writers) {
    const struct lc_row *row = &change->row;
    json_t *object = change_json_event(kind, row->version);
    key_add_json(cli, object, "key", row->key);
    if (row->found) { cli_json_bytes(object, "value", row->value); }
    if (row->found) { lifetime_json(object, lc_row_expires_at(row)); }
    home_json_others(object, "others", row);
    home_json_others(object, "old_others", &change->old);
    if (lc_change_expired(change)) { cli_json_bool(object, "expired", true); }
    if (change->old.found) { cli_json_bytes(object, "old_value", change->old.value); }
    add_history(object, change, writers);
    return object;
}

// Jansson would round the numbers of a document, so it is appended as text.
static void add_document_line(struct buf *out, const struct change_line *line) {
    const struct lc_change *change = line->change;
    json_t *object = change_json_event(line->kind, change->row.version);
    cli_json_string(object, "collection", line->range->collection);
    change_json_dump(out, object, JSON_COMPACT);
    out->size--;
    document_add_key_member(out, range_primary(line->range, change->row.key));
    if (change->row.found) { document_add_member(out, "document", change->row.value); }
    if (change->old.found) { document_add_member(out, "old_document", change->old.value); }
    object = json_object();
    if (change->row.found) { lifetime_json(object, lc_row_expires_at(&change->row)); }
    home_json_others(object, "others", &change->row);
    home_json_others(object, "old_others", &change->old);
    if (lc_change_expired(change)) { cli_json_bool(object, "expired", true); }
    add_history(object, change, line->writers);
    if (line->more != NULL) { (void)json_object_update_new(object, line->more); }
    change_json_close(out, object);
}

void change_json_add_line(struct cli *cli, struct buf *out, const struct change_line *line) {
    if (line->range->collection != NULL) {
        add_document_line(out, line);
        return;
    }
    json_t *object = change_json(cli, line->kind, line->change, line->writers);
    if (line->more != NULL) { (void)json_object_update_new(object, line->more); }
    change_json_dump(out, object, JSON_COMPACT);
}

void change_json_close(struct buf *out, json_t *members) {
    const size_t start = out->size;
    const bool is_empty = json_object_size(members) == 0;
    change_json_dump(out, members, JSON_COMPACT);
    out->data[start] = is_empty ? '}' : ',';
    out->size -= is_empty;
}

void change_json_writers(json_t *object, struct lc_writers writers) {
    if (writers.count == 0) { return; }
    json_t *list = cli_json_array(object, "writers");
    for (uint32_t i = 0; i < writers.count; i++) {
        char txn[2 * LC_TXN_ID_SIZE + 1];
        session_txn_text(writers.items[i].txn, txn);
        json_t *item = json_pack("{s:s}", "txn_id", txn);
        cli_json_bytes(item, "user", writers.items[i].user);
        cli_json_bytes(item, "note", writers.items[i].note);
        (void)json_array_append_new(list, item);
    }
}

static void add_quoted(struct buf *out, struct slice text) {
    if (utf8_is_valid(text)) {
        text_quote(out, text);
    } else {
        text_hex(out, text);
    }
}

void change_text_writers(struct buf *out, struct lc_writers writers) {
    if (writers.count == 0) { text_add_string(out, "-"); }
    for (uint32_t i = 0; i < writers.count; i++) {
        const struct lc_writer *writer = &writers.items[i];
        text_add_string(out, i > 0 ? "; user=" : "user=");
        add_quoted(out, writer->user);
        text_add_string(out, " txn=");
        text_hex(out, slice_make(writer->txn, LC_TXN_ID_SIZE));
        if (writer->note.size == 0) { continue; }
        text_add_string(out, " note=");
        add_quoted(out, writer->note);
    }
}

// Jansson passes whole characters.
static int add_piece(const char *piece, size_t size, void *out) {
    text_add_json(out, slice_make(piece, size));
    return 0;
}

void change_json_dump(struct buf *out, json_t *value, size_t flags) {
    if (json_dump_callback(value, add_piece, out, flags) != 0) { FATAL("out of memory for JSON"); }
    json_decref(value);
}
