// SPDX-License-Identifier: Apache-2.0
// A reset takes the position back with the data, so the older files cannot show it.
#include "api/client/epoch.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/retry.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/range.h"
#include "api/tools/send/feed/feed_internal.h"
#include "controlplane/catalog/catalog_epoch_list.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

// --- A reset that the destination reveals

// The text belongs to the arena.
static const char *stream_of(const struct feed_record *self) {
    return arena_format("%016" PRIx64 "-%" PRIx64, self->origin, self->started);
}

void feed__add_origin(const struct feed_record *self, json_t *event) {
    ARENA_SCOPE;
    cli_json_string(event, "stream", stream_of(self));
    cli_json_string(event, "epoch",
                    arena_format("%" PRIu64, lc_client_epoch(self->follower.session->client)));
}

static const char *text_in(const json_t *event, const char *name) {
    const char *text = json_string_value(json_object_get(event, name));
    return text != NULL ? text : "";
}

// Returns WRONG_CLUSTER after a reset. Copies of running nodes may keep the epoch, but a timestamp
// is announced only once it is stored.
static enum status check_event(const struct feed_record *self, const json_t *event,
                               struct err *err) {
    if (self->started != 0 && strcmp(text_in(event, "stream"), stream_of(self)) == 0 &&
        strtoull(text_in(event, "timestamp"), NULL, 10) > self->saved) {
        return STATUS_WRONG_CLUSTER;
    }
    return lc_client_check_epoch(self->follower.session->client,
                                 strtoull(text_in(event, "epoch"), NULL, 10), err);
}

// Every reset begins an epoch, so none can have affected a keyspace that is newer than the last.
static enum status excuse_unreadable(const struct session *session, struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__KeyspaceListResponse *list =
        CALL(session, KeyspaceList, NULL, NULL, .freshness = CALL_NEEDS_FRESH);
    const uint64_t epoch_ms = lc_client_epoch(session->client) >> CATALOG_EPOCH_RANDOM_BITS;
    for (size_t i = 0; list != NULL && epoch_ms != 0 && i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        if (it->id == session->keyspace && it->previously_named_at == 0 &&
            hlc_wall_us((struct hlc_ts){it->named_at}) / 1000 > epoch_ms) {
            cli_warn_always(session->cli, "warning: this will prevent a later start: %s",
                            err->message);
            return STATUS_OK;
        }
    }
    return err->status;
}

enum status feed__check_receiver(struct feed_record *self, struct sink *sink, struct err *err) {
    ARENA_SCOPE;
    if (sink->find_last == NULL) { return STATUS_OK; }
    const char *member = arena_format("\"stream\":\"%016" PRIx64, self->origin);
    struct buf last;
    buf_init(&last, TEXT_BUF_MAX);
    enum status st = sink->find_last(sink, slice_from_string(member), &last, err);
    if (st == STATUS_OK && last.size > 0) {
        json_t *event = json_loadb((const char *)last.data, last.size, 0, NULL);
        st = check_event(self, event, err);
        json_decref(event);
    }
    buf_deinit(&last);
    if (st == STATUS_IO) { return excuse_unreadable(self->follower.session, err); }
    if (st != STATUS_WRONG_CLUSTER) { return st; }
    // This fails if another sender has taken over, and so may have written that event.
    st = feed__mark_reset(self, err);
    return st == STATUS_OK ? err_set(err, STATUS_SNAPSHOT_TOO_OLD, FEED_RESET_TEXT) : st;
}

// --- A reset that a sender or a runner has outlived

struct range_search {
    uint64_t id;
    struct range range;
};

static void note_range(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct range_search *self = ctx;
    for (size_t i = 0; i < shard->n_pins; i++) {
        const Lightcone__V1__Follower *it = shard->pins[i]->follower;
        if (shard->pins[i]->id != self->id || it == NULL) { continue; }
        text_add(&self->range.start, slice_make(it->start.data, it->start.len));
        text_add(&self->range.end, slice_make(it->end.data, it->end.len));
    }
}

// The older files may have another range for the feed, and another process's lease.
static enum status mark_by_name(const struct session *session, const char *name, struct err *err) {
    struct range_search found = {.id = feed_pin_id(name)};
    struct feed_record record;
    buf_init(&found.range.start, TEXT_BUF_MAX);
    buf_init(&found.range.end, TEXT_BUF_MAX);
    enum status st =
        retain_find(session, (struct retain_query){found.id, false}, note_range, &found, err);
    feed__record_init(&record, session, name, buf_slice(&found.range.start),
                      buf_slice(&found.range.end));
    record.follower.process = 0;
    if (st == STATUS_OK) { st = feed__mark_reset(&record, err); }
    range_deinit(&found.range);
    return st;
}

bool feed_mark_reset(struct cli *cli, const struct err *cause, const char *keyspace,
                     const char *name) {
    struct session fresh;
    struct retry retry = {.cli = cli};
    struct err err = {0};
    if (!follower_was_reset(cause) ||
        session_open(cli, &(struct session_options){.patient = true}, &fresh) != CLI_OK) {
        return false;
    }
    while (!interrupt_came()) {
        enum status st = lc_keyspace(fresh.client, keyspace, &fresh.keyspace, &err);
        if (st == STATUS_OK) { st = mark_by_name(&fresh, name, &err); }
        if (!retry_is_transient(st)) { break; }
        retry_pause(&retry, &err);
    }
    retry_deinit(&retry);
    session_close(&fresh);
    return true;
}
