// SPDX-License-Identifier: Apache-2.0
// admin_token.c - tokens are made, revoked and listed.
//
// The secret is drawn here and leaves this node in the answer only. The catalog gets its hash.

#include "api/admin/admin_access.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define DAY_MS         (UINT64_C(24) * 3600 * 1000)
#define TTL_DEFAULT_MS (90 * DAY_MS)
#define TTL_MAX_MS     (3660 * DAY_MS)
enum { TOKEN_TEXT_SIZE = 32 + CATALOG_SECRET_DIGITS };

Lightcone__V1__Token *admin__token(struct admin_call *call, const struct catalog_token *token) {
    Lightcone__V1__Token *out = ADMIN_NEW(call, token);
    out->id = token->id;
    out->user = admin__text(call, token->user);
    out->expires = token->expires.v;
    out->expired = token->expires.v != 0 &&
                   hlc_wall_us(token->expires) <= node_core_wall_us(admin__core(call));
    out->by = admin__text(call, token->by);
    out->at = token->at.v;
    return out;
}

void admin__token_list(struct admin_call *call) {
    const Lightcone__V1__TokenListRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    Lightcone__V1__TokenListResponse response = LIGHTCONE__V1__TOKEN_LIST_RESPONSE__INIT;
    response.tokens =
        admin__alloc(call, catalog_token_count(catalog) * sizeof(Lightcone__V1__Token *));
    for (uint32_t i = 0; i < catalog_token_count(catalog); i++) {
        const struct catalog_token *token = catalog_token_at(catalog, i);
        if (request->user[0] != '\0' && strcmp(request->user, token->user) != 0) { continue; }
        Lightcone__V1__Token *shown = response.tokens[response.n_tokens++] =
            admin__token(call, token);
        if (request->hashes) {
            shown->sha256 = (ProtobufCBinaryData){sizeof(token->sha256), (uint8_t *)token->sha256};
        }
    }
    response.auth_version = catalog_auth_version(catalog);
    admin__reply(call, &response.base);
}

// --- TokenCreate ---

static enum status take_times(struct admin_call *call, struct catalog_token *out, struct err *err) {
    const Lightcone__V1__TokenCreateRequest *request = (const void *)call->request;
    const uint64_t now_us = node_core_wall_us(admin__core(call));
    if (request->ttl_ms > TTL_MAX_MS) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "ttl: must be at most 10 years");
    }
    if (request->never_expires && request->ttl_ms != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "ttl: cannot be set for a token that never expires");
    }
    if (node_core_hlc(admin__core(call))->in_doubt && !request->never_expires) {
        return err_set(err, STATUS_UNAVAILABLE,
                       "this node's clock has not been confirmed by a quorum yet");
    }
    const uint64_t ttl_ms = request->ttl_ms != 0 ? request->ttl_ms : TTL_DEFAULT_MS;
    out->at = hlc_from_wall(now_us);
    if (!request->never_expires) { out->expires = hlc_from_wall(now_us + ttl_ms * 1000); }
    return STATUS_OK;
}

// Writes the digits of a new secret, and their hash into the token.
static enum status draw_secret(char *digits, struct catalog_token *out, struct err *err) {
    static const char hex[] = "0123456789abcdef";
    uint8_t bits[CATALOG_SECRET_DIGITS / 2];
    if (RAND_priv_bytes(bits, sizeof(bits)) != 1) {
        return err_set(err, STATUS_IO, "the node's random number generator failed");
    }
    for (size_t i = 0; i < sizeof(bits); i++) {
        digits[2 * i] = hex[bits[i] >> 4];
        digits[2 * i + 1] = hex[bits[i] & 15];
    }
    OPENSSL_cleanse(bits, sizeof(bits));
    if (SHA256((const uint8_t *)digits, CATALOG_SECRET_DIGITS, out->sha256) == NULL) {
        return err_set(err, STATUS_IO, "the node cannot compute SHA-256");
    }
    return STATUS_OK;
}

static void reply_created(struct admin_call *call) {
    struct admin_access *self = call->progress;
    Lightcone__V1__TokenCreateResponse response = LIGHTCONE__V1__TOKEN_CREATE_RESPONSE__INIT;
    char text[TOKEN_TEXT_SIZE];
    size_t grants = 0;
    self->command.token.id = self->receipt.id;
    (void)snprintf(text, sizeof(text), "lc_%" PRIu64 "_%s", self->receipt.id, self->secret);
    OPENSSL_cleanse(self->secret, sizeof(self->secret));
    (void)admin__grants(call, self->command.token.user, NULL, &grants);
    response.token = admin__token(call, &self->command.token);
    if (self->command.step == CATALOG_TOKEN_CREATE) { response.secret = text; }
    response.user_grants = (uint32_t)grants;
    response.auth_version = self->receipt.version;
    response.nodes_behind = admin__access_behind(call, &response.n_nodes_behind);
    admin__reply(call, &response.base);
    OPENSSL_cleanse(text, sizeof(text));
}

static void restore(struct admin_call *call, const Lightcone__V1__Token *saved) {
    struct catalog_token *token = &admin__access_begin(call, CATALOG_TOKEN_RESTORE)->command.token;
    struct err err;
    if (saved->sha256.len != sizeof(token->sha256)) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "sha256", "expected 32 bytes");
        return;
    }
    *token = (struct catalog_token){.id = saved->id,
                                    .expires = {saved->expires},
                                    .at = hlc_from_wall(node_core_wall_us(admin__core(call)))};
    memcpy(token->sha256, saved->sha256.data, sizeof(token->sha256));
    enum status st = admin__access_user(saved->user, token->user, &err);
    if (st == STATUS_OK) { st = admin__access_by(call, saved->by, token->by, &err); }
    admin__access_change(call, st, &err, reply_created);
}

void admin__token_create(struct admin_call *call) {
    const Lightcone__V1__TokenCreateRequest *request = (const void *)call->request;
    if (request->restore != NULL) {
        restore(call, request->restore);
        return;
    }
    struct admin_access *self = admin__access_begin(call, CATALOG_TOKEN_CREATE);
    struct catalog_token *token = &self->command.token;
    struct err err;
    enum status st = admin__access_user(request->user, token->user, &err);
    if (st == STATUS_OK) { st = take_times(call, token, &err); }
    if (st == STATUS_OK) { st = admin__access_by(call, request->by, token->by, &err); }
    if (st == STATUS_OK) { st = draw_secret(self->secret, token, &err); }
    admin__access_change(call, st, &err, reply_created);
}

// --- TokenRevoke ---

static void reply_revoked(struct admin_call *call) {
    const struct admin_access *self = call->progress;
    Lightcone__V1__TokenRevokeResponse response = LIGHTCONE__V1__TOKEN_REVOKE_RESPONSE__INIT;
    response.token = admin__token(call, &self->command.token);
    response.auth_version = self->receipt.version;
    response.nodes_behind = admin__access_behind(call, &response.n_nodes_behind);
    admin__reply(call, &response.base);
}

// A token that this node has not heard of may exist: the catalog's leader decides.
void admin__token_revoke(struct admin_call *call) {
    const Lightcone__V1__TokenRevokeRequest *request = (const void *)call->request;
    const struct catalog_token *held =
        catalog_token(node_core_catalog(admin__core(call)), request->id);
    struct err err;
    admin__access_begin(call, CATALOG_TOKEN_REVOKE)->command.token =
        held != NULL ? *held : (struct catalog_token){.id = request->id};
    admin__access_change(call, STATUS_OK, &err, reply_revoked);
}
