// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/utf8.h"

#include <string.h>

static bool continues(struct slice in, size_t from, size_t count) {
    if (in.size < from + count) { return false; }
    for (size_t i = 0; i < count; i++) {
        if ((in.data[from + i] & 0xc0) != 0x80) { return false; }
    }
    return true;
}

// RFC 3629: no overlong forms, no surrogates, nothing above U+10FFFF.
size_t utf8_character(struct slice in) {
    if (in.size == 0) { return 0; }
    const uint8_t first = in.data[0];
    const uint8_t second = in.size > 1 ? in.data[1] : 0;
    if (first < 0x80) { return 1; }
    if (first >= 0xc2 && first <= 0xdf) { return continues(in, 1, 1) ? 2 : 0; }
    if (first >= 0xe0 && first <= 0xef) {
        bool overlong = first == 0xe0 && second < 0xa0;
        bool surrogate = first == 0xed && second > 0x9f;
        return !overlong && !surrogate && continues(in, 1, 2) ? 3 : 0;
    }
    if (first >= 0xf0 && first <= 0xf4) {
        bool overlong = first == 0xf0 && second < 0x90;
        bool beyond = first == 0xf4 && second > 0x8f;
        return !overlong && !beyond && continues(in, 1, 3) ? 4 : 0;
    }
    return 0;
}

// Looks at eight bytes at once.
static bool begins_with_ascii(struct slice in) {
    uint64_t word = UINT64_MAX;
    if (in.size >= sizeof(word)) { memcpy(&word, in.data, sizeof(word)); }
    return (word & UINT64_C(0x8080808080808080)) == 0;
}

bool utf8_is_valid(struct slice in) {
    while (in.size > 0) {
        size_t size = begins_with_ascii(in) ? sizeof(uint64_t) : utf8_character(in);
        if (size == 0) { return false; }
        in = slice_make(in.data + size, in.size - size);
    }
    return true;
}
