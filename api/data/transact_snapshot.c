// SPDX-License-Identifier: Apache-2.0
// The snapshot of an interactive transaction. It has every commit that was acknowledged before the
// transaction began (docs/internals/protocols/snapshot-reads.md, "Transactions").
//
// The first read is strong, is not below this node's clock, and fixes the snapshot. In a strict
// keyspace its floor covers all shards. Elsewhere it covers only its own keys, so each later read
// asks the leader for uncertain versions, and the transaction is retried if there are any.
#include "api/data/transact_internal.h"
#include "dataplane/base/minmax.h"

// A pin asks every shard of the keyspace, whereas one retry is usually enough.
enum { PIN_AFTER_STALE_COUNT = 2 };

static bool is_same_range(const struct data_transact_contact *a,
                          const struct data_transact_contact *b) {
    return shard_id_equal(a->shard, b->shard) && a->epoch == b->epoch;
}

// Returns the shard that holds all these keys, if there is one, with any earlier contact.
static struct data_transact_contact find_contact(const struct data_transact *state,
                                                 struct slice low, struct slice high) {
    const struct shard_descriptor *shard = gateway_shard_of(state->data->config.gateway, low);
    if (shard == NULL || !shard_descriptor_contains(shard, high)) {
        return (struct data_transact_contact){0};
    }
    const struct data_transact_recency *recency = &state->recency;
    const struct data_transact_contact first = {.shard = shard->id, .epoch = shard->epoch};
    for (uint32_t i = 0; i < min_u64(recency->count, DATA_TRANSACT_CONTACTS_MAX); i++) {
        if (is_same_range(&recency->contacts[i], &first)) { return recency->contacts[i]; }
    }
    return first;
}

struct command_snapshot data__transact_snapshot(struct data_transact *state, struct slice low,
                                                struct slice high) {
    const struct data_config *config = &state->data->config;
    struct data_transact_recency *recency = &state->recency;
    if (!recency->is_certain) { recency->asked = find_contact(state, low, high); }
    if (state->snapshot.v == 0) {
        return (struct command_snapshot){.consistency = COMMAND_STRONG,
                                         .at_least =
                                             hlc_now(config->hlc, env_wall_us(config->env))};
    }
    if (recency->is_certain) {
        return (struct command_snapshot){.consistency = COMMAND_AT, .at = state->snapshot};
    }
    return (struct command_snapshot){
        .consistency = COMMAND_STRONG, .at = state->snapshot, .contact = recency->asked.clock};
}

// Returns the shard that the read was meant for, or NULL if its range has changed since.
static const struct shard_descriptor *asked_shard(const struct data_transact *state) {
    const struct data_transact_contact *asked = &state->recency.asked;
    const struct shard_descriptor *shard =
        gateway_shard_by_id(state->data->config.gateway, asked->shard);
    return shard != NULL && shard->epoch == asked->epoch ? shard : NULL;
}

// Returns false if the read may have missed a commit.
static bool note_contact(struct data_transact *state, const struct router_result *result) {
    struct data_transact_recency *recency = &state->recency;
    if (result->uncertain.v != 0) { return false; }
    const struct shard_descriptor *shard = asked_shard(state);
    if (shard == NULL) { return recency->asked.clock.v == 0; }
    if (recency->asked.clock.v != 0) { return true; }
    // A strong read's own snapshot is above everything that its shard has applied.
    const bool is_first = state->snapshot.v == 0;
    recency->asked.clock = is_first ? result->certificate.timestamp : result->contact;
    recency->contacts[recency->count++ % DATA_TRANSACT_CONTACTS_MAX] = recency->asked;
    recency->is_certain = is_first && shard_descriptor_is_whole_keyspace(shard);
    return true;
}

static void fail_as_stale(struct data_transact *state) {
    const struct router_call *call = &state->call;
    const bool is_one_key = call->kind == COMMAND_READ && slice_equal(call->key, call->key_high);
    const struct rpc_error error = {
        .status = STATUS_ABORTED_RETRY,
        .message = SLICE_LITERAL("the read found a write that may have been acknowledged before "
                                 "the transaction began, but is not in its snapshot; retry the "
                                 "transaction"),
        .key = is_one_key ? shard_user_key(call->key) : SLICE_EMPTY};
    data__transact_fail(state, &error);
}

bool data__transact_adopt_snapshot(struct data_transact *state,
                                   const struct router_result *result) {
    if (!state->recency.is_certain && !note_contact(state, result)) {
        // The retry starts from this node's clock, which has followed the leader's.
        state->recency.has_failed = true;
        return false;
    }
    // In a strict keyspace, the first read has taken the floor of the whole transaction.
    if (state->snapshot.v == 0) {
        state->snapshot = state->call.floor = result->certificate.timestamp;
    }
    if (state->first_read_ns == 0) { state->first_read_ns = data__now(state->data); }
    state->buffer.now = hlc_larger(state->begin, state->snapshot);
    return true;
}

bool data__transact_take_snapshot(struct data_transact *state, const struct router_result *result) {
    if (!data__transact_adopt_snapshot(state, result)) {
        fail_as_stale(state);
        return false;
    }
    if (state->snapshot.v == 0) {
        data__transact_fail_status(state, STATUS_CORRUPT,
                                   "the shard did not return a snapshot timestamp");
        return false;
    }
    return true;
}

bool data__transact_pin(struct data_transact *state) {
    struct data_transact_recency *recency = &state->recency;
    if (recency->is_certain || recency->was_pinned || state->snapshot.v != 0 ||
        state->retry.stale_count < PIN_AFTER_STALE_COUNT) {
        return false;
    }
    recency->was_pinned = true;
    shard_keyspace_prefix(state->keyspace, recency->prefix);
    const struct command_scan all = {.snapshot.consistency = COMMAND_STRONG,
                                     .start = slice_make(recency->prefix, sizeof(recency->prefix)),
                                     .row_limit = 1};
    struct codec_writer w = codec_rewrite(&state->scratch->encoded);
    command_scan_encode(&w, &all);
    if (w.status != STATUS_OK) { return false; }
    state->is_catching_up = true;
    data__transact_start(state, COMMAND_PIN, all.start, SLICE_EMPTY);
    return true;
}
