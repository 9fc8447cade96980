// SPDX-License-Identifier: Apache-2.0
// Reads which documents `doc find` and `doc count` select. The index's definition says whether 7 is
// a number or a string, so values need no quotes.
#include "api/cli/doc/doc.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/moment.h"
#include "api/toolkit/base/suggest.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/field_value.h"
#include "api/toolkit/session/read_options.h"
#include "dataplane/base/system_time.h"
#include "dataplane/codec/json_scan.h"
#include "dataplane/hlc/hlc.h"

#include <string.h>
#include <time.h>

enum { FIRST_VALUE = 3, SECOND_US = 1000000 };

// Takes a time in any spelling that --at or an index accepts, or a date, which begins at 00:00 UTC.
// Writes the one spelling that every index accepts.
static enum status add_time(const char *text, struct buf *out, struct err *err) {
    int64_t us = 0;
    if (collection_time_parse(slice_from_string(text), &us) == COLLECTION_FIT_NONE &&
        collection_time_parse(slice_from_string(arena_format("%sT00:00:00Z", text)), &us) ==
            COLLECTION_FIT_NONE) {
        uint64_t timestamp = 0;
        const enum status st =
            moment_parse(text, system_time_ns(CLOCK_REALTIME) / 1000, &timestamp, err);
        if (st != STATUS_OK) { return st; }
        us = (int64_t)hlc_wall_us((struct hlc_ts){timestamp});
    }
    const int64_t fraction = (us % SECOND_US + SECOND_US) % SECOND_US;
    const time_t seconds = (time_t)((us - fraction) / SECOND_US);
    struct tm utc = {0};
    (void)gmtime_r(&seconds, &utc);
    text_addf(out, "\"%04d-%02d-%02dT%02d:%02d:%02d.%06dZ\"", utc.tm_year + 1900, utc.tm_mon + 1,
              utc.tm_mday, utc.tm_hour, utc.tm_min, utc.tm_sec, (int)fraction);
    return STATUS_OK;
}

static enum cli_exit read_value(struct cli *cli, const struct lc_index *index, uint32_t position,
                                const char *text, struct slice *out) {
    if (position >= index->field_count) {
        return cli_usage(cli, "index \"%.60s\" has %u field%s, too few for these values and bounds",
                         index->name, index->field_count, index->field_count == 1 ? "" : "s");
    }
    const struct lc_index_field *field = &index->fields[position];
    const enum json_kind kind = json_kind_of(json_scan_value(slice_from_string(text)));
    enum collection_type type = COLLECTION_TYPE_STRING;
    bool is_array = false;
    *out = slice_from_string(text);
    if (kind == JSON_KIND_NULL || kind == JSON_KIND_STRING ||
        !collection_type_parse(slice_from_string(field->type), &type, &is_array)) {
        return CLI_OK;
    }
    struct buf *json = doc_buffer();
    struct err err = {0};
    const enum status st = type == COLLECTION_TYPE_TIME
                               ? add_time(text, json, &err)
                               : field_value_convert(type, *out, json, &err);
    *out = buf_slice(json);
    return st == STATUS_OK ? CLI_OK : cli_usage(cli, "%.60s: %s", field->path, err.message);
}

// The options of one end of the range.
struct bound_names {
    const char *inclusive;
    const char *exclusive;
};

// `index` is NULL for a bound on the key.
static enum cli_exit read_bound(struct cli *cli, const struct lc_index *index, uint32_t position,
                                struct bound_names names, struct lc_doc_bound *out) {
    out->exclusive = args_has(&cli->args, names.exclusive);
    if (out->exclusive && args_has(&cli->args, names.inclusive)) {
        return cli_usage(cli, "--%s cannot be used with --%s", names.inclusive, names.exclusive);
    }
    const char *text = args_text(&cli->args, out->exclusive ? names.exclusive : names.inclusive);
    if (text == NULL) { return CLI_OK; }
    return index != NULL ? read_value(cli, index, position, text, &out->json)
                         : doc_read_key(cli, text, &out->key);
}

static void free_indexes(void *indexes) {
    lc_indexes_free(indexes);
}

static enum cli_exit find_index(struct cli *cli, const struct lc_collection *collection,
                                const struct lc_doc_find *find, const struct lc_index **out) {
    struct lc_indexes *indexes = arena_own(arena_alloc(1, sizeof(*indexes)), free_indexes);
    struct err err = {0};
    if (lc_index_list(cli->session->client, collection, &find->snapshot, indexes, &err) !=
        STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    struct suggest suggest = {.typed = find->index};
    for (uint32_t i = 0; i < indexes->count; i++) {
        *out = &indexes->items[i];
        if (strcmp((*out)->name, find->index) == 0) { return CLI_OK; }
        suggest_offer(&suggest, "", (*out)->name);
    }
    return cli_fail_text(cli, STATUS_NOT_FOUND,
                         arena_format("collection \"%.100s\" has no index \"%.100s\"%s",
                                      collection->name, find->index, suggest.text),
                         "`doc index list` shows the indexes, and `query` filters by any field");
}

enum cli_exit doc_read_selection(struct cli *cli, struct lc_doc_find *out) {
    struct lc_collection collection;
    *out = (struct lc_doc_find){.index = args_operand(&cli->args, 2)};
    enum cli_exit exit = read_options_take(cli, &out->snapshot);
    if (exit == CLI_OK) { exit = doc_connect(cli, &collection); }
    if (exit != CLI_OK) { return exit; }
    out->keyspace = collection.keyspace;
    out->collection = collection.name;
    const struct lc_index *index = NULL;
    if (out->index != NULL) { exit = find_index(cli, &collection, out, &index); }
    struct slice *values = arena_alloc(cli->args.operand_count, sizeof(*values));
    out->values = values;
    for (size_t i = FIRST_VALUE; exit == CLI_OK && index != NULL && i < cli->args.operand_count;
         i++, out->value_count++) {
        exit = read_value(cli, index, out->value_count, args_operand(&cli->args, i),
                          &values[out->value_count]);
    }
    const struct bound_names lower = {"start", "above"};
    const struct bound_names upper = {"through", "end"};
    if (exit == CLI_OK) { exit = read_bound(cli, index, out->value_count, lower, &out->lower); }
    return exit == CLI_OK ? read_bound(cli, index, out->value_count, upper, &out->upper) : exit;
}
