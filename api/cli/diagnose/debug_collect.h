// SPDX-License-Identifier: Apache-2.0
// debug_collect.h - fetches a running cluster's diagnostics for a debug bundle.
// Invariants: no request needs a quorum or changes anything. Nodes are queried concurrently, and an
//             unresponsive one gets no further requests.
// Ownership:  everything is borrowed.
// Thread:     the main thread.
// See:        api/cli/bundle/README.md; tests/cluster/monitoring/debug_bundle_test.py
#pragma once

#include "api/cli/bundle/bundle.h"
#include "api/cli/session/session.h"

// Fails if nothing can be collected. Other failures are recorded in the manifest.
NODISCARD enum status debug_collect(struct bundle *bundle, struct err *err);
// Describes a failed request for the manifest.
const char *debug_collect_reason(enum status st);
