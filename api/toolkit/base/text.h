// SPDX-License-Identifier: Apache-2.0
// text.h - bytes, numbers and times as people read them, and escaped keys as people type them.
// Invariants: escaped text holds no control character but, in TEXT_BLOCK, newline and tab; what
//             text_escape writes in TEXT_LINE, text_unescape reads back to the same bytes.
// Ownership:  results are appended to the caller's buf, or written into the caller's array.
// Thread:     pure, any thread.
// See:        api/toolkit/base/README.md; tests/unit/api/toolkit/text_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"
#include "dataplane/base/text_trim.h"
#include "dataplane/base/units.h"
#include "dataplane/base/utf8.h"

enum {
    TEXT_SIZE = 64,  // of the arrays that the text_format_* functions fill
    TEXT_BUF_MAX = 1 << 30,
};

// Appends; memory that runs out ends the process, as everywhere in the command.
void text_add(struct buf *out, struct slice more);
void text_add_string(struct buf *out, const char *text);
// Returns the text with a NUL behind it, which its size does not count.
const char *text_string(struct buf *text);
// printf into the buffer; at most 1 KiB at a time.
void text_addf(struct buf *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

enum text_mode {
    TEXT_LINE,   // one line: newline and tab are escaped too
    TEXT_BLOCK,  // newlines and tabs stay
};

// Printable UTF-8 as it is; a backslash doubled; everything else (control characters, bytes that
// are not UTF-8, characters that turn the direction of writing) as \n, \t, \r or \xNN.
void text_escape(struct buf *out, struct slice in, enum text_mode mode);
// Appends valid UTF-8 as a JSON string, with the same characters escaped as in TEXT_LINE.
void text_quote(struct buf *out, struct slice in);
// Appends encoded JSON, and escapes those of the same characters that JSON allows unescaped.
void text_add_json(struct buf *out, struct slice in);
// Reads the form of text_escape. INVALID_ARGUMENT for an unknown or cut-off escape.
NODISCARD enum status text_unescape(struct buf *out, const char *text, struct err *err);

// Returns whether the text holds \t, \n or \r, which may be meant as a part of a Windows path.
bool text_has_letter_escape(const char *text);

// Compares without regard to case.
bool text_is_named(struct slice text, const char *name);
// A wide character takes two columns, and a combining one none.
size_t text_columns(struct slice in);

void text_base64(struct buf *out, struct slice in);
// Strict: full groups of four, padding where it belongs, no other characters.
NODISCARD enum status text_unbase64(struct buf *out, struct slice in);
void text_hex(struct buf *out, struct slice in);
NODISCARD enum status text_unhex(struct buf *out, const char *text);

// "12 345 678": groups of three, for tables.
char *text_format_count(uint64_t v, char out[TEXT_SIZE]);
// A size that was rounded down to whole MiB: "0 MiB", "3.4 GiB".
char *text_format_mib(uint64_t mib, char out[TEXT_SIZE]);
// A signed duration: "+4.56 ms", "-2 min 05 s".
char *text_format_offset(int64_t us, char out[TEXT_SIZE]);
// "4h", "90s" as units_parse reads them; "forever" for 0.
char *text_format_retention(uint64_t ms, char out[TEXT_SIZE]);
// An HLC timestamp, "-" for 0.
char *text_format_timestamp(uint64_t timestamp, char out[TEXT_SIZE]);

// A whole number with a sign or without. INVALID_ARGUMENT.
NODISCARD enum status text_parse_i64(const char *text, int64_t *out);

// Released wrappers of units.h. text_parse_duration accepts only one integer and its unit.
char *text_format_duration(uint64_t ns, char out[TEXT_SIZE]);
char *text_format_size(uint64_t size, char out[TEXT_SIZE]);
NODISCARD enum status text_parse_duration(const char *text, uint64_t *out_us);
