// SPDX-License-Identifier: Apache-2.0
// Renews an acquired lock. The deadline is a kernel timer, so a loss is reported on time while a
// renewal hangs, and to other processes that have the descriptor while this one is frozen.
#include "api/client/bypass.h"
#include "api/client/lock_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/system_time.h"
#include "dataplane/base/units.h"
#include "dataplane/shard/shard.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

// The timeout of poll stands still during a suspend; short sleeps bound what that costs.
enum { SLEEP_MS_MAX = 1000 };
enum { SHUN_MS = 10000 };
static const uint64_t SECOND_NS = 1000 * LC_LOCK_MS;

// --- Time ---

uint64_t lc__lock_now_ns(void) {
    return system_time_ns(CLOCK_BOOTTIME);
}

uint64_t lc__lock_after(uint64_t wait_ms) {
    const uint64_t now_ns = lc__lock_now_ns();
    return wait_ms < (UINT64_MAX - now_ns) / LC_LOCK_MS ? now_ns + wait_ms * LC_LOCK_MS
                                                        : UINT64_MAX;
}

uint32_t lc__lock_ms_until(uint64_t until_ns, uint32_t ms_max) {
    const uint64_t now_ns = lc__lock_now_ns();
    if (until_ns <= now_ns) { return 0; }
    const uint64_t ms = (until_ns - now_ns - 1) / LC_LOCK_MS + 1;
    return ms < ms_max ? (uint32_t)ms : ms_max;
}

// Returns whether the descriptor is readable, by until_ns at the latest.
static bool await(int fd, uint64_t until_ns) {
    for (;;) {
        const uint32_t ms = lc__lock_ms_until(until_ns, SLEEP_MS_MAX);
        if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, (int)ms) > 0) { return true; }
        if (ms == 0) { return false; }
    }
}

// --- The deadline ---

static uint64_t deadline_ns(const struct lc_lock *self) {
    return self->sent_ns + self->ttl_ms * LC_LOCK_MS;
}

// Returns whether the timer was still running.
static bool set_timer(struct lc_lock *self, uint64_t at_ns) {
    const struct itimerspec at = {
        .it_value = {(time_t)(at_ns / SECOND_NS), (long)(at_ns % SECOND_NS)}};
    struct itimerspec before;
    const int failed = timerfd_settime(self->timer_fd, TFD_TIMER_ABSTIME, &at, &before);
    ASSERT(failed == 0);
    return before.it_value.tv_sec != 0 || before.it_value.tv_nsec != 0;
}

const char *lc__lock_loss(enum status st) {
    if (st == STATUS_NOT_FOUND) { return "its keyspace was deleted or replaced"; }
    return st == STATUS_CONDITION_FAILED ? "the key has expired, or was deleted or overwritten"
                                         : NULL;
}

// Mutex held.
static void lose(struct lc_lock *self) {
    const char *loss = lc__lock_loss(self->cause.status);
    if (loss != NULL) {
        (void)err_set(&self->cause, STATUS_CONDITION_FAILED, "%s", loss);
    } else {
        char ttl[UNITS_TEXT_SIZE];
        (void)err_set(&self->cause, STATUS_DEADLINE_EXCEEDED,
                      "it could not be renewed within its TTL of %s%s%s",
                      units_format(self->ttl_ms, UNITS_MS, ttl),
                      self->cause.status == STATUS_OK ? "" : ": ", self->cause.message);
    }
    self->lost = true;
}

bool lc_lock_held(struct lc_lock *self, struct err *err) {
    (void)pthread_mutex_lock(&self->mu);
    if (!self->lost && await(self->timer_fd, 0)) { lose(self); }
    const bool held = !self->lost;
    if (!held && err != NULL) { *err = self->cause; }
    (void)pthread_mutex_unlock(&self->mu);
    return held;
}

bool lc_lock_wait_lost(struct lc_lock *self, uint64_t wait_ms) {
    return await(self->timer_fd, lc__lock_after(wait_ms));
}

int lc_lock_lost_fd(const struct lc_lock *self) {
    return self->timer_fd;
}

// --- Keeping ---

struct lc_node *lc__lock_route(struct lc_client *client, uint32_t keyspace, struct slice key) {
    uint8_t full[SHARD_KEY_SIZE_MAX];
    const size_t size = key.size < SHARD_USER_KEY_SIZE_MAX ? key.size : SHARD_USER_KEY_SIZE_MAX;
    shard_keyspace_prefix(keyspace, full);
    if (size > 0) { memcpy(full + SHARD_KEYSPACE_PREFIX_SIZE, key.data, size); }
    (void)pthread_mutex_lock(&client->mu);
    struct lc_node *node =
        lc__map_route(client, slice_make(full, SHARD_KEYSPACE_PREFIX_SIZE + size), lc__now_ns());
    (void)pthread_mutex_unlock(&client->mu);
    return node;
}

