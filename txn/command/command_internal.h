// SPDX-License-Identifier: Apache-2.0
// command_internal.h - checks and decoders that the files of this package share.
// Invariants: a check with err == NULL decides exactly like one with err.
// Ownership:  inputs are borrowed.
// Thread:     pure.
// See:        txn/command/command.h
#pragma once

#include "txn/command/command.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_context.h"
#include "txn/command/command_id.h"

// Returns st. If it is a failure, prefixes err with the item that was checked ("mutation 3: ").
static inline enum status command__at(enum status st, const char *field, uint32_t position,
                                      struct err *err) {
    if (st != STATUS_OK) { err_wrap(err, "%s %u", field, position); }
    return st;
}

// [start, end) of one keyspace, start < end.
NODISCARD enum status command__range_check(struct slice start, struct slice end, struct err *err);
// A full key from the reader, within all limits; otherwise the reader fails.
struct slice command__get_key(struct codec_reader *r);
// u8 below `count` and at least `first`; otherwise the reader fails and `first` comes back.
uint8_t command__get_enum(struct codec_reader *r, uint8_t first, uint8_t count);
// 0 or 1; anything else fails the reader.
bool command__get_bool(struct codec_reader *r);

// The status byte of an outcome. This value stands for OK, followed by counter values.
enum { COMMAND_OK_WITH_COUNTERS = 0x80 };
// Precedes the status of a restored outcome, together with its origin.
enum { COMMAND_WITH_ORIGIN = 0x81 };
// Precedes an outcome or a decision that belongs to one user, together with that user.
enum { COMMAND_WITH_USER = 0x82 };
// Writes nothing for 0, which is what the reader returns then.
void command__put_user(struct codec_writer *w, uint64_t user);
uint64_t command__get_user(struct codec_reader *r);
void command__put_status(struct codec_writer *w, enum status status,
                         const struct command_counters *counters);
enum status command__get_status(struct codec_reader *r, struct command_counters *out_counters);

// Most commits begin with their own format, which is lower than that of any prefix.
static inline bool command__may_have_prefix(struct slice commit) {
    return commit.size > 0 && commit.data[0] >= COMMAND_TRACE_FORMAT;
}
// Returns a commit without its trace and stamp.
struct slice command__after_stamp(struct slice commit);
// Returns the size of the registration with which the bytes begin; 0 = there is none.
size_t command__registration_decode(struct slice bytes, struct command_registration *out);
struct slice command__after_registration(struct slice commit);
// Returns the bare commit, and its number of assumptions unless that pointer is NULL.
struct slice command__skip_prefix(struct slice commit, uint32_t *out_assumptions);
// Returns the size of the completion with which the bytes begin; 0 = there is none.
size_t command__completion_decode(struct slice bytes, struct command_completion *out);

// The pieces of command_commit_encode: the counts, the reads and conditions, and the mutations.
void command__head_encode(struct codec_writer *w, const struct command_commit *self);
void command__checks_encode(struct codec_writer *w, const struct command_commit *self);
void command__mutations_encode(struct codec_writer *w, const struct command_commit *self);
NODISCARD enum status command__condition_check(const struct command_condition *self,
                                               uint32_t position, struct err *err);

// Writes nothing for a put that never ends.
void command__expiry_encode(struct codec_writer *w, struct command_expiry self);
// Takes the expiry behind a put, if one stands there. Its limits are not checked.
struct command_expiry command__get_expiry(struct codec_reader *r);
// False if the bytes cannot end with a keyspace's default expiry. Does not parse them.
bool command__may_end_with_default(struct slice encoded);
// Returns a commit without the keyspace's default, when its one operation is a put with that.
struct slice command__without_default(struct slice encoded);

// In the first byte of a row: an expiry follows the row's timestamp.
enum { COMMAND_ROW_EXPIRES = 0x80 };
// Takes that expiry if `first` announces one; it lies above the version, or the reader fails.
struct hlc_ts command__get_expires(struct codec_reader *r, uint8_t first, struct hlc_ts version);

// The snapshot at the head of every read; a decoded one passes command_snapshot_check.
void command__snapshot_encode(struct codec_writer *w, const struct command_snapshot *self);
void command__snapshot_decode(struct codec_reader *r, struct command_snapshot *out);
