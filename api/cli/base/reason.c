// SPDX-License-Identifier: Apache-2.0
#include "api/cli/base/reason.h"

#include "api/proto/errors.h"

#include <string.h>

static const struct {
    const char *name;
    const char *released_text;
} REASONS[] = {
    [REASON_NO_SUCH_KEYSPACE] = {PROTO_REASON_NO_SUCH_KEYSPACE, "no such keyspace"},
    [REASON_READ_AGE_EXCEEDED] = {PROTO_REASON_READ_AGE_EXCEEDED,
                                  "older than the keyspace's maximum read age"},
    [REASON_NO_COMPLETE_REPLICA] = {PROTO_REASON_NO_COMPLETE_REPLICA,
                                    "no live node has a complete replica"},
};

bool reason_is(enum reason reason, const char *name, const char *message) {
    if (name != NULL && name[0] != '\0') { return strcmp(name, REASONS[reason].name) == 0; }
    return message != NULL && strstr(message, REASONS[reason].released_text) != NULL;
}
