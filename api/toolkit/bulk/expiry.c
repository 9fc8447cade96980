// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/bulk/expiry.h"

#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/reason.h"
#include "dataplane/hlc/hlc.h"

enum { REFRESH_NS = 1000000000 };

static bool is_in_doubt(const struct expiry *self, uint64_t expires_at) {
    if (expires_at <= self->timestamp) { return false; }
    // Deadlines catch what a stale time misses. Asking for every row could stall the import, since
    // the next row may expire during each request.
    if (self->timestamp != 0 && progress_now_ns() - self->answered_ns < REFRESH_NS) {
        return false;
    }
    const uint64_t elapsed_us = (progress_now_ns() - self->asked_ns) / 1000;
    return self->timestamp == 0 ||
           expires_at <= hlc_add_us((struct hlc_ts){self->timestamp}, elapsed_us).v;
}

// Uses a commit that writes nothing, because a read of an idle shard has an old timestamp.
static enum status commit_nothing(struct expiry *self, struct slice key, struct err *err) {
    const struct lc_condition always = {LC_COMMIT_BEFORE, key, .timestamp = HLC_MAX.v};
    const struct lc_commit commit = {self->session->keyspace, .conditions = &always,
                                     .condition_count = 1};
    struct lc_reply reply;
    self->asked_ns = progress_now_ns();
    const enum status st = lc_commit_wait(self->session->client, &commit, self->timeout_ms, &reply);
    self->answered_ns = progress_now_ns();
    self->timestamp = reply.result.timestamp;
    return session_end_reply(&reply, st, "", err);
}

static enum status read_time(struct expiry *self, struct slice key, struct err *err) {
    enum status st = commit_nothing(self, key, err);
    while (st != STATUS_OK && reason_is_rate_limit(st, slice_from_string(err->message))) {
        st = commit_nothing(self, key, err);
    }
    return st;
}

enum status expiry_check(struct expiry *self, struct slice key, uint64_t expires_at,
                         bool *out_expired, struct err *err) {
    const enum status st = is_in_doubt(self, expires_at) ? read_time(self, key, err) : STATUS_OK;
    *out_expired = expires_at != 0 && expires_at <= self->timestamp;
    return st;
}
