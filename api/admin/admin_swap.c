// SPDX-License-Identifier: Apache-2.0
// A keyspace takes the place of another:
//
//   copy missing topics -> seal the old one -> floor the new one -> rename
//
// The node does this, and not the CLI, so that older CLIs and plain gRPC callers get it too.
//
// The rename applies only while the old keyspace has the version at which it was sealed. So a swap
// that fails changes that version: this stops a late rename, and has the leaders unseal.
#include "api/admin/admin_fence.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/plural.h"
#include "dataplane/loop/clock.h"

#include <stdio.h>
#include <string.h>

#define UNDO_NS UINT64_C(3000000000)
enum { WARNINGS_MAX = 3 };

struct swap {
    struct router_call router;  // first
    struct admin_call *call;
    struct catalog_alter_keyspace command;
    void (*reply)(struct admin_call *call);
    uint32_t topic;  // position in the old keyspace of the one being copied
    struct err failure;
    char *warnings[WARNINGS_MAX];
    size_t warning_count;
};

static const struct catalog_keyspace *keyspace_of(struct admin_call *call, uint32_t id) {
    return catalog_keyspace_shown(node_core_catalog(admin__core(call)), id);
}

static bool has_fences(const struct swap *self) {
    return catalog_cluster_version(node_core_catalog(admin__core(self->call))) >=
           CLUSTER_VERSION_FENCE;
}

static void warn(struct swap *self, const char *text) {
    ASSERT(self->warning_count < WARNINGS_MAX);
    self->warnings[self->warning_count++] = admin__text(self->call, text);
}

static void propose(struct swap *self, const struct catalog_alter_keyspace *command,
                    uint64_t deadline_ns,
                    void (*done)(struct router_call *, const struct router_result *)) {
    struct codec_writer w = codec_rewrite(&self->call->payload);
    catalog_alter_keyspace_encode(&w, command);
    ASSERT(w.status == STATUS_OK);
    admin__propose_with(self->call, &self->router, deadline_ns, done);
}

// --- Failure

static void report_failure(struct router_call *router, const struct router_result *result) {
    const struct swap *self = (struct swap *)router;
    (void)result;  // if the seal stays, the health check names the remedy
    admin__fail(self->call, self->failure.status, NULL, self->failure.message);
}

static void undo(struct admin_call *call) {
    struct swap *self = call->progress;
    const struct catalog_keyspace *old = keyspace_of(call, self->command.replaced);
    if (old == NULL || old->version != self->command.replaced_version) {
        report_failure(&self->router, NULL);
        return;
    }
    struct catalog_alter_keyspace touch = {.keyspace = old->id, .sets = CATALOG_ALTER_NAME};
    memcpy(touch.name, old->name, sizeof(touch.name));
    propose(self, &touch, loop_monotonic_ns() + UNDO_NS, report_failure);
}

// --- Seal, floor and rename

static void on_renamed(struct router_call *router, const struct router_result *result) {
    struct swap *self = (struct swap *)router;
    if (admin__take_version(self->call, result, "the rename failed", &self->failure)) {
        admin__wait(self->call, admin__all_hold, self->reply);
        return;
    }
    admin__go_on(self->call, undo);
}

static void rename_keyspace(struct admin_call *call, const struct fence_result *result) {
    struct swap *self = call->progress;
    (void)result;  // a shard that was skipped refuses watches from the beginning
    propose(self, &self->command, admin__deadline_ns(call), on_renamed);
}

// Tells the shards that their floor is the keyspace's beginning, and not the end of its retention.
static void mark_beginning(struct swap *self, struct hlc_ts floor) {
    const struct fence_config job = {.keyspace = self->command.keyspace,
                                     .goal = FENCE_BROADCAST,
                                     .order = {COMMAND_FENCE_CREATED, .at = floor}};
    if (has_fences(self)) {
        admin__fence_run(self->call, job, rename_keyspace);
    } else {
        rename_keyspace(self->call, NULL);
    }
}

static void on_floored(struct admin_call *call, const struct fence_result *result) {
    struct swap *self = call->progress;
    if (result->err.status == STATUS_NOT_SUPPORTED) {
        warn(self, "a node runs an older release, so reads at earlier times "
                   "may return no rows instead of an error");
    } else if (result->err.status != STATUS_OK) {
        self->failure = result->err;
        undo(call);
        return;
    }
    mark_beginning(self, result->floor);
}

static void set_floor(struct swap *self) {
    const struct fence_config job = {.keyspace = self->command.keyspace,
                                     .goal = MUTANT(NO_FLOOR) ? FENCE_LOOK : FENCE_FLOOR};
    admin__fence_run(self->call, job, on_floored);
}

