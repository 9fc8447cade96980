// SPDX-License-Identifier: Apache-2.0
// Only strong reads say which owner a key names. Data.Observe signals when to read again. If that
// stream fails, the key is polled for a while.
#include "api/client/follow.h"
#include "api/client/homes.h"
#include "api/client/lock_internal.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/lock_value.h"
#include "dataplane/base/mem.h"

#include <poll.h>
#include <string.h>

enum { READ_AFTER_MS = 2000 };  // finds out that no node responds
enum { POLLING_MS = 10000 };    // until Observe is tried again

bool lc__lock_is_passing(enum status st) {
    return st == STATUS_DEADLINE_EXCEEDED || st == STATUS_UNKNOWN_OUTCOME ||
           st == STATUS_CANCELLED || status_is_retryable(st);
}

static enum status holder_of(const struct lc_row *row, struct lc_holder *out, struct err *err) {
    if (row->found && !lock_value_has_form(row->value)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the key holds a value that is not a lock");
    }
    *out = (struct lc_holder){.found = row->found};
    if (!row->found) { return STATUS_OK; }
    out->expires_at = lc_row_expires_at(row);
    memcpy(out->owner, row->value.data, LC_OWNER_DIGITS);
    if (row->value.size > LC_OWNER_DIGITS) {
        const size_t size = row->value.size - LC_OWNER_DIGITS - 1;
        memcpy(out->text, row->value.data + LC_OWNER_DIGITS + 1,
               size < LC_LEADER_TEXT_MAX ? size : LC_LEADER_TEXT_MAX);
    }
    return STATUS_OK;
}

enum status lc__observer_read(struct lc_observer *self, uint32_t timeout_ms, struct err *err) {
    if (lc__home_check_lock(self->keyspace, err) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
    const struct lc_read read = {.keyspace = self->keyspace, .keys = &self->key, .key_count = 1};
    struct lc_reply reply;
    self->due_ns = lc__lock_after(LC_LOCK_PAUSE_MS);
    struct lc_node *asked = lc__lock_route(self->client, self->keyspace, self->key);
    if (lc_read_wait(self->client, &read, timeout_ms, &reply) != STATUS_OK) {
        lc__lock_shun(asked, &reply.result);
        return lc__reply_to_err(&reply, err);
    }
    const enum status st =
        reply.result.row_count == 1
            ? holder_of(&reply.result.rows[0], &self->holder, err)
            : err_set(err, STATUS_CORRUPT, "the response has no row for the key");
    if (st == STATUS_OK && lc__lock_now_ns() >= self->polls_until_ns) {
        self->due_ns = lc__lock_after(READ_AFTER_MS);
    }
    lc_reply_free(&reply);
    return st;
}

static void open_stream(struct lc_observer *self) {
    struct proto_writer w;
    self->stream = mem_alloc(sizeof(*self->stream));
    lc__follow_init(self->stream, self->client, "/lightcone.v1.Data/Observe", false);
    proto_writer_init(&w, &self->stream->request);
    proto_put_uint(&w, PB_OBSERVE_REQUEST_KEYSPACE_ID, self->keyspace);
    proto_put_bytes(&w, PB_OBSERVE_REQUEST_KEY, self->key);
}

static void close_stream(struct lc_observer *self) {
    if (self->stream != NULL) { (void)lc__follow_deinit(self->stream); }
    mem_free(self->stream);
    self->stream = NULL;
}

// Waits up to wait_ms for news of the key, and returns whether the last read may be out of date.
static bool has_changed(struct lc_observer *self, uint32_t wait_ms) {
    if (lc__lock_now_ns() < self->polls_until_ns) {
        (void)poll(NULL, 0, (int)wait_ms);
        return false;
    }
    if (self->stream == NULL) { open_stream(self); }
    struct slice message;
    struct proto_fields response;
    struct proto_fields holder;
    if (lc__follow_next(self->stream, lc__follow_until(wait_ms), &message, NULL) != STATUS_OK) {
        close_stream(self);
        self->polls_until_ns = lc__lock_after(POLLING_MS);
        return true;
    }
    if (message.size == 0) { return false; }
    return !proto_fields_of(message, &response) ||
           !proto_fields_of(response.bytes[PB_OBSERVE_RESPONSE_HOLDER], &holder) ||
           !slice_equal(holder.bytes[PB_LOCK_HOLDER_OWNER],
                        slice_from_string(self->holder.owner)) ||
           !slice_equal(holder.bytes[PB_LOCK_HOLDER_TEXT], slice_from_string(self->holder.text));
}

bool lc__observer_sleep(struct lc_observer *self, uint64_t until_ns) {
    while (lc__lock_now_ns() < self->due_ns) {
        const uint32_t wait_ms =
            lc__lock_ms_until(until_ns < self->due_ns ? until_ns : self->due_ns, UINT32_MAX);
        if (has_changed(self, wait_ms)) { return true; }
        if (lc__lock_now_ns() >= until_ns) { return lc__lock_now_ns() >= self->due_ns; }
    }
    return true;
}

enum status lc_leader(struct lc_client *client, uint32_t keyspace, struct slice key,
                      struct lc_holder *out, struct err *err) {
    struct lc_observer once = {.client = client, .keyspace = keyspace, .key = key};
    const enum status st = lc__observer_read(&once, 0, err);
    *out = once.holder;
    return st;
}

struct lc_observer *lc_observe(struct lc_client *client, uint32_t keyspace, struct slice key) {
    struct lc_observer *self = mem_alloc(sizeof(*self) + key.size);
    if (key.size > 0) { memcpy(self + 1, key.data, key.size); }
    self->client = client;
    self->keyspace = keyspace;
    self->key = slice_make(self + 1, key.size);
    return self;
}

enum status lc_observer_next(struct lc_observer *self, uint32_t wait_ms,
                             const struct lc_holder **out, struct err *err) {
    const uint64_t until_ns = lc__lock_after(wait_ms);
    const struct lc_holder before = self->holder;
    *out = NULL;
    while (lc__observer_sleep(self, until_ns)) {
        struct err cause = {0};
        const enum status st = lc__observer_read(self, 0, &cause);
        if (st != STATUS_OK) {
            return err_set(err, lc__lock_is_passing(st) ? STATUS_UNAVAILABLE : st, "%s",
                           cause.message);
        }
        if (!self->has_reported || strcmp(before.owner, self->holder.owner) != 0 ||
            strcmp(before.text, self->holder.text) != 0) {
            self->has_reported = true;
            *out = &self->holder;
        }
        if (*out != NULL || lc__lock_now_ns() >= until_ns) { break; }
    }
    return STATUS_OK;
}

void lc_observer_close(struct lc_observer *self) {
    if (self == NULL) { return; }
    close_stream(self);
    mem_free(self);
}
