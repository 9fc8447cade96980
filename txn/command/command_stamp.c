// SPDX-License-Identifier: Apache-2.0
// stamp:  u8 format | u8 size, user | u8 size, note
// writer: 16 bytes transaction id | u8 size, user | u8 size, note
#include "dataplane/base/assert.h"
#include "txn/command/command_context.h"
#include "txn/command/command_internal.h"

#include <string.h>

enum { STAMP_FORMAT = 0x27, UNKNOWN_WRITER_SIZE = sizeof(struct txn_id) + 2 };

static uint8_t *append(uint8_t *at, struct slice bytes) {
    if (bytes.size > 0) { memcpy(at, bytes.data, bytes.size); }
    return at + bytes.size;
}

static struct slice get_text(struct codec_reader *r, size_t size_max) {
    const uint8_t size = codec_get_u8(r);
    if (size > size_max) { codec_fail(r); }
    return codec_get_raw(r, size);
}

// --- Stamps ---

void command_stamp_init(struct command_stamp *self, struct slice user, struct slice note) {
    ASSERT(user.size <= COMMAND_STAMP_USER_SIZE_MAX);
    ASSERT(note.size <= COMMAND_STAMP_NOTE_SIZE_MAX);
    uint8_t *at = self->bytes;
    *at++ = STAMP_FORMAT;
    *at++ = (uint8_t)user.size;
    at = append(at, user);
    *at++ = (uint8_t)note.size;
    self->size = (uint8_t)(append(at, note) - self->bytes);
}

// An invalid stamp counts as none, so the commit then fails to open.
struct slice command_stamp_of(struct slice commit) {
    if (!command__may_have_prefix(commit)) { return SLICE_EMPTY; }
    const struct slice rest = command_trace_skip(commit);
    struct codec_reader r;
    codec_reader_init(&r, rest);
    if (codec_get_u8(&r) != STAMP_FORMAT) { return SLICE_EMPTY; }
    (void)get_text(&r, COMMAND_STAMP_USER_SIZE_MAX);
    (void)get_text(&r, COMMAND_STAMP_NOTE_SIZE_MAX);
    return slice_make(rest.data, r.status == STATUS_OK ? rest.size - codec_remaining(&r) : 0);
}

struct slice command__after_stamp(struct slice commit) {
    const struct slice rest = command_trace_skip(commit);
    const size_t size = command_stamp_of(commit).size;
    return slice_make(rest.data + size, rest.size - size);
}

struct slice command__after_registration(struct slice commit) {
    const struct slice rest = command__after_stamp(commit);
    const size_t size = command__registration_decode(rest, &(struct command_registration){0});
    return slice_make(rest.data + size, rest.size - size);
}

// Not inlined, so that a commit without a prefix needs no stack frame.
__attribute__((noinline)) struct slice command__skip_prefix(struct slice commit,
                                                            uint32_t *out_assumptions) {
    const struct slice rest = command__after_registration(commit);
    struct command_completion completion;
    const size_t size = command__completion_decode(rest, &completion);
    if (out_assumptions != NULL) { *out_assumptions = completion.assumption_count; }
    return slice_make(rest.data + size, rest.size - size);
}

struct slice command_commit_bare(struct slice commit) {
    return command__may_have_prefix(commit) ? command__skip_prefix(commit, NULL) : commit;
}

size_t command_commit_extra_size(struct slice commit) {
    return command_trace_skip(commit).size - command_commit_bare(commit).size;
}

// --- Writers ---

struct slice command_writers_of(struct slice commit, const struct txn_id *txn,
                                uint8_t out[COMMAND_WRITER_SIZE_MAX]) {
    const struct slice stamp = command_stamp_of(commit);
    if (stamp.size == 0) { return SLICE_EMPTY; }
    uint8_t *at = append(out, slice_make(txn->v, sizeof(txn->v)));
    at = append(at, slice_make(stamp.data + 1, stamp.size - 1));
    return slice_make(out, (size_t)(at - out));
}

struct slice command_writers_add(struct slice writers, struct slice added,
                                 uint8_t out[COMMAND_WRITERS_SIZE_MAX]) {
    ASSERT(writers.size <= COMMAND_WRITERS_SIZE_MAX);
    if (writers.size + added.size == 0) { return added; }
    struct codec_reader r;
    struct command_writer writer;
    size_t known = 0;
    codec_reader_init(&r, writers);
    while (command_writers_next(&r, &writer) && !txn_id_is_zero(writer.txn)) {
        known = writers.size - codec_remaining(&r);
    }
    ASSERT(known + UNKNOWN_WRITER_SIZE <= COMMAND_WRITERS_SIZE_MAX);
    if (known + added.size + UNKNOWN_WRITER_SIZE > COMMAND_WRITERS_SIZE_MAX) { added.size = 0; }
    uint8_t *at = append(append(out, slice_make(writers.data, known)), added);
    const bool is_complete = known > 0 && known == writers.size && added.size > 0;
    if (!is_complete) {
        at = append(at, slice_make((uint8_t[UNKNOWN_WRITER_SIZE]){0}, UNKNOWN_WRITER_SIZE));
    }
    return slice_make(out, (size_t)(at - out));
}

bool command_writers_next(struct codec_reader *writers, struct command_writer *out) {
    if (codec_remaining(writers) == 0) { return false; }
    (void)append(out->txn.v, codec_get_raw(writers, sizeof(out->txn.v)));
    out->user = get_text(writers, COMMAND_STAMP_USER_SIZE_MAX);
    out->note = get_text(writers, COMMAND_STAMP_NOTE_SIZE_MAX);
    return writers->status == STATUS_OK;
}

struct slice command_writers_get(struct codec_reader *r) {
    const struct slice writers = codec_get_slice(r, COMMAND_WRITERS_SIZE_MAX);
    struct codec_reader list;
    codec_reader_init(&list, writers);
    for (struct command_writer writer; command_writers_next(&list, &writer);) {}
    if (writers.size == 0 || list.status != STATUS_OK) { codec_fail(r); }
    return writers;
}
