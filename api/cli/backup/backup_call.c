// SPDX-License-Identifier: Apache-2.0
#include "api/cli/backup/backup_call.h"

#include "api/cli/base/progress.h"

#include <poll.h>

#define PATIENCE_NS UINT64_C(60000000000)
enum { PAUSE_MS = 200 };

static bool is_transient(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED || st == STATUS_OVERLOADED ||
           st == STATUS_UNKNOWN_OUTCOME || st == STATUS_NOT_LEADER || st == STATUS_STALE_SHARD_MAP;
}

void *backup_call(const struct session *session, const char *method,
                  const ProtobufCMessage *request, struct err *err) {
    const uint64_t until_ns = progress_now_ns() + PATIENCE_NS;
    const struct lc_admin_call call = {method, request, .may_repeat = true};
    for (;;) {
        ProtobufCMessage *response = NULL;
        const enum status st = lc_admin(session->client, &call, &response, err);
        err->status = st;
        if (!is_transient(st) || progress_now_ns() > until_ns) { return response; }
        session_note_retry(session, err);
        (void)poll(NULL, 0, PAUSE_MS);
    }
}

Lightcone__V1__KeyspaceListResponse *backup_call_keyspaces(const struct session *session,
                                                           bool deleted, struct err *err) {
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = deleted;
    return backup_call(session, "KeyspaceList", &request.base, err);
}

void backup_call_free(void *response) {
    protobuf_c_message_free_unpacked(response, NULL);
}

enum status backup_call_only(const struct session *session, const char *method,
                             const ProtobufCMessage *request, struct err *err) {
    backup_call_free(backup_call(session, method, request, err));
    return err->status;
}
