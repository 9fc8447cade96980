// SPDX-License-Identifier: Apache-2.0
// A walk has no deadline of its own: it is as long as the keyspace. The time of a request bounds
// each page, in the client library.
#include "api/toolkit/session/range.h"

#include "api/toolkit/base/document.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/reason.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows.h"
#include "dataplane/shard/shard.h"

#include <string.h>

void range_prefix_end(struct slice prefix, struct buf *out) {
    size_t size = prefix.size;
    while (size > 0 && prefix.data[size - 1] == UINT8_MAX) {
        size--;
    }
    if (size == 0) { return; }
    text_add(out, slice_make(prefix.data, size));
    out->data[out->size - 1]++;
}

enum cli_exit range_check_match(struct cli *cli, const char *text) {
    if (text == NULL || text[0] == '\0' || args_flag(&cli->args, "literal") ||
        key_is_tuple(cli, text, false)) {
        return CLI_OK;
    }
    const bool has_star = strchr(text, '*') != NULL;
    if (!has_star && text[strlen(text) - 1] != '%') { return CLI_OK; }
    return cli_usage(cli,
                     "in \"%.80s\", %c is not a wildcard; --prefix TEXT matches every key that "
                     "starts with TEXT, and --literal matches the character itself",
                     text, has_star ? '*' : '%');
}

static enum cli_exit add_option(struct cli *cli, const char *name, struct buf *out) {
    const char *text = args_text(&cli->args, name);
    if (strcmp(name, "prefix") == 0 && range_check_match(cli, text) != CLI_OK) { return CLI_USAGE; }
    return text == NULL ? CLI_OK : session_key(cli, text, args_flag(&cli->args, "literal"), out);
}

// Appends the key and `byte`, except that a bound cannot be longer than the longest key.
static void end_at_suffix(struct slice key, uint8_t byte, struct buf *out) {
    if (key.size >= ROWS_KEY_SIZE_MAX) {
        range_prefix_end(key, out);
        return;
    }
    text_add(out, key);
    text_add(out, slice_make(&byte, 1));
}

void range_key_end(struct slice key, struct buf *out) {
    end_at_suffix(key, 0, out);
}

struct slice range_full_key(uint32_t keyspace, struct slice key, struct buf *out) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, prefix);
    buf_reset(out);
    text_add(out, slice_make(prefix, sizeof(prefix)));
    text_add(out, key);
    return buf_slice(out);
}

// No tuple element starts with 0xff. After a string, that byte continues the string.
static void end_prefix(struct cli *cli, struct range *self) {
    if (key_is_tuple(cli, args_text(&cli->args, "prefix"), args_flag(&cli->args, "literal"))) {
        end_at_suffix(buf_slice(&self->start), UINT8_MAX, &self->end);
    } else {
        range_prefix_end(buf_slice(&self->start), &self->end);
    }
}

static enum cli_exit read_key(struct cli *cli, const char *text, struct range *out) {
    const struct args *args = &cli->args;
    if (args_has(args, "prefix") || args_has(args, "start") || args_has(args, "end")) {
        return cli_usage(cli, "KEY cannot be used with --prefix, --start or --end");
    }
    if (text[0] == '\0') { return cli_usage(cli, "KEY is empty"); }
    if (range_check_match(cli, text) != CLI_OK) { return CLI_USAGE; }
    const enum cli_exit exit = session_key(cli, text, args_flag(args, "literal"), &out->start);
    if (exit == CLI_OK) { range_key_end(buf_slice(&out->start), &out->end); }
    return exit;
}

static enum cli_exit read_options(struct cli *cli, struct range *out) {
    bool has_prefix = args_has(&cli->args, "prefix");
    if (has_prefix && (args_has(&cli->args, "start") || args_has(&cli->args, "end"))) {
        return cli_usage(cli, "--prefix cannot be used with --start or --end");
    }
    enum cli_exit exit = add_option(cli, has_prefix ? "prefix" : "start", &out->start);
    if (exit == CLI_OK && has_prefix) { end_prefix(cli, out); }
    if (exit == CLI_OK) { exit = add_option(cli, "end", &out->end); }
    if (exit == CLI_OK && out->end.size > 0 &&
        slice_compare(buf_slice(&out->start), buf_slice(&out->end)) >= 0) {
        return cli_usage(cli, "--end must be greater than --start");
    }
    return exit;
}

// --- Collections

enum status range_init_collection(const char *collection, struct range *out, struct err *err) {
    *out = (struct range){.collection = collection};
    buf_init(&out->start, TEXT_BUF_MAX);
    buf_init(&out->end, TEXT_BUF_MAX);
    const enum status st = document_prefix(collection, &out->start, err);
    out->prefix_size = out->start.size;
    end_at_suffix(buf_slice(&out->start), UINT8_MAX, &out->end);
    return st;
}

struct slice range_primary(const struct range *self, struct slice key) {
    return slice_make(key.data + self->prefix_size, key.size - self->prefix_size);
}

