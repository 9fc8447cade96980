// SPDX-License-Identifier: Apache-2.0
// The object holds "SECONDS OWNER RENEWALS TOKEN". Its holder rewrites it three times per lease, so
// a contender that sees it change knows that the holder is alive. Only the contender's monotonic
// clock counts: `Date` and `Last-Modified` may come from different machines.
//
// `If-None-Match: *` decides between processes that find no object. If the server ignores it, or if
// two take over an expired lease, both proceed until one finds the other's name at its renewal.
//
// TOKEN is $LIGHTCONE_FENCE, or 0. A holder with a lower token has already lost the lock in the
// cluster, so nobody waits for its lease, and its late renewal is overwritten.
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/s3_internal.h"
#include "api/toolkit/store/store.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"

#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { CONTENT_SIZE = 128, POLL_MS = 500, LEASE_S_MAX = 1000, RENEWALS_PER_LEASE = 3 };

struct s3_lock {
    struct s3_client *client;
    char *target;
    uint64_t lease_s;
    char owner[STORE_SALT_TEXT_SIZE];
    uint64_t renewals;
    uint64_t token;
    bool held;  // the thread runs, and requests give up early
    atomic_bool lost;
    sem_t stop;
    pthread_t thread;
    struct buf response;
};

static enum status call(struct s3_lock *self, struct s3_request request, struct err *err) {
    request.target = self->target;
    request.optional = self->held;
    return s3_client_call(self->client, &request, &self->response, err);
}

static enum status read_object(struct s3_lock *self, char out[CONTENT_SIZE], struct err *err) {
    const enum status st = call(self, (struct s3_request){.method = "GET"}, err);
    const size_t size = st == STATUS_OK ? self->response.size : 0;
    (void)snprintf(out, CONTENT_SIZE, "%.*s", (int)size,
                   size > 0 ? (const char *)self->response.data : "");
    return st;
}

static enum status write_object(struct s3_lock *self, bool if_absent, struct err *err) {
    char content[CONTENT_SIZE];
    (void)snprintf(content, sizeof(content), "%" PRIu64 " %s %" PRIu64 " %" PRIu64 "\n",
                   self->lease_s, self->owner, self->renewals++, self->token);
    struct s3_request request = {
        .method = "PUT", .body = slice_from_string(content), .if_absent = if_absent};
    const enum status st = call(self, request, err);
    request.if_absent = false;  // some servers reject the header
    const bool rejected = st == STATUS_IO && if_absent && !s3_client_was_refused(self->client);
    return rejected ? call(self, request, err) : st;
}

static bool is_own(const struct s3_lock *self, const char *content) {
    return strstr(content, self->owner) != NULL;
}

static bool is_superseded(const struct s3_lock *self, const char *content) {
    for (int field = 0; field < 3 && content != NULL; field++) {
        content = strchr(content + (field > 0), ' ');
    }
    const uint64_t token = content != NULL ? strtoull(content, NULL, 10) : 0;
    return token != 0 && token < self->token;
}

static bool has_expired(const char *content, uint64_t since_ns) {
    const uint64_t stated_s = strtoull(content, NULL, 10);
    const uint64_t lease_s = stated_s <= LEASE_S_MAX ? stated_s : LEASE_S_MAX;
    return system_time_ns(CLOCK_MONOTONIC) - since_ns > lease_s * S3_SECOND_NS;
}

// Such a failure says nothing about the lock, or about the bucket's support for locks.
static bool is_unreachable(const struct s3_lock *self, enum status st) {
    return st == STATUS_UNAVAILABLE || s3_client_was_refused(self->client);
}

static enum status take(struct s3_lock *self, struct err *err) {
    char first[CONTENT_SIZE];
    char content[CONTENT_SIZE];
    enum status st = read_object(self, first, err);
    const uint64_t since_ns = system_time_ns(CLOCK_MONOTONIC);
    while (st == STATUS_OK && !is_superseded(self, first) && !has_expired(first, since_ns)) {
        (void)nanosleep(&(struct timespec){0, POLL_MS * 1000000L}, NULL);
        st = read_object(self, content, err);
        if (st == STATUS_OK && strcmp(content, first) != 0) { return STATUS_FAILED_PRECONDITION; }
    }
    if (is_unreachable(self, st)) { return st; }
    st = write_object(self, st == STATUS_NOT_FOUND, err);
    if (st != STATUS_CONDITION_FAILED) { return st; }
    st = read_object(self, content, err);  // an attempt whose response was lost may have won
    if (st == STATUS_OK && is_superseded(self, content)) { return write_object(self, false, err); }
    return st == STATUS_OK && !is_own(self, content) ? STATUS_FAILED_PRECONDITION : st;
}

// Returns false if the lock is being released.
static bool await_renewal(struct s3_lock *self) {
    const struct timespec due = system_timespec(system_time_ns(CLOCK_MONOTONIC) +
                                                self->lease_s * S3_SECOND_NS / RENEWALS_PER_LEASE);
    while (sem_clockwait(&self->stop, CLOCK_MONOTONIC, &due) != 0) {
        if (errno != EINTR) { return true; }
    }
    return false;
}

static void *renew(void *ctx) {
    struct s3_lock *self = ctx;
    char content[CONTENT_SIZE];
    while (!self->lost && await_renewal(self)) {
        const enum status st = read_object(self, content, NULL);
        if (st == STATUS_OK && !is_own(self, content) && !is_superseded(self, content)) {
            self->lost = true;
        } else if (st == STATUS_OK || st == STATUS_NOT_FOUND) {
            (void)write_object(self, st == STATUS_NOT_FOUND, NULL);
        }
    }
    return NULL;
}

enum status s3_lock_acquire(struct s3_config *config, const char *target, struct s3_lock **out,
                            struct err *err) {
    struct s3_lock *self = mem_alloc(sizeof(*self));
    self->client = s3_client_create(config);
    self->target = mem_strdup(target);
    const char *token = getenv("LIGHTCONE_FENCE");
    self->token = token != NULL ? strtoull(token, NULL, 10) : 0;
    self->lease_s = config->lock_s;
    store_salt_make(self->owner);
    buf_init(&self->response, TEXT_BUF_MAX);
    (void)sem_init(&self->stop, 0, 0);
    const enum status st = take(self, err);
    if (st == STATUS_FAILED_PRECONDITION || is_unreachable(self, st)) {
        s3_lock_release(self);
        return st;
    }
    self->held = st == STATUS_OK;
    if (self->held && pthread_create(&self->thread, NULL, renew, self) != 0) {
        FATAL("cannot start a thread");
    }
    *out = self;
    return STATUS_OK;
}

void s3_lock_release(struct s3_lock *self) {
    char content[CONTENT_SIZE];
    if (self->held) {
        (void)sem_post(&self->stop);
        (void)pthread_join(self->thread, NULL);
        if (read_object(self, content, NULL) == STATUS_OK && is_own(self, content)) {
            (void)call(self, (struct s3_request){.method = "DELETE"}, NULL);  // or it expires
        }
    }
    (void)sem_destroy(&self->stop);
    s3_client_destroy(self->client);
    buf_deinit(&self->response);
    mem_free(self->target);
    mem_free(self);
}

const char *s3_lock_target(const struct s3_lock *self) {
    return self->target;
}

bool s3_lock_is_lost(const struct s3_lock *self) {
    return self->lost;
}