// A node that is partitioned from its peers answers liveness probes, but cannot renew a lock.
void lc__lock_shun(struct lc_node *node, const struct lc_result *result) {
    const bool timed_out =
        result->status == STATUS_DEADLINE_EXCEEDED || result->status == STATUS_UNKNOWN_OUTCOME;
    if (!timed_out) { return; }
    (void)pthread_mutex_lock(&node->client->mu);
    node->usable_at_ns = lc__now_ns() + SHUN_MS * LC_LOCK_MS;
    (void)pthread_mutex_unlock(&node->client->mu);
}

enum status lc__lock_keep(struct lc_lock *self, uint32_t timeout_ms, struct err *err) {
    const struct lc_condition mine = lc_lock_condition(self);
    const struct lc_mutation put = lc_mutation_put_for(self->key, mine.value, self->ttl_ms);
    const struct lc_commit commit = {.keyspace = self->keyspace,
                                     .conditions = &mine,
                                     .condition_count = 1,
                                     .mutations = &put,
                                     .mutation_count = 1};
    const uint64_t sent_ns = lc__lock_now_ns();
    struct lc_reply reply;
    struct lc_node *asked = lc__lock_route(self->client, self->keyspace, self->key);
    if (lc__commit_own_wait(self->client, &commit, timeout_ms, &reply) == STATUS_OK) {
        self->sent_ns = sent_ns;
    }
    lc__lock_shun(asked, &reply.result);
    return lc__reply_to_err(&reply, err);
}

// Moves the deadline, or ends the lock, by the result of a keep.
static void note(struct lc_lock *self, const struct err *result) {
    (void)pthread_mutex_lock(&self->mu);
    if (!self->lost) {
        self->cause = *result;
        // A timer that ran out just before it was moved may have been seen: that counts as a loss.
        if (await(self->timer_fd, 0) || lc__lock_loss(result->status) != NULL ||
            (result->status == STATUS_OK && !set_timer(self, deadline_ns(self)))) {
            lose(self);
            (void)set_timer(self, 1);
        }
    }
    (void)pthread_mutex_unlock(&self->mu);
}

static void *keep_on(void *arg) {
    struct lc_lock *self = arg;
    const uint32_t third_ms = self->ttl_ms / 3;
    const uint32_t tenth_ms = self->ttl_ms / 10;
    const uint32_t timeout_ms_max =
        third_ms < self->client->timeout_ms ? third_ms : self->client->timeout_ms;
    uint64_t next_ns = self->sent_ns + third_ms * LC_LOCK_MS;
    while (!await(self->stop_fd, next_ns) && lc_lock_held(self, NULL)) {
        struct err result = {0};
        const uint32_t timeout_ms = lc__lock_ms_until(deadline_ns(self), timeout_ms_max);
        if (timeout_ms == 0) { break; }
        next_ns = lc__lock_keep(self, timeout_ms, &result) == STATUS_OK
                      ? self->sent_ns + third_ms * LC_LOCK_MS
                      : lc__lock_after(tenth_ms < LC_LOCK_PAUSE_MS ? tenth_ms : LC_LOCK_PAUSE_MS);
        note(self, &result);
    }
    return NULL;
}

enum status lc__lock_keeper_start(struct lc_lock *self, struct err *err) {
    self->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC);
    self->stop_fd = self->timer_fd < 0 ? -1 : eventfd(0, EFD_CLOEXEC);
    int error = errno;
    if (self->stop_fd >= 0) {
        (void)set_timer(self, deadline_ns(self));
        error = lc__thread_start(&self->keeper, keep_on, self);
        if (error == 0) { return STATUS_OK; }
        (void)close(self->stop_fd);
    }
    if (self->timer_fd >= 0) { (void)close(self->timer_fd); }
    return err_set(err, STATUS_RESOURCE_EXHAUSTED, "cannot renew the lock: %s", strerror(error));
}

void lc__lock_keeper_stop(struct lc_lock *self) {
    (void)eventfd_write(self->stop_fd, 1);
    (void)pthread_join(self->keeper, NULL);
    (void)close(self->stop_fd);
    (void)close(self->timer_fd);
}
