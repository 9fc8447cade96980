// SPDX-License-Identifier: Apache-2.0
// Design: grants, tokens and receipts are one object with one version. It is stored and sent whole,
// so a removal needs no tombstone, and no delta can bring a part of an older state back. It changes
// at an operator's pace, and 1024 grants of usual sizes take 50 KB.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/utf8.h"

#include <stdlib.h>
#include <string.h>

// Precedes the revocations, in the place of the version, which is never 0.
enum { REVOCATIONS_MARKER = 0 };
// Precedes the number of lapsed grants, in the place of the number of grants.
enum { LAPSED_MARKER = 1 << 20 };
// Is added to the role of an audited grant.
enum { AUDIT_FLAG = 0x80 };
_Static_assert((int)LAPSED_MARKER > (int)CATALOG_GRANTS_MAX, "the marker is not a valid count");

// --- Lookups ---

uint64_t catalog_auth_version(const struct catalog *self) {
    return self->access.version > self->settings.version ? self->access.version
                                                         : self->settings.version;
}

bool catalog_auth_only_logs(const struct catalog *self) {
    return catalog_setting(self, CATALOG_KEY_AUTH) == 0;
}

// Any id that is unaccounted for may have been removed, including those that a rebuild has skipped.
bool catalog_no_grant_removed(const struct catalog *self) {
    return self->access.last_grant == self->access.grant_count + self->access.lapsed;
}

uint32_t catalog_grant_count(const struct catalog *self) {
    return self->access.grant_count;
}

const struct catalog_grant *catalog_grant_at(const struct catalog *self, uint32_t position) {
    ASSERT(position < self->access.grant_count);
    return &self->access.grants[position];
}

uint32_t catalog_token_count(const struct catalog *self) {
    return self->access.token_count;
}

const struct catalog_token *catalog_token_at(const struct catalog *self, uint32_t position) {
    ASSERT(position < self->access.token_count);
    return &self->access.tokens[position];
}

