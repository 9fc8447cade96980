// SPDX-License-Identifier: Apache-2.0
// A position always trails the present, so only a watch can tell whether anything lies between.
#include "api/client/watch_early.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/job/job.h"
#include "api/tools/send/feed/feed.h"
#include "dataplane/base/minmax.h"

enum { RESOLVED_MS = 200 };

struct search {
    uint64_t pin;
    struct job_position *position;
};

static void note_shard(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    const struct search *self = ctx;
    struct job_position *position = self->position;
    for (size_t i = 0; i < shard->n_fences; i++) {
        position->is_restoring |= shard->fences[i]->before == 0;
    }
    for (size_t i = 0; i < shard->n_pins; i++) {
        if (shard->pins[i]->id != self->pin) { continue; }
        position->is_scanning |= feed_pin_is_scanning(shard->pins[i]);
        const uint64_t at = max_u64(shard->pins[i]->at, 1);
        position->at = position->at != 0 ? min_u64(position->at, at) : at;
    }
}

enum status job_position_find(const struct session *session, uint64_t pin, struct job_position *out,
                              struct err *err) {
    *out = (struct job_position){0};
    return retain_find(session, (struct retain_query){pin, false}, note_shard,
                       &(struct search){pin, out}, err);
}

enum status job_find_present(const struct session *session, uint64_t *out, struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__ClusterStatusResponse *status = CALL(session, ClusterStatus, NULL, err);
    if (status != NULL) { *out = status->hlc; }
    return err->status;
}

// Sets *out to the timestamp of the first change up to `until`, if there is one.
static enum status find_change(const struct session *session,
                               const struct lc_watch_options *options, uint64_t until,
                               uint64_t *out, struct err *err) {
    struct lc_watch *watch =
        lc_watch_open_with(session->client, options, LC_WATCH_EXPIRATIONS | LC_WATCH_EARLY);
    const struct wait patience = wait_start(session->cli->timeout_ms, 0);
    struct lc_changes changes = {.resolved = options->after};
    enum status st = STATUS_OK;
    while (st == STATUS_OK && changes.count == 0 && changes.resolved < until) {
        st = wait_is_over(&patience)
                 ? err_set(err, STATUS_DEADLINE_EXCEEDED, "the watch is stalled")
                 : lc_watch_next(watch, RESOLVED_MS, &changes, err);
    }
    if (st == STATUS_OK && changes.count > 0 && changes.items[0].row.version <= until) {
        *out = changes.items[0].row.version;
    }
    lc_watch_close(watch);
    return st;
}

enum status job_backlog_check(const struct session *session, const struct job_backlog *backlog,
                              struct err *err) {
    struct job_position position;
    uint64_t first = 0;
    enum status st = job_position_find(session, backlog->pin, &position, err);
    if (st != STATUS_OK || position.at == 0) { return st; }
    if (position.is_scanning) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the rows of --scan are not delivered yet");
    }
    const struct lc_watch_options options = {session->keyspace, backlog->start, backlog->end,
                                             max_u64(position.at, backlog->after),
                                             .resolved_interval_ms = RESOLVED_MS};
    uint64_t until = backlog->until;
    if (until == 0) { st = job_find_present(session, &until, err); }
    if (st == STATUS_OK) { st = find_change(session, &options, until, &first, err); }
    if (st == STATUS_SNAPSHOT_TOO_OLD) { return STATUS_OK; }  // they are lost already
    if (st != STATUS_OK) { err_wrap(err, "cannot check for undelivered changes"); }
    if (first == 0) { return st; }
    return err_set(err, STATUS_FAILED_PRECONDITION, "changes from %s on are not delivered yet",
                   text_format_timestamp(first, (char[TEXT_SIZE]){0}));
}
