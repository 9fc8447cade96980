// SPDX-License-Identifier: Apache-2.0
// node_topic_deletion.h - the sequence of requests that deletes a topic only if it is empty.
// Invariants: no committed message is discarded. The caller may stop after any request.
// Ownership:  the caller owns the struct, and does not move it.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md; tests/sim/topic_deletion_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "txn/router/router.h"

enum node_topic_phase {
    NODE_TOPIC_COUNT,  // so that a topic with a backlog is never closed
    NODE_TOPIC_CLOSE,
    NODE_TOPIC_FENCE,
    NODE_TOPIC_RECOUNT,
    NODE_TOPIC_FINISH,
    NODE_TOPIC_REOPEN,  // after a failure
    NODE_TOPIC_DONE,
};

struct node_topic_deletion {
    // Read-only.
    enum node_topic_phase phase;
    struct err err;    // when done; FAILED_PRECONDITION = the topic is not empty
    uint64_t version;  // of the catalog, with the closure and finally with the deletion
    // Private.
    struct shard_homes homes;
    uint32_t home;  // index of the one being counted or fenced
    uint32_t topic;
    bool renewing;
    uint64_t renew_ns;
    struct command_outbox next;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    struct command_tally tallies[COMMAND_TOPICS_MAX];
};

void node_topic_deletion_init(struct node_topic_deletion *self, uint32_t keyspace, uint32_t topic);
// Takes the result of catalog_siblings. The topic must be empty in all of them.
void node_topic_deletion_init_homes(struct node_topic_deletion *self, struct shard_homes homes,
                                    uint32_t topic);
// Writes the payload of the next request, and returns a call with its kind and key.
struct router_call node_topic_deletion_request(struct node_topic_deletion *self, uint64_t now_ns,
                                               struct codec_writer *w);
void node_topic_deletion_on_result(struct node_topic_deletion *self,
                                   const struct router_result *result);
