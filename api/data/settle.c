// SPDX-License-Identifier: Apache-2.0
// The steps of a request that depend on the history of its transaction ID.
//
//   FIND_PRIVATE --> COMMIT --- refused ---> FIND_HOLDER --- another user ---> RESERVE
//        |                                                                        |
//        |                                                           COMMIT (private ID)
//        '---------> ASK --- no outcome ---> SETTLE --- prepared meanwhile ---> ASK
//                                              '--- none of this user ---> SETTLE (private ID)
//                                                                                 |
//                   SETTLE_OTHER <--> ASK_OTHER <--- reserved ---> CLOSE_KEY <----'
//
// A commit that meets an abort, or a reservation that is not its user's, goes on with ASK.
//
// A user's requests run under the ID as it was sent, unless another user has taken it. Deriving a
// private ID every time would be simpler, but a retry would then apply twice after an upgrade, or
// when its user has changed.
//
// A reservation is an ID of its own, at the ID key. Settling it stores a user unless it already has
// one, and returns the stored user. So either a request reserves a key before that is closed, and
// whoever closes it finds the request's private ID, or the request never runs.
//
// The steps reuse the caller's call, so collection_withdraw works throughout.
#include "api/data/answers.h"
#include "api/data/data_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/command/command_records.h"
#include "txn/command/command_text.h"

enum { ENCODED_SIZE_MAX = sizeof(struct txn_id) + SHARD_KEY_SIZE_MAX };
enum { RESERVED_AT_ONCE = 256, RESOLVE_SIZE_MAX = 1 << 16 };

// Outcomes are kept for 24 hours. The last hour is a margin for clocks and delayed requests.
#define SURELY_KEPT_MS (UINT64_C(23) * 3600 * 1000)
// The first bytes of a random ID may look like a time, but rarely like one as recent as this.
#define RECENT_MS (UINT64_C(90) * 24 * 3600 * 1000)

static bool has_outcome(const struct router_result *result, struct command_outcome *out) {
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    return result->status == STATUS_OK && command_outcome_decode(&r, out) == STATUS_OK;
}

