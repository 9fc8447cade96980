// SPDX-License-Identifier: Apache-2.0
// migrate_identity.h - the only reader of identities that require a version below 13.
// Thread:     pure.
// See:        docs/internals/formats.md
#pragma once

#include "dataplane/base/bytes.h"

// Replaces `out` with the same identity, but requiring CLUSTER_VERSION_MIN. Returns false if `file`
// is not an old identity. The caller must still decode the result, which may be corrupt.
bool migrate_identity(struct slice file, struct buf *out);
