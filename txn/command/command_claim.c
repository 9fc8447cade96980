// SPDX-License-Identifier: Apache-2.0
//   u8 kind | 16 bytes transaction id | u64 begin | u8 holds others | u32 lease | slice key
#include "txn/command/command_claim.h"

#include "dataplane/base/assert.h"
#include "txn/command/command_internal.h"

#include <string.h>

void command_claim_encode(struct codec_writer *w, const struct command_claim *self) {
    ASSERT(!txn_id_is_zero(self->txn) && self->lease_ms <= COMMAND_CLAIM_LEASE_MS_MAX);
    ASSERT((self->kind == COMMAND_CLAIM_RELEASE) == (self->lease_ms == 0));
    codec_put_u8(w, (uint8_t)self->kind);
    codec_put_raw(w, slice_make(self->txn.v, sizeof(self->txn.v)));
    codec_put_u64(w, self->begin.v);
    codec_put_u8(w, self->holds_others ? 1 : 0);
    codec_put_u32(w, self->lease_ms);
    codec_put_slice(w, self->key);
}

enum status command_claim_decode(struct slice encoded, struct command_claim *out) {
    struct codec_reader r;
    struct command_claim claim = {0};
    codec_reader_init(&r, encoded);
    claim.kind = (enum command_claim_kind)command__get_enum(&r, COMMAND_CLAIM_TAKE,
                                                            COMMAND_CLAIM_KIND_COUNT);
    const struct slice id = codec_get_raw(&r, sizeof(claim.txn.v));
    if (id.size == sizeof(claim.txn.v)) { memcpy(claim.txn.v, id.data, id.size); }
    claim.begin.v = codec_get_u64(&r);
    claim.holds_others = command__get_bool(&r);
    claim.lease_ms = codec_get_u32(&r);
    claim.key = command__get_key(&r);
    const bool lease_ok = claim.lease_ms <= COMMAND_CLAIM_LEASE_MS_MAX &&
                          (claim.kind == COMMAND_CLAIM_RELEASE) == (claim.lease_ms == 0);
    if (codec_finish(&r) != STATUS_OK || txn_id_is_zero(claim.txn) || !lease_ok) {
        return STATUS_CORRUPT;
    }
    *out = claim;
    return STATUS_OK;
}
