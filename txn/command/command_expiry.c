// SPDX-License-Identifier: Apache-2.0
// An expiry follows its put: u8 MARK + kind | varint. No mutation begins with such a byte, so it
// needs no flag. Without it, the bytes are those of the plain put.
#include "txn/command/command_expiry.h"

#include "txn/command/command_internal.h"

#include <string.h>

enum { EXPIRY_MARK = 0x40, EXPIRY_SIZE_MAX = 1 + CODEC_VARINT_SIZE_MAX, US_PER_MS = 1000 };

enum status command_expiry_check(struct command_expiry self, struct err *err) {
    if ((unsigned)self.kind >= COMMAND_EXPIRY_KIND_COUNT) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "unknown kind of expiry %u",
                       (unsigned)self.kind);
    }
    if (self.kind == COMMAND_EXPIRES_AT) {
        if (self.at.v != 0 && !hlc_equal(self.at, HLC_MAX)) { return STATUS_OK; }
        return err_set(err, STATUS_INVALID_ARGUMENT, "expires_at %llu is not a valid timestamp",
                       (unsigned long long)self.at.v);
    }
    if (self.kind != COMMAND_EXPIRES_NEVER &&
        (self.ttl_ms == 0 || self.ttl_ms > COMMAND_TTL_MS_MAX)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "ttl_ms is %llu; expected 1 to %llu (3660 days)",
                       (unsigned long long)self.ttl_ms, (unsigned long long)COMMAND_TTL_MS_MAX);
    }
    return STATUS_OK;
}

struct hlc_ts command_expiry_time(struct command_expiry self, struct hlc_ts commit) {
    if (self.kind == COMMAND_EXPIRES_NEVER) { return HLC_ZERO; }
    return self.kind == COMMAND_EXPIRES_AT ? self.at : hlc_add_us(commit, self.ttl_ms * US_PER_MS);
}

void command__expiry_encode(struct codec_writer *w, struct command_expiry self) {
    if (self.kind == COMMAND_EXPIRES_NEVER) { return; }
    codec_put_u8(w, (uint8_t)(EXPIRY_MARK + self.kind));
    codec_put_varint(w, self.ttl_ms);
}

bool command__may_end_with_default(struct slice encoded) {
    return encoded.size < EXPIRY_SIZE_MAX ||
           memchr(encoded.data + encoded.size - EXPIRY_SIZE_MAX,
                  EXPIRY_MARK + COMMAND_EXPIRES_BY_DEFAULT, EXPIRY_SIZE_MAX) != NULL;
}

struct command_expiry command__get_expiry(struct codec_reader *r) {
    struct codec_reader ahead = *r;
    const uint8_t first = codec_get_u8(&ahead);
    if (first <= EXPIRY_MARK || first >= EXPIRY_MARK + COMMAND_EXPIRY_KIND_COUNT) {
        return (struct command_expiry){.kind = COMMAND_EXPIRES_NEVER};
    }
    *r = ahead;
    return (struct command_expiry){.kind = (enum command_expiry_kind)(first - EXPIRY_MARK),
                                   .ttl_ms = codec_get_varint(r)};
}
