// SPDX-License-Identifier: Apache-2.0
// Compares the full keys of a decoded request with the caller's grants. A condition and a read span
// tell something about their keys, so they need a reader; every mutation needs a writer. A
// writer is also a reader, so it may see the value that an increment returns.
#include "api/data/data_internal.h"

#include <stdio.h>

static enum status need(struct data_scratch *scratch, struct access_span span, enum access_use use,
                        struct data_refusal *refusal) {
    refusal->status = access_need(&scratch->access, &span, use, &refusal->err);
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
    for (uint32_t i = 0; i < count; i++) {
        if (need(scratch, access_span_of_key(scratch->keys[i]), use, refusal) != STATUS_OK) {
            return name_field(refusal, "keys", i);
        }
    }
    return STATUS_OK;
}

enum status data__permit_scan(struct data_scratch *scratch, const struct command_scan *scan,
                              struct data_refusal *refusal) {
    if (access_view_is_free(&scratch->access)) { return STATUS_OK; }
    return need(scratch, access_span_of_range(scan->start, scan->end), ACCESS_READ, refusal);
}

enum status data__permit_commit(struct data_scratch *scratch, const struct command_commit *commit,
                                struct data_refusal *refusal) {
    if (access_view_is_free(&scratch->access)) { return STATUS_OK; }
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        const struct command_mutation *it = &commit->mutations[i];
        const struct access_span span = it->kind == COMMAND_DELETE_RANGE
                                            ? access_span_of_range(it->key, it->value)
                                            : access_span_of_key(it->key);
        if (need(scratch, span, ACCESS_WRITE, refusal) != STATUS_OK) {
            return name_field(refusal, "mutations", i);
        }
    }
    for (uint32_t i = 0; i < commit->condition_count; i++) {
        const struct access_span span = access_span_of_key(commit->conditions[i].key);
        if (need(scratch, span, ACCESS_READ, refusal) != STATUS_OK) {
            return name_field(refusal, "conditions", i);
        }
    }
    for (uint32_t i = 0; i < commit->read_count; i++) {
        const struct command_span *it = &commit->reads[i];
        const struct access_span span = it->end.size > 0 ? access_span_of_range(it->start, it->end)
                                                         : access_span_of_key(it->start);
        if (need(scratch, span, ACCESS_READ, refusal) != STATUS_OK) {
            return name_field(refusal, "reads", i);
        }
    }
    return STATUS_OK;
}
