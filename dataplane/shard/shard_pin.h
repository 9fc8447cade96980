// SPDX-License-Identifier: Apache-2.0
// shard_pin.h - recognizes a feed by the owner of its pin or follower record.
// See:        docs/internals/protocols/followers.md
#pragma once

#include "dataplane/shard/shard.h"

static inline bool shard_is_feed_owner(struct slice owner) {
    return slice_has_prefix(owner, SLICE_LITERAL(SHARD_FEED_PIN_OWNER));
}
