// SPDX-License-Identifier: Apache-2.0
// The node says which keys it holds, since its replicas may have missed splits and merges.
#include "api/cli/recover/recover.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"

enum { OTHER_NODE_MS = 3000 };  // unless --timeout is given

struct walk {
    struct cli *cli;
    const struct session *session;
    struct rescue *rescue;
    bool warned;
};

static struct slice slice_of(ProtobufCBinaryData bytes) {
    return slice_make(bytes.data, bytes.len);
}

static void warn_of_missing(struct walk *self, struct slice start, struct slice end,
                            const struct err *cause) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_add(&text, SLICE_LITERAL("from \""));
    text_escape(&text, start, TEXT_LINE);
    text_add(&text, end.size > 0 ? SLICE_LITERAL("\" to \"") : SLICE_LITERAL("\" on"));
    text_escape(&text, end, TEXT_LINE);
    cli_warn(self->cli, "keys %.*s%s are missing: %s", (int)text.size, (const char *)text.data,
             end.size > 0 ? "\"" : "", cause->message);
    buf_deinit(&text);
    self->rescue->missing++;
}

static enum cli_exit read_elsewhere(struct walk *self, struct slice start, struct slice end) {
    const struct lc_scan_options options = {
        .keyspace = self->session->keyspace, .start = start, .end = end, .consistency = LC_ANY};
    struct lc_scan *scan = NULL;
    struct err err = {0};
    enum cli_exit exit = CLI_OK;
    // The shard has no leader, so its rows do not change, and its snapshot may be of any age.
    enum status st = lc_scan_open_per_page(self->session->client, &options, &scan, &err);
    while (st == STATUS_OK && exit == CLI_OK) {
        const struct lc_row *row = NULL;
        lc_scan_set_page_timeout(scan,
                                 self->cli->has_timeout ? self->cli->timeout_ms : OTHER_NODE_MS);
        st = lc_scan_next(scan, &row, &err);
        if (st != STATUS_OK || row == NULL) { break; }
        exit = self->rescue->row(
            self->rescue->ctx, &(struct rows_row){row->key, row->value, .type = (uint8_t)row->type,
                                                  .expires_at = lc_row_expires_at(row)});
    }
    lc_scan_close(scan);
    if (st == STATUS_OK) { return exit; }
    if (st != STATUS_DEADLINE_EXCEEDED && !status_is_retryable(st)) {
        return cli_fail_err(self->cli, &err, NULL);
    }
    warn_of_missing(self, start, end, &err);
    return CLI_OK;
}

static enum cli_exit take_page(struct walk *self, const Lightcone__V1__NodeRescueResponse *page) {
    enum cli_exit exit = CLI_OK;
    if (page->omits_others && !self->warned) {
        cli_warn(self->cli,
                 "of concurrent values, only the one that reads return first is exported");
        self->warned = true;
    }
    for (size_t i = 0; i < page->n_rows && exit == CLI_OK; i++) {
        const Lightcone__V1__ScanRow *row = page->rows[i];
        exit = self->rescue->row(self->rescue->ctx,
                                 &(struct rows_row){slice_of(row->key), slice_of(row->value),
                                                    .type = (uint8_t)row->type,
                                                    .expires_at = row->expires_at});
    }
    return exit;
}

enum cli_exit rescue_walk(struct cli *cli, const struct session *session, const struct range *range,
                          struct rescue *rescue) {
    struct walk self = {cli, session, .rescue = rescue};
    Lightcone__V1__NodeRescueRequest request = LIGHTCONE__V1__NODE_RESCUE_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    request.start = (ProtobufCBinaryData){range->start.size, range->start.data};
    request.end = (ProtobufCBinaryData){range->end.size, range->end.data};
    const size_t mark = arena_mark();
    enum cli_exit exit = CLI_OK;
    for (bool more = true; more && exit == CLI_OK;) {
        struct err err;
        const Lightcone__V1__NodeRescueResponse *page =
            CALL(session, NodeRescue, &request, &err, .direct = true);
        if (page == NULL) { return session_try_failed(cli, &err); }
        more = page->resume.len > 0;
        exit = page->held ? take_page(&self, page)
                          : read_elsewhere(&self, slice_of(request.start),
                                           slice_of(more ? page->resume : request.end));
        request.start = page->resume;
        arena_release(mark, page);
    }
    return exit;
}
