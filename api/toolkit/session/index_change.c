// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/index_change.h"

#include "api/toolkit/base/progress.h"

static bool show(void *ctx, const struct lc_index_progress *progress) {
    progress_show(ctx, progress->indexed, 0);
    return true;
}

enum status index_change_run(struct cli *cli, struct index_change *change, struct lc_reply *out) {
    const struct session *session = cli->session;
    const struct lc_collection collection = {session->keyspace, change->collection,
                                             cli->timeout_ms};
    change->progress = (struct lc_index_progress){0};
    if (change->create == NULL) {
        return lc_index_drop(session->client, &collection, change->drop, &change->progress, out);
    }
    struct progress line;
    progress_init(&line, cli, "documents indexed");
    struct lc_index_progress progress = {.continues = show, .ctx = &line};
    const enum status st =
        lc_index_create(session->client, &collection, change->create, &progress, out);
    progress_end(&line);
    change->progress = (struct lc_index_progress){progress.indexed, .changed = progress.changed};
    return st;
}
