// SPDX-License-Identifier: Apache-2.0
// Scans, from the wire into the command that reads one page.
#include "api/data/data_internal.h"
#include "api/data/scan.h"
#include "dataplane/shard/shard_home.h"
#include "dataplane/shard/shard_keyspace.h"

struct data_scan_fields {
    struct data_common common;
    struct slice start;
    struct slice end;
    struct slice cursor;
    uint64_t limit;
    uint32_t page_rows;
    bool reverse;
    bool keys_only;
    bool one_snapshot;
    bool snapshot_per_page;
    bool ends_at_limit;
    bool home_state;
};

static void data_scan_field(struct proto_reader *r, const struct proto_field *field,
                            struct data_scan_fields *out) {
    switch (field->number) {
    case 3:
        out->start = proto_get_bytes(r, field);
        break;
    case 4:
        out->end = proto_get_bytes(r, field);
        break;
    case 5:
        out->limit = proto_get_uint(r, field);
        break;
    case 6:
        out->page_rows = proto_get_uint32(r, field);
        break;
    case 7:
        out->reverse = proto_get_bool(r, field);
        break;
    case 8:
        out->keys_only = proto_get_bool(r, field);
        break;
    case 14:
        out->one_snapshot = proto_get_bool(r, field);
        break;
    case 19:
        out->home_state = proto_get_bool(r, field);
        break;
    case 22:
        out->ends_at_limit = proto_get_bool(r, field);
        break;
    case 23:
        out->snapshot_per_page = proto_get_bool(r, field);
        break;
    case 20:
        out->cursor = proto_get_bytes(r, field);
        break;
    default:
        break;
    }
}

static enum status data_scan_fields(struct slice request, struct data_scan_fields *out,
                                    struct data_refusal *refusal) {
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, request);
    enum status st = STATUS_OK;
    while (st == STATUS_OK && proto_next(&r, &field)) {
        st = data__get_common(&r, &field, PROTO_SNAPSHOT_OF_RANGE, &out->common, refusal);
        data_scan_field(&r, &field, out);
    }
    if (st != STATUS_OK) { return st; }
    if (r.status != STATUS_OK) { return data__garbage(refusal); }
    if (out->start.size > SHARD_USER_KEY_SIZE_MAX) {
        return data__check_key(out->start, "start", refusal);
    }
    if (out->end.size > SHARD_USER_KEY_SIZE_MAX) {
        return data__check_key(out->end, "end", refusal);
    }
    if (out->page_rows > COMMAND_SCAN_ROWS_MAX) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "page_rows", COMMAND_SCAN_ROWS_MAX,
                            "page_rows is %u; it must be at most %d", out->page_rows,
                            COMMAND_SCAN_ROWS_MAX);
    }
    return STATUS_OK;
}

static enum status data_scan_guard(struct data_scratch *scratch, uint32_t keyspace,
                                   struct data_scan_fields *fields, struct data_refusal *refusal) {
    if (!shard_has_records(keyspace)) { return STATUS_OK; }
    if (!fields->common.is_raw) { return data__guard_range(fields->start, &fields->end, refusal); }
    return data_reaches_reserved(fields->end) ? data__permit_raw(scratch, keyspace, false, refusal)
                                              : STATUS_OK;
}

enum status data__decode_scan(struct data_scratch *scratch, struct slice request,
                              struct data_scan_request *out, struct data_refusal *refusal) {
    struct data_scan_fields fields = {.common = {.snapshot = {.consistency = COMMAND_STRONG}}};
    uint32_t keyspace = 0;
    enum status st = data_scan_fields(request, &fields, refusal);
    if (st != STATUS_OK) { return st; }
    st = data__keyspace(scratch, fields.common.keyspace, fields.common.keyspace_id, &keyspace,
                        refusal);
    if (st != STATUS_OK) { return st; }
    const bool is_strict = fields.common.snapshot.consistency == COMMAND_STRICT;
    fields.one_snapshot |= is_strict;
    if (is_strict && !shard_is_strict(keyspace)) {
        return data__refuse(
            refusal, STATUS_INVALID_ARGUMENT, "consistency", 0,
            "scans support strict consistency only in a strict keyspace; use a strong scan at "
            "one snapshot");
    }
    st = data__check_snapshot(&fields.common.snapshot, refusal);
    if (st == STATUS_OK) { st = data_scan_guard(scratch, keyspace, &fields, refusal); }
    if (st != STATUS_OK) { return st; }
    *out = (struct data_scan_request){
        .scan = {.snapshot = fields.common.snapshot,
                 .start = data__full_key(scratch, keyspace, fields.start),
                 .row_limit = fields.page_rows == 0 ? DATA_PAGE_ROWS : fields.page_rows,
                 .reverse = fields.reverse,
                 .keys_only = fields.keys_only,
                 .tombstones = fields.home_state && !fields.keys_only && shard_is_home(keyspace)},
        .limit = fields.limit == 0 ? UINT64_MAX : fields.limit,
        .pins = !fields.snapshot_per_page && fields.common.snapshot.at.v == 0,
        .hlc = fields.common.hlc,
        .cursor = fields.cursor,
        .one_snapshot = !fields.snapshot_per_page,
        .ends_at_limit = fields.ends_at_limit || !fields.one_snapshot,
        .shows_records = fields.common.is_raw && !fields.keys_only && shard_has_records(keyspace),
    };
    if (fields.common.has_partial_fields) {
        st = data__decode_partial(request, &out->partial_ms, &out->partial_token, refusal);
        if (st != STATUS_OK) { return st; }
    }
    if (fields.snapshot_per_page && (fields.one_snapshot || fields.common.snapshot.at.v != 0 ||
                                     out->partial_ms != 0 || fields.cursor.size > 0)) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "snapshot_per_page", 0,
                            "a scan with a snapshot per page cannot also be partial, strict, "
                            "resumed from a cursor, or at one snapshot or timestamp");
    }
    if (fields.end.size > 0) { out->scan.end = data__full_key(scratch, keyspace, fields.end); }
    st = command_scan_check(&out->scan, &refusal->err);
    if (st == STATUS_OK) { return data__permit_scan(scratch, &out->scan, refusal); }
    refusal->status = st;
    return st;
}