enum cli_exit range_read_primary(struct cli *cli, const char *text, struct buf *out) {
    if (text[0] == '\0') { return cli_usage(cli, "the key is empty"); }
    struct err err = {0};
    const bool is_literal = args_flag(&cli->args, "literal");
    if ((is_literal ? document_key_of_string : document_key_parse)(slice_from_string(text), out,
                                                                   &err) == STATUS_OK) {
        return CLI_OK;
    }
    return cli_usage(cli, "%s%s", err.message,
                     is_literal ? "" : "; --literal takes the key as a string");
}

static enum cli_exit read_collection(struct cli *cli, const char *key, struct range *out) {
    const struct args *args = &cli->args;
    struct err err = {0};
    if (range_init_collection(args_text(args, "collection"), out, &err) != STATUS_OK) {
        return cli_usage(cli, "--collection: %s", err.message);
    }
    if (args_has(args, "prefix") || args_has(args, "start") || args_has(args, "end")) {
        return cli_usage(cli, "--collection cannot be used with --prefix, --start or --end");
    }
    if (key == NULL) { return CLI_OK; }
    const enum cli_exit exit = range_read_primary(cli, key, &out->start);
    buf_reset(&out->end);
    range_key_end(buf_slice(&out->start), &out->end);
    return exit;
}

// --- Ranges

enum cli_exit range_init(struct cli *cli, struct range *out) {
    return range_init_for_key(cli, NULL, out);
}

enum cli_exit range_init_prefix(struct cli *cli, struct range *out) {
    *out = (struct range){0};
    buf_init(&out->start, TEXT_BUF_MAX);
    buf_init(&out->end, TEXT_BUF_MAX);
    const enum cli_exit exit = add_option(cli, "prefix", &out->start);
    if (exit == CLI_OK) {
        end_prefix(cli, out);
    } else {
        range_deinit(out);
    }
    return exit;
}

enum cli_exit range_init_for_key(struct cli *cli, const char *key, struct range *out) {
    enum cli_exit exit = CLI_OK;
    if (args_knows(&cli->args, "collection") && args_has(&cli->args, "collection")) {
        exit = read_collection(cli, key, out);
    } else {
        *out = (struct range){0};
        buf_init(&out->start, TEXT_BUF_MAX);
        buf_init(&out->end, TEXT_BUF_MAX);
        exit = key != NULL ? read_key(cli, key, out) : read_options(cli, out);
    }
    if (exit != CLI_OK) { range_deinit(out); }
    return exit;
}

void range_deinit(struct range *self) {
    buf_deinit(&self->start);
    buf_deinit(&self->end);
}

static enum status open_scan(const struct session *session, const struct range_walk *walk,
                             const struct lc_scan_options *options, struct lc_scan **out_scan,
                             struct err *err) {
    if (walk->missing != NULL) {
        const struct lc_partial_scan partial = {*options, walk->shard_timeout_ms, walk->missing,
                                                walk->ctx};
        return lc_scan_open_partial(session->client, &partial, out_scan, err);
    }
    return walk->snapshot_per_page ? lc_scan_open_per_page(session->client, options, out_scan, err)
                                   : lc_scan_open(session->client, options, out_scan, err);
}

enum cli_exit range_walk(struct cli *cli, const struct session *session, const struct range *range,
                         struct range_walk *walk) {
    struct lc_scan_options options = {
        .keyspace = session->keyspace,
        .start = buf_slice(&range->start),
        .end = buf_slice(&range->end),
        .limit = walk->limit,
        .page_rows = walk->page_rows,
        .reverse = walk->reverse,
        .keys_only = walk->keys_only,
        .one_snapshot = walk->one_snapshot,
        LC_SNAPSHOT_OF(walk->read),
    };
    struct lc_scan *scan = NULL;
    struct err err = {0};
    enum cli_exit exit = CLI_OK;
    enum status st = open_scan(session, walk, &options, &scan, &err);
    // Without --timeout, a scan that has begun outlasts an outage instead of starting over.
    const uint32_t later_ms = cli->has_timeout ? cli->timeout_ms : 0;
    for (uint32_t ms = cli->timeout_ms; st == STATUS_OK && exit == CLI_OK; ms = later_ms) {
        const struct lc_row *row = NULL;
        lc_scan_set_page_timeout(scan, ms);
        st = lc_scan_next(scan, &row, &err);
        // It also waits for a rate limit, whose debt can exceed the first page's timeout.
        if (ms != later_ms && walk->missing == NULL &&
            reason_is_rate_limit(st, slice_from_string(err.message))) {
            cli_warn(cli, "waiting: %s", err.message);
            lc_scan_close(scan);
            scan = NULL;
            st = open_scan(session, walk, &options, &scan, &err);
            continue;
        }
        if (st != STATUS_OK || row == NULL) { break; }
        walk->certificate = *lc_scan_certificate(scan);
        exit = walk->row(walk->ctx, row);
    }
    lc_scan_close(scan);
    if (st == STATUS_OK) { return exit; }
    if (st == STATUS_DEADLINE_EXCEEDED) {
        return cli_fail_err(cli, &err, "lightcone cluster status");
    }
    return cli_fail_err(cli, &err, status_is_retryable(st) ? "try again" : NULL);
}
