// SPDX-License-Identifier: Apache-2.0
//   COUNT -> TOPICS -> SEAL -> RECOUNT -> START_HISTORY -> MARK -> ALERT -> RENAME -> DONE
//                                 |         |                         |        ^
//                                 +---------+--------> UNDO <---------+        |
//                                                       +----------------------+
//
// COUNT and RECOUNT run only if the old keyspace must have no outbox messages. RECOUNT also fails
// if a shard has missed the seal.
// SEAL runs for each home of an old active-active keyspace, and START_HISTORY and MARK for each
// new home.
// ALERT runs for each backup status that SEAL has found.
//
// The rename applies only while the old keyspace has the version at which it was sealed. UNDO
// changes that version: this stops a late rename, and has the leaders unseal (node_seal.c). After a
// crash the seal stays until the swap is run again or the keyspace is altered, as `cluster status`
// advises.
#include "controlplane/node/shards/node_swap.h"

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/assert.h"
#include "txn/command/command_retain.h"

#include <string.h>

enum { PAGE_RECORDS = 4096 };

enum {
    ALL_SETTINGS = CATALOG_SET_PAUSED | CATALOG_SET_REFUSALS_MAX | CATALOG_SET_VISIBILITY |
                   CATALOG_SET_BYTES_MAX | CATALOG_SET_DELIVERIES_MAX
};

void node_swap_init(struct node_swap *self, const struct catalog_alter_keyspace *command) {
    ASSERT((command->sets & CATALOG_ALTER_NAME) != 0);
    ASSERT(command->replaced != command->keyspace);
    ASSERT(command->replaced_version == 0);
    *self = (struct node_swap){.phase = command->replaced != 0 ? NODE_SWAP_TOPICS
                                                               : NODE_SWAP_START_HISTORY,
                               .command = *command};
}

static void give_up(struct node_swap *self) {
    ASSERT(self->err.status != STATUS_OK);
    const bool undoes = self->command.replaced_version != 0;
    self->phase = undoes ? NODE_SWAP_UNDO : NODE_SWAP_DONE;
}

static void fail(struct node_swap *self, enum status st, const char *message) {
    (void)err_set(&self->err, st, "%s", message);
    give_up(self);
}

// --- Messages

#define DISCARD_ADVICE "use the force option to leave them in the replaced keyspace"

static void rewind_count(struct node_swap *self) {
    const struct slice start = slice_make(self->key, SHARD_KEYSPACE_PREFIX_SIZE);
    shard_keyspace_prefix(self->command.replaced, self->key);
    self->next = (struct command_outbox){
        .from.key = start, .end = command_keyspace_end(start, self->end), .limit = PAGE_RECORDS};
}

void node_swap_require_empty_outbox(struct node_swap *self) {
    ASSERT(self->phase == NODE_SWAP_TOPICS);
    ASSERT(!shard_is_home(self->command.replaced));
    self->counts = true;
    self->phase = NODE_SWAP_COUNT;
    rewind_count(self);
}

static void finish_count(struct node_swap *self) {
    self->phase = self->phase == NODE_SWAP_COUNT ? NODE_SWAP_TOPICS : NODE_SWAP_START_HISTORY;
    rewind_count(self);
}

static bool has_topic(const struct catalog_keyspace *keyspace) {
    for (uint32_t slot = 0; keyspace != NULL && slot < keyspace->topic_count; slot++) {
        if (catalog_topic_at(keyspace, slot) != 0) { return true; }
    }
    return false;
}

static enum node_swap_request request_count(struct node_swap *self, const struct catalog *catalog,
                                            struct codec_writer *w) {
    if (self->unsealed > 0) {
        fail(self, STATUS_UNAVAILABLE,
             "a shard of the keyspace to replace did not respond, and may still accept commits or "
             "have outbox messages; try again, or " DISCARD_ADVICE);
    } else if (!has_topic(catalog_keyspace_shown(catalog, self->command.replaced))) {
        finish_count(self);
    } else {
        command_outbox_encode(w, &self->next);
        return NODE_SWAP_TALLY;
    }
    return NODE_SWAP_NO_REQUEST;
}

struct slice node_swap_tally_key(const struct node_swap *self) {
    return self->next.from.key;
}

// A deleted topic may still have records, which are being cleared.
static const char *topic_with_messages(const struct catalog_keyspace *keyspace,
                                       const struct command_tally *tallies) {
    for (uint32_t slot = 0; keyspace != NULL && slot < keyspace->topic_count; slot++) {
        const uint64_t *sums = tallies[slot].sums;
        if (catalog_topic_at(keyspace, slot) != 0 &&
            sums[COMMAND_SUM_EFFECTS] + sums[COMMAND_SUM_DEAD] > 0) {
            return keyspace->topics[slot];
        }
    }
    return NULL;
}

