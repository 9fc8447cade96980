// SPDX-License-Identifier: Apache-2.0
// backup_json.h - the JSON files of backups: their fields, checksum and encryption.
// Invariants: a field that is missing, or has another type, reads as 0 or empty.
// Ownership:  the caller owns returned values and bytes; a returned text is a view.
// Thread:     one.
// See:        docs/internals/protocols/backup.md "Files"; tests/unit/api/cli/backup_format_test.c
#pragma once

#include "api/cli/backup/store/backup_store.h"

// A backup gets the lowest format that can hold it, since older releases refuse newer formats.
enum { BACKUP_FORMAT_PLAIN = 1, BACKUP_FORMAT_ENDS = 2, BACKUP_FORMAT_SALTED = 3 };
enum { BACKUP_JSON_SIZE_MAX = 256 << 20 };

json_t *backup_json_from_number(uint64_t v);
json_t *backup_json_from_bytes(struct slice bytes);
uint64_t backup_json_number(const json_t *object, const char *name);
struct bytes *backup_json_bytes(const json_t *string);
const char *backup_json_text(const json_t *object, const char *name);
void backup_json_salt(const json_t *object, char out[BACKUP_SALT_TEXT_SIZE]);

// Replaces `out` with the contents of a file, and drops the object. An encrypted file decodes only
// under the same `context`.
void backup_json_encode(const struct backup_key *key, const char *context, json_t *object,
                        struct buf *out);
// The caller drops *out, whatever the status. CORRUPT, NOT_SUPPORTED. FAILED_PRECONDITION: the key,
// or the lack of one, does not fit.
NODISCARD enum status backup_json_decode(const struct backup_key *key, const char *context,
                                         struct slice text, json_t **out, struct err *err);
