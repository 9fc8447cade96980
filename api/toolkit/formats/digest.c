// SPDX-License-Identifier: Apache-2.0
// Two checksums of different families: one could meet its blind spot, both hardly. Sizes go into
// the CRC before the bytes, so that moving a byte from a key to its value changes it; the hash
// chains key and value separately, which does the same.
#include "api/toolkit/formats/digest.h"

#include "dataplane/base/checksum.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SIZE_SIZE = 8, JOINED_SIZE_MAX = 1024 };

void digest_init(struct digest *self) {
    *self = (struct digest){0};
}

static uint8_t *put_size(uint8_t *out, size_t size) {
    for (size_t i = 0; i < SIZE_SIZE; i++) {
        out[i] = (uint8_t)((uint64_t)size >> (8 * i));
    }
    return out + SIZE_SIZE;
}

static uint8_t *put_part(uint8_t *out, struct slice part) {
    out = put_size(out, part.size);
    if (part.size > 0) { memcpy(out, part.data, part.size); }
    return out + part.size;
}

static uint32_t extend(uint32_t crc, struct slice part) {
    uint8_t size[SIZE_SIZE];
    (void)put_size(size, part.size);
    return crc32c_extend(crc32c_extend(crc, slice_make(size, sizeof(size))), part);
}

// A call to the CRC costs more than copying a small row.
static uint32_t extend_by_row(uint32_t crc, struct slice key, struct slice value) {
    uint8_t joined[SIZE_SIZE + SIZE_SIZE + JOINED_SIZE_MAX];
    if (key.size + value.size > JOINED_SIZE_MAX) { return extend(extend(crc, key), value); }
    const uint8_t *end = put_part(put_part(joined, key), value);
    return crc32c_extend(crc, slice_make(joined, (size_t)(end - joined)));
}

void digest_add(struct digest *self, struct slice key, struct slice value) {
    self->rows++;
    self->bytes += key.size + value.size;
    self->crc = extend_by_row(self->crc, key, value);
    self->hash = hash64(value, hash64(key, self->hash));
}

void digest_add_metadata(struct digest *self, uint8_t type, uint64_t expires_at) {
    if (type == 0 && expires_at == 0) { return; }
    uint8_t bytes[1 + sizeof(expires_at)] = {type};
    for (size_t i = 0; i < sizeof(expires_at); i++) {
        bytes[1 + i] = (uint8_t)(expires_at >> (8 * i));
    }
    self->crc = extend(self->crc, slice_make(bytes, sizeof(bytes)));
    self->hash = hash64(slice_make(bytes, sizeof(bytes)), self->hash);
}

char *digest_format(const struct digest *self, char out[DIGEST_TEXT_SIZE]) {
    (void)snprintf(out, DIGEST_TEXT_SIZE, "%08" PRIx32 "-%016" PRIx64, self->crc, self->hash);
    return out;
}
