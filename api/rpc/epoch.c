// SPDX-License-Identifier: Apache-2.0
// A call names the newest epoch that its client has seen. Usually that is this node's too, and the
// check is one comparison. A client with an older one gets the newest in the response's headers.
#include "api/rpc/rpc_internal.h"
#include "api/rpc/setup.h"
#include "dataplane/base/system_time.h"
#include "dataplane/loop/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define OLD_CLIENT_MESSAGE                                                                       \
    "this node does not serve the CLI or liblightcone of release 0.4 or earlier; upgrade it to " \
    "0.5 or later (another program on gRPC's C core must set grpc.primary_user_agent)"

enum { DIGITS = 16, CLOCK_OFFSET_MS_MAX = 1000 };

void rpc_epochs_set(struct rpc_server *server, const struct catalog_epoch_list *list) {
    struct rpc_epochs *self = &server->epochs;
    (void)pthread_mutex_lock(&self->mu);
    self->is_set = true;
    self->list = *list;
    self->newest = catalog_epoch_newest(&self->list);
    (void)pthread_mutex_unlock(&self->mu);
}

static bool parse(struct slice hex, uint64_t *out) {
    *out = 0;
    for (size_t i = 0; i < hex.size; i++) {
        *out = *out << 4 | (uint64_t)(hex.data[i] - (hex.data[i] < 'a' ? '0' : 'a' - 10));
    }
    return rpc__is_hex(hex, DIGITS);
}

// A reset restarts every node, so it cannot have undone an epoch that began while this one ran.
// That lets a node serve during a partition, and just after an election. An epoch in the future
// comes from a wrong clock, so its age is unknown.
static bool began_in_this_run(const struct rpc_epochs *self, uint64_t epoch) {
    const int64_t age_ms = (int64_t)(system_time_ns(CLOCK_REALTIME) / 1000000) -
                           (int64_t)(epoch >> CATALOG_EPOCH_RANDOM_BITS);
    const int64_t uptime_ms = (int64_t)(loop_monotonic_ns() - self->started_ns) / 1000000;
    return age_ms > -CLOCK_OFFSET_MS_MAX && age_ms + CLOCK_OFFSET_MS_MAX < uptime_ms;
}

static enum catalog_epoch_verdict check(struct rpc_epochs *self, uint64_t epoch) {
    if (epoch == 0 || epoch == self->newest) { return CATALOG_EPOCH_KNOWN; }
    (void)pthread_mutex_lock(&self->mu);
    enum catalog_epoch_verdict verdict = catalog_epoch_judge(&self->list, epoch);
    if (verdict == CATALOG_EPOCH_NEWER && self->is_set && began_in_this_run(self, epoch)) {
        verdict = CATALOG_EPOCH_KNOWN;
    }
    (void)pthread_mutex_unlock(&self->mu);
    return verdict;
}

// Operators need these calls just when a node cannot catch up.
static bool is_about_nodes(const char *path) {
    static const char *const prefixes[] = {"/grpc.", "/" RPC_DATA_SERVICE "/Hello",
                                           "/lightcone.v1.Admin/Node",
                                           "/lightcone.v1.Admin/Cluster"};
    for (size_t i = 0; path != NULL && i < sizeof(prefixes) / sizeof(*prefixes); i++) {
        if (strncmp(path, prefixes[i], strlen(prefixes[i])) == 0) { return true; }
    }
    return false;
}

// From release 0.5 on, liblightcone and the CLI send an epoch with every call. Before, they are
// known only by using gRPC's C core directly: the library of every language adds its own name.
static bool is_from_old_liblightcone(const struct rpc_call *call) {
    const char *path = call->slot->method.path;
    return path != NULL &&
           slice_has_prefix(slice_from_string(path), SLICE_LITERAL("/lightcone.v1.")) &&
           slice_has_prefix(rpc_call_metadata(call, SLICE_LITERAL("user-agent")),
                            SLICE_LITERAL("grpc-c/"));
}

bool rpc__epoch_refuses(struct rpc_call *call, struct rpc_error *out) {
    const struct slice hex = rpc_call_metadata(call, SLICE_LITERAL(PROTO_EPOCH_KEY));
    if (hex.size == 0) {
        *out = (struct rpc_error){STATUS_FAILED_PRECONDITION,
                                  .message = SLICE_LITERAL(OLD_CLIENT_MESSAGE)};
        return is_from_old_liblightcone(call);
    }
    *out = (struct rpc_error){STATUS_UNAVAILABLE, .field = PROTO_EPOCH_KEY};
    if (!parse(hex, &call->epoch)) {
        out->status = STATUS_INVALID_ARGUMENT;
        out->message = SLICE_LITERAL("an epoch has 16 lowercase hex digits");
        return true;
    }
    const enum catalog_epoch_verdict verdict = check(&call->server->epochs, call->epoch);
    call->learns_epoch = verdict == CATALOG_EPOCH_KNOWN;
    if (verdict == CATALOG_EPOCH_UNDONE) {
        rpc__count_wrong_cluster();
        out->reason = PROTO_REASON_WRONG_CLUSTER;
        out->message = SLICE_LITERAL(PROTO_RESET_MESSAGE);
        return true;
    }
    if (call->learns_epoch || is_about_nodes(call->slot->method.path)) { return false; }
    out->message = SLICE_LITERAL("this node is starting, or its catalog is behind the client's; "
                                 "if a partition or a reset makes that last, restart the client");
    return true;
}

bool rpc__epoch_header(const struct rpc_call *call, grpc_metadata *out) {
    const uint64_t newest = call->server->epochs.newest;
    if (!call->learns_epoch || newest <= call->epoch) { return false; }
    char digits[DIGITS + 1];
    (void)snprintf(digits, sizeof(digits), "%016" PRIx64, newest);
    _Static_assert(DIGITS <= GRPC_SLICE_INLINED_SIZE, "the slice needs no unref");
    *out = (grpc_metadata){.key = grpc_slice_from_static_string(PROTO_EPOCH_KEY),
                           .value = grpc_slice_from_copied_string(digits)};
    return true;
}
