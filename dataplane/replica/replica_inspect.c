// SPDX-License-Identifier: Apache-2.0
#include "dataplane/replica/replica_inspect.h"

#include "dataplane/replica/replica_internal.h"

const struct raft_core *replica_raft(const struct replica *self) {
    return self->raft;
}
