// SPDX-License-Identifier: Apache-2.0
// Lock and Campaign. A contender waits only for the one just before it, so a release wakes one.
//
//   [GRANT] -> ENTER -> CHECK <-> wait
//                         |-> REWRITE, if it wins with another call's version of its key
//                         \-> WITHDRAW, after the call has failed or was canceled
//
// ENTER always rewrites the key, and WITHDRAW deletes only that version, so a late withdrawal
// cannot release a lock that a retry with the same lease has acquired. That needs the retry's
// version to be the latest when it wins.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define WITHDRAWAL_NS (600000 * ETCD_MS)
enum { DEFAULT_TTL = 60 };

struct etcd_contender {
    struct etcd_wait wait;  // first
    struct etcd_contender *prev;
    struct etcd_contender *next;
    struct etcd *etcd;
    struct etcd_call *call;  // NULL once it has ended
    struct etcd_call inner;
    struct timer timer;
    struct timer deadline;
    enum { STEP_GRANT, STEP_ENTER, STEP_CHECK, STEP_REWRITE, STEP_WITHDRAW, STEP_END } step;
    bool is_calling;
    bool is_campaign;
    bool may_withdraw;  // no earlier call holds the lock through this key
    Etcdpb__LeaseGrantRequest grant;
    struct etcd_lock_txn txn;
    struct etcd_lock_name name;
    int64_t lease;
    int64_t create_revision;
    int64_t mod_revision;
    uint64_t charged;
    struct bytes *value;
    size_t key_size;
    uint8_t key[];  // a full key
};

static const struct etcd_error session_expired = {ETCD_CODE_UNKNOWN, "mutex: session is expired"};

static ProtobufCBinaryData user_key(const struct etcd_contender *self) {
    return etcd_binary(shard_user_key(slice_make(self->key, self->key_size)));
}

static void set_lease(struct etcd_contender *self, int64_t lease) {
    const struct slice prefix = slice_make(self->name.start->data, self->name.start->size);
    memcpy(self->key, prefix.data, prefix.size);
    const int size =
        snprintf((char *)self->key + prefix.size, ETCD_LOCK_SUFFIX_SIZE_MAX, "%s%" PRIx64,
                 lease < 0 ? "-" : "", lease < 0 ? -(uint64_t)lease : (uint64_t)lease);
    self->key_size = prefix.size + (size_t)size;
    self->lease = lease;
}

static void destroy(struct etcd *etcd, struct etcd_contender *self) {
    ASSERT(self->call == NULL);
    if (self->is_calling) { self->inner.cancel(&self->inner); }
    timer_stop(etcd->config.timers, &self->timer);
    timer_stop(etcd->config.timers, &self->deadline);
    DL_DELETE(etcd->contenders, self);
    fair_pool_release(&etcd->memory, self->inner.caller.owner, self->charged);
    etcd__lock_name_deinit(&self->name);
    bytes_unref(self->value);
    mem_free(self);
}

static void destroy_all(struct etcd *etcd) {
    while (etcd->contenders != NULL) {
        destroy(etcd, etcd->contenders);
    }
}

static void proceed(struct etcd_contender *self, uint64_t at_ns) {
    if (!self->is_calling) { timer_by(self->etcd->config.timers, &self->timer, at_ns); }
}

// A running request continues, since the withdrawal needs its result.
static void end_call(struct etcd_contender *self, ProtobufCMessage *response,
                     const struct etcd_error *error) {
    struct etcd_call *call = self->call;
    if (call == NULL) { return; }
    self->call = NULL;
    etcd_wait_cancel(&self->wait);
    timer_stop(self->etcd->config.timers, &self->deadline);
    timer_by(self->etcd->config.timers, &self->deadline, etcd_now(self->etcd) + WITHDRAWAL_NS);
    proceed(self, TIMER_AT_ONCE);
    call->done(call, response, error);
}

static void fail(struct etcd_contender *self, const struct etcd_error *error) {
    const struct etcd_error reported = etcd__lock_error(error);
    end_call(self, NULL, &reported);
}

static void acquire(struct etcd_contender *self, Etcdpb__ResponseHeader *header) {
    Etcdpb__LockResponse lock = ETCDPB__LOCK_RESPONSE__INIT;
    Etcdpb__CampaignResponse campaign = ETCDPB__CAMPAIGN_RESPONSE__INIT;
    Etcdpb__LeaderKey leader = ETCDPB__LEADER_KEY__INIT;
    lock.header = campaign.header = header;
    lock.key = leader.key = leader.name = user_key(self);
    leader.name.len = self->name.start->size - SHARD_KEYSPACE_PREFIX_SIZE - 1;
    leader.rev = self->create_revision;
    leader.lease = self->lease;
    campaign.leader = &leader;
    self->step = STEP_END;
    end_call(self, self->is_campaign ? &campaign.base : &lock.base, NULL);
}