// Grants and tokens begin with their id.
static int compare_ids(const void *a, const void *b) {
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

const struct catalog_grant *catalog_grant(const struct catalog *self, uint64_t id) {
    const struct catalog__access *access = &self->access;
    if (access->grant_count == 0) { return NULL; }
    return bsearch(&id, access->grants, access->grant_count, sizeof(*access->grants), compare_ids);
}

const struct catalog_token *catalog_token(const struct catalog *self, uint64_t id) {
    const struct catalog__access *access = &self->access;
    if (access->token_count == 0) { return NULL; }
    return bsearch(&id, access->tokens, access->token_count, sizeof(*access->tokens), compare_ids);
}

const char *catalog_role_name(enum catalog_role role) {
    static const char *const names[] = {"reader", "writer",   "operator",
                                        "admin",  "consumer", "runner"};
    ASSERT(role >= CATALOG_ROLE_READER && role < CATALOG_ROLE_COUNT);
    return names[role - CATALOG_ROLE_READER];
}

bool catalog_role_has_keyspace(enum catalog_role role) {
    return role == CATALOG_ROLE_READER || role == CATALOG_ROLE_WRITER ||
           role == CATALOG_ROLE_CONSUMER;
}

bool catalog_grantee_is_valid(struct slice name) {
    const uint8_t *colon = name.size > 0 ? memchr(name.data, ':', name.size) : NULL;
    if (colon == NULL) { return tls_word_is_valid(name); }
    const size_t qualifier_size = (size_t)(colon - name.data);
    for (size_t i = qualifier_size; i < name.size; i++) {
        const uint8_t c = name.data[i];
        if (c < ' ' || c == 0x7f || c == '"' || c == '\\') { return false; }
    }
    return name.size < CATALOG_GRANTEE_SIZE && qualifier_size + 1 < name.size &&
           tls_word_is_valid(slice_make(name.data, qualifier_size)) && utf8_is_valid(name);
}

const char *catalog_grant_novelty(const struct catalog_grant *grant) {
    if (grant->role == CATALOG_ROLE_CONSUMER) { return "the consumer role"; }
    if (grant->role == CATALOG_ROLE_RUNNER) { return "the runner role"; }
    if (grant->audit) { return "auditing a grant"; }
    return strchr(grant->user, ':') != NULL ? "a name with a colon" : NULL;
}

// --- Bytes ---

void catalog__grant_encode(struct codec_writer *w, const struct catalog_grant *self) {
    ASSERT(self->prefix_size <= CATALOG_PREFIX_SIZE_MAX);
    codec_put_varint(w, self->id);
    codec_put_varint(w, self->version);
    catalog__put_text(w, self->user, sizeof(self->user));
    codec_put_u8(w, (uint8_t)(self->role | (self->audit ? AUDIT_FLAG : 0)));
    codec_put_u32(w, self->keyspace);
    codec_put_slice(w, catalog_grant_prefix(self));
    catalog__put_text(w, self->by, sizeof(self->by));
    codec_put_u64(w, self->at.v);
}

void catalog__grant_decode(struct codec_reader *r, struct catalog_grant *out) {
    *out = (struct catalog_grant){.id = codec_get_varint(r)};
    out->version = codec_get_varint(r);
    catalog__get_text(r, out->user, sizeof(out->user));
    const uint8_t role = codec_get_u8(r);
    out->role = (enum catalog_role)(role & ~AUDIT_FLAG);
    out->audit = (role & AUDIT_FLAG) != 0;
    out->keyspace = codec_get_u32(r);
    const struct slice prefix = codec_get_slice(r, CATALOG_PREFIX_SIZE_MAX);
    out->prefix_size = (uint32_t)prefix.size;
    if (prefix.size > 0) { memcpy(out->prefix, prefix.data, prefix.size); }
    catalog__get_text(r, out->by, sizeof(out->by));
    out->at.v = codec_get_u64(r);
}

void catalog__token_encode(struct codec_writer *w, const struct catalog_token *self) {
    codec_put_varint(w, self->id);
    codec_put_varint(w, self->version);
    catalog__put_text(w, self->user, sizeof(self->user));
    codec_put_raw(w, slice_make(self->sha256, sizeof(self->sha256)));
    codec_put_u64(w, self->expires.v);
    catalog__put_text(w, self->by, sizeof(self->by));
    codec_put_u64(w, self->at.v);
}

void catalog__token_decode(struct codec_reader *r, struct catalog_token *out) {
    *out = (struct catalog_token){.id = codec_get_varint(r)};
    out->version = codec_get_varint(r);
    catalog__get_text(r, out->user, sizeof(out->user));
    const struct slice hash = codec_get_raw(r, sizeof(out->sha256));
    if (r->status == STATUS_OK) { memcpy(out->sha256, hash.data, hash.size); }
    out->expires.v = codec_get_u64(r);
    catalog__get_text(r, out->by, sizeof(out->by));
    out->at.v = codec_get_u64(r);
}

void catalog__receipt_encode(struct codec_writer *w, const struct catalog_receipt *self) {
    codec_put_u64(w, self->nonce);
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->id);
    codec_put_varint(w, self->grants);
    codec_put_varint(w, self->tokens);
}

// Returns 0, and fails the reader, for a number above `max`.
static uint32_t get_up_to(struct codec_reader *r, uint32_t max) {
    const uint64_t count = codec_get_varint(r);
    if (count > max) { codec_fail(r); }
    return r->status == STATUS_OK ? (uint32_t)count : 0;
}

static void get_receipt(struct codec_reader *r, struct catalog_receipt *out) {
    out->nonce = codec_get_u64(r);
    out->version = codec_get_varint(r);
    out->id = codec_get_varint(r);
    out->grants = get_up_to(r, CATALOG_GRANTS_MAX);
    out->tokens = get_up_to(r, CATALOG_TOKENS_MAX);
}

enum status catalog_receipt_decode(struct slice detail, struct catalog_receipt *out) {
    struct codec_reader r;
    codec_reader_init(&r, detail);
    get_receipt(&r, out);
    return codec_finish(&r);
}

