// SPDX-License-Identifier: Apache-2.0
// A shard changes a key once per commit, so additions to one counter are combined into the first.
#include "api/data/data_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <stdio.h>
#include <stdlib.h>

// Equal keys keep the order of the request.
static int by_key(const void *left, const void *right) {
    const struct command_mutation *a = *(struct command_mutation *const *)left;
    const struct command_mutation *b = *(struct command_mutation *const *)right;
    const int order = slice_compare(a->key, b->key);
    return order != 0 ? order : (a > b) - (a < b);
}

// Marks `next` for removal by clearing its key.
static enum status combine_pair(struct data_scratch *scratch, struct command_mutation *first,
                                struct command_mutation *next, struct data_refusal *refusal) {
    struct command_merge sum;
    struct command_merge addition;
    const bool decoded = command_merge_of(first, &sum) && command_merge_of(next, &addition);
    ASSERT(decoded);
    const char *why = command_merge_join(&sum, &addition, first->key);
    if (why != NULL) {
        char field[DATA_FIELD_SIZE];
        (void)snprintf(field, sizeof(field), "mutations[%td]", next - scratch->mutations);
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, field, 0, "%s", why);
    }
    struct codec_writer w;
    const size_t at = scratch->joined.size;
    codec_writer_init(&w, &scratch->joined);
    command_merge_encode(&w, &sum);
    ASSERT(w.status == STATUS_OK);  // the space is reserved, so earlier sums do not move either
    first->value = slice_make(scratch->joined.data + at, scratch->joined.size - at);
    next->key = SLICE_EMPTY;
    return STATUS_OK;
}

static enum status join_all(struct data_scratch *scratch, uint32_t total,
                            struct data_refusal *refusal) {
    buf_reset(&scratch->joined);
    enum status st = buf_reserve(&scratch->joined, (size_t)total * COMMAND_ADDITION_SIZE_MAX);
    const size_t item_size = sizeof(struct command_mutation *);
    struct command_mutation **merges = st == STATUS_OK ? mem_try_alloc(total * item_size) : NULL;
    if (merges == NULL) {
        return data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < total; i++) {
        if (scratch->mutations[i].kind == COMMAND_MERGE) {
            merges[count++] = &scratch->mutations[i];
        }
    }
    qsort(merges, count, item_size, by_key);
    for (uint32_t first = 0, i = 1; st == STATUS_OK && i < count; i++) {
        if (slice_equal(merges[first]->key, merges[i]->key)) {
            st = combine_pair(scratch, merges[first], merges[i], refusal);
        } else {
            first = i;
        }
    }
    mem_free(merges);
    return st;
}

enum status data__combine_additions(struct data_scratch *scratch, struct command_commit *commit,
                                    struct data_span *out_positions, struct data_refusal *refusal) {
    enum status st = join_all(scratch, commit->mutation_count, refusal);
    if (st != STATUS_OK) { return st; }
    struct codec_writer w;
    const size_t at = scratch->encoded.size;
    uint32_t kept = 0;
    codec_writer_init(&w, &scratch->encoded);
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        if (scratch->mutations[i].key.size == 0) { continue; }
        scratch->mutations[kept++] = scratch->mutations[i];
        codec_put_u32(&w, i);
    }
    commit->mutation_count = kept;
    st = data__span_since(scratch, at, &w, out_positions, refusal);
    if (st != STATUS_OK) { return st; }
    refusal->status = command_commit_check(commit, &refusal->err);
    return refusal->status;
}