static void on_changed(struct etcd_wait *wait, struct hlc_ts at) {
    struct etcd_contender *self = (struct etcd_contender *)wait;
    proceed(self, at.v != 0 ? TIMER_AT_ONCE : etcd_now(self->etcd) + ETCD_RETRY_NS);
}

static void on_entered(struct etcd_contender *self, const Etcdpb__TxnResponse *response) {
    const Etcdpb__KeyValue *before = response->responses[0]->response_put->prev_kv;
    self->mod_revision = response->header->revision;
    self->create_revision = before != NULL ? before->create_revision : self->mod_revision;
    self->may_withdraw = before == NULL;
    self->step = STEP_CHECK;
}

static void on_checked(struct etcd_contender *self, const Etcdpb__TxnResponse *response) {
    if (!response->succeeded) {
        self->step = STEP_END;
        fail(self, &session_expired);
        return;
    }
    if (self->step == STEP_REWRITE) {
        acquire(self, response->header);
        return;
    }
    const Etcdpb__RangeResponse *own = response->responses[1]->response_range;
    const bool is_overwritten = own->n_kvs > 0 && own->kvs[0]->mod_revision != self->mod_revision;
    const Etcdpb__RangeResponse *earlier = response->responses[0]->response_range;
    self->may_withdraw |= earlier->n_kvs > 0;
    if (self->call == NULL) {
        self->step = self->may_withdraw ? STEP_WITHDRAW : STEP_END;
    } else if (earlier->n_kvs == 0 && is_overwritten) {
        self->step = STEP_REWRITE;
    } else if (earlier->n_kvs == 0) {
        acquire(self, response->header);
    } else {
        uint8_t key[SHARD_KEY_SIZE_MAX];
        self->wait =
            (struct etcd_wait){.start = shard_full_key(self->inner.caller.keyspace,
                                                       etcd_slice(earlier->kvs[0]->key), key),
                               .after = etcd_timestamp(response->header->revision),
                               .only_deletions = true,
                               .owner = self->inner.caller.owner,
                               .changed = on_changed};
        timer_stop(self->etcd->config.timers, &self->timer);
        etcd_wait_start(self->etcd, &self->wait);
    }
}

static void on_error(struct etcd_contender *self, const struct etcd_error *error) {
    const bool is_transient = etcd__is_transient(error);
    // ENTER is not repeated: the first copy could apply after the lock was released.
    if (self->step < STEP_CHECK || (!is_transient && self->call == NULL)) { self->step = STEP_END; }
    if (self->step == STEP_END || !is_transient || self->inner.caller.needs_leader) {
        fail(self, error);
    }
    proceed(self, etcd_now(self->etcd) + ETCD_RETRY_NS);
}

static void on_done(struct etcd_call *inner, ProtobufCMessage *response,
                    const struct etcd_error *error) {
    struct etcd_contender *self = inner->caller.ctx;
    self->is_calling = false;
    if (error != NULL) {
        on_error(self, error);
        return;
    }
    proceed(self, TIMER_AT_ONCE);
    if (self->step == STEP_GRANT) {
        set_lease(self, ((Etcdpb__LeaseGrantResponse *)response)->id);
        self->step = STEP_ENTER;
    } else if (self->step == STEP_ENTER) {
        on_entered(self, (Etcdpb__TxnResponse *)response);
    } else if (self->step == STEP_CHECK || self->step == STEP_REWRITE) {
        on_checked(self, (Etcdpb__TxnResponse *)response);
    } else {
        self->step = STEP_END;
    }
}

static void build_txn(struct etcd_contender *self) {
    struct etcd_lock_txn *txn = &self->txn;
    const ProtobufCBinaryData key = user_key(self);
    if (self->step == STEP_ENTER) {
        etcd__lock_txn_put(txn, key, etcd_binary(bytes_slice(self->value)), self->lease);
        txn->put.prev_kv = true;
    } else if (self->step == STEP_CHECK) {
        etcd__lock_txn_holder(txn, &self->name);
        txn->range.sort_order = ETCDPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
        txn->range.max_create_revision = self->create_revision - 1;
        txn->range.keys_only = true;
        etcd__lock_txn_get(txn, key);
        etcd__lock_txn_require(txn, key, ETCDPB__COMPARE__COMPARE_TARGET__CREATE,
                               self->create_revision);
    } else if (self->step == STEP_REWRITE) {
        etcd__lock_txn_put(txn, key, etcd_binary(SLICE_EMPTY), self->lease);
        txn->put.ignore_value = true;
        etcd__lock_txn_require(txn, key, ETCDPB__COMPARE__COMPARE_TARGET__CREATE,
                               self->create_revision);
    } else {
        etcd__lock_txn_delete(txn, key);
        etcd__lock_txn_require(txn, key, ETCDPB__COMPARE__COMPARE_TARGET__MOD, self->mod_revision);
    }
}

