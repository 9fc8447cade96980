// SPDX-License-Identifier: Apache-2.0
// Ranges are cut before the reserved keys instead of being filtered, so that limits, counts and
// conflicts ignore them too.
#include "api/data/records.h"

#include "api/data/data_internal.h"
#include "txn/command/command_meta.h"

#include <assert.h>
#include <stdio.h>

static_assert((int)DATA_TYPE_RECORD >= (int)COMMAND_MERGE_TYPE_COUNT, "no shard sends this type");

void data_put_record(struct proto_writer *w, uint32_t field, const struct command_row *row) {
    const size_t mark = proto_open(w, field, row->meta.size + row->value.size);
    if (w->status == STATUS_OK) { w->status = buf_append(w->buf, row->meta); }
    if (w->status == STATUS_OK) { w->status = buf_append(w->buf, row->value); }
    proto_close(w, mark);
}

bool data__split_record(struct slice record, struct command_mutation *put) {
    struct codec_reader r;
    codec_reader_init(&r, record);
    put->meta = command_meta_decode(&r);
    put->value = codec_get_raw(&r, codec_remaining(&r));
    return r.status == STATUS_OK;
}

enum status data__permit_raw(struct data_scratch *scratch, uint32_t keyspace, bool writes,
                             struct data_refusal *refusal) {
    if (access_view_is_free(&scratch->access)) { return STATUS_OK; }
    refusal->status = access_need(&scratch->access, &(struct access_span){.keyspace = keyspace},
                                  writes ? ACCESS_WRITE : ACCESS_READ, &refusal->err);
    return refusal->status;
}

static enum status refuse(const char *list, uint32_t position, struct data_refusal *refusal) {
    char field[DATA_FIELD_SIZE];
    (void)snprintf(field, sizeof(field), "%s[%u]", list, position);
    return data__refuse(refusal, STATUS_INVALID_ARGUMENT, field, 0, DATA_RESERVED_TEXT);
}

enum status data__guard_keys(struct data_scratch *scratch, uint32_t count, bool is_raw,
                             struct data_refusal *refusal) {
    for (uint32_t i = 0; i < count; i++) {
        if (!command_key_is_reserved(scratch->keys[i])) { continue; }
        return is_raw
                   ? data__permit_raw(scratch, shard_keyspace_of(scratch->keys[i]), false, refusal)
                   : refuse("keys", i, refusal);
    }
    return STATUS_OK;
}

enum status data__guard_range(struct slice start, struct slice *end, struct data_refusal *refusal) {
    if (data_is_reserved(start)) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "start", 0, DATA_RESERVED_TEXT);
    }
    if (data_reaches_reserved(*end)) { *end = COMMAND_RESERVED_PREFIX; }
    return STATUS_OK;
}

static void lower_end(struct slice *end) {
    if (command_key_is_reserved(*end)) { end->size = COMMAND_RESERVED_SIZE; }
}

enum status data__guard_commit(struct data_scratch *scratch, const struct command_commit *commit,
                               struct data_refusal *refusal) {
    for (uint32_t i = 0; i < commit->read_count; i++) {
        if (command_key_is_reserved(scratch->reads[i].start)) {
            return refuse("reads", i, refusal);
        }
        lower_end(&scratch->reads[i].end);
    }
    for (uint32_t i = 0; i < commit->condition_count; i++) {
        if (command_key_is_reserved(scratch->conditions[i].key)) {
            return refuse("conditions", i, refusal);
        }
    }
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        struct command_mutation *mutation = &scratch->mutations[i];
        if (command_key_is_reserved(mutation->key)) { return refuse("mutations", i, refusal); }
        if (mutation->kind == COMMAND_DELETE_RANGE) { lower_end(&mutation->value); }
    }
    return STATUS_OK;
}
