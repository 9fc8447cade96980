// SPDX-License-Identifier: Apache-2.0
// metrics.h - what the process counts about itself: counters, gauges and latency histograms.
// Invariants: only an acquired series is ever freed; an update neither locks nor allocates.
// Ownership:  the module owns all series; label values are copied.
// Thread:     any; values are relaxed atomics, and a new series is appended without a lock.
// See:        dataplane/obs/README.md; tests/unit/dataplane/obs/metrics_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/status.h"
#include "dataplane/obs/metrics_list.h"

#include <stdint.h>

// Each constant spells its metric as it is exported, so that one search finds both.
#define METRICS_ENUM(type, name, ...) METRIC_##name,
enum metric_name { METRICS_LIST(METRICS_ENUM) METRIC_NAME_COUNT };
#undef METRICS_ENUM

// One series: a metric with a value for each of its labels.
struct metric;

// Finds the series, or makes it at 0. A value is NULL for a label that the metric lacks. Compares
// the values of each earlier series of the name: a hot path with many of them keeps the result.
struct metric *metric_of(enum metric_name name, const char *first, const char *second);

// For labels that come and go, such as keyspace names: the last release frees the series. Such a
// metric must not be used with metric_of or the sums. Releasing NULL does nothing.
struct metric *metric_acquire(enum metric_name name, const char *first, const char *second);
void metric_release(struct metric *self);

void metric_add(struct metric *self, uint64_t more);
// Sets a gauge, or a counter that its module keeps by itself.
void metric_set(struct metric *self, int64_t value);
// Records a duration in a histogram. Buckets end at 64 us, doubled up to 67 s.
void metric_observe(struct metric *self, uint64_t ns);
// Returns the value; of a histogram, the number of durations.
int64_t metric_value(const struct metric *self);

enum { METRIC_BUCKET_COUNT = 22 };  // the last has no end

// Adds up the series of a counter whose first label has that prefix, and whose second is `second`.
uint64_t metrics_sum(enum metric_name name, const char *prefix, const char *second);
// Adds up each bucket over the series of a histogram whose first label has that prefix.
void metrics_sum_buckets(enum metric_name name, const char *prefix,
                         uint64_t out[METRIC_BUCKET_COUNT]);

// Shorthands for metrics with at most one label.
static inline void metrics_count(enum metric_name name, const char *label) {
    metric_add(metric_of(name, label, NULL), 1);
}
static inline void metrics_set(enum metric_name name, const char *label, int64_t value) {
    metric_set(metric_of(name, label, NULL), value);
}
static inline void metrics_observe(enum metric_name name, const char *label, uint64_t ns) {
    metric_observe(metric_of(name, label, NULL), ns);
}

// Appends all series in the text format of Prometheus. Counters and histograms without labels are
// there from the start; a gauge is absent until it is set, since its 0 could raise an alert.
// STATUS_RESOURCE_EXHAUSTED when the buffer's maximum is reached.
NODISCARD enum status metrics_write_text(struct buf *out);
