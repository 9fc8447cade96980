// SPDX-License-Identifier: Apache-2.0
// index_change.h - creates or drops an index in the session's keyspace, and shows the progress.
// Invariants: an interrupted change resumes when it is run again.
// Ownership:  arguments are borrowed; the caller frees the reply.
// Thread:     the command's.
// See:        api/client/lightcone_collection.h
#pragma once

#include "api/client/lightcone_collection.h"
#include "api/toolkit/session/session.h"

struct index_change {
    const char *collection;
    const struct lc_index *create;  // NULL = drop
    const char *drop;
    struct lc_index_progress progress;  // read-only
};

// Fills the reply in any case, and returns its status.
NODISCARD enum status index_change_run(struct cli *cli, struct index_change *change,
                                       struct lc_reply *out);
