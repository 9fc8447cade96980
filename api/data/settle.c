// SPDX-License-Identifier: Apache-2.0
// The steps of a request that depend on the history of its transaction ID.
//
//   FIND_PRIVATE --> COMMIT --- refused ---> FIND_HOLDER --- another user ---> COMMIT (private ID)
//        |
//        '---------> ASK --- no outcome ---> SETTLE --- prepared meanwhile ---> ASK
//                                              '--- none of this user ---> SETTLE (private ID)
//
// A user's requests run under the ID as it was sent, unless another user has taken it. Deriving a
// private ID every time would be simpler, but a retry would then apply twice after an upgrade, or
// when its user has changed.
//
// The steps reuse the caller's call, so gateway_cancel works throughout.
#include "api/data/answers.h"
#include "api/data/data_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "txn/command/command_records.h"
#include "txn/command/command_text.h"

enum { ENCODED_SIZE_MAX = sizeof(struct txn_id) + SHARD_KEY_SIZE_MAX };

// Outcomes are kept for 24 hours. The last hour is a margin for clocks and delayed requests.
#define SURELY_KEPT_MS (UINT64_C(23) * 3600 * 1000)
// The first bytes of a random ID may look like a time, but rarely like one as recent as this.
#define RECENT_MS (UINT64_C(90) * 24 * 3600 * 1000)

static bool has_outcome(const struct router_result *result, struct command_outcome *out) {
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    return result->status == STATUS_OK && command_outcome_decode(&r, out) == STATUS_OK;
}

static bool is_certified(const struct router_result *result) {
    return result->certificate.method != COMMAND_METHOD_NONE;
}

// A payload says that the transaction is prepared.
static bool is_absent(const struct router_result *result) {
    return result->status == STATUS_NOT_FOUND && result->payload.size == 0 && is_certified(result);
}

bool data__is_too_old(const struct data_answer *answer) {
    const struct router_result *result = answer->result;
    if (answer->kind != COMMAND_COMMIT && answer->kind != COMMAND_TXN_STATUS) { return false; }
    const uint64_t now_ms = hlc_wall_us(result->certificate.timestamp) / 1000;
    const uint64_t made_ms = txn_id_time_ms(answer->txn);
    if (now_ms < made_ms + SURELY_KEPT_MS ||
        (!txn_id_is_generated(answer->txn) && now_ms > made_ms + RECENT_MS)) {
        return false;
    }
    if (is_absent(result)) { return true; }
    // Settling proves only that there was no outcome at that time.
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, result->payload);
    return (result->status == STATUS_OK || result->status == STATUS_CANCELLED) &&
           command_outcome_decode(&r, &outcome) == STATUS_OK &&
           outcome.status == STATUS_CANCELLED &&
           hlc_wall_us(outcome.timestamp) / 1000 >= made_ms + SURELY_KEPT_MS;
}

uint64_t data__user(const struct data_scratch *scratch, struct txn_id txn) {
    if (scratch->call == NULL || txn_id_is_generated(txn)) { return 0; }
    const struct access_caller *caller = access_caller_of(scratch->call);
    return caller != NULL ? command_id_user(slice_from_string(caller->name)) : 0;
}

static uint32_t keyspace_of(const struct command_commit *commit) {
    if (commit->mutation_count > 0) { return shard_keyspace_of(commit->mutations[0].key); }
    return shard_keyspace_of(commit->condition_count > 0 ? commit->conditions[0].key
                                                         : commit->reads[0].start);
}

void data__register_id(struct codec_writer *w, const struct data_scratch *scratch,
                       const struct command_commit *commit) {
    if (txn_id_is_generated(commit->txn) || commit->restore.id != 0) { return; }
    uint8_t key[COMMAND_ID_KEY_SIZE];
    command_registration_encode(
        w, &(struct command_registration){data__user(scratch, commit->txn),
                                          command_id_key(keyspace_of(commit), commit->txn, key)});
}

// --- Preparing a step ---

static bool is_commit(const struct data_settle *self) {
    return self->commit.size > 0;
}

