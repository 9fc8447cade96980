// SPDX-License-Identifier: Apache-2.0
// When a put expires: as PutExpiring says, or by the default of its keyspace.
#include "api/data/data_internal.h"
#include "api/proto/lightcone.fields.h"

#include <inttypes.h>
#include <stdio.h>

// 1 January 2001. Read as a timestamp, a time of this century in seconds, milliseconds,
// microseconds or (until 2096) nanoseconds lies before it, and would delete the key.
#define DATA_END_US_MIN UINT64_C(978307200000000)

enum status data__check_end(struct command_expiry end, struct data_refusal *refusal) {
    const enum status bad = STATUS_INVALID_ARGUMENT;
    if (end.kind == COMMAND_EXPIRES_NEVER) {
        return data__refuse(refusal, bad, NULL, 0, "the put requires ttl_ms or expires_at");
    }
    if (end.kind == COMMAND_EXPIRES_AFTER) {
        if (end.ttl_ms != 0 && end.ttl_ms <= COMMAND_TTL_MS_MAX) { return STATUS_OK; }
        return data__refuse(refusal, bad, NULL, COMMAND_TTL_MS_MAX,
                            "the ttl must be between 1 ms and 10 years, got %" PRIu64
                            " ms; for a key that never expires, send expires_at = 0",
                            end.ttl_ms);
    }
    if (hlc_equal(end.at, HLC_MAX)) {
        return data__refuse(refusal, bad, NULL, HLC_MAX.v - 1,
                            "the expiry time is not a valid timestamp; for a key that never "
                            "expires, send expires_at = 0");
    }
    if (end.at.v == 0 || hlc_wall_us(end.at) >= DATA_END_US_MIN) { return STATUS_OK; }
    return data__refuse(refusal, bad, NULL, hlc_from_wall(DATA_END_US_MIN).v,
                        "expiry time %" PRIu64
                        " is before 2001; a timestamp is microseconds since 1970, times 4096",
                        end.at.v);
}

// PutExpiring{oneof end}: the last member that is set counts.
// AssignExpiring uses the same field numbers as PutExpiring.
enum status data__decode_end(struct slice message, const char *name, uint32_t position,
                             struct command_expiry *out, struct data_refusal *refusal) {
    static const char *const names[] = {[COMMAND_EXPIRES_NEVER] = "",
                                        [COMMAND_EXPIRES_AFTER] = ".ttl_ms",
                                        [COMMAND_EXPIRES_AT] = ".expires_at"};
    struct command_expiry end = {.kind = COMMAND_EXPIRES_NEVER};
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_PUT_EXPIRING_TTL_MS) {
            end.kind = COMMAND_EXPIRES_AFTER;
            end.ttl_ms = proto_get_uint(&r, &field);
        } else if (field.number == PB_PUT_EXPIRING_EXPIRES_AT) {
            end.kind = COMMAND_EXPIRES_AT;
            end.at.v = proto_get_fixed64(&r, &field);
        }
    }
    if (r.status != STATUS_OK) { return data__garbage(refusal); }
    const enum status st = data__check_end(end, refusal);
    if (st != STATUS_OK) {
        (void)snprintf(refusal->field, sizeof(refusal->field), "mutations[%u].%s%s", position, name,
                       names[end.kind]);
        return st;
    }
    *out = end;
    return STATUS_OK;
}

static bool is_permanent_merge(const struct command_mutation *mutation) {
    struct command_merge merge;
    return command_merge_of(mutation, &merge) && merge.expiry.kind == COMMAND_EXPIRES_NEVER;
}

void data__settle_ends(struct data_scratch *scratch, uint32_t keyspace, uint32_t count) {
    const uint64_t ttl_ms = directory_ttl_ms(scratch->directory, keyspace);
    scratch->skips_default_ttl = false;
    for (uint32_t i = 0; i < count; i++) {
        struct command_expiry *end = &scratch->mutations[i].expiry;
        if (end->kind == COMMAND_EXPIRES_AT && end->at.v == 0) {
            end->kind = COMMAND_EXPIRES_NEVER;
        } else if (scratch->mutations[i].kind != COMMAND_PUT) {
            scratch->skips_default_ttl |= ttl_ms != 0 && is_permanent_merge(&scratch->mutations[i]);
        } else if (end->kind == COMMAND_EXPIRES_NEVER && ttl_ms != 0) {
            *end = (struct command_expiry){.kind = COMMAND_EXPIRES_BY_DEFAULT, .ttl_ms = ttl_ms};
        }
    }
}
