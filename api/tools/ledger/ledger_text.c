// SPDX-License-Identifier: Apache-2.0
#include "api/tools/ledger/ledger.h"

#include <string.h>

bool ledger_take_prefix(struct slice *text, const char *prefix) {
    const struct slice wanted = slice_from_string(prefix);
    if (!slice_has_prefix(*text, wanted)) { return false; }
    *text = slice_make(text->data + wanted.size, text->size - wanted.size);
    return true;
}

bool ledger_take_field(struct slice *text, char end, struct slice *out) {
    const uint8_t *found = text->size > 0 ? memchr(text->data, end, text->size) : NULL;
    if (found == NULL) { return false; }
    *out = slice_make(text->data, (size_t)(found - text->data));
    *text = slice_make(found + 1, text->size - out->size - 1);
    return true;
}

bool ledger_take_number(struct slice *text, char end, uint64_t *out) {
    struct slice digits;
    if (!ledger_take_field(text, end, &digits) || digits.size == 0) { return false; }
    *out = 0;
    for (size_t i = 0; i < digits.size; i++) {
        const uint64_t digit = (uint64_t)digits.data[i] - '0';
        if (digit > 9 || *out > (UINT64_MAX - digit) / 10) { return false; }
        *out = *out * 10 + digit;
    }
    return digits.size == 1 || digits.data[0] != '0';
}

bool ledger_unbase64(struct slice text, void *out, size_t size) {
    struct buf bytes;
    buf_init(&bytes, TEXT_BUF_MAX);
    const bool fits = text_unbase64(&bytes, text) == STATUS_OK && bytes.size == size;
    if (fits) { memcpy(out, bytes.data, size); }
    buf_deinit(&bytes);
    return fits;
}