static void look_up(struct data_settle *self, struct router_call *call,
                    enum data_settle_step step) {
    self->step = step;
    call->kind = COMMAND_TXN_STATUS;
    call->key = step == DATA_ASK ? self->key : slice_make(self->id_key, sizeof(self->id_key));
    call->key_high = SLICE_EMPTY;
    call->payload = slice_make(self->running.v, sizeof(self->running.v));
    if (step == DATA_ASK && is_commit(self)) {
        // The first mutation's shard also has rejections, which saves asking the others.
        struct command_commit_reader reader = command_commit_mutations(self->commit);
        struct command_mutation first;
        if (command_commit_each(&reader, &first)) { call->key = first.key; }
    } else if (step == DATA_ASK && self->asker.user != 0) {
        buf_init(&self->payload, ENCODED_SIZE_MAX);
        struct codec_writer w = codec_rewrite(&self->payload);
        codec_put_raw(&w, call->payload);
        codec_put_raw(&w, self->key);
        ASSERT(w.status == STATUS_OK);
        call->payload = buf_slice(&self->payload);
    }
}

static void restore_call(const struct data_settle *self, struct router_call *call) {
    call->kind = is_commit(self) ? COMMAND_COMMIT : COMMAND_TXN_STATUS;
    call->key = self->key;
    call->key_high = self->key_high;
    call->payload = is_commit(self) ? self->commit : slice_make(self->txn.v, sizeof(self->txn.v));
}

static void prepare_request(struct data_settle *self, struct router_call *call) {
    if (is_commit(self) && !self->asker.settles) {
        self->step = DATA_COMMIT;
        restore_call(self, call);
    } else {
        look_up(self, call, DATA_ASK);
    }
}

static bool is_private(const struct data_settle *self) {
    return !txn_id_equal(self->running, self->txn);
}

static void use_private_id(struct data_settle *self) {
    self->running = command_id_private(self->txn, self->asker.user);
    if (is_commit(self)) {
        command_commit_set_id((uint8_t *)self->commit.data, self->commit.size, self->running);
    }
}

void data__settle_begin(struct data_settle *self, struct data *data, struct router_call *call,
                        struct txn_id txn, struct data_asker asker) {
    const bool commits = call->kind == COMMAND_COMMIT;
    if (!commits && call->kind != COMMAND_TXN_STATUS) { return; }
    if (!env_has_version(data->config.env, CLUSTER_VERSION_REQUEST_IDS)) {
        asker.user = 0;
        if (commits) {
            call->payload =
                command_registration_remove((uint8_t *)call->payload.data, call->payload.size);
        }
    }
    if (commits && asker.user != 0) { asker.user = command_registration_of(call->payload).user; }
    if (commits && !asker.settles && asker.user == 0) { return; }
    *self = (struct data_settle){.is_active = true,
                                 .asker = asker,
                                 .txn = txn,
                                 .running = txn,
                                 .commit = commits ? call->payload : SLICE_EMPTY,
                                 .key = call->key,
                                 .key_high = call->key_high};
    if (asker.user == 0) {
        prepare_request(self, call);
        return;
    }
    (void)command_id_key(shard_keyspace_of(call->key), txn, self->id_key);
    self->running = command_id_private(txn, asker.user);
    look_up(self, call, DATA_FIND_PRIVATE);
}

// --- Results ---

// The stored hash is of the commit that the shard received, which a home's gateway rewrites. The
// comparison at an origin allows for that.
static bool is_of_request(const struct data_settle *self, const struct command_outcome *outcome) {
    struct command_origin origin = outcome->origin;
    if (origin.keyspace == 0) { origin.keyspace = shard_keyspace_of(self->key); }
    return command_origin_matches(&origin, self->commit, outcome->request_hash);
}

static bool is_of_other_user(const struct data_settle *self,
                             const struct command_outcome *outcome) {
    return self->asker.user != 0 && outcome->user != 0 && outcome->user != self->asker.user;
}

