// SPDX-License-Identifier: Apache-2.0
// Clients treat a timeout as "may have been applied", and most other errors as "not applied".
#include "api/etcd/core/etcd.h"
#include "dataplane/base/assert.h"

#define DEFINE(name, code, text) \
    const struct etcd_error etcd_error_##name = {ETCD_CODE_##code, text};
ETCD_ERROR_LIST(DEFINE)

struct etcd_error etcd_error_of(enum status st, const char *detail) {
    static const struct etcd_error *const equivalents[STATUS_COUNT] = {
        [STATUS_UNKNOWN_OUTCOME] = &etcd_error_timeout,
        [STATUS_DEADLINE_EXCEEDED] = &etcd_error_timeout,
        [STATUS_ABORTED_RETRY] = &etcd_error_timeout,
        [STATUS_NOT_LEADER] = &etcd_error_no_leader,
        [STATUS_OVERLOADED] = &etcd_error_too_many_requests,
        [STATUS_SNAPSHOT_TOO_OLD] = &etcd_error_compacted,
        [STATUS_NO_SPACE] = &etcd_error_no_space,
        [STATUS_CANCELLED] = &etcd_error_stopped,
        [STATUS_PERMISSION_DENIED] = &etcd_error_permission_denied,
        [STATUS_UNAUTHENTICATED] = &etcd_error_invalid_token,
    };
    static const int codes[STATUS_COUNT] = {
        [STATUS_INVALID_ARGUMENT] = ETCD_CODE_INVALID_ARGUMENT,
        [STATUS_RESOURCE_EXHAUSTED] = ETCD_CODE_RESOURCE_EXHAUSTED,
        [STATUS_FAILED_PRECONDITION] = ETCD_CODE_FAILED_PRECONDITION,
        [STATUS_NOT_SUPPORTED] = ETCD_CODE_UNIMPLEMENTED,
        [STATUS_CORRUPT] = ETCD_CODE_INTERNAL,
    };
    ASSERT(st != STATUS_OK && st < STATUS_COUNT);
    if (equivalents[st] != NULL) { return *equivalents[st]; }
    return (struct etcd_error){codes[st] != 0 ? codes[st] : ETCD_CODE_UNAVAILABLE,
                               detail != NULL ? detail : status_text(st)};
}
