// SPDX-License-Identifier: Apache-2.0
// Takes a lock and gives it back. Each take has an owner of its own, so a commit of an earlier one
// that arrives late finds no key that names it.
#include "api/client/admin.h"
#include "api/client/bypass.h"
#include "api/client/homes.h"
#include "api/client/lock_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/lock_value.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/units.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

static_assert((int)LOCK_OWNER_DIGITS == LC_OWNER_DIGITS, "nodes and clients agree on an owner");

// A request gets this long even when the caller's wait is about to end, or the lock is lost.
enum { REQUEST_MS_MIN = 2000 };
enum { NODE_WAIT_MS = 1000 };  // the holder is read again after each such wait

struct taking {
    struct lc_lock *lock;
    const struct lc_lock_options *options;
    struct lc_observer *observer;
    uint64_t until_ns;
    bool given_up;
    bool waits_in_node;  // after a lost race
    struct err err;
};

uint64_t lc_lock_token(const struct lc_lock *self) {
    return self->token;
}

const char *lc_lock_owner(const struct lc_lock *self) {
    return self->owner;
}

struct lc_condition lc_lock_condition(const struct lc_lock *self) {
    return (struct lc_condition){
        .kind = LC_VALUE_EQUALS, .key = self->key, .value = slice_from_string(self->owner)};
}

// --- Giving back ---

static enum status give_back(struct lc_lock *self, uint32_t timeout_ms, struct err *err) {
    const struct lc_condition mine = lc_lock_condition(self);
    const struct lc_mutation remove = {.kind = LC_DELETE, .key = self->key};
    const struct lc_commit commit = {.keyspace = self->keyspace,
                                     .conditions = &mine,
                                     .condition_count = 1,
                                     .mutations = &remove,
                                     .mutation_count = 1};
    struct lc_reply reply;
    (void)!lc__commit_own_wait(self->client, &commit, timeout_ms, &reply);
    const enum status st = lc__reply_to_err(&reply, err);
    const char *loss = lc__lock_loss(st);
    return loss != NULL ? err_set(err, STATUS_CONDITION_FAILED, "%s", loss) : st;
}

