// SPDX-License-Identifier: Apache-2.0
// Compares the full keys of a decoded request with the caller's grants. A condition and a read span
// tell something about their keys, so they need a reader; every mutation needs a writer. A
// writer is also a reader, so it may see the value that an increment returns. A topic's consumer
// may also acknowledge its messages in a commit.
#include "api/data/data_internal.h"
#include "txn/collection/collection_key.h"
#include "txn/command/command_reach.h"

#include <stdio.h>
#include <string.h>

static enum status need(struct data_scratch *scratch, struct access_span span, enum access_use use,
                        struct data_refusal *refusal) {
    refusal->status = access_need(&scratch->access, &span, use, &refusal->err);
    return refusal->status;
}

static enum status need_item(struct access_list *list, struct access_span span, enum access_use use,
                             struct data_refusal *refusal) {
    refusal->status = access_list_need(list, &span, use, &refusal->err);
    return refusal->status;
}

static enum status name_field(struct data_refusal *refusal, const char *list, uint32_t position) {
    (void)snprintf(refusal->field, sizeof(refusal->field), "%s[%u]", list, position);
    return refusal->status;
}

enum status data__permit_key(struct data_scratch *scratch, struct slice key, enum access_use use,
                             struct data_refusal *refusal) {
    if (access_view_is_free(&scratch->access)) { return STATUS_OK; }
    return need(scratch, access_span_of_key(key), use, refusal);
}

enum status data__permit_keys(struct data_scratch *scratch, uint32_t count, enum access_use use,
                              struct data_refusal *refusal) {
    if (access_view_is_free(&scratch->access)) { return STATUS_OK; }
    struct access_list list;
    access_list_init(&list, &scratch->access);
    for (uint32_t i = 0; i < count; i++) {
        if (need_item(&list, access_span_of_key(scratch->keys[i]), use, refusal) != STATUS_OK) {
            return name_field(refusal, "keys", i);
        }
    }
    return refusal->status = access_list_end(&list, &refusal->err);
}

enum status data__permit_scan(struct data_scratch *scratch, const struct command_scan *scan,
                              struct data_refusal *refusal) {
    if (access_view_is_free(&scratch->access)) { return STATUS_OK; }
    return need(scratch, access_span_of_range(scan->start, scan->end), ACCESS_READ, refusal);
}

static enum status need_mutation(const struct data_scratch *scratch, struct access_list *list,
                                 const struct command_mutation *mutation,
                                 struct data_refusal *refusal) {
    const struct access_span span = mutation->kind == COMMAND_DELETE_RANGE
                                        ? access_span_of_range(mutation->key, mutation->value)
                                        : access_span_of_key(mutation->key);
    if (mutation->kind == COMMAND_CONSUME && !access_view_covers(list->view, &span, ACCESS_WRITE)) {
        const struct access_span topic = access_span_of_topic(
            span.keyspace,
            directory_topic_name(scratch->directory, span.keyspace, command_topic_of(mutation)));
        if (access_view_covers(list->view, &topic, ACCESS_CONSUME)) {
            return need_item(list, topic, ACCESS_CONSUME, refusal);
        }
    }
    return need_item(list, span, ACCESS_WRITE, refusal);
}

enum status data__permit_commit(struct data_scratch *scratch, const struct command_commit *commit,
                                struct data_refusal *refusal) {
    if (access_view_is_free(&scratch->access)) { return STATUS_OK; }
    struct access_list list;
    access_list_init(&list, &scratch->access);
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        if (need_mutation(scratch, &list, &commit->mutations[i], refusal) != STATUS_OK) {
            return name_field(refusal, "mutations", i);
        }
    }
    for (uint32_t i = 0; i < commit->condition_count; i++) {
        const struct access_span span = access_span_of_key(commit->conditions[i].key);
        if (need_item(&list, span, ACCESS_READ, refusal) != STATUS_OK) {
            return name_field(refusal, "conditions", i);
        }
    }
    for (uint32_t i = 0; i < commit->read_count; i++) {
        const struct command_span *it = &commit->reads[i];
        const struct access_span span = it->end.size > 0 ? access_span_of_range(it->start, it->end)
                                                         : access_span_of_key(it->start);
        if (need_item(&list, span, ACCESS_READ, refusal) != STATUS_OK) {
            return name_field(refusal, "reads", i);
        }
    }
    return refusal->status = access_list_end(&list, &refusal->err);
}

static bool may_read_collection(struct rpc_call *call, struct slice key) {
    const struct slice root = collection_key_classify(key).root;
    if (call == NULL || root.size == 0 || root.size >= SHARD_KEY_SIZE_MAX) { return false; }
    uint8_t end[SHARD_KEY_SIZE_MAX];
    memcpy(end, root.data, root.size);
    end[root.size] = UINT8_MAX;
    const struct access_span span = access_span_of_range(root, slice_make(end, root.size + 1));
    struct access_view view;
    access_view_open(&view, call);
    const bool is_covered = access_view_covers(&view, &span, ACCESS_READ);
    access_view_close(&view);
    return is_covered;
}

// A raw write needs a grant only for its own key, but a duplicate names another document.
void data__explain_refusal(const struct data_answer *answer, struct rpc_error *error) {
    const struct router_result *result = answer->result;
    error->reason = result->reason != NULL && result->reason[0] != 0 ? result->reason : NULL;
    error->field = result->field;
    error->limit = result->limit;
    if (result->key.size > SHARD_KEYSPACE_PREFIX_SIZE) { error->key = shard_user_key(result->key); }
    const bool names_other =
        error->reason != NULL && (strcmp(error->reason, PROTO_REASON_DUPLICATE) == 0 ||
                                  strcmp(error->reason, PROTO_REASON_UNREADABLE_DOCUMENT) == 0);
    if (names_other && answer->kind == COMMAND_COMMIT &&
        !may_read_collection(answer->call, result->key)) {
        error->message = SLICE_LITERAL("another document has this value in a unique index");
    }
}

// The restore may have ended, and renamed the keyspace, without this node having heard of it.
enum status data__permit_staging(const struct data_scratch *scratch,
                                 const struct command_commit *commit,
                                 struct data_refusal *refusal) {
    if (!directory_is_stale(scratch->directory)) { return STATUS_OK; }
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        if (collection_key_is_candidate(commit->mutations[i].key)) {
            return data__refuse(refusal, STATUS_UNAVAILABLE, NULL, 0,
                                "a restore may still be filling this keyspace, but this node's "
                                "catalog may be out of date");
        }
    }
    return STATUS_OK;
}
