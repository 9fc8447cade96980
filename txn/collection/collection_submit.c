// SPDX-License-Identifier: Apache-2.0
// Turns a plan into a commit, and decides what follows each result.
#include "txn/collection/collection_plan.h"
#include "txn/command/command_collection.h"
#include "txn/command/command_context.h"
#include "txn/command/command_records.h"
#include "txn/command/command_text.h"
#include "txn/gateway/gateway_cutoff.h"

#include <string.h>

// The operations of an attempt, with room for all that the plan can add.
struct draft {
    struct command_commit commit;
    struct command_attempt attempt;
    struct command_span *reads;
    struct command_mutation *mutations;
    struct command_condition *assumptions;
    bool is_changed;
    uint32_t schema_check_count;  // the reads and assumptions that trust would save
};

// --- Building the commit

static void *extend(struct collection_op *op, const void *items, size_t size, size_t more_size) {
    void *copy = collection__alloc(op, size + more_size);
    return size > 0 ? memcpy(copy, items, size) : copy;
}

static void begin_draft(struct collection_plan *self, struct draft *draft) {
    const struct command_commit *own = &self->commit;
    const size_t cells = HASH_COUNT(self->cells);
    *draft = (struct draft){.commit = *own, .is_changed = self->original == NULL};
    draft->reads = extend(self->op, own->reads, own->read_count * sizeof(own->reads[0]),
                          (cells + self->range_count) * sizeof(own->reads[0]));
    draft->mutations =
        extend(self->op, own->mutations, own->mutation_count * sizeof(own->mutations[0]),
               cells * sizeof(own->mutations[0]));
    draft->assumptions = collection__alloc(self->op, (cells + HASH_COUNT(self->scopes)) *
                                                         sizeof(draft->assumptions[0]));
    draft->commit.reads = draft->reads;
    draft->commit.mutations = draft->mutations;
    draft->attempt.assumptions = draft->assumptions;
}

static void add_read(struct collection_plan *self, struct draft *draft, struct command_span span) {
    draft->reads[draft->commit.read_count++] = span;
    draft->commit.snapshot = self->op->snapshot;
    draft->is_changed = true;
}

static void add_cell(struct collection_plan *self, struct draft *draft,
                     const struct collection_cell *cell) {
    if (cell->is_used && cell->knowledge == COLLECTION_READ && !cell->is_in_read_set) {
        add_read(self, draft, (struct command_span){cell->key, SLICE_EMPTY});
    }
    if (cell->is_used && cell->knowledge == COLLECTION_GUESSED && !cell->is_required_absent) {
        draft->assumptions[draft->attempt.assumption_count++] =
            cell->stored.is_found ? (struct command_condition){COMMAND_VALUE_EQUALS, cell->key,
                                                               .value = cell->stored.value}
                                  : (struct command_condition){COMMAND_ABSENT, .key = cell->key};
    }
    if (!cell->is_written) { return; }
    struct command_mutation mutation = collection__mutation_of(cell);
    if (cell->requested == NULL) {
        draft->mutations[draft->commit.mutation_count++] = mutation;
        draft->is_changed = true;
        return;
    }
    mutation.meta = cell->requested->meta;
    if (!command_mutation_equal(&mutation, cell->requested)) {
        draft->mutations[cell->requested - self->commit.mutations] = mutation;
        draft->is_changed = true;
    }
}

static bool involves_shard_of(struct collection_plan *self, const struct draft *draft,
                              struct slice key) {
    // Looking further would take quadratic time in a commit with many names.
    enum { LOOKED_AT_MAX = 64 };
    const struct shard_descriptor *shard = gateway_shard_of(self->op->service->config.gateway, key);
    for (uint32_t i = 0; shard != NULL && i < draft->commit.mutation_count && i < LOOKED_AT_MAX;
         i++) {
        if (shard_descriptor_contains(shard, draft->mutations[i].key)) { return true; }
    }
    return false;
}

