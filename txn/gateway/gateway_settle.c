// SPDX-License-Identifier: Apache-2.0
// Settling an id. All shards of the keyspace are asked first, some at a time, and what one of them
// knows is the answer. Otherwise the id is aborted where its request would have to pass: on the
// shard of the key, or on every shard if that key may be unrelated.
//
//   ASKING --- no outcome, key of the request ---> the call goes to the shard of the key
//      +------ no outcome, any key ---> ABORTING --.
//      '------ an outcome, prepared, or silence ---+--> told
//
// The transaction may commit between the two walks. The second one then finds it, but leaves aborts
// on shards that it did not touch. So one shard's abort proves nothing to a caller with any key.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "txn/gateway/gateway_internal.h"

#include <stddef.h>
#include <string.h>

enum { ASKED_AT_ONCE = 16 };

struct asked {
    struct router_call call;
    struct gateway_settling *of;
    bool running;
    uint8_t key[SHARD_KEY_SIZE_MAX];
};

struct gateway_settling {
    struct gateway *gateway;
    struct router_call *call;  // NULL: it was cancelled
    struct gateway_settling *next;
    struct txn_id txn;
    uint64_t user;                   // as in command_resolution
    uint8_t at[SHARD_KEY_SIZE_MAX];  // first key of the next shard
    size_t at_size;                  // 0 = all were asked
    uint32_t running;
    bool driving;
    bool is_aborting;     // the second walk
    bool is_open;         // a shard has no outcome
    bool pending;         // it is prepared somewhere
    bool known;           // `outcome` is one
    enum status problem;  // a shard could not say
    struct command_outcome outcome;
    struct command_certificate certificate;
    struct asked asked[ASKED_AT_ONCE];
};

static bool is_committed(const struct gateway_settling *self) {
    return self->known && self->outcome.status == STATUS_OK;
}

// A rejection stops the requests of its own user. Those of others may turn to a private id.
static bool is_decided(const struct gateway_settling *self) {
    const uint64_t user = self->outcome.user;
    const bool is_own = self->user == 0 || user == 0 || user == self->user;
    return is_committed(self) ||
           (self->known && self->outcome.status != STATUS_CANCELLED && is_own);
}

static bool is_over(const struct gateway_settling *self) {
    return self->call == NULL || is_committed(self) || self->pending || self->problem != STATUS_OK;
}

static void leave(struct gateway_settling *self) {
    LL_DELETE(self->gateway->settling, self);
}

static void tell(struct gateway *gateway, struct router_call *call,
                 const struct gateway_settling *self) {
    struct command_txn_answer answer = {.state = COMMAND_TXN_BUSY, .holder = self->txn};
    if (!self->pending) {
        const bool committed = self->outcome.status == STATUS_OK;
        answer = (struct command_txn_answer){.state = committed ? COMMAND_TXN_COMMITTED
                                                                : COMMAND_TXN_ABORTED,
                                             .timestamp = self->outcome.timestamp,
                                             .has_outcome = true,
                                             .outcome = self->outcome};
    }
    struct codec_writer w = codec_rewrite(&gateway->told);
    command_txn_answer_encode(&w, &answer);
    ASSERT(w.status == STATUS_OK);
    const struct router_result result = {.certificate = self->certificate,
                                         .payload = buf_slice(&gateway->told)};
    call->id = 0;
    call->done(call, &result);
}

static void conclude(struct gateway_settling *self) {
    struct gateway *gateway = self->gateway;
    struct router_call *call = self->call;
    leave(self);
    if (call == NULL) {
        // Nobody is told.
    } else if (self->pending || is_decided(self) ||
               (call->settles_everywhere && self->problem == STATUS_OK)) {
        MARK("gateway.settled_elsewhere");
        tell(gateway, call, self);
    } else if (self->problem != STATUS_OK) {
        gateway__end_call(call, self->problem,
                          "a shard of the keyspace could not report the status of the transaction");
    } else {
        router_start(gateway->config.router, call);
    }
    mem_free(self);
}

// The next shard that is to be asked; false when there is none.
static bool next_key(struct gateway_settling *self, struct asked *asked) {
    if (self->at_size == 0) { return false; }
    const struct slice at = slice_make(self->at, self->at_size);
    const struct shard_descriptor *shard = shard_map_find(self->gateway->config.map, at);
    if (shard == NULL) {
        self->problem = STATUS_UNAVAILABLE;
        return false;
    }
    memcpy(asked->key, self->at, self->at_size);
    asked->call.key = slice_make(asked->key, self->at_size);
    asked->call.epoch = shard->epoch;
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    const struct slice last = command_keyspace_end(self->call->key, end);
    const struct slice border = bytes_slice(shard->end);
    const bool more = border.size > 0 && (last.size == 0 || slice_compare(border, last) < 0);
    self->at_size = more ? border.size : 0;
    if (more) { memcpy(self->at, border.data, border.size); }
    return true;
}

static void drive(struct gateway_settling *self);

static int rank_of(const struct command_outcome *outcome) {
    return outcome->status == STATUS_OK ? 2 : outcome->status != STATUS_CANCELLED;
}

// A commit wins over a rejection, and that over an abort. The id is aborted as of the latest abort.
static void note_outcome(struct gateway_settling *self, const struct command_outcome *outcome,
                         const struct router_result *result) {
    const int order = self->known ? rank_of(outcome) - rank_of(&self->outcome) : 1;
    if (order > 0 || (order == 0 && hlc_before(self->outcome.timestamp, outcome->timestamp))) {
        self->known = true;
        self->outcome = *outcome;
        self->certificate = result->certificate;
    }
}