void node_swap_on_tally(struct node_swap *self, const struct catalog *catalog,
                        const struct router_result *result) {
    ASSERT(self->phase == NODE_SWAP_COUNT || self->phase == NODE_SWAP_RECOUNT);
    struct command_tally tallies[COMMAND_TOPICS_MAX] = {0};
    const enum status st = result->status == STATUS_OK
                               ? command_tally_add(result->payload, tallies, &self->next)
                               : result->status;
    const char *topic =
        topic_with_messages(catalog_keyspace_shown(catalog, self->command.replaced), tallies);
    const struct slice key = self->next.from.key;
    if (st != STATUS_OK) {
        fail(self, STATUS_UNAVAILABLE,
             "cannot check the keyspace to replace for outbox messages; try again, "
             "or " DISCARD_ADVICE);
    } else if (topic != NULL) {
        (void)err_set(
            &self->err, STATUS_FAILED_PRECONDITION,
            "topic %s has pending messages or dead letters; consume them, or " DISCARD_ADVICE,
            topic);
        give_up(self);
    } else if (key.size == 0 || slice_compare(key, self->next.end) >= 0) {
        finish_count(self);
    } else {
        self->next.from.key = slice_make(memmove(self->key, key.data, key.size), key.size);
    }
}

// --- Topics

bool node_swap_is_ready(const struct node_swap *self, const struct catalog *catalog) {
    const struct catalog_keyspace *fresh = catalog_keyspace_shown(catalog, self->command.keyspace);
    if (self->phase != NODE_SWAP_TOPICS || fresh == NULL) { return true; }
    return catalog_version(catalog) >= self->version &&
           (self->new_topic[0] == '\0' ||
            catalog_topic(fresh, slice_from_string(self->new_topic)) != 0);
}

static bool has_default_settings(struct command_topic topic) {
    topic.closed = topic.renewed = 0;
    return command_topic_equal(&topic, &COMMAND_TOPIC_DEFAULT);
}

// Returns false if nothing is left to copy. A topic with default settings takes those of the old
// keyspace, because a swap that was interrupted may have created it.
static bool write_topic(struct node_swap *self, const struct catalog *catalog,
                        const struct catalog_keyspace *old, const struct catalog_keyspace *fresh,
                        struct codec_writer *w) {
    self->new_topic[0] = '\0';
    for (uint32_t slot = 0; slot < old->topic_count; slot++) {
        if (catalog_topic_at(old, slot) == 0) { continue; }
        const struct slice name = slice_from_string(old->topics[slot]);
        const uint32_t topic = catalog_topic(fresh, name);
        if (topic == 0) {
            memcpy(self->new_topic, name.data, name.size + 1);
            catalog_create_topic_encode(w, &(struct catalog_create_topic){fresh->id, name});
            return true;
        }
        if (!has_default_settings(old->settings[slot]) &&
            has_default_settings(catalog_topic_settings(catalog, fresh->id, topic))) {
            catalog_alter_topic_encode(w, &(struct catalog_alter_topic){
                                              fresh->id, topic, ALL_SETTINGS, old->settings[slot]});
            return true;
        }
    }
    return false;
}

static bool has_expected_homes(const struct node_swap *self, const struct catalog *catalog) {
    if (self->expected_count == 0) { return true; }
    const struct shard_homes homes = catalog_siblings(catalog, self->command.replaced);
    uint32_t found = 0;
    for (uint32_t i = 0; i < homes.count; i++) {
        size_t at = 0;
        while (at < self->expected_count && self->expected[at] != homes.keyspaces[i]) {
            at++;
        }
        found += at < self->expected_count;
    }
    return found == homes.count && found == self->expected_count;
}

// The seal takes the version of the catalog that showed the expected homes and no missing topic. So
// a home or topic that is added later fails the rename.
static enum node_swap_request request_topic(struct node_swap *self, const struct catalog *catalog,
                                            struct codec_writer *w) {
    const struct catalog_keyspace *old = catalog_keyspace_shown(catalog, self->command.replaced);
    const struct catalog_keyspace *fresh = catalog_keyspace_shown(catalog, self->command.keyspace);
    if (old == NULL || fresh == NULL) {
        fail(self, STATUS_NOT_FOUND, "the keyspace was deleted");
    } else if (!has_expected_homes(self, catalog)) {
        fail(self, STATUS_FAILED_PRECONDITION,
             "the keyspace was replaced or given other homes during the restore");
    } else if (!node_swap_is_ready(self, catalog)) {
        fail(self, STATUS_UNAVAILABLE, "a copied topic has not reached this node yet");
    } else if (write_topic(self, catalog, old, fresh, w)) {
        return NODE_SWAP_PROPOSAL;
    } else {
        self->command.replaced_version = old->version;
        self->phase = NODE_SWAP_SEAL;
    }
    return NODE_SWAP_NO_REQUEST;
}