void catalog__access_encode(struct codec_writer *w, const struct catalog__access *self) {
    if (self->revocations.version > 0) {
        codec_put_varint(w, REVOCATIONS_MARKER);
        catalog_revocations_encode(w, &self->revocations);
    }
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->last_grant);
    codec_put_varint(w, self->last_token);
    codec_put_varint(w, self->forgotten);
    if (self->lapsed > 0) {
        codec_put_varint(w, LAPSED_MARKER);
        codec_put_varint(w, self->lapsed);
    }
    codec_put_varint(w, self->grant_count);
    for (uint32_t i = 0; i < self->grant_count; i++) {
        catalog__grant_encode(w, &self->grants[i]);
    }
    codec_put_varint(w, self->token_count);
    for (uint32_t i = 0; i < self->token_count; i++) {
        catalog__token_encode(w, &self->tokens[i]);
    }
    codec_put_varint(w, self->receipt_count);
    for (uint32_t i = 0; i < self->receipt_count; i++) {
        catalog__receipt_encode(w, &self->receipts[i]);
    }
}

static void get_grants(struct codec_reader *r, struct catalog__access *out) {
    uint32_t count = get_up_to(r, LAPSED_MARKER);
    if (count == LAPSED_MARKER) {
        out->lapsed = codec_get_varint(r);
        if (out->lapsed == 0 || out->lapsed > out->last_grant) { codec_fail(r); }
        count = get_up_to(r, CATALOG_GRANTS_MAX);
    } else if (count > CATALOG_GRANTS_MAX) {
        codec_fail(r);
        count = 0;
    }
    out->grants = mem_alloc_array(count + 1, sizeof(*out->grants));
    for (uint64_t before = 0; out->grant_count < count && r->status == STATUS_OK;) {
        struct catalog_grant *grant = &out->grants[out->grant_count++];
        catalog__grant_decode(r, grant);
        if (grant->id <= before || grant->id > out->last_grant || grant->version > out->version ||
            catalog__grant_check(grant, NULL) != STATUS_OK) {
            codec_fail(r);
        }
        before = grant->id;
    }
}

static void get_tokens(struct codec_reader *r, struct catalog__access *out) {
    const uint32_t count = get_up_to(r, CATALOG_TOKENS_MAX);
    out->tokens = mem_alloc_array(count + 1, sizeof(*out->tokens));
    for (uint64_t before = 0; out->token_count < count && r->status == STATUS_OK;) {
        struct catalog_token *token = &out->tokens[out->token_count++];
        catalog__token_decode(r, token);
        if (token->id <= before || token->id > out->last_token || token->version > out->version ||
            catalog__user_check(token->user, NULL) != STATUS_OK) {
            codec_fail(r);
        }
        before = token->id;
    }
}

void catalog__access_decode(struct codec_reader *r, struct catalog__access *out) {
    catalog__access_deinit(out);
    out->version = codec_get_varint(r);
    if (out->version == REVOCATIONS_MARKER) {
        catalog_revocations_decode(r, &out->revocations);
        out->version = codec_get_varint(r);
        if (out->revocations.version == 0 || out->revocations.version > out->version) {
            codec_fail(r);
        }
    }
    out->last_grant = codec_get_varint(r);
    out->last_token = codec_get_varint(r);
    out->forgotten = codec_get_varint(r);
    // Each id has cost a version.
    if (out->forgotten >= out->version || out->last_grant > out->version ||
        out->last_token > out->version) {
        codec_fail(r);
    }
    get_grants(r, out);
    get_tokens(r, out);
    const uint32_t count = get_up_to(r, CATALOG_RECEIPTS_MAX);
    out->receipts = mem_alloc_array(count + 1, sizeof(*out->receipts));
    for (uint64_t before = out->forgotten; out->receipt_count < count && r->status == STATUS_OK;) {
        struct catalog_receipt *receipt = &out->receipts[out->receipt_count++];
        get_receipt(r, receipt);
        if (receipt->version <= before || receipt->version > out->version) { codec_fail(r); }
        before = receipt->version;
    }
}

void catalog__access_deinit(struct catalog__access *self) {
    mem_free(self->grants);
    mem_free(self->tokens);
    mem_free(self->receipts);
    mem_free(self->revocations.items);
    *self = (struct catalog__access){.version = 0};
}

void catalog__take_access(struct catalog *self, struct catalog__access *access) {
    catalog__access_deinit(&self->access);
    self->access = *access;
    *access = (struct catalog__access){.version = 0};
}