static bool may_trust(const struct collection_scope *scope) {
    return !scope->must_check && collection__has_cutoffs(scope->key);
}

static void add_scope(struct collection_plan *self, struct draft *draft,
                      struct collection_scope *scope) {
    struct command_attempt *attempt = &draft->attempt;
    const bool wants_trust = scope->cell == NULL && may_trust(scope) &&
                             (self->prefers_trust || !involves_shard_of(self, draft, scope->key) ||
                              collection__cache_count_use(&self->op->service->cache, scope->root));
    if (wants_trust) { collection__cache_refresh(self->op->service, scope->root); }
    if (wants_trust && scope->trusted_at.v != 0) {
        attempt->schema_at = attempt->schema_at.v == 0
                                 ? scope->trusted_at
                                 : hlc_smaller(attempt->schema_at, scope->trusted_at);
        return;
    }
    draft->schema_check_count += may_trust(scope) ? 1 : 0;
    if (scope->cell != NULL) { return; }
    draft->assumptions[attempt->assumption_count++] =
        scope->content.is_found ? (struct command_condition){COMMAND_VERSION_EQUALS, scope->key,
                                                             .ts = scope->content.version}
                                : (struct command_condition){COMMAND_ABSENT, .key = scope->key};
}

static void build(struct collection_plan *self, struct draft *draft) {
    begin_draft(self, draft);
    for (const struct collection_cell *cell = self->cells; cell != NULL; cell = cell->hh.next) {
        add_cell(self, draft, cell);
    }
    for (uint32_t i = 0; i < self->range_count; i++) {
        add_read(self, draft, self->ranges[i]);
    }
    for (struct collection_scope *scope = self->scopes; scope != NULL; scope = scope->hh.next) {
        add_scope(self, draft, scope);
    }
    if (draft->attempt.schema_at.v == 0 && collection__has_cutoffs(self->op->call->root)) {
        draft->attempt.schema_at = COMMAND_SCHEMA_CHECKED;
    }
    draft->attempt.commit_before = self->commit_before;
    draft->attempt.commit = draft->is_changed ? &draft->commit : NULL;
}

// --- Results

static void end_request(struct collection_plan *self, const struct router_result *result) {
    collection__run_of(self->op)->is_in_doubt = false;
    collection__run_of(self->op)->refusing = NULL;
    self->planner->ended(self->op, result);
}

static void claim_and_retry(struct collection_op *op) {
    const struct collection_plan *self = op->state;
    collection__claim(op, command_commit_mutations(self->request).txn, collection__retry);
}

static void on_conflict(struct collection_plan *self, const struct gateway_attempt_result *result) {
    struct collection_op *op = self->op;
    if (result->end == GATEWAY_ATTEMPT_CUTOFF) {
        for (struct collection_scope *scope = self->scopes; scope != NULL; scope = scope->hh.next) {
            collection__cache_distrust(&op->service->cache, scope->root, result->cutoff);
        }
    } else if (command_is_schema_key(result->key)) {
        self->reads_schemas = true;
    } else if (result->end == GATEWAY_ATTEMPT_ASSUMPTION) {
        self->guesses = false;
    } else if (result->key.size > 0) {
        collection__line_up(op, result->key, claim_and_retry);
        return;
    }
    collection__retry(op);
}

static void note_schema_writes(struct collection_plan *self, const struct router_result *result) {
    for (struct collection_scope *scope = self->scopes; scope != NULL; scope = scope->hh.next) {
        const struct collection_cell *cell =
            scope->must_check ? collection__find_cell(self, scope->key) : NULL;
        if (cell == NULL || !cell->is_written) { continue; }
        struct codec_reader r;
        struct command_outcome outcome;
        codec_reader_init(&r, result->payload);
        if (command_outcome_decode(&r, &outcome) == STATUS_OK) {
            const struct command_mutation mutation = collection__mutation_of(cell);
            collection__cache_note_write(&self->op->service->cache, &mutation, outcome.timestamp);
        }
    }
}