bool data__is_aborted(const struct router_result *result) {
    struct command_outcome outcome;
    return has_outcome(result, &outcome) && outcome.status == STATUS_CANCELLED;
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

// The first mutation's shard also has rejections, which saves asking the others.
static struct slice named_key(const struct data_settle *self) {
    if (!is_commit(self)) { return self->key; }
    struct command_commit_reader reader = command_commit_mutations(self->commit);
    struct command_mutation first;
    return command_commit_each(&reader, &first) ? first.key : self->key;
}

static struct slice id_key_of(const struct data_settle *self) {
    return slice_make(self->id_key, sizeof(self->id_key));
}

static void look_up(struct data_settle *self, struct router_call *call,
                    enum data_settle_step step) {
    self->step = step;
    call->kind = COMMAND_TXN_STATUS;
    call->key = step == DATA_ASK ? named_key(self) : id_key_of(self);
    call->key_high = SLICE_EMPTY;
    call->payload = slice_make(self->running.v, sizeof(self->running.v));
    if (step == DATA_ASK && !is_commit(self) && self->asker.user != 0) {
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

static void use_id(struct data_settle *self, struct txn_id txn) {
    self->running = txn;
    if (is_commit(self)) {
        command_commit_set_id((uint8_t *)self->commit.data, self->commit.size, txn);
    }
}

static void use_private_id(struct data_settle *self) {
    use_id(self, command_id_private(self->txn, self->asker.user));
}

// Prepares a RESOLVE that settles the IDs at the ID key.
static void prepare_settling(struct data_settle *self, struct router_call *call,
                             const struct txn_id *ids, uint32_t count, uint64_t user) {
    buf_init(&self->payload, RESOLVE_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_resolve_begin(&w, count);
    for (uint32_t i = 0; i < count; i++) {
        command_resolution_encode(
            &w, &(struct command_resolution){
                    .txn = ids[i], .decision = COMMAND_DECIDE_SETTLE, .user = user});
    }
    ASSERT(w.status == STATUS_OK);
    call->kind = COMMAND_RESOLVE;
    call->key = id_key_of(self);
    call->key_high = SLICE_EMPTY;
    call->payload = buf_slice(&self->payload);
    call->settles_everywhere = false;
}

// Takes the keys of a commit's next operation. Returns false after the last one.
static bool next_span(struct command_commit_reader *reader, uint32_t position,
                      struct command_span *out) {
    if (position < reader->read_count) {
        return command_commit_next_read(reader, out) == STATUS_OK;
    }
    if (position < reader->read_count + reader->condition_count) {
        struct command_condition condition = {0};
        const enum status st = command_commit_next_condition(reader, &condition);
        *out = (struct command_span){condition.key, SLICE_EMPTY};
        return st == STATUS_OK;
    }
    struct command_mutation mutation;
    if (!command_commit_each(reader, &mutation)) { return false; }
    *out = (struct command_span){
        mutation.key, mutation.kind == COMMAND_DELETE_RANGE ? mutation.value : SLICE_EMPTY};
    return true;
}

// These two list reservations from self->reservation on, and return their number.
// A commit needs one for each operation.
static uint32_t list_needed(const struct data_settle *self, struct txn_id out[RESERVED_AT_ONCE]) {
    struct command_commit_reader reader;
    const enum status st = command_commit_open(&reader, self->commit);
    ASSERT(st == STATUS_OK);
    uint32_t count = 0;
    struct command_span span;
    for (uint32_t i = 0; count < RESERVED_AT_ONCE && next_span(&reader, i, &span); i++) {
        if (i >= self->reservation) { out[count++] = command_id_span_reservation(self->txn, span); }
    }
    return count;
}

// A request that involves the named key needs its reservation, or that of one of its prefixes.
static uint32_t list_covering(const struct data_settle *self, struct txn_id out[RESERVED_AT_ONCE]) {
    const struct slice key = shard_user_key(named_key(self));
    const size_t longest = min_u64(key.size, COMMAND_ID_PREFIX_SIZE_MAX);
    uint32_t count = 0;
    for (uint32_t i = self->reservation; i <= longest + 1; i++) {
        out[count++] =
            command_id_reservation(self->txn, i == 0 ? key : slice_make(key.data, i - 1), i > 0);
    }
    return count;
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
                                 .key_high = call->key_high,
                                 .aborts_for_all = asker.sees_all};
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
    } else if (outcome.status == STATUS_CANCELLED && self->is_refused) {
        result->status = STATUS_CANCELLED;
        result->detail = slice_from_string(command_outcome_text(result->status));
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

void data__admit(struct data *data, struct router_call *call, const struct data_asker *asker) {
    if (call->kind != COMMAND_COMMIT) {
        gateway_admit(data->config.gateway, call, asker->rate_mode);
    } else if (asker->is_staging) {
        collection_admit_staged(data->config.collections, call, asker->rate_mode);
    } else if (asker->start_commit != NULL) {
        asker->start_commit(call);
    } else {
        collection_admit(data->config.collections, call, asker->rate_mode);
    }
}

static void start_request(struct data_settle *self, struct data *data, struct router_call *call) {
    prepare_request(self, call);
    data__admit(data, call, &self->asker);
}

// One shard is enough if every request with the ID must pass it. That holds for the ID key of a
// private ID, and for a key of the only request that a generated ID has.
static void start_settling(struct data_settle *self, struct data *data, struct router_call *call) {
    self->step = DATA_SETTLE;
    prepare_settling(self, call, &self->running, 1, self->aborts_for_all ? 0 : self->asker.user);
    if (!is_private(self)) {
        call->key = named_key(self);
        call->settles_everywhere = !(is_commit(self) && txn_id_is_generated(self->txn));
    }
    gateway_start(data->config.gateway, call);
}

// The request cannot commit for this user, but another one may have sent it too. Only settling can
// tell whether it is aborted.
static void turn_to_settling(struct data_settle *self, struct data *data,
                             struct router_call *call) {
    self->is_refused = is_commit(self) && !self->asker.settles;
    self->asker.settles |= !self->asker.is_reader;
    use_id(self, self->txn);
    start_request(self, data, call);
}

// Takes the next reservations, or starts the request under its private ID once it has them all.
static void start_reserving(struct data_settle *self, struct data *data, struct router_call *call) {
    struct txn_id ids[RESERVED_AT_ONCE];
    const uint32_t count = self->asker.settles || !is_commit(self) ? 0 : list_needed(self, ids);
    if (count == 0) {
        use_private_id(self);
        start_request(self, data, call);
        return;
    }
    self->step = DATA_RESERVE;
    prepare_settling(self, call, ids, count, self->asker.user);
    gateway_start(data->config.gateway, call);
}

// Reserves the named key for nobody, and reports the verdict once that is done. `last` is the
// result of the previous step.
static void start_closing(struct data_settle *self, struct data *data, struct router_call *call,
                          const struct router_result *last) {
    struct txn_id ids[RESERVED_AT_ONCE];
    const uint32_t count = list_covering(self, ids);
    if (count == 0) {
        finish_with(self, call, *last,
                    &(struct command_outcome){.status = self->verdict,
                                              .timestamp = self->verdict_at,
                                              .failed_condition = self->failed_condition});
        return;
    }
    self->step = DATA_CLOSE_KEY;
    prepare_settling(self, call, ids, count, 0);
    gateway_start(data->config.gateway, call);
}

static void close_key(struct data_settle *self, struct data *data, struct router_call *call,
                      const struct router_result *last, const struct command_outcome *verdict) {
    self->verdict = verdict->status;
    self->verdict_at = verdict->timestamp;
    self->failed_condition = verdict->failed_condition;
    self->reservation = 0;
    start_closing(self, data, call, last);
}

// An administrator sees it, but it does not stop the requests of other users.
static bool is_foreign_rejection(const struct data_settle *self,
                                 const struct command_outcome *outcome) {
    return outcome->status != STATUS_OK && self->asker.sees_all && is_of_other_user(self, outcome);
}

static void finish_failed(struct data_settle *self, struct router_call *call,
                          struct router_result result) {
    if (result.status == STATUS_OK) { result.status = STATUS_CORRUPT; }
    result.payload = SLICE_EMPTY;
    finish(self, call, result);
}

static void on_reserved(struct data_settle *self, struct data *data, struct router_call *call,
                        const struct router_result *result) {
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    do {
        struct command_txn_answer answer;
        if (result->status != STATUS_OK || command_txn_answer_decode(&r, &answer) != STATUS_OK) {
            finish_failed(self, call, *result);
            return;
        }
        if (!answer.has_outcome || answer.outcome.user != self->asker.user) {
            turn_to_settling(self, data, call);
            return;
        }
        self->reservation++;
    } while (codec_remaining(&r) > 0);
    start_reserving(self, data, call);
}

// If another user has reserved the key, ASK_OTHER and SETTLE_OTHER settle that user's private ID.
static void on_closed(struct data_settle *self, struct data *data, struct router_call *call,
                      const struct router_result *result) {
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    do {
        struct command_txn_answer answer;
        if (result->status != STATUS_OK || command_txn_answer_decode(&r, &answer) != STATUS_OK ||
            !answer.has_outcome) {
            finish_failed(self, call, *result);
            return;
        }
        self->reservation++;
        if (is_of_other_user(self, &answer.outcome)) {
            use_id(self, command_id_private(self->txn, answer.outcome.user));
            look_up(self, call, DATA_ASK_OTHER);
            gateway_start(data->config.gateway, call);
            return;
        }
    } while (codec_remaining(&r) > 0);
    start_closing(self, data, call, result);
}

static void on_other_asked(struct data_settle *self, struct data *data, struct router_call *call,
                           const struct router_result *result) {
    struct command_outcome outcome;
    if (is_absent(result)) {
        self->step = DATA_SETTLE_OTHER;
        prepare_settling(self, call, &self->running, 1, 0);
        gateway_start(data->config.gateway, call);
    } else if (!has_outcome(result, &outcome) || outcome.status == STATUS_OK ||
               (is_commit(self) && is_of_request(self, &outcome))) {
        finish(self, call, *result);
    } else {
        start_closing(self, data, call, result);
    }
}

static void on_other_settled(struct data_settle *self, struct data *data, struct router_call *call,
                             const struct router_result *result) {
    if (result->status != STATUS_OK) {
        finish_failed(self, call, *result);
        return;
    }
    look_up(self, call, DATA_ASK_OTHER);
    gateway_start(data->config.gateway, call);
}

static void on_private_found(struct data_settle *self, struct data *data, struct router_call *call,
                             const struct router_result *result) {
    struct command_outcome outcome;
    const bool is_known = has_outcome(result, &outcome);
    if (is_absent(result) || (is_known && is_of_other_user(self, &outcome))) {
        self->running = self->txn;
        start_request(self, data, call);
    } else if (is_known && outcome.status == STATUS_CANCELLED) {
        turn_to_settling(self, data, call);
    } else if (is_known && is_commit(self)) {
        use_private_id(self);
        start_request(self, data, call);
    } else if (result->status == STATUS_NOT_FOUND && is_certified(result)) {
        start_reserving(self, data, call);  // what is prepared may be another request, and abort
    } else {
        finish(self, call, *result);
    }
}

static void on_committed(struct data_settle *self, struct data *data, struct router_call *call,
                         const struct router_result *result) {
    const bool is_refused = is_certified(result) && (result->status == STATUS_INVALID_ARGUMENT ||
                                                     result->status == STATUS_CANCELLED);
    if (is_refused && is_private(self) && result->status == STATUS_CANCELLED) {
        turn_to_settling(self, data, call);
        return;
    }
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
        start_reserving(self, data, call);
    } else if (is_certified(result) && self->refusal == STATUS_CANCELLED) {
        turn_to_settling(self, data, call);
    } else if (is_certified(result)) {
        finish(self, call,
               (struct router_result){.status = self->refusal,
                                      .certificate = result->certificate,
                                      .detail =
                                          slice_from_string(command_outcome_text(self->refusal))});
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
    } else if (is_known && self->asker.settles && is_foreign_rejection(self, &outcome)) {
        close_key(self, data, call, result, &outcome);
    } else {
        finish(self, call, *result);
    }
}

static void on_settled(struct data_settle *self, struct data *data, struct router_call *call,
                       struct router_result result) {
    struct codec_reader r;
    struct command_txn_answer answer = {0};
    codec_reader_init(&r, result.payload);
    if (result.status == STATUS_OK && command_txn_answer_decode(&r, &answer) != STATUS_OK) {
        result.status = STATUS_CORRUPT;
    }
    // If any shard has another user's abort, a request in flight may still turn to the private ID.
    const bool may_be_private =
        self->asker.user != 0 && !is_private(self) &&
        (answer.outcome.status == STATUS_CANCELLED || is_hidden(self, &answer.outcome));
    const bool is_aborted = answer.outcome.status == STATUS_CANCELLED;
    if (result.status != STATUS_OK) {
        finish_failed(self, call, result);
    } else if (!answer.has_outcome) {
        MARK("data.settle.prepared_meanwhile");
        start_request(self, data, call);
    } else if (answer.outcome.status == STATUS_OK && may_be_private && !self->has_asked_again) {
        self->has_asked_again = true;  // it may have committed since, and may cover the key
        start_request(self, data, call);
    } else if (may_be_private) {
        self->aborts_for_all |= is_aborted && answer.outcome.user == 0;
        use_private_id(self);
        start_settling(self, data, call);
    } else if ((!is_aborted && !is_foreign_rejection(self, &answer.outcome)) ||
               self->asker.user == 0) {
        finish_with(self, call, result, &answer.outcome);
    } else if (self->asker.is_reader && !self->aborts_for_all) {
        // It may not stop the writers of the key, so their outcome is still open.
        finish(self, call,
               (struct router_result){STATUS_NOT_FOUND, .certificate = result.certificate});
    } else {
        close_key(self, data, call, &result, &answer.outcome);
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
    case DATA_RESERVE:
        on_reserved(self, data, call, result);
        return;
    case DATA_CLOSE_KEY:
        on_closed(self, data, call, result);
        return;
    case DATA_ASK_OTHER:
        on_other_asked(self, data, call, result);
        return;
    case DATA_SETTLE_OTHER:
        on_other_settled(self, data, call, result);
        return;
    case DATA_ASK:
        on_asked(self, data, call, result);
        return;
    case DATA_SETTLE:
        on_settled(self, data, call, *result);
        return;
    }
}
