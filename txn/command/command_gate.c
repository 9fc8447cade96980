// SPDX-License-Identifier: Apache-2.0
// Finds what versions 5, 10, 11 and 14 of the cluster have added to entries of the log.
#include "txn/command/command.h"
#include "txn/command/command_act.h"
#include "txn/command/command_fence.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_txn.h"

#define NEEDS_UPGRADE " cluster version 5: run `lightcone cluster upgrade`"

static const char *of_key(struct slice key) {
    const struct slice user = shard_user_key(key);
    const bool high = user.size >= 2 && user.data[0] == 0xFF && user.data[1] == 0xFF;
    return high ? "keys that begin with FF FF require" NEEDS_UPGRADE : NULL;
}

static const char *of_mutation(const struct command_mutation *mutation) {
    struct command_merge merge;
    const bool assigns = mutation->kind == COMMAND_MERGE &&
                         command_merge_decode(mutation->value, &merge) == STATUS_OK &&
                         merge.assigns;
    return assigns ? "assigning a counter, set or register requires" NEEDS_UPGRADE
                   : of_key(mutation->key);
}

static const char *of_commit(struct slice commit) {
    struct command_commit_reader reader;
    struct command_span read;
    struct command_condition condition;
    struct command_mutation mutation;
    const char *why = NULL;
    if (command_commit_open(&reader, commit) != STATUS_OK) { return NULL; }
    for (uint32_t i = 0; why == NULL && i < reader.read_count; i++) {
        if (command_commit_next_read(&reader, &read) != STATUS_OK) { return NULL; }
        why = of_key(read.start);
    }
    for (uint32_t i = 0; why == NULL && i < reader.condition_count; i++) {
        if (command_commit_next_condition(&reader, &condition) != STATUS_OK) { return NULL; }
        why = of_key(condition.key);
    }
    for (uint32_t i = 0; why == NULL && i < reader.mutation_count; i++) {
        if (command_commit_next_mutation(&reader, &mutation) != STATUS_OK) { return NULL; }
        why = of_mutation(&mutation);
    }
    return why;
}

static const char *of_prepare(struct slice payload) {
    struct command_prepare_view prepare;
    struct slice anchor;
    if (command_prepare_decode(payload, &prepare) != STATUS_OK) { return NULL; }
    const char *why = of_commit(prepare.part);
    while (why == NULL && command_anchors_next(&prepare.participants, &anchor)) {
        why = of_key(anchor);
    }
    return why;
}

static const char *of_acts(struct slice payload) {
    if (command_acts_verify(payload) != STATUS_OK) { return NULL; }
    struct codec_reader r = command_acts_open(payload);
    struct command_act act;
    const char *why = NULL;
    while (why == NULL && command_acts_next(&r, &act)) {
        why = of_key(act.effect.key);
    }
    return why;
}

static const char *needs_version_5(enum command_kind kind, struct slice payload) {
    if (kind == COMMAND_COMMIT) { return of_commit(payload); }
    if (kind == COMMAND_PREPARE || kind == COMMAND_PREPARE_ALONE) { return of_prepare(payload); }
    return kind == COMMAND_ACTS ? of_acts(payload) : NULL;
}

static bool has_expiry(const struct command_mutation *mutation) {
    return mutation->expiry.kind != COMMAND_EXPIRES_NEVER;
}

static bool is_increment(const struct command_mutation *mutation) {
    struct command_merge merge;
    return command_merge_of(mutation, &merge) && command_merge_is_increment(&merge);
}

static bool keeps_mod_revision(const struct command_mutation *mutation) {
    return mutation->meta.mod_revision != 0;
}

// Returns the verified commit in a request, or an empty slice.
static struct slice commit_in(enum command_kind kind, struct slice payload) {
    if (kind == COMMAND_PREPARE || kind == COMMAND_PREPARE_ALONE) {
        struct command_prepare_view prepare;
        return command_prepare_decode(payload, &prepare) == STATUS_OK ? prepare.part : SLICE_EMPTY;
    }
    return kind == COMMAND_COMMIT && command_commit_verify(payload) == STATUS_OK ? payload
                                                                                 : SLICE_EMPTY;
}

static bool has_commit_before(struct slice commit) {
    struct command_commit_reader reader;
    struct command_span read;
    struct command_condition condition;
    if (command_commit_open(&reader, commit) != STATUS_OK) { return false; }
    for (uint32_t i = 0; i < reader.read_count; i++) {
        if (command_commit_next_read(&reader, &read) != STATUS_OK) { return false; }
    }
    for (uint32_t i = 0; i < reader.condition_count; i++) {
        if (command_commit_next_condition(&reader, &condition) != STATUS_OK) { return false; }
        if (condition.kind == COMMAND_COMMIT_BEFORE) { return true; }
    }
    return false;
}

static bool any_mutation(enum command_kind kind, struct slice payload,
                         bool (*matches)(const struct command_mutation *mutation)) {
    const struct slice commit = commit_in(kind, payload);
    if (commit.size == 0) { return false; }
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (matches(&mutation)) { return true; }
    }
    return false;
}

static const char *needs_version_10(enum command_kind kind, struct slice payload) {
    return any_mutation(kind, payload, has_expiry)
               ? "key expiry (TTL) requires cluster version 10: run `lightcone cluster upgrade`"
               : NULL;
}

// The gateway checks a commit before it cuts it into prepares.
static bool uses_fence(enum command_kind kind, struct slice payload) {
    struct command_snapshot snapshot;
    if (kind == COMMAND_COMMIT) { return command_commit_restore(payload).id != 0; }
    if (kind == COMMAND_RETAIN) { return command_is_fence_order(payload); }
    return command_has_snapshot(kind) && command_snapshot_peek(payload, &snapshot) == STATUS_OK &&
           snapshot.ignores_fence;
}

const char *command_too_new(enum command_kind kind, struct slice payload, uint32_t version) {
    if (version < CLUSTER_VERSION_FENCE && uses_fence(kind, payload)) {
        return "fencing a keyspace requires cluster version 11: run `lightcone cluster upgrade`";
    }
    if (version < CLUSTER_VERSION_COMMIT_BEFORE && has_commit_before(commit_in(kind, payload))) {
        return "commit_before requires cluster version 11: run `lightcone cluster upgrade`";
    }
    if (version < CLUSTER_VERSION_INCREMENT && any_mutation(kind, payload, is_increment)) {
        return "a counter's TTL, returning its value, or resetting it and adding to it at once "
               "requires cluster version 11: run `lightcone cluster upgrade`";
    }
    if (version < CLUSTER_VERSION_MOD_REVISIONS &&
        any_mutation(kind, payload, keeps_mod_revision)) {
        return "imported etcd keys require cluster version 14: run `lightcone cluster upgrade`";
    }
    const char *why =
        version < CLUSTER_VERSION_TYPED_VALUES ? needs_version_5(kind, payload) : NULL;
    return why == NULL && version < CLUSTER_VERSION_EXPIRY ? needs_version_10(kind, payload) : why;
}
