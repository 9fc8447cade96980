// SPDX-License-Identifier: Apache-2.0
// catalog_epochs.h - the catalog's list of epochs.
// Invariants: the first epoch after an unsafe cluster recovery replaces all earlier ones.
// Ownership:  results are valid until the catalog changes.
// See:        controlplane/catalog/catalog_epoch_list.h
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/catalog/catalog_epoch_list.h"

struct catalog_epochs {
    uint64_t version;  // of the last change; 0 = there was none, and nothing is encoded
    uint64_t term;     // of the leader that added the newest
    struct catalog_epoch_list list;
};

// Returns the newest list that this node has seen. On a catalog replica, that may be from a delta.
const struct catalog_epochs *catalog_epochs(const struct catalog *self);
// Returns the term of the leader that added the newest; 0 = none since the last recovery.
uint64_t catalog_epochs_term(const struct catalog *self);

// Repeating the command with the same term changes nothing.
struct catalog_add_epoch {
    uint64_t term;
    uint64_t wall_ms;
    uint32_t random;
};
void catalog_add_epoch_encode(struct codec_writer *w, const struct catalog_add_epoch *self);