// --- The backup alert

static void note_alert(struct node_swap *self, struct command_backup status) {
    if (status.saved.v == 0 && status.due.v == 0) { return; }
    ASSERT(self->alert_count < sizeof(self->alerts) / sizeof(self->alerts[0]));
    self->alerts[self->alert_count++] = (struct node_swap_alert){self->sealing, status};
}

// Homes are backed up separately, so an alert stays in its region if that still has a home.
static uint32_t successor_of(const struct catalog *catalog, uint32_t old, uint32_t fresh) {
    if (!shard_is_home(old)) { return fresh; }
    const char *region = catalog_home_region(catalog, old, shard_home_number(old));
    const struct shard_homes homes = catalog_homes(catalog, fresh);
    for (uint32_t i = 0; i < homes.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, homes.keyspaces[i]);
        if (strcmp(catalog_region_of(home), region) == 0) { return home->id; }
    }
    return fresh;
}

// A schedule keeps its deadline. It has saved nothing yet, so it does not overwrite a schedule of
// the new keyspace.
static enum node_swap_request request_alert(struct node_swap *self, const struct catalog *catalog,
                                            struct fence_config *out_job) {
    ASSERT(self->alert_count > 0);
    const struct node_swap_alert *it = &self->alerts[--self->alert_count];
    *out_job = (struct fence_config){
        .keyspace = successor_of(catalog, it->keyspace, self->command.keyspace),
        .goal = FENCE_ALERT,
        .alert = {COMMAND_RETAIN_BACKUP, it->status.saved, .id = it->status.id}};
    if (it->status.due.v != 0) {
        const uint64_t due_us = hlc_wall_us(it->status.due);
        const uint64_t now_us = hlc_wall_us(self->history_start);
        out_job->alert.ttl_us = due_us > now_us ? due_us - now_us : 1;
    }
    return NODE_SWAP_JOB;
}

// --- Requests

static uint32_t choose_home(struct node_swap *self, const struct catalog *catalog,
                            uint32_t keyspace) {
    const struct shard_homes homes = catalog_siblings(catalog, keyspace);
    self->has_next_home = self->home + 1 < homes.count;
    return self->home < homes.count ? homes.keyspaces[self->home] : keyspace;
}

static void finish_home(struct node_swap *self, enum node_swap_phase again,
                        enum node_swap_phase next) {
    self->phase = self->has_next_home ? again : next;
    self->home = self->has_next_home ? self->home + 1 : 0;
}

static enum node_swap_request request_undo(struct node_swap *self, const struct catalog *catalog,
                                           struct codec_writer *w) {
    const struct catalog_keyspace *old = catalog_keyspace_shown(catalog, self->command.replaced);
    if (old == NULL || old->version != self->command.replaced_version) {
        self->phase = NODE_SWAP_DONE;
        return NODE_SWAP_NO_REQUEST;
    }
    struct catalog_alter_keyspace touch = {
        .keyspace = old->id, .sets = CATALOG_ALTER_NAME, .replaced_version = old->version};
    memcpy(touch.name, old->name, catalog_base_name(old).size);
    catalog_alter_keyspace_encode(w, &touch);
    return NODE_SWAP_PROPOSAL;
}

// Returns no request if it has only moved on to another phase.
static enum node_swap_request request_in_phase(struct node_swap *self,
                                               const struct catalog *catalog,
                                               struct codec_writer *w,
                                               struct fence_config *out_job) {
    const struct catalog_alter_keyspace *command = &self->command;
    switch (self->phase) {
    case NODE_SWAP_COUNT:
    case NODE_SWAP_RECOUNT:
        return request_count(self, catalog, w);
    case NODE_SWAP_TOPICS:
        return request_topic(self, catalog, w);
    case NODE_SWAP_SEAL:
        ASSERT(command->replaced_version != 0);
        self->sealing = choose_home(self, catalog, command->replaced);
        *out_job = (struct fence_config){
            .keyspace = self->sealing,
            .goal = FENCE_BROADCAST,
            .order = {COMMAND_FENCE_SEAL, .version = command->replaced_version}};
        return NODE_SWAP_JOB;
    case NODE_SWAP_START_HISTORY:
        *out_job = (struct fence_config){.keyspace = choose_home(self, catalog, command->keyspace),
                                         .goal = FENCE_START_HISTORY};
        out_job->overrides_followers = true;
        return NODE_SWAP_JOB;
    case NODE_SWAP_MARK:
        *out_job =
            (struct fence_config){.keyspace = choose_home(self, catalog, command->keyspace),
                                  .goal = FENCE_BROADCAST,
                                  .order = {COMMAND_FENCE_CREATED, .at = self->history_start}};
        return NODE_SWAP_JOB;
    case NODE_SWAP_ALERT:
        return request_alert(self, catalog, out_job);
    case NODE_SWAP_RENAME:
        ASSERT_IF(command->replaced != 0, command->replaced_version != 0);
        catalog_alter_keyspace_encode(w, command);
        return NODE_SWAP_PROPOSAL;
    case NODE_SWAP_UNDO:
        return request_undo(self, catalog, w);
    case NODE_SWAP_DONE:
        break;
    }
    return NODE_SWAP_NO_REQUEST;
}

