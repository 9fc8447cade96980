// SPDX-License-Identifier: Apache-2.0
// audit.h - the record of changes, refusals and audited requests, in its own file or the log.
// Invariants: lines of one boot are numbered 1, 2, 3 in their order, and a line that is lost keeps
//             its number; each refusal is counted in exactly one line; no line holds a token, a key
//             or a value.
// Ownership:  arguments are borrowed for the call.
// Thread:     any; create and destroy: the owner.
// See:        api/access/README.md; tests/unit/api/access/audit_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <protobuf-c/protobuf-c.h>

enum { AUDIT_TARGET_SIZE = 1024, AUDIT_KINDS_MAX = 128 };
#define AUDIT_SUM_NS UINT64_C(10000000000)

struct audit;

struct audit_call {
    const char *user;  // empty = none
    uint64_t token;    // its id; 0 = none
    const char *remote;
    const char *method;
};

struct audit_refusal {
    struct audit_call call;
    const char *keyspace;  // NULL = none
    struct slice key;      // only its hash is written; empty = none
    const char *reason;    // a literal
    bool passed;           // auth=log let the call proceed
};

// Texts other than `keyspace` come from audit_target.c. NULL = none.
struct audit_access {
    struct audit_call call;
    uint64_t grant;
    const char *keyspace;
    const char *use;
    const char *keys;
    const char *range;
    const char *name_field;  // "topic", "collection" or "target"
    const char *name;
};

// Opens the file for appending; with NULL or "", lines go into the log.
NODISCARD enum status audit_create(const char *path, struct audit **out, struct err *err);
// Writes the sums that are owed. NULL is allowed.
void audit_destroy(struct audit *self);
// Reopens the file after a rotation. On failure it warns, and keeps the old one.
void audit_reopen(struct audit *self);

void audit_change(struct audit *self, const struct audit_call *call, const char *target,
                  enum status result);
// Returns false if the line was not written. The request must then be refused.
NODISCARD bool audit_access(struct audit *self, const struct audit_access *access);
// Writes the first refusal of its kind at once, and adds later ones to a sum.
void audit_refuse(struct audit *self, const struct audit_refusal *refusal, uint64_t now_ns);
// Writes the sums that are AUDIT_SUM_NS old.
void audit_tick(struct audit *self, uint64_t now_ns);

// audit_target.c. These write printable ASCII without quotes and backslashes.
// Writes the fields of a request as "name:value name:value", with "..." for what has no room.
void audit_target(const ProtobufCMessage *request, char out[AUDIT_TARGET_SIZE]);
// Writes a name with percent escapes, and with "..." for what has no room.
void audit_name(struct slice name, char out[AUDIT_TARGET_SIZE]);
enum { AUDIT_HASH_SIZE = 17 };
// Writes the first 16 hexadecimal digits of the key's SHA-256.
void audit_hash(struct slice key, char out[AUDIT_HASH_SIZE]);
