// SPDX-License-Identifier: Apache-2.0
// The response to a commit. An outcome has positions and hashes; the request supplies their keys.
#include "api/data/data_internal.h"
#include "api/proto/errors.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_reach.h"
#include "txn/gateway/gateway_bulk.h"

#include <stdio.h>

enum { COUNTER_OVERHEAD = 24 };

static const char text_permanent[] =
    "increment: the counter exists without a TTL and cannot be given one, so delete the key "
    "or omit the TTL";

static void put_counters(struct proto_writer *w, struct slice commit,
                         const struct command_outcome *outcome) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        struct command_merge merge;
        if (!command_merge_of(&mutation, &merge) || !merge.returns) { continue; }
        const struct command_counter *counter =
            command_counters_find(&outcome->counters, command_counter_id(mutation.key));
        if (counter == NULL) { continue; }
        const struct hlc_ts expires = counter->expires.v != 0
                                          ? counter->expires
                                          : command_expiry_time(merge.expiry, outcome->timestamp);
        const size_t mark =
            proto_open(w, PB_COMMIT_RESPONSE_COUNTERS, mutation.key.size + COUNTER_OVERHEAD);
        proto_put_bytes(w, PB_COUNTER_VALUE_KEY, shard_user_key(mutation.key));
        proto_put_uint(w, PB_COUNTER_VALUE_VALUE,
                       (uint64_t)counter->value << 1 ^ (counter->value < 0 ? UINT64_MAX : 0));
        proto_put_fixed64(w, PB_COUNTER_VALUE_EXPIRES_AT, expires.v);
        proto_close(w, mark);
    }
}

// Returns the user key of the failed operation, and changes its position to that in the request.
static struct slice find_failure(const struct data_answer *answer, uint32_t *position) {
    struct command_commit_reader reader;
    struct command_span read;
    struct command_condition condition;
    struct command_mutation mutation;
    enum status st = command_commit_open(&reader, answer->commit);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        st = command_commit_next_read(&reader, &read);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        st = command_commit_next_condition(&reader, &condition);
        if (st == STATUS_OK && i == *position) { return shard_user_key(condition.key); }
    }
    for (uint32_t i = 0; st == STATUS_OK && command_commit_each(&reader, &mutation); i++) {
        if (reader.condition_count + i != *position) { continue; }
        if (answer->positions.size > 0) {
            *position = reader.condition_count +
                        codec_load_u32(answer->positions.data + i * sizeof(uint32_t));
        }
        return shard_user_key(mutation.key);
    }
    return SLICE_EMPTY;
}

// The text names the keyspace, because clients log each distinct text once.
static void put_ttl_warning(struct data *self, struct proto_writer *w,
                            const struct data_answer *answer) {
    struct command_commit_reader reader = command_commit_mutations(answer->commit);
    struct command_mutation first;
    const bool has_mutation = command_commit_each(&reader, &first);
    ASSERT(has_mutation);
    struct directory *directory = directory_holder_get(&self->directory);
    const struct slice name = directory_name(directory, shard_keyspace_of(first.key));
    char text[2 * ERR_MESSAGE_SIZE];
    (void)snprintf(text, sizeof(text),
                   "the default TTL of keyspace \"%.*s\" does not apply to counters: a counter "
                   "expires only if the add or increment that creates it has a ttl, and a set or "
                   "register never does",
                   (int)name.size, name.size > 0 ? (const char *)name.data : "");
    directory_unref(directory);
    data__put_warning_header(self, w, &answer->result->certificate, slice_from_string(text));
}

