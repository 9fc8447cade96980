// SPDX-License-Identifier: Apache-2.0
// traced: u8 format | 16 bytes trace id | 8 bytes parent id | u8 flags | an encoded commit
//
// The trace stands in front, once, so the bytes behind it are those of the same request without a
// trace. Rejected: a header that the gateway adds to each emit. No hash could tell it from one that
// the caller wrote, which is a part of the request.
#include "dataplane/base/checksum.h"
#include "txn/command/command_context.h"
#include "txn/command/command_internal.h"

#include <string.h>
#include <strings.h>

enum {
    TRACED_SIZE = 1 + COMMAND_TRACE_ID_SIZE + COMMAND_TRACE_PARENT_SIZE + 1,
    VERSION_INVALID = 0xff,
};

static const char digits[] = "0123456789abcdef";

// --- Text: "00-" trace id "-" parent id "-" flags ---

// Takes one part, and the dash behind it unless the text ends there.
static bool take_part(struct slice *text, uint8_t *out, size_t size) {
    if (text->size < 2 * size) { return false; }
    for (size_t i = 0; i < 2 * size; i++) {
        const char *digit = memchr(digits, text->data[i], sizeof(digits) - 1);
        if (digit == NULL) { return false; }
        out[i / 2] = (uint8_t)(out[i / 2] << 4 | (digit - digits));
    }
    const size_t taken = text->size > 2 * size ? 2 * size + 1 : 2 * size;
    const bool ends = taken == 2 * size || text->data[2 * size] == '-';
    *text = slice_make(text->data + taken, text->size - taken);
    return ends;
}

static bool is_valid(const struct command_trace *self) {
    static const uint8_t zeros[COMMAND_TRACE_ID_SIZE];
    return memcmp(self->id, zeros, sizeof(self->id)) != 0 &&
           memcmp(self->parent, zeros, sizeof(self->parent)) != 0;
}

struct command_trace command_trace_parse(struct slice text) {
    struct command_trace trace = {0};
    struct slice rest = text;
    uint8_t version = 0;
    const bool read =
        take_part(&rest, &version, 1) && take_part(&rest, trace.id, sizeof(trace.id)) &&
        take_part(&rest, trace.parent, sizeof(trace.parent)) && take_part(&rest, &trace.flags, 1);
    // Later versions may add parts, which are dropped.
    const bool fits =
        version == 0 ? text.size == COMMAND_TRACE_TEXT_SIZE : version != VERSION_INVALID;
    trace.present = read && fits && is_valid(&trace);
    return trace;
}

static char *put_part(char *at, const uint8_t *bytes, size_t size) {
    *at++ = '-';
    for (size_t i = 0; i < size; i++) {
        *at++ = digits[bytes[i] / 16];
        *at++ = digits[bytes[i] % 16];
    }
    return at;
}

static struct slice format(const struct command_trace *self, char out[COMMAND_TRACE_TEXT_SIZE]) {
    memset(out, '0', 2);
    char *at = put_part(out + 2, self->id, sizeof(self->id));
    at = put_part(at, self->parent, sizeof(self->parent));
    at = put_part(at, &self->flags, 1);
    return slice_make((const uint8_t *)out, (size_t)(at - out));
}

// --- In front of a commit ---

static bool emits(const struct command_commit *commit) {
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        if (commit->mutations[i].kind == COMMAND_EMIT) { return true; }
    }
    return false;
}

void command_trace_encode(struct codec_writer *w, const struct command_trace *self,
                          const struct command_commit *commit) {
    if (!self->present || !emits(commit)) { return; }
    codec_put_u8(w, COMMAND_TRACE_FORMAT);
    codec_put_raw(w, slice_make(self->id, sizeof(self->id)));
    codec_put_raw(w, slice_make(self->parent, sizeof(self->parent)));
    codec_put_u8(w, self->flags);
}

static bool is_traced(struct slice commit) {
    return commit.size > TRACED_SIZE && commit.data[0] == COMMAND_TRACE_FORMAT;
}

struct command_trace command_trace_of(struct slice commit) {
    struct command_trace trace = {0};
    if (!is_traced(commit)) { return trace; }
    memcpy(trace.id, commit.data + 1, sizeof(trace.id));
    memcpy(trace.parent, commit.data + 1 + sizeof(trace.id), sizeof(trace.parent));
    trace.flags = commit.data[TRACED_SIZE - 1];
    trace.present = is_valid(&trace);
    return trace;
}

struct slice command_trace_skip(struct slice commit) {
    if (!is_traced(commit) || !command_trace_of(commit).present) { return commit; }
    return slice_make(commit.data + TRACED_SIZE, commit.size - TRACED_SIZE);
}

uint64_t command_commit_sent_hash(struct slice commit) {
    return hash64(command__without_default(command_commit_bare(commit)), 0);
}

// --- With an effect ---

bool command_emit_set_trace(struct command_emit *emit, const struct command_trace *trace,
                            char text[COMMAND_TRACE_TEXT_SIZE]) {
    if (!trace->present) { return false; }
    const struct command_header header = {SLICE_LITERAL(COMMAND_TRACE_HEADER), format(trace, text)};
    for (uint32_t i = 0; i < emit->header_count; i++) {
        const struct slice name = emit->headers[i].name;
        if (name.size == header.name.size &&
            strncasecmp((const char *)name.data, COMMAND_TRACE_HEADER, name.size) == 0) {
            return false;
        }
    }
    const size_t size = command_emit_headers_size(emit) + header.name.size + header.value.size;
    return size <= COMMAND_HEADERS_SIZE_MAX && command_emit_set_header(emit, header);
}
