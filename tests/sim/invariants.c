// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/invariants.h"

#include "tests/lib/mvcc_checks.h"
#include "tests/lib/violations.h"
#include "tests/sim/disk/sim_log.h"
#include "tests/sim/world.h"

static void report(struct sim_node *node, const char *part, const char *violation) {
    if (violation != NULL) {
        sim_fail(node->world, "node %u, %s: %s", node->id.v, part, violation);
    }
}

void sim_invariants_check_spans(struct sim_node *node) {
    report(node, "span cache", mvcc_spans_violation(apply_store(node_core_apply(node->core))));
}

void sim_invariants_check(struct sim_node *node) {
    report(node, "homes", homes_violation(node_core_homes(node->core)));
    if (node->world->plan.buffer_table_size > 0) {
        report(node, "write buffer", write_buffer_violation(node->data));
    }
    if (node->segments != NULL) { report(node, "log", seglog_violation(node->segments->log)); }
}
