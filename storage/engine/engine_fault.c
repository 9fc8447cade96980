// SPDX-License-Identifier: Apache-2.0
// Reports come from the reading thread, because its caller may stop the process next.
#include "storage/engine/engine_fault.h"

#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"

void engine_fault_report(const char *store, enum status status, const char *detail) {
    static const char advice[] = "see docs/how-to/corruption.md";
    metrics_count(METRIC_store_read_errors_total, NULL);
    if (status == STATUS_CORRUPT) {
        LOG_WARN("store.corrupt", LOG_STR("store", store), LOG_STR("what", detail),
                 LOG_STR("what_to_do", advice));
    } else {
        LOG_WARN("store.unreadable", LOG_STR("store", store), LOG_STR("what", detail),
                 LOG_STR("what_to_do", advice));
    }
}
