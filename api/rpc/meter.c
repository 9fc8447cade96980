// SPDX-License-Identifier: Apache-2.0
// Counts the requests of a method by their gRPC code. A series is made when its code first occurs:
// all codes of all methods would be some 600 lines of zeros in each scrape.
#include "api/rpc/rpc.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/metrics.h"

#include <stdio.h>
#include <string.h>

// By the number of the code.
static const char *const CODE_NAMES[RPC_CODE_COUNT] = {
    "OK",        "CANCELLED",      "UNKNOWN",           "INVALID_ARGUMENT",   "DEADLINE_EXCEEDED",
    "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION",
    "ABORTED",   "OUT_OF_RANGE",   "UNIMPLEMENTED",     "INTERNAL",           "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED"};

// Threads that race here store the same pointer.
static struct metric *requests_of(struct rpc_meter *self, enum status st) {
    const int code = rpc_code(st);
    ASSERT(code < RPC_CODE_COUNT);
    if (self->requests[code] == NULL) {
        self->requests[code] = metric_of(METRIC_rpc_requests_total, self->name, CODE_NAMES[code]);
    }
    return self->requests[code];
}

void rpc_meter_init(struct rpc_meter *self, const char *path) {
    *self = (struct rpc_meter){.name = "unknown"};
    const char *method = strrchr(path, '/');
    if (method == NULL || method == path) { return; }
    const char *service = method;
    while (service > path && service[-1] != '.' && service[-1] != '/') {
        service--;
    }
    (void)snprintf(self->name, sizeof(self->name), "%.*s.%s", (int)(method - service), service,
                   method + 1);
    if (strstr(self->name, "Data.") != self->name) { return; }
    // The alert on errors must see the first of them, and rate() skips a series' first value.
    static const enum status alerted[] = {STATUS_OK, STATUS_UNAVAILABLE, STATUS_UNKNOWN_OUTCOME,
                                          STATUS_DEADLINE_EXCEEDED, STATUS_IO};
    for (size_t i = 0; i < sizeof(alerted) / sizeof(alerted[0]); i++) {
        (void)requests_of(self, alerted[i]);
    }
}

void rpc_meter_count(struct rpc_meter *self, enum status st) {
    metric_add(requests_of(self, st), 1);
}

void rpc_meter_time(struct rpc_meter *self, uint64_t ns) {
    if (self->duration == NULL) {
        self->duration = metric_of(METRIC_rpc_duration_seconds, self->name, NULL);
    }
    metric_observe(self->duration, ns);
}
