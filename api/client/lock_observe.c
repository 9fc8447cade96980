// SPDX-License-Identifier: Apache-2.0
// Only strong reads say which owner a key names. The watch and the timer tell when to read again: a
// watch is silent when a key expires, and the timer counts by the cluster's own timestamps.
#include "api/client/homes.h"
#include "api/client/lock_internal.h"
#include "api/client/lock_value.h"
#include "dataplane/base/mem.h"
#include "dataplane/hlc/hlc.h"

#include <poll.h>
#include <string.h>

// The upper bound covers clocks that jump ahead, and a watch that fails.
enum { READ_AFTER_MS_MIN = 20, READ_AFTER_MS_MAX = 2000 };

bool lc__lock_is_passing(enum status st) {
    return st == STATUS_DEADLINE_EXCEEDED || st == STATUS_UNKNOWN_OUTCOME ||
           st == STATUS_CANCELLED || status_is_retryable(st);
}

static enum status holder_of(const struct lc_row *row, struct lc_holder *out, struct err *err) {
    if (row->found && !lc_lock_value_has_form(row->value)) {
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

// The snapshot of an idle shard may be older than the node's clock.
static uint64_t read_after_ms(uint64_t expires_at, const struct lc_result *result) {
    const uint64_t snapshot = result->certificate.timestamp;
    const uint64_t now = snapshot > result->hlc ? snapshot : result->hlc;
    if (expires_at == 0) { return READ_AFTER_MS_MAX; }
    const uint64_t ms = expires_at > now ? ((expires_at - now) >> HLC_LOGICAL_BITS) / 1000 + 1 : 0;
    if (ms < READ_AFTER_MS_MIN) { return READ_AFTER_MS_MIN; }
    return ms < READ_AFTER_MS_MAX ? ms : READ_AFTER_MS_MAX;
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
    if (st == STATUS_OK) {
        self->read_at = reply.result.certificate.timestamp;
        self->due_ns = lc__lock_after(read_after_ms(self->holder.expires_at, &reply.result));
    }
    lc_reply_free(&reply);
    return st;
}

// Waits up to wait_ms for news of the key, and returns whether it has changed since the last read.
static bool has_changed(struct lc_observer *self, uint32_t wait_ms) {
    if (self->watch == NULL && self->read_at != 0) {
        const struct lc_watch_options options = {.keyspace = self->keyspace,
                                                 .start = self->key,
                                                 .end =
                                                     slice_make(self->key.data, self->key.size + 1),
                                                 .after = self->read_at};
        self->watch = lc_watch_open(self->client, &options);
    }
    struct lc_changes changes;
    if (self->watch != NULL && lc_watch_next(self->watch, wait_ms, &changes, NULL) == STATUS_OK) {
        return changes.count > 0 && changes.items[changes.count - 1].row.version > self->read_at;
    }
    // The next read begins another watch.
    lc_watch_close(self->watch);
    self->watch = NULL;
    self->read_at = 0;
    (void)poll(NULL, 0, (int)(wait_ms < LC_LOCK_PAUSE_MS ? wait_ms : LC_LOCK_PAUSE_MS));
    return false;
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
    struct lc_observer *self = mem_alloc(sizeof(*self) + key.size + 1);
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
        if (!self->told || strcmp(before.owner, self->holder.owner) != 0 ||
            strcmp(before.text, self->holder.text) != 0) {
            self->told = true;
            *out = &self->holder;
        }
        if (*out != NULL || lc__lock_now_ns() >= until_ns) { break; }
    }
    return STATUS_OK;
}

void lc_observer_close(struct lc_observer *self) {
    if (self == NULL) { return; }
    lc_watch_close(self->watch);
    mem_free(self);
}
