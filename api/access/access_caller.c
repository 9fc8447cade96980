// SPDX-License-Identifier: Apache-2.0
// At the first gate, a certificate overrides a token. A wrong id and a wrong secret get the same
// error, and only the right secret learns that its token has expired.
#include "api/access/access.h"
#include "api/access/access_internal.h"
#include "api/rpc/admission.h"
#include "api/rpc/nested.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/utf8.h"
#include "dataplane/loop/clock.h"
#include "dataplane/tls/tls_keeper.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum { ID_DIGITS_MAX = 19 };
static const char SCHEME[] = "Bearer ";
static const char TOKEN_START[] = "lc_";

#define UNKNOWN(reason, text) \
    { STATUS_UNAUTHENTICATED, reason, "unauthenticated", text }
static const struct access_fault ANONYMOUS =
    UNKNOWN("anonymous", "a client certificate or a token is required");
static const struct access_fault FOREIGN =
    UNKNOWN("foreign_certificate",
            "the client certificate does not identify a user or node of this cluster");
static const struct access_fault EXPIRED = UNKNOWN("token_expired", "the token has expired");
static const struct access_fault REVOKED = UNKNOWN("token_revoked", "the token was revoked");
const struct access_fault ACCESS__WRONG_TOKEN =
    UNKNOWN("wrong_token", "the token is invalid or was revoked");
const struct access_fault ACCESS__REVOKED = UNKNOWN("certificate_revoked", ACCESS_REVOKED_TEXT);
const struct access_fault ACCESS__TOO_EARLY = {STATUS_UNAVAILABLE,
                                               .text = "the node does not know the grants yet"};

static struct slice skip(struct slice text, size_t size) {
    return slice_make(text.data + size, text.size - size);
}

static struct slice header_of(const struct rpc_call *call) {
    return rpc_call_metadata(call, SLICE_LITERAL("authorization"));
}

// Returns what follows "Bearer "; empty for any other header.
static struct slice bearer_in(struct slice header) {
    const size_t size = strlen(SCHEME);
    if (header.size < size || strncasecmp((const char *)header.data, SCHEME, size) != 0) {
        return SLICE_EMPTY;
    }
    return skip(header, size);
}

// Returns what follows "lc_"; empty for any other token.
static struct slice secret_in(struct slice token) {
    return slice_has_prefix(token, SLICE_LITERAL(TOKEN_START)) ? skip(token, strlen(TOKEN_START))
                                                               : SLICE_EMPTY;
}

static bool is_jwt(struct slice token) {
    return token.size > 0 && secret_in(token).size == 0 &&
           memchr(token.data, '.', token.size) != NULL;
}

// A node without TLS ignores other tokens, which may be meant for a proxy in front of it.
bool access__has_token(const struct rpc_call *call) {
    return secret_in(bearer_in(header_of(call))).size > 0;
}

void access__set_name(struct access_pass *pass, const char *name) {
    const size_t size = strlen(name) + 1;
    ASSERT(size <= sizeof(pass->caller.name));
    memcpy(pass->caller.name, name, size);
}

// Takes "<id>_<secret>". Returns NULL unless the table has the id with this secret.
static const struct catalog_token *verify(const struct access_table *table, struct slice text) {
    uint64_t id = 0;
    size_t at = 0;
    for (; at < text.size && at < ID_DIGITS_MAX && text.data[at] >= '0' && text.data[at] <= '9';
         at++) {
        id = 10 * id + (uint64_t)(text.data[at] - '0');
    }
    if (text.size != at + 1 + CATALOG_SECRET_DIGITS || text.data[at] != '_') { return NULL; }
    uint8_t digest[CATALOG_SHA256_SIZE];
    (void)SHA256(text.data + at + 1, CATALOG_SECRET_DIGITS, digest);
    const struct catalog_token *token = access_table_token(table, id);
    return token != NULL && CRYPTO_memcmp(digest, token->sha256, sizeof(digest)) == 0 ? token
                                                                                      : NULL;
}

// Ids are never given twice, so the secret needs no second look.
const struct access_fault *access__token_fault(const struct access_pass *pass,
                                               const struct access_table *table) {
    const struct catalog_token *token = access_table_token(table, pass->caller.token);
    if (token == NULL) { return &REVOKED; }
    return token->expires.v != 0 && hlc_wall_us(token->expires) <= loop_wall_us() ? &EXPIRED : NULL;
}

void access__identify_token(struct access_pass *pass, struct access *access, struct slice header) {
    struct slice text = bearer_in(header);
    if (text.size == 0 && pass->token_header != NULL) { text = header; }
    if (is_jwt(text)) {
        access__sign_in(pass, access, text);
        return;
    }
    struct access_table *table = header.size > 0 ? access__table(access) : NULL;
    const struct catalog_token *token = table != NULL ? verify(table, secret_in(text)) : NULL;
    if (token != NULL) {
        pass->caller.proof = ACCESS_TOKEN;
        pass->caller.token = token->id;
        access__set_name(pass, token->user);
        access__check_token_expiry(pass, access, token);
    } else if (header.size > 0 && table == NULL) {
        pass->fault = &ACCESS__TOO_EARLY;
    } else {
        pass->fault = header.size > 0 ? &ACCESS__WRONG_TOKEN : &ANONYMOUS;
    }
    access_table_unref(table);
}