static bool permits_entry(void *ctx, enum etcd_access access, struct slice start,
                          struct slice end) {
    const struct etcd_call *call = ((struct etcd_contender *)ctx)->call;
    return call != NULL && call->caller.permits(call->caller.ctx, access, start, end);
}

// The inner calls outlive the caller, so only ENTER checks anything itself.
static bool is_permitted(const struct etcd_contender *self) {
    const struct etcd_caller *caller = &self->call->caller;
    return caller->permits == NULL ||
           (caller->permits(caller->ctx, ETCD_WRITE, slice_make(self->key, self->key_size),
                            SLICE_EMPTY) &&
            caller->permits(caller->ctx, ETCD_READ, bytes_slice(self->name.start),
                            bytes_slice(self->name.end)));
}

static void on_step(void *ctx) {
    struct etcd_contender *self = ctx;
    ASSERT(!self->is_calling);
    if (self->call != NULL && !is_permitted(self)) {
        fail(self, &etcd_error_permission_denied);
        return;
    }
    if (self->step == STEP_END || (self->call == NULL && self->step < STEP_CHECK)) {
        destroy(self->etcd, self);
        return;
    }
    if (self->call == NULL && self->may_withdraw) { self->step = STEP_WITHDRAW; }
    const bool checks =
        self->step == STEP_ENTER && self->call != NULL && self->call->caller.permits != NULL;
    self->inner.caller.permits = checks ? permits_entry : NULL;
    self->is_calling = true;
    self->inner.deadline_ns = etcd_now(self->etcd) + ETCD_ATTEMPT_NS;
    if (self->step == STEP_GRANT) {
        etcdpb__lease_grant_request__init(&self->grant);
        self->grant.ttl = DEFAULT_TTL;
        self->inner.request = &self->grant.base;
        etcd_lease_grant(self->etcd, &self->inner);
    } else {
        build_txn(self);
        self->inner.request = &self->txn.request.base;
        etcd_kv_txn(self->etcd, &self->inner);
    }
}

static void on_deadline(void *ctx) {
    struct etcd_contender *self = ctx;
    if (self->call != NULL) {
        fail(self, &etcd_error_timeout);
    } else {
        destroy(self->etcd, self);
    }
}

static void cancel(struct etcd_call *call) {
    fail(call->state, &etcd_error_canceled);
}

static void contend(struct etcd *etcd, struct etcd_call *call,
                    const Etcdpb__CampaignRequest *request, bool is_campaign) {
    struct etcd_lock_name name;
    const struct etcd_error *error =
        etcd__lock_name_init(&name, call->caller.keyspace, request->name);
    const size_t key_size =
        SHARD_KEYSPACE_PREFIX_SIZE + request->name.len + 1 + ETCD_LOCK_SUFFIX_SIZE_MAX;
    const size_t charged = sizeof(struct etcd_contender) + 3 * key_size + request->value.len;
    if (error == NULL && !fair_pool_take(&etcd->memory, call->caller.owner, charged)) {
        error = &etcd_error_too_many_requests;
    }
    if (error != NULL) {
        etcd__lock_name_deinit(&name);
        call->done(call, NULL, error);
        return;
    }
    struct etcd_contender *self = mem_alloc(sizeof(*self) + key_size);
    *self = (struct etcd_contender){.etcd = etcd,
                                    .call = call,
                                    .inner = {call->caller, .done = on_done},
                                    .timer = {.fire = on_step, .ctx = self},
                                    .deadline = {.fire = on_deadline, .ctx = self},
                                    .step = request->lease == 0 ? STEP_GRANT : STEP_ENTER,
                                    .is_campaign = is_campaign,
                                    .name = name,
                                    .charged = charged,
                                    .value = bytes_copy(etcd_slice(request->value))};
    self->inner.caller.ctx = self;
    set_lease(self, request->lease);
    DL_APPEND(etcd->contenders, self);
    etcd->destroy_contenders = destroy_all;
    call->state = self;
    call->cancel = cancel;
    timer_by(etcd->config.timers, &self->deadline, call->deadline_ns);
    on_step(self);
}

void etcd_lock(struct etcd *self, struct etcd_call *call) {
    const Etcdpb__LockRequest *request = (const Etcdpb__LockRequest *)call->request;
    contend(self, call, &(Etcdpb__CampaignRequest){.name = request->name, .lease = request->lease},
            false);
}

void etcd_election_campaign(struct etcd *self, struct etcd_call *call) {
    contend(self, call, (const Etcdpb__CampaignRequest *)call->request, true);
}
