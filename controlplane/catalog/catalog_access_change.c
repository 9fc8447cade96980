// SPDX-License-Identifier: Apache-2.0
// Design: the router repeats a command whose answer was lost, and a copy may arrive at any later
// time. Comparing contents would let such a copy add a grant again that was removed in between. So
// each command that succeeds leaves a receipt under its nonce, and a retry only reads that.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/tls/tls_name.h"

#include <inttypes.h>
#include <string.h>

// --- Revocations
// A step that fails changes nothing.
// A later cutoff replaces an earlier one only when the list is full. Otherwise, removing a mistaken
// entry would also bring back the certificates that were revoked before it.

const struct catalog_revocations *catalog_revocations(const struct catalog *self) {
    return &self->access.revocations;
}

const struct catalog_revocation *catalog_revocation(const struct catalog *self, uint64_t id) {
    const struct catalog_revocations *list = &self->access.revocations;
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].id == id) { return &list->items[i]; }
    }
    return NULL;
}

// --- Bytes ---

static void revocation_encode(struct codec_writer *w, const struct catalog_revocation *self) {
    codec_put_varint(w, self->id);
    catalog__put_text(w, self->rule.subject, sizeof(self->rule.subject));
    codec_put_raw(w, slice_make(self->rule.key, sizeof(self->rule.key)));
    codec_put_varint(w, self->rule.cutoff_s);
    catalog__put_text(w, self->by, sizeof(self->by));
    codec_put_u64(w, self->at.v);
}

static void revocation_decode(struct codec_reader *r, struct catalog_revocation *out) {
    *out = (struct catalog_revocation){.id = codec_get_varint(r)};
    catalog__get_text(r, out->rule.subject, sizeof(out->rule.subject));
    const struct slice key = codec_get_raw(r, sizeof(out->rule.key));
    if (r->status == STATUS_OK) { memcpy(out->rule.key, key.data, key.size); }
    out->rule.cutoff_s = codec_get_varint(r);
    catalog__get_text(r, out->by, sizeof(out->by));
    out->at.v = codec_get_u64(r);
    if (!tls_subject_is_valid(out->rule.subject)) { codec_fail(r); }
}

void catalog_revocations_encode(struct codec_writer *w, const struct catalog_revocations *self) {
    ASSERT(self->count <= CATALOG_REVOCATIONS_MAX + 1);
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->last_id);
    codec_put_varint(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        revocation_encode(w, &self->items[i]);
    }
}

void catalog_revocations_decode(struct codec_reader *r, struct catalog_revocations *out) {
    *out = (struct catalog_revocations){.version = codec_get_varint(r)};
    out->last_id = codec_get_varint(r);
    const uint64_t count = codec_get_varint(r);
    if (count > CATALOG_REVOCATIONS_MAX + 1 || out->last_id > out->version) {
        codec_fail(r);
        return;
    }
    out->items = mem_alloc_array(count + 1, sizeof(*out->items));
    for (uint64_t before = 0; out->count < count && r->status == STATUS_OK;) {
        struct catalog_revocation *it = &out->items[out->count++];
        revocation_decode(r, it);
        if (it->id <= before || it->id > out->last_id) { codec_fail(r); }
        before = it->id;
    }
}

// --- Changes ---

static void drop(struct catalog_revocations *list, const struct catalog_revocation *item) {
    const size_t index = (size_t)(item - list->items);
    list->count--;
    memmove(&list->items[index], item + 1, (list->count - index) * sizeof(*item));
}

static enum status revocation_add(struct catalog *self, const struct catalog_revocation *item,
                                  struct catalog_receipt *receipt, struct err *err) {
    struct catalog_revocations *list = &self->access.revocations;
    const struct tls_revocation *rule = &item->rule;
    const struct catalog_revocation *superseded = NULL;
    for (uint32_t i = list->count; i > 0; i--) {
        const struct catalog_revocation *it = &list->items[i - 1];
        if (strcmp(it->rule.subject, rule->subject) != 0) { continue; }
        if (it->rule.cutoff_s == rule->cutoff_s &&
            memcmp(it->rule.key, rule->key, sizeof(rule->key)) == 0) {
            receipt->id = it->id;
            return STATUS_OK;
        }
        if (it->rule.cutoff_s != 0 && it->rule.cutoff_s < rule->cutoff_s) { superseded = it; }
    }
    const bool has_reserve =
        rule->cutoff_s != 0 && strcmp(rule->subject, CATALOG_ROOT_SUBJECT) == 0;
    if (list->count >= CATALOG_REVOCATIONS_MAX + (uint32_t)has_reserve) {
        if (superseded == NULL) {
            return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                           "a cluster can have at most %d revocations; remove those of expired "
                           "certificates with `lightcone cert revoked --remove ID`",
                           CATALOG_REVOCATIONS_MAX);
        }
        drop(list, superseded);
    }
    list->items = mem_realloc(list->items, (list->count + 1) * sizeof(*item));
    list->items[list->count] = *item;
    list->items[list->count++].id = receipt->id = ++list->last_id;
    list->version = receipt->version;
    return STATUS_OK;
}

