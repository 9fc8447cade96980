// SPDX-License-Identifier: Apache-2.0
// Encoding: varint with a bit for each home | u64 timestamp of each.
#include "txn/crdt/crdt.h"

#include <string.h>

void crdt_vector_raise(struct crdt_vector *self, const struct crdt_vector *other) {
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        self->of[i] = hlc_larger(self->of[i], other->of[i]);
    }
}

void crdt_vector_drop_known(struct crdt_vector *self, const struct crdt_vector *known) {
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        if (!hlc_before(known->of[i], self->of[i])) { self->of[i] = HLC_ZERO; }
    }
}

uint32_t crdt_vector_homes(const struct crdt_vector *self) {
    uint32_t homes = 0;
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        homes |= (uint32_t)(self->of[i].v != 0) << i;
    }
    return homes;
}

bool crdt_vector_equal(const struct crdt_vector *a, const struct crdt_vector *b) {
    return memcmp(a, b, sizeof(*a)) == 0;
}

void crdt_vector_encode(struct codec_writer *w, const struct crdt_vector *self) {
    codec_put_varint(w, crdt_vector_homes(self));
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        if (self->of[i].v != 0) { codec_put_u64(w, self->of[i].v); }
    }
}

void crdt_vector_decode(struct codec_reader *r, struct crdt_vector *out) {
    const uint64_t homes = codec_get_varint(r);
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        out->of[i].v = (homes >> i & 1) != 0 ? codec_get_u64(r) : 0;
    }
    if (crdt_vector_homes(out) != homes) { codec_fail(r); }
}