enum status data__encode_commit(struct data *self, struct proto_writer *w,
                                const struct data_answer *answer) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, answer->result->payload);
    const enum status st = command_outcome_decode(&r, &outcome);
    if (st != STATUS_OK) { return st; }
    const struct slice failed_key = outcome.status == STATUS_CONDITION_FAILED
                                        ? find_failure(answer, &outcome.failed_condition)
                                        : SLICE_EMPTY;
    if (answer->skips_default_ttl && outcome.status == STATUS_OK) {
        put_ttl_warning(self, w, answer);
    } else {
        data__put_header(self, w, &answer->result->certificate);
    }
    proto_put_bytes(w, PB_COMMIT_RESPONSE_TXN_ID, slice_make(answer->txn.v, sizeof(answer->txn.v)));
    data__put_outcome(w, &outcome);
    if (outcome.counters.count > 0) { put_counters(w, answer->commit, &outcome); }
    if (outcome.status == STATUS_CONDITION_FAILED) {
        proto_put_bytes(w, PB_COMMIT_RESPONSE_FAILED_KEY, failed_key);
        proto_put_uint(w, PB_COMMIT_RESPONSE_STOCK_ELSEWHERE, answer->result->stock_elsewhere);
    }
    if (outcome.status == STATUS_OK && answer->call != NULL &&
        rpc_call_is_background(answer->call)) {
        proto_put_uint(
            w, PB_COMMIT_RESPONSE_PAUSE_US,
            gateway_pause_after_commit_ns(self->config.gateway, answer->key, answer->commit) /
                1000);
    }
    return w->status;
}

void data__explain_rejection(uint32_t rejection, struct rpc_error *error) {
    static const char *const reasons[COMMAND_REJECTION_COUNT] = {
        [COMMAND_REJECTED_WRONG_TYPE] = PROTO_REASON_WRONG_TYPE,
        [COMMAND_REJECTED_OVERFLOW] = PROTO_REASON_COUNTER_OVERFLOW,
        [COMMAND_REJECTED_SET_FULL] = PROTO_REASON_SET_FULL};
    error->message = slice_from_string(command_rejection_text(rejection));
    if (rejection < COMMAND_REJECTION_COUNT) { error->reason = reasons[rejection]; }
}

void data__explain_merge(const struct data_answer *answer, struct rpc_error *error) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, answer->result->payload);
    if (answer->kind != COMMAND_COMMIT || answer->commit.size == 0 ||
        command_outcome_decode(&r, &outcome) != STATUS_OK ||
        outcome.status != STATUS_FAILED_PRECONDITION) {
        return;
    }
    const bool is_permanent_counter = outcome.failed_condition != 0;
    const struct slice key = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);  // empty = it may be any
    if (outcome.failed_condition > COMMAND_REJECTED_TTL) {
        if (key.size > 0) { error->key = shard_user_key(key); }
        data__explain_rejection(outcome.failed_condition, error);
        return;
    }
    // A stored outcome has no exact cause. But a register has no limit to reach.
    uint32_t merges = 0, registers = 0;
    struct command_commit_reader reader = command_commit_mutations(answer->commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        struct command_merge merge;
        if (!command_merge_of(&mutation, &merge) ||
            (key.size > 0 && !slice_equal(key, mutation.key))) {
            continue;
        }
        if (key.size > 0) { error->key = shard_user_key(key); }
        if (is_permanent_counter) {
            error->message = slice_from_string(text_permanent);
            return;
        }
        if (shard_key_is_in_home(mutation.key)) { error->reason = PROTO_REASON_WRONG_TYPE; }
        if (command_merge_is_counter(&merge)) { error->message = SLICE_LITERAL(DATA_COUNTER_TEXT); }
        merges++;
        registers += merge.type == COMMAND_MERGE_REGISTER;
    }
    if (merges > 0 && registers == merges) {
        data__explain_rejection(COMMAND_REJECTED_WRONG_TYPE, error);
    }
}

void data__explain_reuse(const struct data_answer *answer, struct rpc_error *error) {
    if (answer->kind != COMMAND_COMMIT || answer->commit.size == 0 ||
        answer->result->certificate.method == COMMAND_METHOD_NONE) {
        return;
    }
    struct command_commit_reader reader = command_commit_mutations(answer->commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (command_topic_of(&mutation) <= COMMAND_TOPICS_MAX) { continue; }
        error->status = STATUS_UNKNOWN_OUTCOME;
        error->message = SLICE_LITERAL("transaction id: already used, possibly by this commit "
                                       "before a topic was deleted; TxnStatus returns the outcome");
    }
}