// The same request is a retry, whoever sends it.
static bool is_hidden(const struct data_settle *self, const struct command_outcome *outcome) {
    if (!is_of_other_user(self, outcome)) { return false; }
    return is_commit(self) ? !is_of_request(self, outcome) : !self->asker.sees_all;
}

// Turns the result of TXN_STATUS into what a retry of the commit would get.
static void as_commit(const struct data_settle *self, struct router_result *result) {
    struct command_outcome outcome;
    // With a status that says "not applied", the client would stop asking.
    if (!has_outcome(result, &outcome)) {
        const bool is_pending = result->status == STATUS_NOT_FOUND && result->payload.size > 0;
        *result = (struct router_result){
            .status = STATUS_UNKNOWN_OUTCOME,
            .detail = is_pending ? SLICE_LITERAL("the transaction is prepared but not decided yet")
                                 : result->detail};
    } else if (outcome.status == STATUS_CANCELLED) {
        result->status = STATUS_OK;  // the response says ABORTED
    } else if (outcome.request_hash == COMMAND_HASH_DOUBTFUL) {
        *result = (struct router_result){.status = STATUS_FAILED_PRECONDITION,
                                         .detail = SLICE_LITERAL(DATA_DOUBTFUL_TEXT)};
    } else if (!is_of_request(self, &outcome)) {
        result->status = STATUS_INVALID_ARGUMENT;
        result->detail = slice_from_string(command_outcome_text(result->status));
    } else {
        result->status = outcome.status;
        result->detail = slice_from_string(command_outcome_text(result->status));
    }
}

// `done` may free this struct.
static void finish(struct data_settle *self, struct router_call *call,
                   struct router_result result) {
    self->is_active = false;
    restore_call(self, call);
    if (is_commit(self) && self->asker.settles) { as_commit(self, &result); }
    call->done(call, &result);
}

static void finish_with(struct data_settle *self, struct router_call *call,
                        struct router_result result, const struct command_outcome *outcome) {
    struct buf encoded;
    buf_init(&encoded, ENCODED_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&encoded);
    command_outcome_encode(&w, outcome);
    result.payload = buf_slice(&encoded);
    finish(self, call, result);
    buf_deinit(&encoded);
}

// --- Steps ---

static void start_request(struct data_settle *self, struct data *data, struct router_call *call) {
    prepare_request(self, call);
    gateway_admit(data->config.gateway, call, self->asker.rate_mode);
}

// One shard is enough if every request with the ID must pass it. That holds for the ID key of a
// private ID, and for a key of the only request that a generated ID has.
static void start_settling(struct data_settle *self, struct data *data, struct router_call *call) {
    const struct command_resolution item = {.txn = self->running,
                                            .decision = COMMAND_DECIDE_SETTLE,
                                            .user = self->asker.sees_all ? 0 : self->asker.user};
    buf_init(&self->payload, ENCODED_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &item);
    ASSERT(w.status == STATUS_OK);
    self->step = DATA_SETTLE;
    call->kind = COMMAND_RESOLVE;
    call->payload = buf_slice(&self->payload);
    if (is_private(self)) { call->key = slice_make(self->id_key, sizeof(self->id_key)); }
    call->settles_everywhere =
        !is_private(self) && !(is_commit(self) && txn_id_is_generated(self->txn));
    gateway_start(data->config.gateway, call);
}

static void on_private_found(struct data_settle *self, struct data *data, struct router_call *call,
                             const struct router_result *result) {
    struct command_outcome outcome;
    const bool is_known = has_outcome(result, &outcome);
    if (is_absent(result) || (is_known && is_of_other_user(self, &outcome))) {
        self->running = self->txn;
    } else if (is_known && !is_commit(self)) {
        finish(self, call, *result);
        return;
    } else if (is_known || (result->status == STATUS_NOT_FOUND && is_certified(result))) {
        use_private_id(self);
    } else {
        finish(self, call, *result);
        return;
    }
    start_request(self, data, call);
}

