// SPDX-License-Identifier: Apache-2.0
// Drives node_swap.h for KeyspaceAlter. The node does this, and not the CLI, so that older CLIs and
// plain gRPC callers get it too.
#include "api/admin/admin_keyspace.h"
#include "api/admin/admin_round.h"
#include "controlplane/node/shards/node_swap.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/plural.h"
#include "dataplane/loop/clock.h"
#include "dataplane/shard/shard_keyspace.h"

#include <stdio.h>
#include <string.h>

#define UNDO_NS UINT64_C(3000000000)

struct swap {
    struct router_call router;  // first
    struct admin_call *call;
    void (*reply)(struct admin_call *call);
    uint32_t keyspace;
    struct admin_walk *walk;  // of the count in progress; NULL = none
    struct node_swap steps;   // zero for an alteration that is no swap
};

static void step(struct admin_call *call);

static bool is_ready(struct admin_call *call) {
    const struct swap *self = call->progress;
    return node_swap_is_ready(&self->steps, node_core_catalog(admin__core(call)));
}

static void finish(struct swap *self) {
    const struct err *err = &self->steps.err;
    if (err->status == STATUS_OK) {
        self->call->version = self->steps.version;
        admin__wait(self->call, admin__all_hold, self->reply);
        return;
    }
    char text[2 * ERR_MESSAGE_SIZE];
    (void)snprintf(text, sizeof(text), "%s%s", err->message,
                   self->steps.stays_sealed
                       ? "; the keyspace may reject writes until this is retried, see "
                         "`lightcone cluster status`"
                       : "");
    admin__fail(self->call, err->status, NULL, text);
}

static void on_proposal(struct router_call *router, const struct router_result *result) {
    struct swap *self = (struct swap *)router;
    node_swap_on_proposal(&self->steps, result);
    if (self->steps.phase == NODE_SWAP_DONE) {
        finish(self);
    } else if (is_ready(self->call)) {
        admin__go_on(self->call, step);
    } else {
        admin__wait(self->call, is_ready, step);
    }
}

static void on_job(struct admin_call *call, const struct fence_result *result) {
    struct swap *self = call->progress;
    node_swap_on_job(&self->steps, result);
    step(call);
}

static void on_tally(struct router_call *router, const struct router_result *result) {
    struct swap *self = (struct swap *)router;
    node_swap_on_tally(&self->steps, node_core_catalog(admin__core(self->call)), result);
    if (self->steps.phase == NODE_SWAP_DONE) {
        finish(self);
    } else {
        admin__go_on(self->call, step);
    }
}

static void ask_for_tally(struct swap *self) {
    struct admin_call *call = self->call;
    self->router = (struct router_call){.kind = COMMAND_TALLY,
                                        .key = node_swap_tally_key(&self->steps),
                                        .deadline_ns = admin__deadline_ns(call),
                                        .done = on_tally};
    if (self->walk == NULL) { self->walk = admin__walk_create(call, GATEWAY_RATE_FREE); }
    admin__walk_step(self->walk, &self->router);
}

static void step(struct admin_call *call) {
    struct swap *self = call->progress;
    struct codec_writer w = codec_rewrite(&call->payload);
    struct fence_config job;
    switch (node_swap_request(&self->steps, node_core_catalog(admin__core(call)), &w, &job)) {
    case NODE_SWAP_PROPOSAL:
        admin__propose_with(call, &self->router,
                            self->steps.phase == NODE_SWAP_UNDO ? loop_monotonic_ns() + UNDO_NS
                                                                : admin__deadline_ns(call),
                            on_proposal);
        break;
    case NODE_SWAP_JOB:
        self->walk = NULL;  // the first count ends early if the last topic is deleted
        admin__fence_run(call, job, on_job);
        break;
    case NODE_SWAP_TALLY:
        ask_for_tally(self);
        break;
    case NODE_SWAP_NO_REQUEST:
        finish(self);
        break;
    }
}

// The new keyspace loses its history too. That of a restore has had no clients.
static struct shard_homes losing_history(struct admin_call *call,
                                         const struct catalog_alter_keyspace *command,
                                         bool restored) {
    struct shard_homes all = {0};
    if (command->replaced != 0) {
        all = catalog_siblings(node_core_catalog(admin__core(call)), command->replaced);
    }
    if (!restored && all.count < SHARD_HOMES_MAX) {
        all.keyspaces[all.count++] = command->keyspace;
    }
    return all;
}

void admin__alter(struct admin_call *call, const struct catalog_alter_keyspace *command,
                  void (*reply)(struct admin_call *call)) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    struct swap *self = call->progress = admin__alloc(call, sizeof(*self));
    *self = (struct swap){.call = call, .reply = reply, .keyspace = command->keyspace};
    const bool renames = request->name[0] != '\0' && strcmp(request->name, request->keyspace) != 0;
    const bool restored = shard_is_staging(request->keyspace);
    if (renames && (restored || (request->replace && !shard_is_home(command->keyspace)))) {
        node_swap_init(&self->steps, command);
        self->steps.expected = request->replaced_ids;
        self->steps.expected_count = request->n_replaced_ids;
        // A restore brings its own messages, and may be replacing a keyspace that has lost shards.
        if (command->replaced != 0 && !restored && !request->force) {
            node_swap_require_empty_outbox(&self->steps);
        }
        if (request->force) {
            step(call);
        } else {
            admin__require_no_feeds(call, losing_history(call, command, restored), step);
        }
        return;
    }
    struct codec_writer w = codec_rewrite(&call->payload);
    catalog_alter_keyspace_encode(&w, command);
    ASSERT(w.status == STATUS_OK);
    admin__change(call, reply);
}

uint32_t admin__altered(const struct admin_call *call) {
    return ((const struct swap *)call->progress)->keyspace;
}

void admin__add_swap_warnings(struct admin_call *call, Lightcone__V1__KeyspaceAlterResponse *out) {
    const struct node_swap *steps = &((const struct swap *)call->progress)->steps;
    const bool replaces = steps->command.replaced != 0 && !shard_is_home(steps->command.keyspace);
    char unsealed[ERR_MESSAGE_SIZE];
    (void)snprintf(
        unsealed, sizeof(unsealed),
        "%u shard%s of the replaced keyspace did not respond and will be sealed once reachable",
        steps->unsealed, plural(steps->unsealed));
    const struct {
        bool applies;
        const char *text;
    } warnings[] = {
        {replaces && !steps->counts, "pending outbox messages, transaction outcomes, locks and "
                                     "history remain in the replaced keyspace"},
        {steps->counts, "transaction outcomes, locks and history remain in the replaced keyspace"},
        {steps->unsealed > 0, unsealed},
        {steps->followed,
         "released the pin of the keyspace's continuous backup, which will take a new backup"},
        {steps->lacks_alert, "the backup alert may be off until the keyspace's next backup; see "
                             "`lightcone backup status`"},
        {steps->unmarked > 0, "a shard did not respond, so a watch from the beginning will fail; "
                              "scan the keyspace and watch from that snapshot instead"},
    };
    for (size_t i = 0; i < sizeof(warnings) / sizeof(warnings[0]); i++) {
        if (!warnings[i].applies) { continue; }
        admin__add_warning(call, &out->warnings, &out->n_warnings, warnings[i].text);
    }
}
