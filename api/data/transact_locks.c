// SPDX-License-Identifier: Apache-2.0
// The locks of an interactive transaction: those of `for_update`, and before the first read those
// that its retry token names.
//
//   lock --> held --> [read the automatic keys] --> the client's read
//
// Automatic locks are only an optimization. They stay out of the read set and the limit on locks,
// and a key without a write grant is skipped.
#include "api/data/transact_internal.h"
#include "dataplane/base/assert.h"

#include <stddef.h>
#include <string.h>

static uint32_t automatic_keys(const struct data_transact *state, struct slice *out) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < state->retry.key_count; i++) {
        const struct slice key = bytes_slice(state->retry.keys[i]);
        const struct access_span span = access_span_of_key(key);
        if (access_view_covers(&state->scratch->access, &span, ACCESS_WRITE)) {
            out[count++] = key;
        }
    }
    return count;
}

static bool reads_from_shard(const struct data_transact *state, struct slice key) {
    struct slice value;
    for (uint32_t i = 0; i < state->request.key_count; i++) {
        if (slice_equal(state->scratch->keys[i], key)) {
            return interactive_find(&state->buffer, key, &value) == INTERACTIVE_UNTOUCHED;
        }
    }
    return false;
}

// One take for both kinds keeps the keys in order, which avoids aborts between their holders.
void data__transact_lock(struct data_transact *state) {
    struct slice keys[INTERACTIVE_RETRY_KEYS_MAX + COMMAND_READ_KEYS_MAX];
    uint32_t count = 0;
    // Locks cannot help a snapshot that the client has chosen.
    if (!state->has_read && state->snapshot.v == 0) {
        count = automatic_keys(state, keys);
        state->hold.extra_keys = count;
    }
    state->has_read = true;
    for (uint32_t i = 0; i < count && !state->must_catch_up; i++) {
        state->must_catch_up = !reads_from_shard(state, keys[i]);
    }
    if (state->request.for_update) {
        memcpy(keys + count, state->scratch->keys, state->request.key_count * sizeof(keys[0]));
        count += state->request.key_count;
    }
    if (count == 0) {
        data__transact_read(state);
        return;
    }
    state->holding = true;
    if (gateway_claim_take(&state->hold, keys, count, data__transact_deadline(state)) ==
        STATUS_OK) {
        return;
    }
    state->holding = false;
    (void)data__refuse(&state->refusal, STATUS_INVALID_ARGUMENT, "get.for_update",
                       GATEWAY_CLAIM_KEYS_MAX, "a transaction can lock at most %d keys",
                       GATEWAY_CLAIM_KEYS_MAX);
    data__transact_refuse(state);
}

// The snapshot must include the last write before each lock, which the client's first read may not
// touch. A strong read of the locked keys moves this node's clock past those writes.
static void catch_up(struct data_transact *state) {
    struct slice keys[INTERACTIVE_RETRY_KEYS_MAX];
    struct command_read read = {.key_count = automatic_keys(state, keys), .keys = keys};
    ASSERT(read.key_count > 0);
    struct slice low = keys[0];
    struct slice high = low;
    for (uint32_t i = 1; i < read.key_count; i++) {
        if (slice_compare(keys[i], low) < 0) { low = keys[i]; }
        if (slice_compare(keys[i], high) > 0) { high = keys[i]; }
    }
    read.snapshot = data__transact_snapshot(state, low, high);
    struct codec_writer w = codec_rewrite(&state->scratch->encoded);
    command_read_encode(&w, &read);
    if (w.status != STATUS_OK) {
        data__transact_read(state);
        return;
    }
    state->is_catching_up = true;
    data__transact_start(state, COMMAND_READ, low, high);
}

// A failure, such as values that exceed the size of one read, only risks another conflict.
void data__transact_caught_up(struct data_transact *state, const struct router_result *result) {
    state->is_catching_up = false;
    if (result->status == STATUS_OK &&
        data__observe(state->data, result->certificate.timestamp) == STATUS_OK) {
        state->recency.is_certain |= state->call.kind == COMMAND_PIN;
    }
    data__transact_read(state);
}

void data__transact_held(struct gateway_claim *hold, const struct router_result *result) {
    struct data_transact *state = data__transact_of(hold, offsetof(struct data_transact, hold));
    state->holding = false;
    if (result->status != STATUS_OK) {
        const struct data_answer answer = {COMMAND_COMMIT, state->txn, .result = result};
        const struct rpc_error error = data__result_error(&answer);
        data__transact_fail(state, &error);
    } else if (state->must_catch_up) {
        state->must_catch_up = false;
        catch_up(state);
    } else {
        data__transact_read(state);
    }
}