enum node_swap_request node_swap_request(struct node_swap *self, const struct catalog *catalog,
                                         struct codec_writer *w, struct fence_config *out_job) {
    enum node_swap_request request = NODE_SWAP_NO_REQUEST;
    while (request == NODE_SWAP_NO_REQUEST && self->phase != NODE_SWAP_DONE) {
        const enum node_swap_phase before = self->phase;
        request = request_in_phase(self, catalog, w, out_job);
        ASSERT((request == NODE_SWAP_NO_REQUEST) == (self->phase > before));
    }
    ASSERT(w->status == STATUS_OK);
    return request;
}

// --- Results

void node_swap_on_proposal(struct node_swap *self, const struct router_result *result) {
    if (self->phase == NODE_SWAP_UNDO) {
        // The catalog refuses if the keyspace was deleted or renamed, which also unseals it.
        const enum status st = result->status;
        self->stays_sealed = st != STATUS_OK && st != STATUS_NOT_FOUND &&
                             st != STATUS_ALREADY_EXISTS && st != STATUS_FAILED_PRECONDITION;
        self->phase = NODE_SWAP_DONE;
        return;
    }
    const bool renames = self->phase == NODE_SWAP_RENAME;
    ASSERT(renames || self->phase == NODE_SWAP_TOPICS);
    struct catalog_result decoded = {0};
    if (catalog_result_decode(result->payload, &decoded) != STATUS_OK) {
        decoded.detail = SLICE_EMPTY;
    }
    // The router may have sent the creation twice. Its result is not a version.
    if (self->new_topic[0] != '\0' &&
        (result->status == STATUS_OK || result->status == STATUS_ALREADY_EXISTS)) {
        return;
    }
    if (result->status == STATUS_OK) {
        self->version = decoded.id;
        if (renames) { self->phase = NODE_SWAP_DONE; }
        return;
    }
    struct slice why = decoded.detail.size > 0 ? decoded.detail : result->detail;
    if (why.size == 0) {
        why = slice_from_string(renames ? "the rename failed" : "a topic could not be copied");
    }
    (void)err_set(&self->err, result->status, "%.*s", (int)why.size, (const char *)why.data);
    give_up(self);
}

void node_swap_on_job(struct node_swap *self, const struct fence_result *result) {
    const enum status st = result->err.status;
    if (self->phase == NODE_SWAP_SEAL) {
        self->unsealed += result->skipped;
        self->lacks_alert |= result->skipped > 0;
        for (uint32_t i = 0; i < result->backups.count; i++) {
            note_alert(self, result->backups.items[i]);
        }
        finish_home(self, NODE_SWAP_SEAL,
                    self->counts ? NODE_SWAP_RECOUNT : NODE_SWAP_START_HISTORY);
    } else if (self->phase == NODE_SWAP_MARK) {
        self->unmarked += result->skipped;
        finish_home(self, NODE_SWAP_START_HISTORY,
                    self->alert_count > 0 ? NODE_SWAP_ALERT : NODE_SWAP_RENAME);
    } else if (self->phase == NODE_SWAP_ALERT) {
        self->lacks_alert |= st != STATUS_OK;
        if (self->alert_count == 0) { self->phase = NODE_SWAP_RENAME; }
    } else if (st == STATUS_OK) {
        ASSERT(self->phase == NODE_SWAP_START_HISTORY);
        self->history_start = result->history_start;
        self->followed = self->followed || result->followed;
        self->phase = NODE_SWAP_MARK;
    } else {
        ASSERT(self->phase == NODE_SWAP_START_HISTORY);
        self->err = result->err;
        give_up(self);
    }
}
