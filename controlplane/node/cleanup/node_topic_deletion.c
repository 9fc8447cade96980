// SPDX-License-Identifier: Apache-2.0
// Once a shard's log has the fence, none of its leaders adds a message to the closed topic. A count
// after that is final, because it waits for prepared emits. node_cleanup.c cleans up after a crash.
#include "controlplane/node/cleanup/node_cleanup.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/plural.h"
#include "txn/command/command_retain.h"

#include <inttypes.h>
#include <string.h>

enum { PAGE_RECORDS = 4096, RENEW_NS = 2000000000 };

static void enter_home(struct node_topic_deletion *self, uint32_t home) {
    const struct slice start = slice_make(self->key, SHARD_KEYSPACE_PREFIX_SIZE);
    shard_keyspace_prefix(self->homes.keyspaces[home], self->key);
    self->home = home;
    self->next = (struct command_outbox){
        .from.key = start, .end = command_keyspace_end(start, self->end), .limit = PAGE_RECORDS};
}

static void enter(struct node_topic_deletion *self, enum node_topic_phase phase) {
    self->phase = phase;
    enter_home(self, 0);
}

void node_topic_deletion_init(struct node_topic_deletion *self, uint32_t keyspace, uint32_t topic) {
    node_topic_deletion_init_homes(self, (struct shard_homes){1, .keyspaces = {keyspace}}, topic);
}

void node_topic_deletion_init_homes(struct node_topic_deletion *self, struct shard_homes homes,
                                    uint32_t topic) {
    *self = (struct node_topic_deletion){.homes = homes, .topic = topic};
    enter(self, NODE_TOPIC_COUNT);
}

// --- Requests

static struct router_call catalog_request(const struct node_topic_deletion *self,
                                          enum catalog_topic_step step, struct codec_writer *w) {
    const uint32_t newest = self->homes.keyspaces[self->homes.count - 1];
    catalog_delete_topic_encode(
        w, &(struct catalog_delete_topic){newest, self->topic, step, self->version});
    return (struct router_call){.kind = COMMAND_CATALOG};
}

struct router_call node_topic_deletion_request(struct node_topic_deletion *self, uint64_t now_ns,
                                               struct codec_writer *w) {
    const enum node_topic_phase phase = self->phase;
    ASSERT(phase != NODE_TOPIC_DONE);
    // Never twice in a row, so that a slow catalog cannot stop all progress.
    self->renewing = !self->renewing && now_ns >= self->renew_ns &&
                     (phase == NODE_TOPIC_FENCE || phase == NODE_TOPIC_RECOUNT);
    if (phase == NODE_TOPIC_CLOSE || self->renewing) {
        self->renew_ns = now_ns + RENEW_NS;
        return catalog_request(self, CATALOG_TOPIC_CLOSE, w);
    }
    if (phase == NODE_TOPIC_FINISH) { return catalog_request(self, CATALOG_TOPIC_FINISH, w); }
    if (phase == NODE_TOPIC_REOPEN) { return catalog_request(self, CATALOG_TOPIC_REOPEN, w); }
    if (phase == NODE_TOPIC_FENCE) {
        command_fence_order_encode(
            w, &(struct command_fence_order){COMMAND_FENCE_TOPICS, .version = self->version});
        return (struct router_call){COMMAND_RETAIN, .key = self->next.from.key};
    }
    command_outbox_encode(w, &self->next);
    return (struct router_call){COMMAND_TALLY, .key = self->next.from.key};
}

// --- Results

// Returns false at the end of the last keyspace.
static bool continue_at(struct node_topic_deletion *self, struct slice key) {
    if (key.size == 0 || slice_compare(key, self->next.end) >= 0) {
        if (self->home + 1 == self->homes.count) { return false; }
        enter_home(self, self->home + 1);
        return true;
    }
    self->next.from.key = slice_make(memcpy(self->key, key.data, key.size), key.size);
    return true;
}

static void give_up(struct node_topic_deletion *self) {
    enter(self, self->phase == NODE_TOPIC_COUNT ? NODE_TOPIC_DONE : NODE_TOPIC_REOPEN);
}

static enum status on_counted(struct node_topic_deletion *self, struct slice payload) {
    const enum status st = command_tally_add(payload, self->tallies, &self->next);
    if (st != STATUS_OK || continue_at(self, self->next.from.key)) { return st; }
    const uint64_t *sums = self->tallies[command_topic_slot(self->topic)].sums;
    const uint64_t pending = sums[COMMAND_SUM_EFFECTS];
    const uint64_t dead = sums[COMMAND_SUM_DEAD];
    if (pending + dead == 0) {
        enter(self, self->phase == NODE_TOPIC_COUNT ? NODE_TOPIC_CLOSE : NODE_TOPIC_FINISH);
        return STATUS_OK;
    }
    (void)err_set(&self->err, STATUS_FAILED_PRECONDITION,
                  "the topic has %" PRIu64 " pending message%s and %" PRIu64
                  " dead letter%s; use the force option to discard them",
                  pending, plural(pending), dead, plural(dead));
    give_up(self);
    return STATUS_OK;
}

static enum status on_fenced(struct node_topic_deletion *self, struct slice payload) {
    struct command_space space = {0};
    const enum status st = command_space_decode(payload, &space);
    if (st == STATUS_OK && !continue_at(self, space.end)) {
        enter(self, MUTANT(DELETE_WITHOUT_RECOUNT) ? NODE_TOPIC_FINISH : NODE_TOPIC_RECOUNT);
    }
    command_held_deinit(&space.held);
    return st;
}

static enum status on_success(struct node_topic_deletion *self, struct slice payload) {
    if (self->renewing) { return STATUS_OK; }
    if (self->phase == NODE_TOPIC_FENCE) { return on_fenced(self, payload); }
    if (self->phase == NODE_TOPIC_COUNT || self->phase == NODE_TOPIC_RECOUNT) {
        return on_counted(self, payload);
    }
    struct catalog_result result;
    const enum status st = catalog_result_decode(payload, &result);
    if (st != STATUS_OK) { return st; }
    self->version = result.id;
    enter(self, self->phase == NODE_TOPIC_CLOSE ? NODE_TOPIC_FENCE : NODE_TOPIC_DONE);
    return STATUS_OK;
}

void node_topic_deletion_on_result(struct node_topic_deletion *self,
                                   const struct router_result *result) {
    if (self->phase == NODE_TOPIC_REOPEN) {
        enter(self, NODE_TOPIC_DONE);
        return;
    }
    const enum status st =
        result->status == STATUS_OK ? on_success(self, result->payload) : result->status;
    if (st == STATUS_OK) { return; }
    const struct slice why =
        result->detail.size > 0 ? result->detail : slice_from_string(status_text(st));
    if (self->phase != NODE_TOPIC_FINISH) {
        (void)err_set(&self->err, st == STATUS_UNKNOWN_OUTCOME ? STATUS_UNAVAILABLE : st,
                      "cannot check that the topic is empty, so it was not deleted: %.*s",
                      (int)why.size, (const char *)why.data);
    } else if (st == STATUS_FAILED_PRECONDITION) {
        (void)err_set(&self->err, STATUS_UNAVAILABLE,
                      "the topic was reopened during the check, so it was not deleted; try again");
    } else {
        (void)err_set(&self->err, st, "%.*s", (int)why.size, (const char *)why.data);
    }
    give_up(self);
}