static enum status note_result(struct gateway_settling *self, const struct router_result *result) {
    struct codec_reader r;
    struct command_txn_answer answer = {.has_outcome = true};
    codec_reader_init(&r, result->payload);
    if (result->certificate.method == COMMAND_METHOD_NONE) {
        return result->status != STATUS_OK ? result->status : STATUS_CORRUPT;
    }
    if (result->status == STATUS_NOT_FOUND && !self->is_aborting) {
        self->is_open = true;
        self->pending = self->pending || result->payload.size > 0;
        return STATUS_OK;
    }
    if (result->status != STATUS_OK) { return result->status; }
    const enum status st = self->is_aborting ? command_txn_answer_decode(&r, &answer)
                                             : command_outcome_decode(&r, &answer.outcome);
    if (st != STATUS_OK) { return st; }
    self->pending = self->pending || !answer.has_outcome;
    if (answer.has_outcome) { note_outcome(self, &answer.outcome, result); }
    return STATUS_OK;
}

static void on_answer(struct router_call *call, const struct router_result *result) {
    struct asked *asked = (struct asked *)(void *)((char *)call - offsetof(struct asked, call));
    struct gateway_settling *self = asked->of;
    ASSERT(asked->running && self->running > 0);
    asked->running = false;
    self->running--;
    if (result->status == STATUS_STALE_SHARD_MAP) {
        // The shard has been split: the walk goes back to its first key.
        if (self->at_size == 0 ||
            slice_compare(call->key, slice_make(self->at, self->at_size)) < 0) {
            self->at_size = call->key.size;
            memcpy(self->at, call->key.data, call->key.size);
        }
    } else {
        const enum status st = note_result(self, result);
        if (st != STATUS_OK) { self->problem = st; }
    }
    drive(self);
}

static void begin_walk(struct gateway_settling *self, enum command_kind kind,
                       struct slice payload) {
    const struct router_call *call = self->call;
    self->is_aborting = kind == COMMAND_RESOLVE;
    self->at_size = SHARD_KEYSPACE_PREFIX_SIZE;
    memcpy(self->at, call->key.data, SHARD_KEYSPACE_PREFIX_SIZE);
    for (uint32_t i = 0; i < ASKED_AT_ONCE; i++) {
        self->asked[i].of = self;
        self->asked[i].call = (struct router_call){.kind = kind,
                                                   .payload = payload,
                                                   .deadline_ns = call->deadline_ns,
                                                   .privileged = call->privileged,
                                                   .done = on_answer};
    }
}

static void start_calls(struct gateway_settling *self) {
    self->driving = true;  // answers may come before router_start returns
    for (uint32_t i = 0; i < ASKED_AT_ONCE && !is_over(self); i++) {
        struct asked *asked = &self->asked[i];
        while (!asked->running && !is_over(self) && next_key(self, asked)) {
            asked->running = true;
            self->running++;
            router_start(self->gateway->config.router, &asked->call);
        }
    }
    self->driving = false;
}

static void drive(struct gateway_settling *self) {
    if (self->driving) { return; }
    start_calls(self);
    if (self->running == 0 && !is_over(self) && !is_decided(self) && self->is_open &&
        !self->is_aborting && self->call->settles_everywhere) {
        begin_walk(self, COMMAND_RESOLVE, self->call->payload);
        start_calls(self);
    }
    if (self->running == 0) { conclude(self); }
}

void gateway__settle_start(struct gateway *self, struct router_call *call) {
    struct command_resolve_reader reader;
    struct command_resolution item;
    if (command_resolve_open(&reader, call->payload) != STATUS_OK || reader.count != 1 ||
        command_resolve_next(&reader, &item) != STATUS_OK ||
        item.decision != COMMAND_DECIDE_SETTLE || call->key.size < SHARD_KEYSPACE_PREFIX_SIZE) {
        router_start(self->config.router, call);
        return;
    }
    struct gateway_settling *settling = mem_alloc(sizeof(*settling));
    settling->gateway = self;
    settling->call = call;
    settling->txn = item.txn;
    settling->user = item.user;
    begin_walk(settling, COMMAND_TXN_STATUS, slice_make(settling->txn.v, sizeof(settling->txn.v)));
    settling->next = self->settling;
    self->settling = settling;
    story_turn(call->story, gateway__now(self), COMMAND_WAIT_RESOLVE);
    call->id = GATEWAY_ID_SETTLE;
    drive(settling);
}

void gateway__settle_cancel(struct gateway *self, const struct router_call *call) {
    struct gateway_settling *settling = self->settling;
    while (settling != NULL && settling->call != call) {
        settling = settling->next;
    }
    ASSERT(settling != NULL);
    struct router_call *ended = settling->call;
    settling->call = NULL;
    settling->driving = true;
    for (uint32_t i = 0; i < ASKED_AT_ONCE; i++) {
        struct asked *asked = &settling->asked[i];
        if (asked->running) { router_cancel(self->config.router, &asked->call); }
    }
    settling->driving = false;
    ASSERT(settling->running == 0);
    conclude(settling);
    gateway__end_call(ended, STATUS_CANCELLED, "");
}

void gateway__settle_close(struct gateway *self) {
    while (self->settling != NULL) {
        gateway__settle_cancel(self, self->settling->call);
    }
}
