// SPDX-License-Identifier: Apache-2.0
// A reset takes the position back with the data, so the older files cannot show it.
#include "api/cli/base/arena.h"
#include "api/cli/base/interrupt.h"
#include "api/cli/base/retry.h"
#include "api/cli/base/text.h"
#include "api/cli/feed/feed_internal.h"
#include "api/client/epoch.h"
#include "api/proto/errors.h"
#include "dataplane/base/checksum.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

// --- A reset that the destination reveals

// The text belongs to the arena.
static const char *stream_of(const struct feed_record *self) {
    return arena_format("%016" PRIx64, hash64_u64(self->follower.id ^ self->started));
}

void feed__add_origin(const struct feed_record *self, json_t *event) {
    ARENA_SCOPE;
    if (self->started == 0) { return; }
    cli_json_string(event, "stream", stream_of(self));
    cli_json_string(event, "epoch",
                    arena_format("%" PRIu64, lc_client_epoch(self->follower.session->client)));
}

static uint64_t number_in(const json_t *event, const char *name) {
    const char *digits = json_string_value(json_object_get(event, name));
    return digits != NULL ? strtoull(digits, NULL, 10) : 0;
}

// A timestamp is announced only once it is stored. The epoch also reveals a run that was too short
// to store one.
static enum status check_event(const struct feed_record *self, struct slice text, struct err *err) {
    json_t *event = json_loadb((const char *)text.data, text.size, 0, NULL);
    const enum status st =
        number_in(event, "timestamp") > self->saved
            ? STATUS_WRONG_CLUSTER
            : lc_client_check_epoch(self->follower.session->client, number_in(event, "epoch"), err);
    json_decref(event);
    if (st != STATUS_WRONG_CLUSTER) { return st; }
    const enum status marked = feed__store_reset(self->follower.session, self->name, err);
    return marked == STATUS_OK ? err_set(err, STATUS_SNAPSHOT_TOO_OLD, FEED_RESET_TEXT) : marked;
}

enum status feed__check_receiver(const struct feed_record *self, struct sink *sink,
                                 struct err *err) {
    ARENA_SCOPE;
    if (self->is_new || self->started == 0 || sink->find_last == NULL) { return STATUS_OK; }
    const char *member = arena_format("\"stream\":\"%s\"", stream_of(self));
    struct buf last;
    buf_init(&last, TEXT_BUF_MAX);
    enum status st = sink->find_last(sink, slice_from_string(member), &last, err);
    if (st == STATUS_OK && last.size > 0) { st = check_event(self, buf_slice(&last), err); }
    buf_deinit(&last);
    return st;
}

// --- A reset that a sender or a runner has outlived

bool feed_mark_reset(struct cli *cli, const struct err *cause, const char *keyspace,
                     const char *name) {
    struct session fresh;
    struct retry retry = {.cli = cli};
    struct err err = {0};
    if (strstr(cause->message, PROTO_RESET_MESSAGE) == NULL ||
        session_open(cli, &(struct session_options){.patient = true}, &fresh) != CLI_OK) {
        return false;
    }
    while (!interrupt_came()) {
        enum status st = lc_keyspace(fresh.client, keyspace, &fresh.keyspace, &err);
        if (st == STATUS_OK) { st = feed__store_reset(&fresh, name, &err); }
        if (!retry_is_transient(st)) { break; }
        retry_pause(&retry, &err);
    }
    retry_deinit(&retry);
    session_close(&fresh);
    return true;
}
