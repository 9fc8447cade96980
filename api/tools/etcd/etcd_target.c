// SPDX-License-Identifier: Apache-2.0
// The steps are: fence, rename, (import), lift the fence, rename back. The name and the fence show
// a later run how far an earlier one got. The fence's note is the keyspace's real name.
#include "api/tools/etcd/etcd_target.h"

#include "api/etcd/core/etcd_layout.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/retain.h"
#include "api/toolkit/session/row_scan.h"
#include "dataplane/shard/shard_home.h"

#include <inttypes.h>
#include <string.h>

#define ACTION(name)    LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_##name
#define HINT(self, ...) (void)snprintf((self)->hint, sizeof((self)->hint), __VA_ARGS__)

// Backups skip such a name, and restores do not take it for theirs, which end in hex digits.
void etcd_target_staging_name(const char *name, char out[ETCD_TARGET_NAME_SIZE]) {
    (void)snprintf(out, ETCD_TARGET_NAME_SIZE, ETCD_IMPORT_NAME_FORMAT, name);
}

static enum status find(struct etcd_target *self, struct err *err) {
    uint32_t named = 0;
    uint32_t staged = 0;
    enum status st = lookup_keyspace(&self->session, self->name, &named, err);
    if (st == STATUS_OK) { st = lookup_keyspace(&self->session, self->staging, &staged, err); }
    if (st != STATUS_OK) { return st; }
    if (named != 0 && staged != 0) {
        HINT(self, "delete one of them with `lightcone keyspace delete`");
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "both %s and the unfinished import %s exist", self->name, self->staging);
    }
    self->is_staged = staged != 0;
    self->session.keyspace = self->is_staged ? staged : named;
    if (shard_has_records(self->session.keyspace)) { return STATUS_OK; }
    HINT(self, "create one with `lightcone keyspace create NAME --etcd`");
    if (named == 0) { return err_not_found(err, "keyspace", slice_from_string(self->name)); }
    return err_set(err, STATUS_FAILED_PRECONDITION, "%s is not an etcd keyspace", self->name);
}

static const Lightcone__V1__KeyspaceFenceResponse *send_action(const struct etcd_target *self,
                                                               Lightcone__V1__FenceAction action,
                                                               struct err *err) {
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *response = NULL;
    request.keyspace_id = self->session.keyspace;
    request.action = action;
    request.restore = shard_keyspace_serial(self->session.keyspace);
    request.run = self->run;
    request.note = (ProtobufCBinaryData){strlen(self->name), (uint8_t *)self->name};
    err->status = retain_fence(&self->session, &request, &response, err);
    return err->status == STATUS_OK ? response : NULL;
}

static enum status rename_to(const struct etcd_target *self, const char *name, struct err *err) {
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    request.keyspace = (char *)(name == self->name ? self->staging : self->name);
    request.name = (char *)name;
    const enum status st = CALL_STATUS(&self->session, KeyspaceAlter, &request, err, CALL_RETRY);
    uint32_t id = 0;  // a repeated request fails if the first one was applied
    const bool was_applied =
        st != STATUS_OK &&
        lookup_keyspace(&self->session, name, &id, &(struct err){0}) == STATUS_OK &&
        id == self->session.keyspace;
    return was_applied ? STATUS_OK : st;
}

static enum status refuse_used(struct etcd_target *self, const char *why, struct err *err) {
    HINT(self, "import into a new keyspace, or delete this one and create it again");
    return err_set(err, STATUS_FAILED_PRECONDITION, "keyspace %s %s", self->name, why);
}

// Rows after `frozen` come from an earlier run, which had passed this check.
static enum status check_empty(struct etcd_target *self, uint64_t frozen, struct err *err) {
    uint8_t room[ETCD_RESERVED_KEY_SIZE];
    const struct slice leases =
        shard_user_key(etcd_reserved_key(self->session.keyspace, ETCD_KEY_LEASE, room));
    struct row_scan rows;
    const struct lc_row *row = NULL;
    row_scan_init(&rows, &self->session, SLICE_EMPTY);
    enum status st = row_scan_next(&rows, &row, err);
    while (st == STATUS_OK && row != NULL && row->version <= frozen) {
        const bool is_data = etcd_key_is_visible(row->key) || slice_has_prefix(row->key, leases);
        st = is_data ? refuse_used(self, "is not empty", err) : row_scan_next(&rows, &row, err);
    }
    row_scan_deinit(&rows);
    return st;
}

