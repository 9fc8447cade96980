// SPDX-License-Identifier: Apache-2.0
// input.h - the text of a file as people save it: unpacked, in UTF-8, without its byte order mark.
// Invariants: other bytes pass unchanged. A pipe is waited for only when a byte is asked for that
//             has not come yet. A failure stays, and reads as the end from there on.
// Ownership:  borrows the stream and reads its descriptor; views last until more is read.
// Thread:     confined to its owner.
// See:        docs/how-to/import-export.md "Import"; tests/cluster/cli/import_export_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <iconv.h>
#include <stdio.h>

struct cli;

struct input {
    // The caller may set these before the first read.
    const char *encoding;         // as iconv names it; NULL = UTF-8. A byte order mark overrides it
    bool (*gives_up)(void *ctx);  // asked while a pipe is quiet; true ends the input
    void *ctx;
    // read-only
    uint64_t line;        // of the next byte, from 1
    uint64_t bytes_read;  // of the stream
    uint8_t newline;      // LF, or CR in a file that ends its lines with CR alone
    bool has_mark;
    struct z_stream_s *gzip;  // NULL = not packed
    struct err failure;
    size_t size_max;  // of what the caller looks at before it takes it
    // private
    FILE *file;
    struct cli *cli;  // set if gzip data has to be staged
    struct input_stage *stage;
    iconv_t converter;
    struct buf raw;
    struct buf unpacked;
    struct buf text;
    size_t at;  // in text
    bool begun;
    bool ended;      // the stream
    bool in_member;  // of a gzip file
};

void input_init(struct input *self, FILE *file, size_t size_max);
void input_deinit(struct input *self);

// Withholds gzip data until its checksum is verified, for callers that act as they read. Call it
// before the first read. A regular file is checked now. A pipe is staged one gzip member at a time,
// with a warning on `cli` if that takes long.
void input_verify_gzip(struct input *self, struct cli *cli);

// Returns the text that was read and not taken.
static inline struct slice input_view(const struct input *self) {
    return slice_make(self->text.data + self->at, self->text.size - self->at);
}

// Makes the view longer. False at the end, and with `failure` set.
bool input_more(struct input *self);

// Returns a byte of the view, reading as far as needed; EOF beyond the end.
static inline int input_byte(struct input *self, size_t place) {
    while (self->at + place >= self->text.size) {
        if (!input_more(self)) { return EOF; }
    }
    return self->text.data[self->at + place];
}

// Drops the front of the view.
void input_take(struct input *self, size_t size);

// Sets `failure` for a line or row beyond size_max.
void input_too_long(struct input *self);
// Returns the status of `failure`, and copies it to err.
NODISCARD enum status input_status(const struct input *self, struct err *err);

// Returns a stream of the text that is not taken yet. The caller closes it.
FILE *input_rest(struct input *self);
