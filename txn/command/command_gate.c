// SPDX-License-Identifier: Apache-2.0
// Finds what cluster version 14 has added to commits.
#include "dataplane/base/cluster_version.h"
#include "txn/command/command.h"
#include "txn/command/command_txn.h"

// Returns the verified commit in a request, or an empty slice.
static struct slice commit_in(enum command_kind kind, struct slice payload) {
    if (kind == COMMAND_PREPARE || kind == COMMAND_PREPARE_ALONE) {
        struct command_prepare_view prepare;
        return command_prepare_decode(payload, &prepare) == STATUS_OK ? prepare.part : SLICE_EMPTY;
    }
    return kind == COMMAND_COMMIT && command_commit_verify(payload) == STATUS_OK ? payload
                                                                                 : SLICE_EMPTY;
}

static bool keeps_mod_revision(struct slice commit) {
    if (commit.size == 0) { return false; }
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (mutation.meta.mod_revision != 0) { return true; }
    }
    return false;
}

const char *command_too_new(enum command_kind kind, struct slice payload, uint32_t version) {
    if (version < CLUSTER_VERSION_MOD_REVISIONS && keeps_mod_revision(commit_in(kind, payload))) {
        return "imported etcd keys require cluster version 14: run `lightcone cluster upgrade`";
    }
    return NULL;
}
