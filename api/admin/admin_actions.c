// SPDX-License-Identifier: Apache-2.0
// Logs the requests that discard data or override a safeguard, for `lightcone report`.
// The audit log cannot serve: it is optional, and never leaves the node. Deletions of keyspaces,
// changes of homes and unsafe recoveries are logged where they commit, unless that is in doubt.
#include "api/admin/admin_internal.h"
#include "dataplane/obs/log.h"

#define IS_REQUEST(call, name) \
    ((call)->request->descriptor == &lightcone__v1__##name##_request__descriptor)

static void log_alter(const Lightcone__V1__KeyspaceAlterRequest *request) {
    if (request->name[0] != '\0') {
        LOG_INFO("keyspace.renamed", LOG_STR("keyspace", request->keyspace),
                 LOG_STR("name", request->name), LOG_U64("replaces", request->replace != 0));
    }
    if (request->retention_ms != 0) {
        LOG_INFO("keyspace.retention_changed", LOG_STR("keyspace", request->keyspace),
                 LOG_U64("retention_ms", request->retention_ms));
    }
}

static void log_fence(const Lightcone__V1__KeyspaceFenceRequest *request,
                      const Lightcone__V1__KeyspaceFenceResponse *response) {
    const char *step = NULL;
    if (request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FENCE) {
        step = "began";
    } else if (request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FINISH ||
               request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_ABORT) {
        const bool aborted =
            response->decision == LIGHTCONE__V1__FENCE_DECISION__FENCE_DECISION_ABORT;
        step = aborted ? "aborted" : "finished";
    }
    // A restore also fences its own staging keyspace.
    if (step == NULL || request->restore == shard_restore_id(request->keyspace_id)) { return; }
    LOG_INFO("keyspace.restore", LOG_U64("keyspace", request->keyspace_id), LOG_STR("step", step));
}

static bool discards(const Lightcone__V1__OutboxAmendRequest *request) {
    return request->amendment == LIGHTCONE__V1__AMENDMENT__AMENDMENT_SKIP ||
           request->amendment == LIGHTCONE__V1__AMENDMENT__AMENDMENT_DROP;
}

static void log_amend(const Lightcone__V1__OutboxAmendRequest *request,
                      const Lightcone__V1__OutboxAmendResponse *response) {
    if (!discards(request) || response->amended == 0) { return; }
    LOG_INFO("outbox.discarded", LOG_STR("keyspace", request->keyspace),
             LOG_U64("count", response->amended));
}

// Each shard of a recovery names the same nodes.
static void log_abandoned(uint64_t confirm, const uint32_t *gone, size_t count) {
    for (size_t i = 0; confirm != 0 && i < count; i++) {
        LOG_INFO("node.abandoned", LOG_U64("subject", gone[i]));
    }
}

void admin__log_action(const struct admin_call *call, const void *response) {
    const void *any = call->request;
    if (IS_REQUEST(call, keyspace_alter)) {
        log_alter(any);
    } else if (IS_REQUEST(call, keyspace_fence)) {
        log_fence(any, response);
    } else if (IS_REQUEST(call, outbox_amend)) {
        log_amend(any, response);
    } else if (IS_REQUEST(call, topic_delete)) {
        const Lightcone__V1__TopicDeleteRequest *request = any;
        LOG_INFO("topic.deleted", LOG_STR("keyspace", request->keyspace),
                 LOG_STR("topic", request->name), LOG_U64("forced", request->force != 0));
    } else if (IS_REQUEST(call, shard_unsafe_recover)) {
        const Lightcone__V1__ShardUnsafeRecoverRequest *request = any;
        log_abandoned(request->confirm, request->gone, request->n_gone);
    } else if (IS_REQUEST(call, cluster_unsafe_recover)) {
        const Lightcone__V1__ClusterUnsafeRecoverRequest *request = any;
        log_abandoned(request->confirm, request->gone, request->n_gone);
    } else if (IS_REQUEST(call, node_trust_clock)) {
        LOG_INFO("node.clock.trusted");
    }
}

// --- Failed requests

struct attempt {
    const char *action;  // NULL = the request is harmless
    const char *keyspace;
    uint32_t keyspace_id;  // if the request has no name
};

static const char *alteration_of(const Lightcone__V1__KeyspaceAlterRequest *request) {
    if (request->homes[0] != '\0' || request->heir[0] != '\0') { return "homes"; }
    if (request->name[0] != '\0') { return request->replace ? "swap" : "rename"; }
    return request->retention_ms != 0 ? "retention" : NULL;
}

static const char *retirement_of(const struct admin_method *method) {
    if (method->run == admin__keyspace_delete) { return "delete"; }
    return method->run == admin__keyspace_erase ? "erase" : "undelete";
}

static bool changes_fence(const Lightcone__V1__KeyspaceFenceRequest *request) {
    return request->restore != shard_restore_id(request->keyspace_id) &&
           (request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FENCE ||
            request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FINISH ||
            request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_ABORT);
}

static struct attempt attempt_of(const struct admin_call *call) {
    const void *any = call->request;
    if (IS_REQUEST(call, keyspace_alter)) {
        const Lightcone__V1__KeyspaceAlterRequest *request = any;
        return (struct attempt){alteration_of(request), request->keyspace, 0};
    }
    if (IS_REQUEST(call, keyspace_retire)) {
        const Lightcone__V1__KeyspaceRetireRequest *request = any;
        return (struct attempt){retirement_of(call->method), request->keyspace,
                                request->keyspace_id};
    }
    if (IS_REQUEST(call, keyspace_fence) && changes_fence(any)) {
        const Lightcone__V1__KeyspaceFenceRequest *request = any;
        return (struct attempt){"restore", "", request->keyspace_id};
    }
    if (IS_REQUEST(call, outbox_amend) && discards(any)) {
        const Lightcone__V1__OutboxAmendRequest *request = any;
        return (struct attempt){"discard", request->keyspace, 0};
    }
    if (IS_REQUEST(call, topic_delete)) {
        const Lightcone__V1__TopicDeleteRequest *request = any;
        return (struct attempt){"topic", request->keyspace, 0};
    }
    const bool recovers = (IS_REQUEST(call, shard_unsafe_recover) &&
                           ((const Lightcone__V1__ShardUnsafeRecoverRequest *)any)->confirm != 0) ||
                          (IS_REQUEST(call, cluster_unsafe_recover) &&
                           ((const Lightcone__V1__ClusterUnsafeRecoverRequest *)any)->confirm != 0);
    return (struct attempt){recovers ? "recover" : NULL, "", 0};
}

void admin__log_failure(const struct admin_call *call, enum status st) {
    const bool is_in_doubt = st == STATUS_UNKNOWN_OUTCOME || st == STATUS_DEADLINE_EXCEEDED ||
                             st == STATUS_UNAVAILABLE || call->router.maybe_applied;
    if (!is_in_doubt || call->request == NULL) { return; }
    const struct attempt attempt = attempt_of(call);
    if (attempt.action == NULL) { return; }
    LOG_INFO("admin.unconfirmed", LOG_STR("action", attempt.action),
             LOG_STR("name", attempt.keyspace), LOG_U64("keyspace", attempt.keyspace_id),
             LOG_STATUS("status", st));
}
