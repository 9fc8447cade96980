// SPDX-License-Identifier: Apache-2.0
// The runner's own transactions, for backfills, repairs and schema changes.
#include "dataplane/base/assert.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_runner.h"
#include "txn/gateway/gateway_cutoff.h"

enum { US_PER_MS = 1000 };

void collection__send_commit(struct collection_op *op, collection_answer_fn answered) {
    struct collection_run *run = collection__run_of(op);
    const enum status st =
        command_commit_span(buf_slice(&run->payload), &run->sent.key, &run->sent.key_high);
    ASSERT(st == STATUS_OK);
    collection__send(op, answered);
}

// --- Cutoffs

static void on_raised(struct collection_op *op, const struct router_result *result) {
    if (result->status == STATUS_OK) {
        collection__yield(op, collection__run_of(op)->then);
    } else {
        collection__end(op, result);
    }
}

static enum status end_of(struct buf *out, struct slice root) {
    const enum status st = buf_append(out, root);
    return st == STATUS_OK ? collection_key_end(out) : st;
}

static void order_cutoffs(struct collection_op *op, struct slice first, struct slice last,
                          struct hlc_ts cutoff, collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    if (!collection__has_cutoffs(first)) {
        collection__yield(op, next);
        return;
    }
    struct router_call *call = collection__prepare(op, COMMAND_RETAIN);
    call->key = first;
    call->key_high = collection__key(op, last, end_of);
    run->then = next;
    run->cutoff = cutoff;
    collection__expect(op, on_raised);
    gateway_raise_cutoff(op->service->config.gateway, call, cutoff);
}

void collection__raise_cutoffs(struct collection_op *op, struct slice first, struct slice last,
                               collection_step_fn next) {
    order_cutoffs(op, first, last, gateway_next_cutoff(op->service->config.gateway), next);
}

void collection__ensure_cutoffs(struct collection_op *op, struct slice root,
                                collection_step_fn next) {
    order_cutoffs(op, root, root, HLC_ZERO, next);
}

// --- Commits

bool collection__buffer(struct collection_op *op, const struct command_mutation *mutation) {
    struct interactive_refusal why;
    const enum status st = interactive_write(op->buffer, mutation, &why);
    if (st != STATUS_OK) { collection__fail_buffer(op, st, &why); }
    return st == STATUS_OK;
}

static void on_committed(struct collection_op *op, const struct router_result *result) {
    struct collection_run *run = collection__run_of(op);
    if (result->status == STATUS_ABORTED_RETRY) {
        collection__retry(op);
    } else if (result->status == STATUS_UNKNOWN_OUTCOME) {
        // The caller has no ID to settle, and may simply repeat the call.
        collection__end(op, &(struct router_result){STATUS_UNAVAILABLE, .detail = result->detail});
    } else if (result->status != STATUS_OK) {
        collection__end(op, result);
    } else {
        struct codec_reader r;
        struct command_outcome outcome = {0};
        codec_reader_init(&r, result->payload);
        if (command_outcome_decode(&r, &outcome) != STATUS_OK) {
            collection__fail(op, STATUS_CORRUPT, "cannot decode the outcome");
            return;
        }
        op->result.timestamp = outcome.timestamp;
        op->result.base.certificate = result->certificate;
        struct command_commit_reader reader = command_commit_mutations(buf_slice(&run->payload));
        for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
            collection__cache_note_write(&op->service->cache, &mutation, outcome.timestamp);
        }
        collection__yield(op, run->after_commit);
    }
}

static enum status encode(struct collection_run *run, const struct command_commit *commit,
                          struct err *err) {
    enum status st = command_commit_check(commit, err);
    if (st != STATUS_OK) { return st; }
    struct codec_writer w = codec_rewrite(&run->payload);
    command_commit_encode(&w, commit);
    if (w.status != STATUS_OK || !collection__has_cutoffs(run->op.call->root)) { return w.status; }
    const struct slice request = collection__copy(&run->op, buf_slice(&run->payload));
    w = codec_rewrite(&run->payload);
    const struct command_attempt attempt = {.schema_at = COMMAND_SCHEMA_CHECKED,
                                            .commit_before = run->cutoff};
    return command_complete(&w, request, &attempt, err);
}

static void send_buffer(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    const struct env *env = op->service->config.env;
    struct command_commit commit;
    struct interactive_refusal why = {0};
    enum status st = interactive_commit(op->buffer, &commit);
    if (st == STATUS_OK) {
        uint64_t random[2];
        random[0] = env_random(env);
        random[1] = env_random(env);
        commit.txn = txn_id_make(env_wall_us(env) / US_PER_MS, random);
        commit.snapshot = commit.read_count > 0 ? op->snapshot : HLC_ZERO;
        st = encode(run, &commit, &why.err);
    }
    if (st != STATUS_OK) {
        collection__fail_buffer(op, st, &why);
        return;
    }
    collection__prepare(op, COMMAND_COMMIT)->is_only_copy = true;
    collection__send_commit(op, on_committed);
}

void collection__commit(struct collection_op *op, collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    ASSERT(op->buffer == &run->own);
    run->after_commit = next;
    run->cutoff = HLC_ZERO;
    collection__yield(op, interactive_mutations(op->buffer) > 0 ? send_buffer : next);
}

void collection__commit_change(struct collection_op *op, struct slice root,
                               collection_step_fn next) {
    ASSERT(op->buffer == &collection__run_of(op)->own);
    collection__run_of(op)->after_commit = next;
    collection__raise_cutoffs(op, root, root, send_buffer);
}
