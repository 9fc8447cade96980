// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/reason.h"

#include <string.h>

bool reason_is(const char *wanted, const char *reason, enum status st, const char *message) {
    if (reason != NULL && reason[0] == '\0') { reason = NULL; }
    while (reason == NULL && message != NULL) {
        reason = proto_reason_of(st, slice_from_string(message));
        const char *separator = strstr(message, ": ");  // as err_wrap writes it
        message = separator != NULL ? separator + 2 : NULL;
    }
    return reason != NULL && strcmp(reason, wanted) == 0;
}

bool reason_is_rate_limit(enum status st, struct slice message) {
    return reason_is(PROTO_REASON_RATE_LIMITED, proto_reason_of(st, message), st, NULL);
}

bool reason_is_quota(enum status st, struct slice message) {
    return reason_is(PROTO_REASON_QUOTA_EXCEEDED, proto_reason_of(st, message), st, NULL);
}
