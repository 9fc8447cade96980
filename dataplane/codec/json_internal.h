// SPDX-License-Identifier: Apache-2.0
// json_internal.h - what the JSON files share: inner loops, and outlines.
// Thread:     pure.
#pragma once

#include "dataplane/codec/json_scan.h"

#include <string.h>

static inline const uint8_t *json__skip_blanks(const uint8_t *at, const uint8_t *end) {
    while (at < end && *at <= ' ' && json_is_blank(*at)) {
        at++;
    }
    return at;
}

// Stops at a quote, a backslash or a control character, and optionally at a byte outside ASCII.
static inline const uint8_t *json__skip_plain(const uint8_t *at, const uint8_t *end,
                                              bool only_ascii) {
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    for (uint64_t found[2]; (size_t)(end - at) >= sizeof(found); at += sizeof(found)) {
        int8_t __attribute__((vector_size(sizeof(found)))) bytes, special;
        memcpy(&bytes, at, sizeof(bytes));
        special = bytes < ' ';
        if (!only_ascii) { special &= bytes >= 0; }
        special |= (bytes == '"') | (bytes == '\\');
        memcpy(found, &special, sizeof(found));
        if (found[0] != 0) { return at + __builtin_ctzll(found[0]) / 8; }
        if (found[1] != 0) { return at + 8 + __builtin_ctzll(found[1]) / 8; }
    }
#endif
    while (at < end && *at != '"' && *at != '\\' && *at >= ' ' && (*at < 0x80 || !only_ascii)) {
        at++;
    }
    return at;
}

// Where the containers of a validated value end. Without it, a walk would read the innermost text
// once for every level above it.
struct json_outline {
    const uint8_t *text;
    struct json_span {
        uint32_t offset, size;
    } * spans;  // sorted; the caller frees them
    uint32_t count;
};
struct json_outline json__outline(struct slice value);
// Like json_next_element and json_next_member, for the outlined value or a container within it.
bool json__next_element(const struct json_outline *self, struct slice *rest, struct slice *out);
bool json__next_member(const struct json_outline *self, struct slice *rest, struct slice *out_name,
                       struct slice *out_value);
