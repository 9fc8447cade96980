// SPDX-License-Identifier: Apache-2.0
// catalog_topic.h - the id that a resent commit uses for a topic that may have been deleted.
// Invariants: no topic ever has a placeholder id, and even a stale catalog considers it deleted.
// Ownership:  the keyspace is borrowed.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md; tests/cluster/streams/queue_test.py
#pragma once

#include "controlplane/catalog/catalog.h"

// Prefers the first vacated slot. Returns 0 if the keyspace has never deleted a topic.
uint32_t catalog_topic_placeholder(const struct catalog_keyspace *keyspace);
