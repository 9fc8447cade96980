// SPDX-License-Identifier: Apache-2.0
// Refuses the mutations that homes could not replicate.
#include "txn/crdt/crdt.h"
#include "txn/gateway/gateway_internal.h"

#define UNSUPPORTED "an active-active keyspace does not support "

// `merge` is zero for other mutations. Returns NULL if the mutation is allowed.
static const char *refusal_of(const struct command_mutation *mutation,
                              const struct command_merge *merge) {
    if (mutation->kind == COMMAND_DELETE_RANGE) {
        return UNSUPPORTED
            "delete_range, because other homes may be unable to apply it in one transaction; "
            "scan the range and delete its keys";
    }
    if (mutation->expiry.kind != COMMAND_EXPIRES_NEVER ||
        merge->expiry.kind != COMMAND_EXPIRES_NEVER) {
        return UNSUPPORTED "expiry (TTL), because a key can hold writes from several homes";
    }
    if (command_merge_is_counter(merge) && merge->assigns) {
        return UNSUPPORTED
            "assigning a counter, because assignments in two homes would add up; increment it"
            " instead";
    }
    if (merge->has_max ||
        (merge->has_min && (merge->min != 0 || merge->type != COMMAND_MERGE_COUNTER))) {
        return UNSUPPORTED
            "bounds other than a counter's minimum of 0, which makes it a stock; for a "
            "maximum, count what is left";
    }
    const struct slice value = mutation->kind == COMMAND_PUT ? mutation->value : merge->element;
    if (value.size > CRDT_HOME_SIZE_MAX) {
        return UNSUPPORTED
            "values over 64000 bytes, because a key must have room for a concurrent value "
            "from every home";
    }
    return NULL;
}

uint16_t gateway__frozen_homes(const struct gateway *self, struct slice key) {
    const struct gateway_config *config = &self->config;
    return config->homes_of != NULL ? config->homes_of(config->ctx, shard_keyspace_of(key)).frozen
                                    : 0;
}

void gateway__home_start(struct gateway *self, struct router_call *call) {
    bool changes_stock = false;
    bool deletes = false;
    uint32_t keys = 0;
    struct command_commit_reader reader = command_commit_mutations(call->payload);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        struct command_merge merge = {0};
        (void)command_merge_of(&mutation, &merge);
        if (merge.home_op != COMMAND_HOME_NONE ||
            (mutation.kind == COMMAND_PUT && shard_key_is_progress(mutation.key))) {
            break;  // a node has made this commit
        }
        const char *refusal = refusal_of(&mutation, &merge);
        keys += !command_is_of_effect(mutation.kind);
        if (keys > CRDT_COMMIT_KEYS_MAX) {
            refusal = UNSUPPORTED "commits of more than 9998 keys, because other homes could not "
                                  "apply them in one transaction";
        }
        if (refusal != NULL) {
            gateway__end_call(call, STATUS_INVALID_ARGUMENT, refusal);
            return;
        }
        changes_stock |= merge.has_min;
        deletes |= mutation.kind == COMMAND_DELETE;
    }
    changes_stock |= deletes && gateway__frozen_homes(self, call->key) != 0;
    if (changes_stock && !self->closing) {
        gateway__sale_start(self, call);
    } else {
        gateway__start(self, call);
    }
}
