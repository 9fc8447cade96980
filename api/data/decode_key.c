// SPDX-License-Identifier: Apache-2.0
// The parts that all requests have: a keyspace, keys behind its prefix, transaction ids. Texts name
// the bound; keys themselves are never repeated in them.
#include "api/data/data_internal.h"
#include "api/data/scan.h"
#include "dataplane/base/assert.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum status data__refuse(struct data_refusal *out, enum status st, const char *field,
                         uint64_t limit, const char *format, ...) {
    ASSERT(st != STATUS_OK);
    va_list args;
    va_start(args, format);
    out->status = st;
    out->limit = limit;
    out->reason = NULL;
    out->err.status = st;
    (void)snprintf(out->field, sizeof(out->field), "%s", field == NULL ? "" : field);
    (void)vsnprintf(out->err.message, sizeof(out->err.message), format, args);
    va_end(args);
    return st;
}

struct rpc_error data__refusal_error(const struct data_refusal *self) {
    return (struct rpc_error){
        .status = self->status,
        .field = self->field[0] == 0 ? NULL : self->field,
        .limit = self->limit,
        .reason = self->reason,
        .message = slice_from_string(self->err.message),
        .homes = slice_make(self->homes.bytes, self->homes.size),
    };
}

enum status data__garbage(struct data_refusal *refusal) {
    return data__refuse(refusal, STATUS_INVALID_ARGUMENT, NULL, 0,
                        "the request is not a valid protobuf message of the expected type");
}

static enum status data_get_consistency(struct proto_reader *r, const struct proto_field *field,
                                        struct data_common *common, struct data_refusal *refusal) {
    uint64_t value = proto_get_uint(r, field);
    if (value >= COMMAND_CONSISTENCY_COUNT) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "consistency",
                            COMMAND_CONSISTENCY_COUNT - 1, "unknown consistency level");
    }
    common->snapshot.consistency = (enum command_consistency)value;
    return STATUS_OK;
}

enum status data__get_common(struct proto_reader *r, const struct proto_field *field,
                             struct proto_snapshot_fields numbers, struct data_common *common,
                             struct data_refusal *refusal) {
    struct command_snapshot *snapshot = &common->snapshot;
    const uint32_t number = field->number;
    if (number == numbers.consistency) { return data_get_consistency(r, field, common, refusal); }
    if (number >= DATA_PARTIAL) { common->has_partial_fields = true; }
    if (number == 1) { common->keyspace = proto_get_bytes(r, field); }
    if (number == 2) { common->keyspace_id = proto_get_uint32(r, field); }
    if (number == PROTO_IGNORE_FENCE) { snapshot->ignores_fence = proto_get_bool(r, field); }
    if (number == PROTO_RAW) { common->is_raw = proto_get_bool(r, field); }
    if (number == numbers.hlc) { common->hlc.v = proto_get_fixed64(r, field); }
    if (number == numbers.at_least) { snapshot->at_least.v = proto_get_fixed64(r, field); }
    if (number == numbers.at) { snapshot->at.v = proto_get_fixed64(r, field); }
    if (number == numbers.max_staleness_us) { snapshot->staleness_us = proto_get_uint(r, field); }
    return STATUS_OK;
}

// Who names a time wants the state at that time. A strong read would take it for the snapshot of a
// gateway, who raises it when something newer may have been acknowledged.
static void data_pin_snapshot(struct command_snapshot *snapshot) {
    if (snapshot->at.v == 0) { return; }
    if (snapshot->consistency == COMMAND_STRONG_READ_INDEX) {
        // Confirmed by a round, as asked for.
        snapshot->contact = COMMAND_CONTACT_EXACT;
        return;
    }
    *snapshot = (struct command_snapshot){.consistency = COMMAND_AT,
                                          .at_least = snapshot->at_least,
                                          .at = snapshot->at,
                                          .ignores_fence = snapshot->ignores_fence};
}

enum status data__check_snapshot(struct command_snapshot *snapshot, struct data_refusal *refusal) {
    const enum status st = command_snapshot_check(snapshot, &refusal->err);
    if (st == STATUS_OK) {
        data_pin_snapshot(snapshot);
        return st;
    }
    const bool at = snapshot->consistency == COMMAND_AT ||
                    (snapshot->at.v != 0 && hlc_before(snapshot->at, snapshot->at_least));
    char message[ERR_MESSAGE_SIZE];
    (void)snprintf(message, sizeof(message), "%s", refusal->err.message);
    return data__refuse(refusal, st, at ? "at" : "max_staleness_us",
                        at ? 0 : COMMAND_STALENESS_US_MAX, "%s", message);
}