static void destroy(struct lc_lock *self) {
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

enum status lc_lock_release(struct lc_lock *self, struct err *err) {
    if (self == NULL) { return STATUS_OK; }
    const bool held = lc_lock_held(self, NULL);
    lc__lock_keeper_stop(self);
    // The key of a lost lock may be there still: a keep can arrive after the deadline.
    const enum status st = give_back(self, held ? 0 : REQUEST_MS_MIN, err);
    destroy(self);
    return st;
}

// --- Taking ---

static uint32_t request_ms(const struct taking *self) {
    const uint32_t ms_max = self->lock->client->timeout_ms;
    if (self->options->wait_ms == 0 || ms_max <= REQUEST_MS_MIN) { return ms_max; }
    const uint32_t ms = lc__lock_ms_until(self->until_ns, ms_max);
    return ms < REQUEST_MS_MIN ? REQUEST_MS_MIN : ms;
}

static bool goes_on(struct taking *self) {
    const struct lc_lock_options *options = self->options;
    if (self->given_up || lc__lock_now_ns() >= self->until_ns) { return false; }
    self->given_up =
        options->waiting != NULL && !options->waiting(options->ctx, &self->observer->holder);
    return !self->given_up;
}

// Returns whether to try again after the error, and pauses before that.
static bool outlasts(struct taking *self, enum status st) {
    if (!lc__lock_is_passing(st) || !goes_on(self)) { return false; }
    (void)poll(NULL, 0, LC_LOCK_PAUSE_MS);
    return true;
}

static void draw_owner(struct lc_lock *self) {
    uint64_t random[2];
    char digits[LC_OWNER_DIGITS + 1];
    if (getrandom(random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
        FATAL("cannot get random bytes from the kernel");
    }
    (void)snprintf(digits, sizeof(digits), "%016" PRIx64 "%016" PRIx64, random[0], random[1]);
    (void)snprintf(digits + LOCK_MARK_AT, sizeof(LOCK_MARK), LOCK_MARK);
    memcpy(self->owner, digits, LC_OWNER_DIGITS);
}

// The node itself stops waiting when the time is up.
static bool keeps_waiting(void *taking) {
    struct taking *self = taking;
    return goes_on(self) || !self->given_up;
}

// Lets the node wait, and make the same commit as put_owner. Only so can this client win against
// other waiters in the node, which take a free lock a round trip sooner.
static enum status acquire(struct taking *self, uint8_t txn[LC_TXN_ID_SIZE]) {
    struct lc_lock *lock = self->lock;
    uint8_t owner[LOCK_MARK_AT / 2];
    for (size_t i = 0; i < sizeof(owner); i++) {
        const char digits[] = {lock->owner[2 * i], lock->owner[2 * i + 1], '\0'};
        owner[i] = (uint8_t)strtoul(digits, NULL, 16);
    }
    char *text = lock->owner + LC_OWNER_DIGITS + (lock->owner[LC_OWNER_DIGITS] == ' ');
    Lightcone__V1__AcquireRequest request = LIGHTCONE__V1__ACQUIRE_REQUEST__INIT;
    request.keyspace_id = lock->keyspace;
    request.key = (ProtobufCBinaryData){lock->key.size, (uint8_t *)(lock + 1)};
    request.owner = (ProtobufCBinaryData){sizeof(owner), owner};
    request.text = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    request.ttl_ms = lock->ttl_ms;
    request.wait_ms = lc__lock_ms_until(self->until_ns, NODE_WAIT_MS);
    request.txn_id.len = LC_TXN_ID_SIZE;
    request.txn_id.data = txn;
    (void)pthread_mutex_lock(&lock->client->mu);
    request.hlc = lock->client->hlc;
    (void)pthread_mutex_unlock(&lock->client->mu);
    const struct lc_admin_call call = {"Data/Acquire",
                                       &request.base,
                                       .may_repeat = true,
                                       .timeout_ms = NODE_WAIT_MS + REQUEST_MS_MIN,
                                       .keeps_waiting = keeps_waiting,
                                       .ctx = self};
    ProtobufCMessage *response = NULL;
    const enum status st = lc_admin(lock->client, &call, &response, NULL);
    if (st != STATUS_OK) { return st; }
    const Lightcone__V1__AcquireResponse *answer = (const void *)response;
    const struct lc_result result = {.timestamp = answer->token,
                                     .hlc = answer->header != NULL ? answer->header->hlc : 0};
    lock->token = answer->token;
    (void)pthread_mutex_lock(&lock->client->mu);
    lc__note_result(lock->client, &result);
    (void)pthread_mutex_unlock(&lock->client->mu);
    protobuf_c_message_free_unpacked(response, NULL);
    return lock->token != 0 ? STATUS_OK : STATUS_CONDITION_FAILED;
}

// Sends one take, and sends it again under its id for as long as its outcome is unknown.
static enum status put_owner(struct taking *self) {
    struct lc_lock *lock = self->lock;
    uint8_t txn[LC_TXN_ID_SIZE];
    lc_txn_id_make(txn);
    draw_owner(lock);
    const struct lc_condition absent = {.kind = LC_ABSENT, .key = lock->key};
    const struct lc_mutation put =
        lc_mutation_put_for(lock->key, slice_from_string(lock->owner), lock->ttl_ms);
    const struct lc_commit commit = {.keyspace = lock->keyspace,
                                     .txn = txn,
                                     .conditions = &absent,
                                     .condition_count = 1,
                                     .mutations = &put,
                                     .mutation_count = 1};
    lock->sent_ns = lc__lock_now_ns();
    bool unknown = false;
    // The node would not store the space before an empty text.
    if (self->waits_in_node && strcmp(lock->owner + LC_OWNER_DIGITS, " ") != 0) {
        const enum status st = acquire(self, txn);
        if (st == STATUS_OK || st == STATUS_CONDITION_FAILED) { return st; }
        unknown = true;
    }
    self->waits_in_node = false;
    for (;;) {
        struct lc_reply reply;
        struct lc_node *asked = lc__lock_route(lock->client, lock->keyspace, lock->key);
        (void)!lc__commit_own_wait(lock->client, &commit, request_ms(self), &reply);
        const bool settled = reply.result.status == STATUS_CANCELLED && reply.result.known;
        lc__lock_shun(asked, &reply.result);
        lock->token = reply.result.timestamp;
        const enum status st = lc__reply_to_err(&reply, &self->err);
        unknown = unknown || st == STATUS_UNKNOWN_OUTCOME;
        if (!unknown || settled || st == STATUS_OK || st == STATUS_CONDITION_FAILED) { return st; }
        if (!outlasts(self, st)) { break; }
    }
    (void)give_back(lock, REQUEST_MS_MIN, NULL);
    if (!lc__lock_is_passing(self->err.status)) { return self->err.status; }
    return err_set(&self->err, STATUS_UNKNOWN_OUTCOME,
                   "the lock may remain held until its TTL expires: %s", self->err.message);
}

// A take that was answered late leaves little of the ttl, or none: a keep has to confirm it.
static enum status take_once(struct taking *self) {
    struct lc_lock *lock = self->lock;
    const enum status st = put_owner(self);
    const uint64_t ttl_ns = lock->ttl_ms * LC_LOCK_MS;
    if (st != STATUS_OK || lc__lock_now_ns() < lock->sent_ns + ttl_ns / 3) { return st; }
    if (lc__lock_keep(lock, lock->ttl_ms, NULL) == STATUS_OK &&
        lc__lock_now_ns() < lock->sent_ns + ttl_ns) {
        return STATUS_OK;
    }
    (void)give_back(lock, REQUEST_MS_MIN, NULL);
    if (lc__observer_read(self->observer, request_ms(self), NULL) == STATUS_OK &&
        self->observer->holder.found) {
        return STATUS_CONDITION_FAILED;
    }
    char ttl[UNITS_TEXT_SIZE];
    return err_set(&self->err, STATUS_DEADLINE_EXCEEDED,
                   "the cluster responds too slowly for a TTL of %s",
                   units_format(lock->ttl_ms, UNITS_MS, ttl));
}

// Returns OK once the key has been seen free or with another owner, or if the node is to wait for
// that. Reads are cheaper while one owner keeps the lock, but can miss every handoff.
static enum status await_free(struct taking *self) {
    const struct lc_holder *holder = &self->observer->holder;
    for (char previous[LC_OWNER_DIGITS] = "";; memcpy(previous, holder->owner, sizeof(previous))) {
        const enum status st = lc__observer_read(self->observer, request_ms(self), &self->err);
        if (st != STATUS_OK || !holder->found) { return st; }
        if (previous[0] != '\0' && memcmp(previous, holder->owner, sizeof(previous)) != 0) {
            self->waits_in_node = true;
        }
        for (bool due = false; !due;) {
            if (!goes_on(self)) {
                return err_set(&self->err, STATUS_CONDITION_FAILED, "the lock is held by %s%s%s",
                               holder->owner, holder->text[0] == '\0' ? "" : " ", holder->text);
            }
            if (self->waits_in_node) { return STATUS_OK; }
            const uint64_t pause_ns = lc__lock_after(LC_LOCK_PAUSE_MS);
            due = lc__observer_sleep(self->observer,
                                     pause_ns < self->until_ns ? pause_ns : self->until_ns);
        }
    }
}

static enum status take(struct taking *self) {
    for (bool has_waited = false;; has_waited = true) {
        enum status st = take_once(self);
        if (st == STATUS_OK || self->given_up) { return st; }
        if (st == STATUS_CONDITION_FAILED) { st = await_free(self); }
        self->waits_in_node |= has_waited;
        if (st != STATUS_OK && !outlasts(self, st)) { return st; }
    }
}

static enum status check(const struct lc_lock_options *options, const char *text, struct err *err) {
    if (options->key.size == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the lock key must not be empty");
    }
    if (options->ttl_ms != 0 &&
        (options->ttl_ms < LC_LOCK_TTL_MS_MIN || options->ttl_ms > LC_LOCK_TTL_MS_MAX)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the lock TTL must be between 100 ms and 24 h");
    }
    if (text != NULL && strlen(text) > LC_LEADER_TEXT_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the leader text must be at most %d bytes",
                       LC_LEADER_TEXT_MAX);
    }
    return lc__home_check_lock(options->keyspace, err);
}

static struct lc_lock *make(struct lc_client *client, const struct lc_lock_options *options,
                            const char *text) {
    struct lc_lock *self = mem_alloc(sizeof(*self) + options->key.size);
    memcpy(self + 1, options->key.data, options->key.size);
    *self = (struct lc_lock){.client = client,
                             .keyspace = options->keyspace,
                             .key = slice_make(self + 1, options->key.size),
                             .ttl_ms = options->ttl_ms == 0 ? LC_LOCK_TTL_MS : options->ttl_ms,
                             .mu = PTHREAD_MUTEX_INITIALIZER};
    if (text != NULL) {
        (void)snprintf(self->owner + LC_OWNER_DIGITS, sizeof(self->owner) - LC_OWNER_DIGITS, " %s",
                       text);
    }
    return self;
}

enum status lc_campaign(struct lc_client *client, const struct lc_lock_options *options,
                        const char *text, struct lc_lock **out_lock, struct err *err) {
    *out_lock = NULL;
    enum status st = lc__bypasses() ? lc__bypass_err(err) : check(options, text, err);
    if (st != STATUS_OK) { return st; }
    struct taking taking = {.lock = make(client, options, text),
                            .options = options,
                            .observer = lc_observe(client, options->keyspace, options->key),
                            .until_ns = lc__lock_after(options->wait_ms)};
    st = take(&taking);
    if (st == STATUS_OK) {
        // The commit that resolves a canceled Acquire may have taken the lock.
        st = taking.given_up ? STATUS_CANCELLED : lc__lock_keeper_start(taking.lock, &taking.err);
        if (st != STATUS_OK) { (void)give_back(taking.lock, 0, NULL); }
    }
    lc_observer_close(taking.observer);
    if (st == STATUS_OK) {
        *out_lock = taking.lock;
        return st;
    }
    destroy(taking.lock);
    return taking.given_up ? err_set(err, STATUS_CANCELLED, "the wait for the lock was canceled")
                           : err_set(err, st, "%s", taking.err.message);
}

enum status lc_lock_take(struct lc_client *client, const struct lc_lock_options *options,
                         struct lc_lock **out_lock, struct err *err) {
    return lc_campaign(client, options, NULL, out_lock, err);
}
