// SPDX-License-Identifier: Apache-2.0
// Every sector ends with a stamp, so it can be verified alone:
//
//   payload, 496 bytes | salt u32 | first u32 | count u32 | CRC32C of all that, xor position u32
//
// Values never occupy the place of a stamp, so they cannot imitate one. Only the payloads of groups
// are encrypted, and the checksum covers the ciphertext, so a sector is verified without the key.
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "storage/cipher/cipher.h"
#include "storage/seglog/seglog_internal.h"

#include <string.h>

enum { CHECKSUM_OFFSET = SEGLOG_SECTOR_SIZE - 4, READ_ATTEMPTS = 3 };

static uint32_t checksum(const uint8_t *sector) {
    const size_t size = MUTANT(STAMP_UNCHECKED) ? SEGLOG_PAYLOAD_SIZE : (size_t)CHECKSUM_OFFSET;
    return crc32c_extend(0, slice_make(sector, size));
}

bool seglog__stamp_decode(const uint8_t *sector, uint32_t position, struct seglog_stamp *out) {
    const uint8_t *at = sector + SEGLOG_PAYLOAD_SIZE;
    *out =
        (struct seglog_stamp){codec_load_u32(at), codec_load_u32(at + 4), codec_load_u32(at + 8)};
    return codec_load_u32(sector + CHECKSUM_OFFSET) == (checksum(sector) ^ position);
}

void seglog__stamp_encode(uint8_t *sector, uint32_t position, struct seglog_stamp stamp) {
    uint8_t *at = sector + SEGLOG_PAYLOAD_SIZE;
    codec_store_u32(at, stamp.salt);
    codec_store_u32(at + 4, stamp.first);
    codec_store_u32(at + 8, stamp.count);
    codec_store_u32(sector + CHECKSUM_OFFSET, checksum(sector) ^ position);
}

void seglog__fill(uint8_t *sectors, uint32_t position, uint32_t count) {
    if (count == 0) { return; }
    memset(sectors, 0, seglog__bytes(count));
    const uint32_t crc = checksum(sectors);
    for (uint32_t i = 0; i < count; i++) {
        codec_store_u32(sectors + seglog__bytes(i) + CHECKSUM_OFFSET, crc ^ (position + i));
    }
}

static struct cipher_sectors sectors_of(const struct seglog_segment *segment, uint32_t position,
                                        uint32_t count, uint8_t *data) {
    return (struct cipher_sectors){.data = data,
                                   .count = count,
                                   .sector_size = SEGLOG_SECTOR_SIZE,
                                   .payload_size = SEGLOG_PAYLOAD_SIZE,
                                   .file = (uint64_t)segment->id << 32 | segment->salt,
                                   .position = position};
}

void seglog__encrypt(const struct seglog *self, const struct seglog_segment *segment,
                     uint32_t position, uint32_t count, uint8_t *sectors) {
    if (self->options.cipher == NULL) { return; }
    const struct cipher_sectors run = sectors_of(segment, position, count, sectors);
    cipher_encrypt_sectors(self->options.cipher, &run);
}

void seglog__decrypt(const struct seglog *self, const struct seglog_segment *segment,
                     uint32_t position, uint32_t count, uint8_t *sectors) {
    if (self->options.cipher == NULL) { return; }
    const struct cipher_sectors run = sectors_of(segment, position, count, sectors);
    cipher_decrypt_sectors(self->options.cipher, &run);
}

enum status seglog__read_file(struct seglog_dir *dir, int file, uint64_t offset, size_t size,
                              uint8_t *out) {
    enum status st = STATUS_IO;
    for (uint32_t i = 0; st == STATUS_IO && i < READ_ATTEMPTS; i++) {
        st = dir->read(dir, file, offset, size, out);
    }
    return st;
}

enum status seglog__read(struct seglog *self, const struct seglog_segment *segment, uint32_t offset,
                         uint32_t size, struct buf *out) {
    const uint32_t first = offset / SEGLOG_PAYLOAD_SIZE;
    size_t skip = offset % SEGLOG_PAYLOAD_SIZE;
    const uint32_t count = size == 0 ? 0 : (uint32_t)((skip + size - 1) / SEGLOG_PAYLOAD_SIZE + 1);
    uint8_t *data = seglog__scratch(out, seglog__bytes(count));
    const enum status st = seglog__read_file(self->dir, segment->file, seglog__bytes(first),
                                             seglog__bytes(count), data);
    if (st != STATUS_OK) { return st; }
    for (uint32_t i = 0; i < count; i++) {
        struct seglog_stamp stamp;
        const bool valid = seglog__stamp_decode(data + seglog__bytes(i), first + i, &stamp) &&
                           stamp.salt == segment->salt && stamp.count > 0;
        if (!valid && !MUTANT(SECTOR_UNVERIFIED)) { return STATUS_CORRUPT; }
    }
    seglog__decrypt(self, segment, first, count, data);
    size_t done = 0;
    for (uint32_t i = 0; i < count; i++) {
        const size_t n = min_u64(SEGLOG_PAYLOAD_SIZE - skip, size - done);
        memmove(data + done, data + seglog__bytes(i) + skip, n);
        done += n;
        skip = 0;
    }
    buf_filled(out, size);
    return STATUS_OK;
}

enum status seglog__read_value(struct seglog *self, const struct seglog_slot *slot,
                               struct buf *out) {
    const struct seglog_segment *segment = &self->segments[slot->segment - self->first_sequence];
    const enum status st = seglog__read(self, segment, slot->offset, slot->size, out);
    if (st != STATUS_CORRUPT) { return st; }
    self->dir->evict(self->dir, segment->file);  // perhaps only the cached page is corrupt
    return seglog__read(self, segment, slot->offset, slot->size, out);
}
