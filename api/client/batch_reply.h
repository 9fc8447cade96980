// SPDX-License-Identifier: Apache-2.0
// batch_reply.h - decodes a BatchReply, and joins one that arrives in parts.
// Invariants: parts of different replies are never joined.
// Ownership:  a reply points into its message or into the parts.
// Thread:     confined to the reader of the stream.
// See:        api/proto/lightcone.proto
#pragma once

#include "api/proto/lightcone.fields.h"
#include "dataplane/base/bytes.h"

// The fields of BatchReply that enum lc_kind lacks. BatchItem has the same numbers.
enum {
    LC_FIELD_ERROR = PB_BATCH_REPLY_ERROR,
    LC_FIELD_SCAN = PB_BATCH_REPLY_SCAN,
    LC_FIELD_TRANSACT = PB_BATCH_REPLY_TRANSACT,
};

struct lc_batch_reply {
    uint64_t tag;
    uint32_t field;  // of the body; 0 = more parts follow
    struct slice body;
};

// Starts zeroed.
struct lc_parts {
    uint64_t tag;
    struct buf joined;
};

// CORRUPT; RESOURCE_EXHAUSTED. After either, no later reply of the stream can be trusted.
NODISCARD enum status lc__batch_reply_decode(struct lc_parts *parts, struct slice message,
                                             struct lc_batch_reply *out);
// Call this after using a reply.
void lc__batch_reply_release(struct lc_parts *parts, const struct lc_batch_reply *reply);
