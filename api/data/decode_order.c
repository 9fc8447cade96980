// SPDX-License-Identifier: Apache-2.0
// CommitRequest.in_order. A shard changes a key once per commit, so the write buffer of interactive
// transactions reduces the mutations to their net effect. The result depends only on the request,
// so a retry is recognized.
#include "api/data/data_internal.h"

#include <stdio.h>

enum status data__buffer_mutations(struct interactive *buffer, struct data_scratch *scratch,
                                   uint32_t count, const char *list, struct data_refusal *refusal) {
    for (uint32_t i = 0; i < count; i++) {
        struct interactive_refusal why = {0};
        enum status st = command_mutation_check(&scratch->mutations[i], &why.err);
        if (st == STATUS_OK) { st = interactive_write(buffer, &scratch->mutations[i], &why); }
        if (st == STATUS_OK) { continue; }
        char field[DATA_FIELD_SIZE];
        (void)snprintf(field, sizeof(field), "%s[%u]", list, i);
        return data__refuse(refusal, st, field, why.limit, "%s", why.err.message);
    }
    return STATUS_OK;
}

enum status data__order_mutations(struct data_scratch *scratch, struct interactive *buffer,
                                  struct command_commit *commit, struct data_span *out_positions,
                                  struct data_refusal *refusal) {
    enum status st =
        data__buffer_mutations(buffer, scratch, commit->mutation_count, "mutations", refusal);
    if (st == STATUS_OK) { st = data__permit_commit(scratch, commit, refusal); }
    if (st != STATUS_OK) { return st; }
    struct command_commit net;
    st = interactive_commit(buffer, &net);
    if (st != STATUS_OK) { return data__refuse(refusal, st, NULL, 0, "out of memory"); }
    commit->mutations = net.mutations;
    commit->mutation_count = net.mutation_count;
    struct codec_writer w;
    const size_t at = scratch->encoded.size;
    codec_writer_init(&w, &scratch->encoded);
    for (uint32_t i = 0; i < net.mutation_count; i++) {
        codec_put_u32(&w, buffer->positions[i]);
    }
    st = data__span_since(scratch, at, &w, out_positions, refusal);
    if (st != STATUS_OK) { return st; }
    refusal->status = command_commit_check(commit, &refusal->err);
    return refusal->status;
}
