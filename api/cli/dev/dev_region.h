// SPDX-License-Identifier: Apache-2.0
// dev_region.h - the regions whose places the development cluster knows, and the time between them.
// Invariants: a delay is the same in both directions, 0 within a region, and never less than the
//             time of light, which nodes take as a floor.
// Ownership:  constants.
// Thread:     any.
// See:        docs/how-to/use-the-cli.md; tests/unit/api/cli/dev_cluster_test.c
#pragma once

#include "dataplane/base/err.h"

#include <stdint.h>

struct dev_region {
    const char *name;
    int32_t latitude_microdegrees;
    int32_t longitude_microdegrees;
};

// Returns NULL for a name without a known place; err (may be NULL) then lists the known ones.
const struct dev_region *dev_region_find(const char *name, struct err *err);
// Returns the time of one way.
uint64_t dev_region_delay_us(const struct dev_region *a, const struct dev_region *b);
