// SPDX-License-Identifier: Apache-2.0
// The encodings that keys and tokens share.
#include "api/sso/jose.h"
#include "dataplane/base/mem.h"

#include <openssl/evp.h>

#include <string.h>

enum { TEXT_SIZE_MAX = 1 << 20 };

// Returns 0 for a character outside base64url.
static uint8_t standard_digit(uint8_t c) {
    if (c == '-') { return '+'; }
    if (c == '_') { return '/'; }
    return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9') ? c : 0;
}

// OpenSSL knows only the standard alphabet, and whole groups of four.
struct bytes *jose_decode(struct slice text) {
    if (text.size % 4 == 1 || text.size > TEXT_SIZE_MAX) { return NULL; }
    const size_t padded_size = (text.size + 3) / 4 * 4;
    uint8_t *padded = mem_alloc(padded_size + 1);
    memset(padded, 'A', padded_size);
    bool is_valid = true;
    for (size_t i = 0; i < text.size && is_valid; i++) {
        padded[i] = standard_digit(text.data[i]);
        is_valid = padded[i] != 0;
    }
    struct bytes *result = bytes_create(padded_size / 4 * 3);
    is_valid =
        is_valid && EVP_DecodeBlock(result->data, padded, (int)padded_size) == (int)result->size;
    mem_free(padded);
    if (!is_valid) {
        bytes_unref(result);
        return NULL;
    }
    result->size = (uint32_t)(text.size * 3 / 4);
    return result;
}

json_t *jose_parse_object(struct slice text) {
    json_t *value = json_loadb((const char *)text.data, text.size,
                               JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);
    if (json_is_object(value)) { return value; }
    json_decref(value);
    return NULL;
}