static void on_result(struct collection_op *op, const struct router_result *answer) {
    struct collection_plan *self = op->state;
    struct collection_run *run = collection__run_of(op);
    const struct gateway_attempt_result result =
        gateway_attempt_result(&run->sent, answer, self->request, run->is_in_doubt);
    run->is_in_doubt |= result.maybe_applied;
    // Only the client can repeat the reads of its own snapshot.
    const bool is_stale = result.end == GATEWAY_ATTEMPT_STALE_READ && self->commit.snapshot.v != 0;
    if (result.end != GATEWAY_ATTEMPT_FINAL && !is_stale) {
        on_conflict(self, &result);
        return;
    }
    if (result.result.status == STATUS_OK) { note_schema_writes(self, &result.result); }
    end_request(self, &result.result);
}

static void send(struct collection_plan *self) {
    struct collection_op *op = self->op;
    const struct collection_run *run = collection__run_of(op);
    const struct router_call *original = self->original;
    struct router_call *call = collection__prepare(op, COMMAND_COMMIT);
    call->holds_claims = gateway_claim_holds_keys(&run->claim);
    if (original != NULL) {
        call->begin = original->begin;
        call->floor = original->floor;
        call->skips_publication = original->skips_publication;
        call->holds_claims |= original->holds_claims;
    }
    call->is_only_copy = !run->is_in_doubt && (original != NULL ? original->is_only_copy
                                                                : op->call->writes.is_only_copy);
    collection__send_commit(op, on_result);
}

// --- Submitting

static void load_schemas(struct collection_plan *self) {
    struct collection_op *op = self->op;
    struct slice *keys = collection__alloc(op, HASH_COUNT(self->scopes) * sizeof(keys[0]));
    uint32_t count = 0;
    for (struct collection_scope *scope = self->scopes; scope != NULL; scope = scope->hh.next) {
        if (may_trust(scope)) { keys[count++] = scope->key; }
    }
    self->prefers_trust = true;
    self->reads_schemas = false;
    op->snapshot = HLC_ZERO;
    op->is_certain = false;
    collection__load(op, keys, count, collection__retry);
}

static size_t size_bound_of(const struct draft *draft) {
    enum { OVERHEAD_MAX = 32 };
    const struct command_commit *commit = &draft->commit;
    size_t size = OVERHEAD_MAX;
    for (uint32_t i = 0; i < commit->read_count; i++) {
        size += OVERHEAD_MAX + commit->reads[i].start.size + commit->reads[i].end.size;
    }
    for (uint32_t i = 0; i < draft->attempt.assumption_count; i++) {
        size += OVERHEAD_MAX + draft->assumptions[i].key.size + draft->assumptions[i].value.size;
    }
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        size += OVERHEAD_MAX + commit->mutations[i].key.size + commit->mutations[i].value.size;
    }
    return size;
}

static void exceed(struct collection_plan *self, uint64_t limit, const char *unit) {
    (void)collection__plan_exceed(self, limit, unit);
    self->key = SLICE_EMPTY;
    collection__submit_refusal(self->op);
}

static uint32_t count_operations(const struct collection_plan *self, const struct draft *draft) {
    return draft->commit.read_count + draft->commit.condition_count + draft->commit.mutation_count +
           draft->attempt.assumption_count + (self->commit_before.v != 0 ? 1 : 0);
}