static void on_committed(struct data_settle *self, struct data *data, struct router_call *call,
                         const struct router_result *result) {
    const bool is_refused = is_certified(result) && (result->status == STATUS_INVALID_ARGUMENT ||
                                                     result->status == STATUS_CANCELLED);
    if (!is_refused || is_private(self)) {
        finish(self, call, *result);
        return;
    }
    self->refusal = result->status;
    look_up(self, call, DATA_FIND_HOLDER);
    gateway_start(data->config.gateway, call);
}

// The other user's outcome must outlast this attempt. Once it has expired, a retry that does not
// find the private ID yet would commit under the ID as it was sent.
static void on_holder_found(struct data_settle *self, struct data *data, struct router_call *call,
                            const struct router_result *result) {
    struct command_outcome outcome = {0};
    const bool is_known = has_outcome(result, &outcome);
    if (is_known && is_of_other_user(self, &outcome) &&
        hlc_before(result->certificate.timestamp,
                   hlc_add_us(outcome.timestamp, SURELY_KEPT_MS * 1000))) {
        use_private_id(self);
        start_request(self, data, call);
    } else if (is_certified(result)) {
        finish(self, call,
               (struct router_result){
                   .status = self->refusal,
                   .certificate = result->certificate,
                   .payload = outcome.status == STATUS_CANCELLED ? result->payload : SLICE_EMPTY,
                   .detail = slice_from_string(command_outcome_text(self->refusal))});
    } else {
        finish(self, call, *result);
    }
}

// A shard's abort may stem from settling that is unfinished, or that a commit on other shards has
// overtaken. It is reported only once all shards confirm it.
static void on_asked(struct data_settle *self, struct data *data, struct router_call *call,
                     const struct router_result *result) {
    struct command_outcome outcome;
    const bool is_known = has_outcome(result, &outcome);
    const bool is_open = is_absent(result) || (is_known && is_hidden(self, &outcome));
    if (is_open ? self->asker.settles : is_known && outcome.status == STATUS_CANCELLED) {
        start_settling(self, data, call);
    } else if (is_open) {
        finish(self, call,
               (struct router_result){STATUS_NOT_FOUND, .certificate = result->certificate});
    } else {
        finish(self, call, *result);
    }
}

static void on_settled(struct data_settle *self, struct data *data, struct router_call *call,
                       struct router_result result) {
    struct codec_reader r;
    struct command_txn_answer told = {0};
    codec_reader_init(&r, result.payload);
    if (result.status == STATUS_OK && command_txn_answer_decode(&r, &told) != STATUS_OK) {
        result.status = STATUS_CORRUPT;
    }
    // If any shard has another user's abort, a request in flight may still turn to the private ID.
    const bool may_be_private =
        self->asker.user != 0 && !is_private(self) &&
        (told.outcome.status == STATUS_CANCELLED || is_hidden(self, &told.outcome));
    if (result.status != STATUS_OK) {
        result.payload = SLICE_EMPTY;
        finish(self, call, result);
    } else if (!told.has_outcome) {
        MARK("data.settle.prepared_meanwhile");
        start_request(self, data, call);
    } else if (told.outcome.status == STATUS_OK && may_be_private && !self->has_asked_again) {
        self->has_asked_again = true;  // it may have committed since, and may cover the key
        start_request(self, data, call);
    } else if (may_be_private) {
        use_private_id(self);
        start_settling(self, data, call);
    } else {
        finish_with(self, call, result, &told.outcome);
    }
}

void data__settle_step(struct data_settle *self, struct data *data, struct router_call *call,
                       const struct router_result *result) {
    ASSERT(self->is_active);
    buf_deinit(&self->payload);
    switch (self->step) {
    case DATA_FIND_PRIVATE:
        on_private_found(self, data, call, result);
        return;
    case DATA_COMMIT:
        on_committed(self, data, call, result);
        return;
    case DATA_FIND_HOLDER:
        on_holder_found(self, data, call, result);
        return;
    case DATA_ASK:
        on_asked(self, data, call, result);
        return;
    case DATA_SETTLE:
        on_settled(self, data, call, *result);
        return;
    }
}