// A keyspace can be fenced under its own id only once.
static enum status refuse_ended(struct etcd_target *self, struct err *err) {
    if (!self->is_staged) { return refuse_used(self, "has had an import or a restore", err); }
    HINT(self,
         "if nothing has written to etcd since, run `lightcone keyspace alter %s --name %.63s`; "
         "otherwise delete that keyspace and start over",
         self->staging, self->name);
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "an earlier import is complete, but was interrupted before its last step");
}

// Changes nothing, so that a mistaken import does not disturb a keyspace that is in use.
static enum status check_usable(struct etcd_target *self, struct err *err) {
    const Lightcone__V1__KeyspaceFenceResponse *fence = send_action(self, ACTION(LOOK), err);
    if (fence == NULL) { return err->status; }
    if (fence->restore == 0) { return check_empty(self, UINT64_MAX, err); }
    if (slice_equal(slice_make(fence->note.data, fence->note.len), slice_from_string(self->name))) {
        return fence->fenced ? STATUS_OK : refuse_ended(self, err);
    }
    return refuse_used(self, "has had another import or a restore", err);
}

static enum status take(struct etcd_target *self, struct err *err) {
    const Lightcone__V1__KeyspaceFenceResponse *fence = send_action(self, ACTION(FENCE), err);
    if (fence == NULL) { return err->status; }
    self->run = fence->run;
    if (fence->decision != LIGHTCONE__V1__FENCE_DECISION__FENCE_DECISION_NONE) {
        return send_action(self, ACTION(FINISH), err) != NULL ? refuse_ended(self, err)
                                                              : err->status;
    }
    lc_set_restore(self->session.client, fence->restore, self->run);
    if (self->is_staged) { return STATUS_OK; }
    // A client may have written just before the fence.
    const enum status st = check_empty(self, fence->frozen, err);
    if (st == STATUS_FAILED_PRECONDITION) {
        (void)send_action(self, ACTION(ABORT), &(struct err){0});
    }
    return st == STATUS_OK ? rename_to(self, self->staging, err) : st;
}

// Our revisions grow by millions a second, so no source overtakes them later. One that is itself
// Lightcone may be a moment ahead.
static enum status check_revision(const struct etcd_target *self, int64_t source_revision,
                                  struct err *err) {
    enum { AHEAD_MS = 2000, PAUSE_MS = 200 };
    struct wait wait = wait_start(AHEAD_MS, PAUSE_MS);
    int64_t revision = 0;
    do {
        const Lightcone__V1__NodeShowResponse *node =
            CALL(&self->session, NodeShow, NULL, err, CALL_RETRY);
        if (node == NULL) { return err->status; }
        revision = etcd_revision((struct hlc_ts){node->hlc});
        if (source_revision < revision) { return STATUS_OK; }
    } while (wait_again(&wait));
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "etcd's revision %" PRId64 " is above this cluster's, %" PRId64
                   ", which follows the clock: check the nodes' clocks, or copy the keys without "
                   "their revisions with `etcdctl make-mirror`",
                   source_revision, revision);
}

enum status etcd_target_acquire(struct etcd_target *self, int64_t source_revision,
                                struct err *err) {
    etcd_target_staging_name(self->name, self->staging);
    lc_set_raw(self->session.client, true);
    enum status st = find(self, err);
    if (st == STATUS_OK) { st = check_usable(self, err); }
    if (st == STATUS_OK) { st = check_revision(self, source_revision, err); }
    if (st != STATUS_OK) { return st; }
    HINT(self, "run the command again");
    st = take(self, err);
    if (st != STATUS_OK) { return st; }
    HINT(self, "run the command again to continue, or give up with `lightcone keyspace delete %s`",
         self->staging);
    return STATUS_OK;
}

enum status etcd_target_release(struct etcd_target *self, struct err *err) {
    if (send_action(self, ACTION(FINISH), err) == NULL) { return err->status; }
    HINT(self, "the copy is complete; to serve it, run `lightcone keyspace alter %s --name %.63s`",
         self->staging, self->name);
    return rename_to(self, self->name, err);
}