static const struct home_list *data_homes(const struct directory *directory, struct slice name,
                                          uint32_t id) {
    return name.size > 0 ? directory_homes_named(directory, home_wire_bare_name(name))
                         : directory_homes_of(directory, id);
}

static enum status data_refuse_keyspace(const struct data_scratch *scratch, const char *field,
                                        const struct err *err, struct data_refusal *refusal) {
    if (err->status == STATUS_NOT_FOUND && directory_is_stale(scratch->directory)) {
        return data__refuse(
            refusal, STATUS_UNAVAILABLE, NULL, 0,
            "this node does not know the keyspace, but its catalog may be out of date");
    }
    return data__refuse(refusal, err->status, field, 0, "%s", err->message);
}

enum status data__keyspace(struct data_scratch *scratch, struct slice name, uint32_t id,
                           uint32_t *out_id, struct data_refusal *refusal) {
    if ((name.size == 0) == (id == 0)) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "keyspace", 0,
                            "exactly one of keyspace and keyspace_id must be set");
    }
    if (scratch->directory == NULL) {
        return data__refuse(refusal, STATUS_UNAVAILABLE, NULL, 0,
                            "this node has not loaded the catalog yet");
    }
    const char *field = name.size > 0 ? "keyspace" : "keyspace_id";
    const uint32_t found = name.size > 0 ? directory_find(scratch->directory, name) : id;
    struct err err;
    const bool exists = name.size > 0 ? found != 0 : directory_has(scratch->directory, id);
    const struct home_list *homes = exists ? NULL : data_homes(scratch->directory, name, id);
    if (access_need_keyspace(&scratch->access, homes != NULL ? homes->homes.keyspaces[0] : found,
                             &err) != STATUS_OK) {
        return data_refuse_keyspace(scratch, field, &err, refusal);
    }
    if (homes != NULL && slice_equal(name, slice_from_string(homes->name))) {
        (void)home_wire_refuse(homes, &refusal->homes, &err);
        return data__refuse(refusal, err.status, field, 0, "%s", err.message);
    }
    if (!exists) {
        (void)(homes != NULL ? home_wire_not_found(homes, &err)
                             : err_not_found(&err, "keyspace", name));
        return data_refuse_keyspace(scratch, field, &err, refusal);
    }
    if (shard_is_home(found) && home_wire_check_open(directory_homes_of(scratch->directory, found),
                                                     found, &err) != STATUS_OK) {
        return data__refuse(refusal, err.status, NULL, 0, "%s", err.message);
    }
    *out_id = found;
    return STATUS_OK;
}

// A key takes two bytes of the request or more, so prefixes add at most twice its size; two bounds
// of a scan may be empty and cost nothing there.
enum status data__room_for_keys(struct data_scratch *scratch, size_t request_size) {
    buf_reset(&scratch->full_keys);
    return buf_reserve(&scratch->full_keys, 3 * request_size + 4 * SHARD_KEYSPACE_PREFIX_SIZE);
}

struct slice data__full_key(struct data_scratch *scratch, uint32_t keyspace, struct slice key) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, prefix);
    struct buf *keys = &scratch->full_keys;
    const uint8_t *before = keys->data;
    const size_t at = keys->size;
    enum status st = buf_append(keys, slice_make(prefix, sizeof(prefix)));
    ASSERT(st == STATUS_OK);
    st = buf_append(keys, key);
    ASSERT(st == STATUS_OK && keys->data == before);
    return slice_make(keys->data + at, sizeof(prefix) + key.size);
}

enum status data__check_key(struct slice key, const char *field, struct data_refusal *refusal) {
    if (key.size == 0) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, field, SHARD_USER_KEY_SIZE_MAX,
                            "the key is empty; it must be 1 to %d bytes", SHARD_USER_KEY_SIZE_MAX);
    }
    if (key.size > SHARD_USER_KEY_SIZE_MAX) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, field, SHARD_USER_KEY_SIZE_MAX,
                            "the key has %zu bytes; at most %d are allowed", key.size,
                            SHARD_USER_KEY_SIZE_MAX);
    }
    return STATUS_OK;
}

enum status data__check_txn(struct slice id, struct txn_id *out, struct data_refusal *refusal) {
    if (id.size != sizeof(out->v)) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "txn_id", sizeof(out->v),
                            "the transaction id has %zu bytes; expected %zu", id.size,
                            sizeof(out->v));
    }
    memcpy(out->v, id.data, sizeof(out->v));
    if (txn_id_is_zero(*out)) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "txn_id", 0,
                            "the transaction id must not be all zeros");
    }
    return STATUS_OK;
}
