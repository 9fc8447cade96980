// SPDX-License-Identifier: Apache-2.0
// findings.h - merges the health findings of several nodes into one JSON array.
// Invariants: the array is sorted by severity, worst first, and has no duplicates.
// Ownership:  the caller owns the array; returned strings are borrowed from it, or static.
// Thread:     one.
// See:        api/node/node_monitor.h; tests/cluster/monitoring/cluster_status_test.py
#pragma once

#include <jansson.h>

#include <stdint.h>

// See HealthFinding.
struct finding {
    const char *check;
    const char *severity;
    const char *text;
    const char *command;
    uint64_t until_s;
};

void findings_add(json_t *list, struct finding added);
// Returns "healthy", "degraded" or "unavailable".
const char *findings_verdict(const json_t *list);
// Returns the text of the worst finding; NULL if the verdict is "healthy".
const char *findings_fault(const json_t *list);
