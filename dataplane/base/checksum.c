// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/checksum.h"

#include "dataplane/base/assert.h"

#include <isa-l/crc.h>
#include <xxhash.h>

#include <limits.h>

uint32_t crc32c_extend(uint32_t crc, struct slice data) {
    ASSERT(data.data != NULL || data.size == 0);
    ASSERT(data.size <= INT_MAX);
    return ~crc32_iscsi((unsigned char *)data.data, (int)data.size, ~crc);
}

uint64_t hash64(struct slice data, uint64_t seed) {
    ASSERT(data.data != NULL || data.size == 0);
    return XXH64(data.data, data.size, seed);
}

uint64_t hash64_u64(uint64_t v) {
    v += UINT64_C(0x9e3779b97f4a7c15);
    v = (v ^ (v >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    v = (v ^ (v >> 27)) * UINT64_C(0x94d049bb133111eb);
    return v ^ (v >> 31);
}