static enum status revocation_remove(struct catalog *self, uint64_t id,
                                     struct catalog_receipt *receipt, struct err *err) {
    const struct catalog_revocation *item = catalog_revocation(self, id);
    if (item == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "there is no revocation %" PRIu64, id);
    }
    drop(&self->access.revocations, item);
    self->access.revocations.version = receipt->version;
    receipt->id = id;
    return STATUS_OK;
}

// --- The command

#define RESTORED_ID_MAX (UINT64_C(1) << 48)

// --- Bytes and checks ---

static bool is_of_grants(enum catalog_access_step step) {
    return step == CATALOG_GRANT_ADD || step == CATALOG_GRANT_REMOVE;
}

static bool is_of_revocations(enum catalog_access_step step) {
    return step == CATALOG_REVOCATION_ADD || step == CATALOG_REVOCATION_REMOVE;
}

void catalog_access_change_encode(struct codec_writer *w,
                                  const struct catalog_access_change *self) {
    codec_put_u8(w, CATALOG_CHANGE_ACCESS);
    codec_put_u8(w, (uint8_t)self->step);
    codec_put_u64(w, self->nonce);
    codec_put_varint(w, self->seen);
    if (is_of_grants(self->step)) {
        catalog__grant_encode(w, &self->grant);
    } else if (is_of_revocations(self->step)) {
        revocation_encode(w, &self->revocation);
    } else {
        catalog__token_encode(w, &self->token);
    }
}

void catalog__access_change_decode(struct codec_reader *r, struct catalog_access_change *out) {
    out->step = (enum catalog_access_step)codec_get_u8(r);
    out->nonce = codec_get_u64(r);
    out->seen = codec_get_varint(r);
    if (out->step >= CATALOG_ACCESS_STEP_COUNT) { codec_fail(r); }
    if (is_of_grants(out->step)) {
        catalog__grant_decode(r, &out->grant);
    } else if (is_of_revocations(out->step)) {
        revocation_decode(r, &out->revocation);
    } else {
        catalog__token_decode(r, &out->token);
    }
}

enum status catalog__user_check(const char *user, struct err *err) {
    if (!tls_word_is_valid(slice_make(user, strnlen(user, CATALOG_USER_SIZE)))) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "user: must be 1 to %d characters (letters, digits and ._-@)",
                       CATALOG_USER_SIZE - 1);
    }
    if (strcmp(user, CATALOG_ROOT) != 0) { return STATUS_OK; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "user: root is identified as an admin by its certificate and cannot have grants or tokens");
}

static enum status check_grantee(const char *user, struct err *err) {
    const struct slice name = slice_make(user, strnlen(user, CATALOG_GRANTEE_SIZE));
    if (memchr(name.data, ':', name.size) == NULL) { return catalog__user_check(user, err); }
    if (catalog_grantee_is_valid(name)) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "user: expected letters, digits and ._-@ before the colon, and then UTF-8 text "
                   "without control characters, double quotes or backslashes");
}

enum status catalog__grant_check(const struct catalog_grant *self, struct err *err) {
    if (self->role < CATALOG_ROLE_READER || self->role >= CATALOG_ROLE_COUNT) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "role: must be " CATALOG_ROLE_NAMES);
    }
    if (!catalog_role_has_keyspace(self->role) &&
        (self->keyspace != CATALOG_ALL_KEYSPACES || self->prefix_size > 0)) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "role: %s applies to the whole cluster and cannot be limited to a keyspace or prefix",
            catalog_role_name(self->role));
    }
    if (self->role == CATALOG_ROLE_CONSUMER &&
        catalog__check_name(catalog_grant_prefix(self), NULL) != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "topic: the consumer role requires a name of 1 to %d characters (a-z, 0-9, "
                       "_ and -)",
                       CATALOG_KEYSPACE_NAME_SIZE_MAX);
    }
    return check_grantee(self->user, err);
}

enum status catalog_access_change_check(const struct catalog_access_change *self, struct err *err) {
    if (is_of_revocations(self->step) || self->step == CATALOG_TOKEN_REVOKE) { return STATUS_OK; }
    if (self->step == CATALOG_GRANT_ADD) { return catalog__grant_check(&self->grant, err); }
    if (self->step == CATALOG_GRANT_REMOVE) { return check_grantee(self->grant.user, err); }
    return catalog__user_check(self->token.user, err);
}

