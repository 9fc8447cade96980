// SPDX-License-Identifier: Apache-2.0
// The console charts these sums. It cannot scrape the metrics, whose port is usually on loopback.
#include "api/admin/admin_internal.h"
#include "dataplane/obs/metrics.h"

static uint64_t requests(const char *code) {
    return metrics_sum(METRIC_rpc_requests_total, "Data.", code) +
           metrics_sum(METRIC_rpc_requests_total, "etcd.KV.", code);
}

// Clients cancel a stream once they have what they need.
static uint64_t served(const char *method) {
    return metrics_sum(METRIC_rpc_requests_total, method, "OK") +
           metrics_sum(METRIC_rpc_requests_total, method, "CANCELLED");
}

static uint64_t *buckets(struct admin_call *call, enum metric_name name, const char *prefix) {
    uint64_t *counts = admin__alloc(call, METRIC_BUCKET_COUNT * sizeof(*counts));
    metrics_sum_buckets(name, prefix, counts);
    return counts;
}

Lightcone__V1__NodeTraffic *admin__traffic(struct admin_call *call) {
    Lightcone__V1__NodeTraffic *out = ADMIN_NEW(call, node_traffic);
    out->n_read_buckets = METRIC_BUCKET_COUNT;
    out->read_buckets = buckets(call, METRIC_rpc_duration_seconds, "Data.Read");
    const uint64_t *ranges = buckets(call, METRIC_rpc_duration_seconds, "etcd.KV.Range");
    for (size_t i = 0; i < METRIC_BUCKET_COUNT; i++) {
        out->read_buckets[i] += ranges[i];
    }
    out->n_commit_buckets = METRIC_BUCKET_COUNT;
    out->commit_buckets = buckets(call, METRIC_txn_commit_duration_seconds, "");
    out->failed = requests("UNAVAILABLE") + requests("UNKNOWN") + requests("INTERNAL") +
                  requests("DEADLINE_EXCEEDED") + requests("DATA_LOSS");
    out->refused = requests("RESOURCE_EXHAUSTED");
    out->aborted = requests("ABORTED");
    out->other_calls = served("Data.Scan") + served("Data.Count") + served("Data.Transact");
    return out;
}