static void on_sealed(struct admin_call *call, const struct fence_result *result) {
    if (result->skipped > 0) {
        char text[ERR_MESSAGE_SIZE];
        (void)snprintf(
            text, sizeof(text),
            "%u shard%s of the replaced keyspace did not respond and will be sealed once reachable",
            result->skipped, plural(result->skipped));
        warn(call->progress, text);
    }
    set_floor(call->progress);
}

static void seal(struct swap *self, const struct catalog_keyspace *old) {
    if (!has_fences(self)) {
        warn(self, "below cluster version 11, open transactions can still "
                   "commit into the replaced keyspace");
        set_floor(self);
        return;
    }
    self->command.replaced_version = old->version;
    const struct fence_config job = {.keyspace = old->id,
                                     .goal = FENCE_BROADCAST,
                                     .order = {COMMAND_FENCE_SEAL, .version = old->version}};
    admin__fence_run(self->call, job, on_sealed);
}

// --- Topics

static void copy_topics(struct admin_call *call);

// Returns the id in the new keyspace of the topic being copied; 0 = there is none.
static uint32_t copied_topic(struct admin_call *call) {
    const struct swap *self = call->progress;
    const struct catalog_keyspace *old = keyspace_of(call, self->command.replaced);
    const struct catalog_keyspace *fresh = keyspace_of(call, self->command.keyspace);
    return old != NULL && fresh != NULL
               ? catalog_topic(fresh, slice_from_string(old->topics[self->topic]))
               : 0;
}

static bool has_topic(struct admin_call *call) {
    return copied_topic(call) != 0;
}

static void on_settings_copied(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__proposed(router, result);
    if (call != NULL) { admin__go_on(call, copy_topics); }
}

static void copy_settings(struct admin_call *call) {
    const struct swap *self = call->progress;
    const struct catalog_keyspace *old = keyspace_of(call, self->command.replaced);
    if (old == NULL || !has_topic(call)) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL, "a copied topic has not reached this node yet");
        return;
    }
    const struct catalog_alter_topic command = {self->command.keyspace, copied_topic(call),
                                                CATALOG_SET_PAUSED | CATALOG_SET_REFUSALS_MAX |
                                                    CATALOG_SET_VISIBILITY | CATALOG_SET_BYTES_MAX |
                                                    CATALOG_SET_DELIVERIES_MAX,
                                                old->settings[self->topic]};
    struct codec_writer w = codec_rewrite(&call->payload);
    catalog_alter_topic_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    admin__propose(call, on_settings_copied);
}

static void on_topic_created(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__proposed(router, result);
    if (call != NULL) { admin__wait(call, has_topic, copy_settings); }
}

static void copy_topics(struct admin_call *call) {
    struct swap *self = call->progress;
    const struct catalog_keyspace *old = admin__keyspace_of(call, "", self->command.replaced);
    if (old == NULL) { return; }
    while (self->topic < old->topic_count &&
           (catalog_topic_at(old, self->topic) == 0 || has_topic(call))) {
        self->topic++;
    }
    if (self->topic == old->topic_count) {
        seal(self, old);
        return;
    }
    struct codec_writer w = codec_rewrite(&call->payload);
    catalog_create_topic_encode(
        &w, &(struct catalog_create_topic){self->command.keyspace,
                                           slice_from_string(old->topics[self->topic])});
    ASSERT(w.status == STATUS_OK);
    admin__propose(call, on_topic_created);
}

// --- Entry points

void admin__alter(struct admin_call *call, const struct catalog_alter_keyspace *command,
                  void (*reply)(struct admin_call *call)) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    struct swap *self = call->progress = admin__alloc(call, sizeof(*self));
    *self = (struct swap){.call = call, .command = *command, .reply = reply};
    const bool renames = request->name[0] != '\0' && strcmp(request->name, request->keyspace) != 0;
    // Every release restores into a keyspace with this prefix.
    const bool restored =
        slice_has_prefix(slice_from_string(request->keyspace), SLICE_LITERAL("restoring-"));
    if (renames && command->replaced != 0) {
        warn(self, "pending outbox messages, transaction outcomes, locks and history remain in the "
                   "replaced keyspace");
        copy_topics(call);
    } else if (renames && !shard_is_home(command->keyspace) && (restored || request->replace)) {
        set_floor(self);
    } else {
        struct codec_writer w = codec_rewrite(&call->payload);
        catalog_alter_keyspace_encode(&w, command);
        ASSERT(w.status == STATUS_OK);
        admin__change(call, reply);
    }
}

uint32_t admin__altered(const struct admin_call *call) {
    return ((const struct swap *)call->progress)->command.keyspace;
}

void admin__add_swap_warnings(struct admin_call *call, Lightcone__V1__KeyspaceAlterResponse *out) {
    const struct swap *self = call->progress;
    for (size_t i = 0; i < self->warning_count; i++) {
        admin__add_warning(call, &out->warnings, &out->n_warnings, self->warnings[i]);
    }
}