// Returns the header that overrides a certificate, if any.
static struct slice overriding_header(const struct access_pass *pass) {
    if (pass->token_header == NULL) { return SLICE_EMPTY; }
    const struct slice header =
        rpc_call_metadata(pass->call, slice_from_string(pass->token_header));
    return header.size > 0 ? header : header_of(pass->call);
}

bool access__identify(struct access_pass *pass, struct access *access) {
    struct rpc_call *parent = rpc_call_parent(pass->call);
    if (parent != NULL) {  // Each view still checks the grants, and that a token is valid.
        const struct access_pass *known = rpc_call_pass(parent);
        ASSERT(known->method->access != PROTO_ACCESS_PUBLIC);  // or it was never identified
        pass->caller = known->caller;
        pass->fault = known->fault;
        return pass->caller.proof != ACCESS_PLAIN;
    }
    struct tls_name name;
    const enum rpc_proof proof = rpc_call_peer(pass->call, &name);
    if (proof == RPC_PLAIN) { return false; }
    pass->caller.proof = ACCESS_NONE;
    const struct slice header = overriding_header(pass);
    if (header.size > 0) {
        access__identify_token(pass, access, header);
    } else if (proof == RPC_NAMED) {
        pass->caller.proof =
            name.kind == TLS_NODE ? ACCESS_NODE_CERTIFICATE : ACCESS_USER_CERTIFICATE;
        access__set_name(pass, name.name);
        if (name.kind != TLS_NODE) { access__check_certificate_expiry(pass, access); }
    } else if (proof == RPC_ANONYMOUS) {
        access__identify_token(pass, access, header_of(pass->call));
    } else {
        pass->fault = &FOREIGN;
    }
    return true;
}

bool access_is_revoked(struct rpc_call *call) {
    struct access_pass *pass = rpc_call_pass(call);
    if (pass == NULL || pass->tls_access == NULL) { return false; }
    struct tls_revoked *revoked = pass->tls_access->revoked;
    const uint64_t generation = tls_revoked_generation(revoked);
    if (generation == 0) { return false; }
    if (rpc_call_parent(call) != NULL) { pass = rpc_call_pass(rpc_call_parent(call)); }
    if (pass->checked_generation != generation) {
        const struct slice pem = rpc_call_certificate(pass->call);
        if (pem.size > 0 && tls_revoked_has_pem(revoked, pem)) { pass->is_revoked = true; }
        pass->checked_generation = generation;
    }
    return pass->is_revoked;
}

const struct access_caller *access_caller_of(struct rpc_call *call) {
    static const struct access_caller plain = {.proof = ACCESS_PLAIN};
    const struct access_pass *pass = rpc_call_pass(call);
    return pass != NULL ? &pass->caller : &plain;
}

bool access_caller_is_root(const struct access_caller *self) {
    return self->proof == ACCESS_USER_CERTIFICATE && strcmp(self->name, CATALOG_ROOT) == 0;
}

const char *access_by(struct rpc_call *call, const char *claimed) {
    const struct access_caller *caller = access_caller_of(call);
    if (caller->claims != NULL) { return caller->claims->short_name; }
    return caller->proof == ACCESS_PLAIN ? claimed : caller->name;
}

bool access_is_change(struct rpc_call *call) {
    const struct access_pass *pass = rpc_call_pass(call);
    return pass != NULL && pass->target != NULL;
}

// --- Recording a commit's author ---
// Refusing a note where provenance is off would make that setting break applications, and would
// reject the retry of a commit that has been applied.

#define NODE_PREFIX "node/"

static_assert(sizeof(NODE_PREFIX) + TLS_WORD_SIZE <= COMMAND_STAMP_USER_SIZE_MAX, "any name fits");

enum status access_stamp(struct rpc_call *call, bool provenance, struct slice note,
                         struct command_stamp *out, struct err *err) {
    out->size = 0;
    if (!provenance && note.size == 0) { return STATUS_OK; }
    if (note.size > COMMAND_STAMP_NOTE_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the note has %zu bytes; the limit is %d",
                       note.size, COMMAND_STAMP_NOTE_SIZE_MAX);
    }
    if (note.size > 0 && (!utf8_is_valid(note) || memchr(note.data, 0, note.size) != NULL)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the note must be UTF-8 without NUL bytes");
    }
    const struct access_caller *caller = call != NULL ? access_caller_of(call) : NULL;
    const char *user = caller != NULL ? caller->name : "";
    // A name with '~' could pass for the short form of another.
    if (caller != NULL && caller->claims != NULL &&
        (strlen(user) > COMMAND_STAMP_USER_SIZE_MAX || strchr(user, '~') != NULL)) {
        user = caller->claims->short_name;
    }
    char node[COMMAND_STAMP_USER_SIZE_MAX];
    if (caller != NULL && caller->proof == ACCESS_NODE_CERTIFICATE) {
        (void)snprintf(node, sizeof(node), NODE_PREFIX "%.*s", TLS_WORD_SIZE - 1, caller->name);
        user = node;
    }
    command_stamp_init(out, slice_from_string(user), note);
    return STATUS_OK;
}