void collection__submit(struct collection_op *op) {
    struct collection_plan *self = op->state;
    struct collection_run *run = collection__run_of(op);
    struct draft draft;
    build(self, &draft);
    const uint32_t count = count_operations(self, &draft);
    if (count > COMMAND_OPS_MAX) {
        if (count - draft.schema_check_count <= COMMAND_OPS_MAX) {
            load_schemas(self);
        } else if (self->guesses && self->commit.read_count > 0) {
            // Reading a key that the transaction has read adds no operation, unlike a guess.
            self->guesses = false;
            collection__retry(op);
        } else {
            exceed(self, COMMAND_OPS_MAX, "operations");
        }
        return;
    }
    struct err err;
    struct codec_writer w = codec_rewrite(&run->payload);
    const enum status st = command_complete(&w, self->request, &draft.attempt, &err);
    const size_t size_max = op->service->config.commit_size_max;
    if (st != STATUS_OK && w.status != STATUS_OK) {
        collection__fail_memory(op);
    } else if (st != STATUS_OK && size_bound_of(&draft) <= size_max) {
        collection__fail(op, st, "%s", err.message);
    } else if (st != STATUS_OK || (draft.is_changed &&
                                   command_commit_bare(buf_slice(&run->payload)).size > size_max)) {
        exceed(self, size_max, "bytes");
    } else {
        send(self);
    }
}

void collection__submit_rejection(struct collection_plan *self, uint32_t code) {
    struct codec_writer w = codec_rewrite(&collection__run_of(self->op)->payload);
    command_reject(&w, self->request, code);
    for (struct collection_scope *scope = self->scopes; scope != NULL; scope = scope->hh.next) {
        scope->must_check = false;
    }
    if (w.status == STATUS_OK) {
        send(self);
    } else {
        collection__fail_memory(self->op);
    }
}

// --- Refusals

static void refuse(struct collection_op *op) {
    const struct collection_plan *self = op->state;
    collection__end(
        op, &(struct router_result){self->status, .detail = slice_from_string(self->why.message),
                                    .reason = self->why.reason, .field = self->why.index,
                                    .key = self->key, .limit = self->limit});
}

static bool is_of_request(const struct collection_plan *self, struct command_outcome outcome) {
    if (outcome.origin.keyspace == 0) {
        outcome.origin.keyspace = shard_keyspace_of(self->op->call->root);
    }
    return outcome.status == STATUS_CANCELLED ||
           command_origin_matches(&outcome.origin, self->request, outcome.request_hash);
}

static void on_looked_up(struct collection_op *op, const struct router_result *answer) {
    struct collection_plan *self = op->state;
    const bool is_missing =
        answer->status == STATUS_NOT_FOUND && answer->certificate.method != COMMAND_METHOD_NONE;
    if (is_missing && answer->payload.size == 0) {
        refuse(op);
        return;
    }
    const uint64_t retry_ns = is_missing ? collection__backoff(op) : 0;  // it is prepared
    if (retry_ns != 0) {
        collection__sleep(op, retry_ns, collection__submit_refusal);
        return;
    }
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, answer->payload);
    if (answer->status != STATUS_OK || command_outcome_decode(&r, &outcome) != STATUS_OK ||
        outcome.request_hash == COMMAND_HASH_DOUBTFUL) {
        collection__fail(op, STATUS_UNKNOWN_OUTCOME, "cannot check for an earlier attempt: %s",
                         self->why.message);
        return;
    }
    struct router_result result = *answer;
    result.status = is_of_request(self, outcome) ? outcome.status : STATUS_INVALID_ARGUMENT;
    result.detail = slice_from_string(command_outcome_text(result.status));
    end_request(self, &result);
}

// A refusal says that nothing was applied, but the sender may be retrying after a lost response.
void collection__submit_refusal(struct collection_op *op) {
    const struct collection_plan *self = op->state;
    collection__run_of(op)->refusing = NULL;
    if (self->request.size == 0) {
        refuse(op);
        return;
    }
    struct command_commit_reader reader = command_commit_mutations(self->request);
    struct command_mutation first = {0};
    (void)command_commit_each(&reader, &first);
    struct codec_writer w = codec_rewrite(&collection__run_of(op)->payload);
    codec_put_raw(&w, slice_make(reader.txn.v, sizeof(reader.txn.v)));
    if (w.status != STATUS_OK) {
        collection__fail_memory(op);
        return;
    }
    collection__prepare(op, COMMAND_TXN_STATUS)->key = first.key;
    collection__send(op, on_looked_up);
}