// --- Grants ---

static struct catalog_grant *grant_like(struct catalog__access *access,
                                        const struct catalog_grant *grant) {
    for (uint32_t i = 0; i < access->grant_count; i++) {
        struct catalog_grant *held = &access->grants[i];
        if (held->keyspace == grant->keyspace && held->role == grant->role &&
            strcmp(held->user, grant->user) == 0 &&
            slice_equal(catalog_grant_prefix(held), catalog_grant_prefix(grant))) {
            return held;
        }
    }
    return NULL;
}

// Only removing a grant stops its auditing.
static void merge_grant(struct catalog_grant *held, const struct catalog_grant *other,
                        uint64_t version) {
    if (held->audit || !other->audit) { return; }
    held->audit = true;
    held->version = version;
}

static enum status add_grant(struct catalog *self, const struct catalog_grant *grant,
                             struct catalog_receipt *receipt, struct err *err) {
    struct catalog__access *access = &self->access;
    if (grant->keyspace != CATALOG_ALL_KEYSPACES &&
        (shard_keyspace_serial(grant->keyspace) != grant->keyspace ||
         catalog_keyspace_shown(self, catalog_siblings(self, grant->keyspace).keyspaces[0]) ==
             NULL)) {
        return err_set(err, STATUS_NOT_FOUND, "the keyspace was deleted");
    }
    struct catalog_grant *held = grant_like(access, grant);
    if (held != NULL) {
        merge_grant(held, grant, receipt->version);
        receipt->id = held->id;
        return STATUS_OK;
    }
    if (access->grant_count == CATALOG_GRANTS_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "grants: a cluster can have at most %d",
                       CATALOG_GRANTS_MAX);
    }
    access->grants = mem_realloc(access->grants, (access->grant_count + 1) * sizeof(*grant));
    struct catalog_grant *added = &access->grants[access->grant_count++];
    *added = *grant;
    added->id = receipt->id = ++access->last_grant;
    added->version = receipt->version;
    receipt->grants = 1;
    return STATUS_OK;
}

// Returns how many have gone. `id` 0 = all of the user.
static uint32_t drop_grants(struct catalog__access *access, const char *user, uint64_t id) {
    const uint32_t before = access->grant_count;
    access->grant_count = 0;
    for (uint32_t i = 0; i < before; i++) {
        const struct catalog_grant grant = access->grants[i];
        if (strcmp(grant.user, user) == 0 && (id == 0 || id == grant.id)) { continue; }
        access->grants[access->grant_count++] = grant;
    }
    return before - access->grant_count;
}

void catalog__move_grants(struct catalog *self, uint32_t from, uint32_t to) {
    struct catalog__access *access = &self->access;
    for (uint32_t i = access->grant_count; i > 0; i--) {
        struct catalog_grant moved = access->grants[i - 1];
        if (moved.keyspace != from) { continue; }
        moved.keyspace = to;
        moved.version = access->version = self->version;
        struct catalog_grant *held = to != 0 ? grant_like(access, &moved) : NULL;
        if (held != NULL) { merge_grant(held, &moved, self->version); }
        if (to == 0 || held != NULL) {
            (void)drop_grants(access, moved.user, moved.id);
            if (self->cluster_version >= CLUSTER_VERSION_LAPSED_GRANTS) { access->lapsed++; }
        } else {
            access->grants[i - 1] = moved;
        }
    }
}

// --- Tokens ---

// A token matches by any one field that is set.
struct token_match {
    uint64_t id;
    const char *user;
    struct hlc_ts expired_at;
};

// Returns how many have gone.
static uint32_t drop_tokens(struct catalog__access *access, struct token_match match) {
    const uint32_t before = access->token_count;
    access->token_count = 0;
    for (uint32_t i = 0; i < before; i++) {
        const struct catalog_token token = access->tokens[i];
        if (token.id == match.id || (match.user != NULL && strcmp(token.user, match.user) == 0) ||
            (token.expires.v != 0 && token.expires.v <= match.expired_at.v)) {
            continue;
        }
        access->tokens[access->token_count++] = token;
    }
    return before - access->token_count;
}

static enum status create_token(struct catalog__access *access, const struct catalog_token *token,
                                struct catalog_receipt *receipt, struct err *err) {
    if (access->token_count == CATALOG_TOKENS_MAX &&
        drop_tokens(access, (struct token_match){.expired_at = token->at}) == 0) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "tokens: a cluster can have at most %d",
                       CATALOG_TOKENS_MAX);
    }
    access->tokens = mem_realloc(access->tokens, (access->token_count + 1) * sizeof(*token));
    struct catalog_token *added = &access->tokens[access->token_count++];
    *added = *token;
    added->id = receipt->id = ++access->last_token;
    added->version = receipt->version;
    receipt->tokens = 1;
    return STATUS_OK;
}

