// SPDX-License-Identifier: Apache-2.0
// etcd never reports a conflict, so a call retries until it commits. It keeps its id, and with that
// its turn in the commit queue. Blind writes and other gateways pass that queue, so a call that
// keeps losing claims the keys that it reads.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum { CLAIM_KEYS_MAX = 256 };

struct etcd_claims {
    struct gateway_claim claim;
    struct etcd_run *run;
    struct timer timer;
    bool was_refused;
    struct buf keys;  // encoded slices: what the current attempt has read
    uint32_t key_count;
    uint64_t charged;
};

void etcd__note_read(struct etcd_run *run, struct slice key) {
    struct etcd_claims *self = run->claims;
    if (self == NULL || self->key_count == CLAIM_KEYS_MAX) { return; }
    // A claim delays writers, which a mere reader must not be able to do.
    if (!etcd__permits(&run->call->caller, ETCD_WRITE_OPTIONAL,
                       (struct command_span){.start = key})) {
        return;
    }
    const uint64_t size = 2 * key.size;  // here and in the claim
    if (buf_reserve(&self->keys, size) != STATUS_OK ||
        !fair_pool_take(&run->op.etcd->memory, run->op.owner, size)) {
        return;
    }
    struct codec_writer w;
    codec_writer_init(&w, &self->keys);
    codec_put_slice(&w, key);
    self->key_count += w.status == STATUS_OK ? 1 : 0;
    self->charged += size;
}

void etcd__drop_claims(struct etcd_run *run) {
    struct etcd_claims *self = run->claims;
    if (self == NULL) { return; }
    gateway_claim_end(&self->claim);
    timer_stop(run->op.etcd->config.timers, &self->timer);
    fair_pool_release(&run->op.etcd->memory, run->op.owner, self->charged);
    buf_deinit(&self->keys);
    mem_free(self);
    run->claims = NULL;
    run->op.holds_claims = false;
}

static struct hlc_ts clock_of(const struct etcd *etcd) {
    return hlc_peek(etcd->config.hlc, 0);
}

// Reads at the current time, to see all commits made before the keys were claimed.
static void read_again(void *ctx) {
    struct etcd_claims *self = ctx;
    struct etcd_op *op = &self->run->op;
    if (self->was_refused) { gateway_claim_end(&self->claim); }
    op->holds_claims = gateway_claim_holds_keys(&self->claim);
    etcd_op_publish(op, clock_of(op->etcd), etcd__on_snapshot);
}

static void on_claimed(struct gateway_claim *claim, const struct router_result *result) {
    struct etcd_claims *self = (struct etcd_claims *)claim;
    self->was_refused = result->status != STATUS_OK;
    timer_by(self->run->op.etcd->config.timers, &self->timer, TIMER_AT_ONCE);
}

static void take_claims(struct etcd_claims *self) {
    struct etcd_op *op = &self->run->op;
    struct slice keys[CLAIM_KEYS_MAX];
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->keys));
    for (uint32_t i = 0; i < self->key_count; i++) {
        keys[i] = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    }
    gateway_claim_end(&self->claim);
    self->claim = (struct gateway_claim){.txn = self->run->txn,
                                         .begin = op->begin,
                                         .done = on_claimed,
                                         .privileged = op->privileged,
                                         .extra_keys = CLAIM_KEYS_MAX - GATEWAY_CLAIM_KEYS_MAX};
    gateway_claim_init(&self->claim, op->etcd->config.gateway);
    const enum status st = gateway_claim_take(&self->claim, keys, self->key_count, op->deadline_ns);
    ASSERT(st == STATUS_OK);
    buf_reset(&self->keys);
    self->key_count = 0;
    fair_pool_release(&op->etcd->memory, op->owner, self->charged);
    self->charged = 0;
}

void etcd__retry(struct etcd_run *run) {
    struct etcd_op *op = &run->op;
    if (etcd_now(op->etcd) >= op->deadline_ns) {
        (void)etcd__fail(run, &etcd_error_timeout);
    } else if (run->claims != NULL) {
        take_claims(run->claims);
    } else {
        struct etcd_claims *self = mem_alloc(sizeof(*self));
        self->run = run;
        self->timer = (struct timer){.fire = read_again, .ctx = self};
        buf_init(&self->keys, COMMAND_PAYLOAD_SIZE_MAX);
        run->claims = self;
        op->begin = clock_of(op->etcd);
        etcd_op_floor(op, etcd__on_snapshot);
    }
}