// Ids only grow, so a repeated restore cannot bring back a token that was revoked in between.
static enum status restore_token(struct catalog__access *access, const struct catalog_token *token,
                                 struct catalog_receipt *receipt, struct err *err) {
    if (token->id > RESTORED_ID_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "id: too large");
    }
    if (token->id <= access->last_token) {
        return err_set(err, STATUS_ALREADY_EXISTS, "token ids up to %" PRIu64 " have been used",
                       access->last_token);
    }
    // No id lies above the catalog's version.
    if (receipt->version < token->id) { receipt->version = token->id; }
    const enum status st = create_token(access, token, receipt, err);
    if (st == STATUS_OK) {
        access->tokens[access->token_count - 1].id = receipt->id = access->last_token = token->id;
    }
    return st;
}

static enum status revoke_token(struct catalog__access *access, uint64_t id,
                                struct catalog_receipt *receipt, struct err *err) {
    receipt->id = id;
    receipt->tokens = drop_tokens(access, (struct token_match){.id = id});
    if (receipt->tokens > 0) { return STATUS_OK; }
    return err_set(err, STATUS_NOT_FOUND, "there is no token %" PRIu64, id);
}

// --- The command ---

static enum status remove_of_user(struct catalog__access *access, const struct catalog_grant *named,
                                  struct catalog_receipt *receipt, struct err *err) {
    receipt->id = named->id;
    receipt->grants = drop_grants(access, named->user, named->id);
    if (named->id == 0) {
        receipt->tokens = drop_tokens(access, (struct token_match){.user = named->user});
    }
    if (receipt->grants + receipt->tokens > 0) { return STATUS_OK; }
    if (named->id == 0) {
        return err_set(err, STATUS_NOT_FOUND, "%s has no grant and no token", named->user);
    }
    return err_set(err, STATUS_NOT_FOUND, "%s has no grant %" PRIu64, named->user, named->id);
}

static enum status take_step(struct catalog *self, const struct catalog_access_change *command,
                             struct catalog_receipt *receipt, struct err *err) {
    if (command->step == CATALOG_GRANT_ADD) {
        return add_grant(self, &command->grant, receipt, err);
    }
    if (command->step == CATALOG_GRANT_REMOVE) {
        return remove_of_user(&self->access, &command->grant, receipt, err);
    }
    if (command->step == CATALOG_TOKEN_CREATE) {
        return create_token(&self->access, &command->token, receipt, err);
    }
    if (command->step == CATALOG_TOKEN_RESTORE) {
        return restore_token(&self->access, &command->token, receipt, err);
    }
    if (command->step == CATALOG_REVOCATION_ADD) {
        return revocation_add(self, &command->revocation, receipt, err);
    }
    if (command->step == CATALOG_REVOCATION_REMOVE) {
        return revocation_remove(self, command->revocation.id, receipt, err);
    }
    return revoke_token(&self->access, command->token.id, receipt, err);
}

static void keep_receipt(struct catalog__access *access, const struct catalog_receipt *receipt) {
    if (access->receipt_count == CATALOG_RECEIPTS_MAX) {
        access->forgotten = access->receipts[0].version;
        access->receipt_count--;
        memmove(access->receipts, access->receipts + 1, access->receipt_count * sizeof(*receipt));
    }
    access->receipts =
        mem_realloc(access->receipts, (access->receipt_count + 1) * sizeof(*receipt));
    access->receipts[access->receipt_count++] = *receipt;
}

enum status catalog__apply_access(struct catalog *self, const struct catalog_access_change *command,
                                  struct catalog_receipt *out, struct err *err) {
    struct catalog__access *access = &self->access;
    enum status st = catalog_access_change_check(command, err);
    if (st != STATUS_OK) { return st; }
    for (uint32_t i = 0; i < access->receipt_count; i++) {
        if (access->receipts[i].nonce != command->nonce) { continue; }
        MARK("catalog.access.repeated");
        *out = access->receipts[i];
        return STATUS_OK;
    }
    if (command->seen < access->forgotten) {
        return err_set(
            err, STATUS_FAILED_PRECONDITION,
            "the outcome is unknown, because more than %d grant and token changes happened in the "
            "meantime; check the list, and retry if this change is missing",
            CATALOG_RECEIPTS_MAX);
    }
    struct catalog_receipt receipt = {.nonce = command->nonce, .version = self->version + 1};
    st = take_step(self, command, &receipt, err);
    if (st != STATUS_OK) { return st; }
    access->version = self->version = receipt.version;
    keep_receipt(access, &receipt);
    *out = receipt;
    return STATUS_OK;
}
