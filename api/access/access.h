// SPDX-License-Identifier: Apache-2.0
// access.h - authentication and authorization on the client port.
// See:        api/access/README.md; docs/how-to/access-control.md;
//             tests/cluster/security/users_test.py
#pragma once

#include "api/access/access_table.h"
#include "api/rpc/admission.h"
#include "api/rpc/rpc.h"
#include "dataplane/base/err.h"
#include "dataplane/tls/tls_name.h"
#include "txn/command/command_context.h"

// --- The gate: identifies each caller, and enforces the method's access level ---
// Invariants: with TLS, what is not granted is refused, unless auth=log; without it each caller is
//             an admin; until the first catalog only root and nodes pass.
// Ownership:  the server borrows the gate until it is destroyed.
// Thread:     as marked; create and destroy: the owner.

struct access;
struct catalog;
struct sso;
struct sso_claims;
struct sso_identity;
struct tls_keeper;

// audit_file: NULL or "" for the log. IO when it cannot be opened.
NODISCARD enum status access_create(const char *audit_file, struct access **out, struct err *err);
// After rpc_stop. NULL is allowed.
void access_destroy(struct access *self);
// Before rpc_start: enforces the revocations of the node's keeper, which may be NULL.
void access_set_tls(struct access *self, const struct tls_keeper *keeper);
// Before rpc_start: accepts the tokens of these identity providers. NULL is allowed.
void access_set_sso(struct access *self, struct sso *sso);
// For rpc_config.
const struct rpc_gate *access_gate(const struct access *self);
// Returns the gate for a second listener. `rule` returns a struct proto_method. Clients may omit
// "Bearer", and may send their token in `token_header`. A token overrides a certificate.
const struct rpc_gate *access_second_gate(struct access *self,
                                          const void *(*rule)(const char *path),
                                          const char *token_header);
// Any thread: checks that `token` is a valid token of `user`. A failure is audited like a call with
// a wrong token, and passes with auth=log.
NODISCARD enum status access_check_login(struct access *self, struct rpc_call *call,
                                         const char *user, struct slice token, struct err *err);
// Loop, once the catalog is confirmed as current, and after each change: calls use it.
void access_set_catalog(struct access *self, const struct catalog *catalog);
// Loop, in each turn: writes the audit summaries, and warns of auth=log.
void access_turn(struct access *self, uint64_t now_ns);
// Any thread.
void access_reopen_audit(struct access *self);

// --- The authenticated user of a call ---
// Invariants: the caller of a call does not change; a name comes from a verified certificate, a
//             token of the catalog or a verified JWT, never from a request.
// Ownership:  a caller lives as long as its call.
// Thread:     any that holds a reference of the call.

enum access_proof {
    ACCESS_PLAIN,  // the node has no TLS: an admin without a name
    ACCESS_NONE,   // no valid proof; such a call passes only with auth=log
    ACCESS_USER_CERTIFICATE,
    ACCESS_NODE_CERTIFICATE,  // an operator
    ACCESS_TOKEN,
    ACCESS_SSO,
};

struct access_caller {
    enum access_proof proof;
    char
        name[CATALOG_GRANTEE_SIZE];  // of the user or node; empty with ACCESS_PLAIN and ACCESS_NONE
    uint64_t token;                  // its id, with ACCESS_TOKEN
    const struct sso_claims *claims;  // with ACCESS_SSO, else NULL
    struct sso_identity *identity;    // private
};

const struct access_caller *access_caller_of(struct rpc_call *call);
// Returns whether the caller is root by its certificate.
bool access_caller_is_root(const struct access_caller *self);
// Returns the name to record with a change: the caller's, or `claimed` where the node has no TLS.
// A signed-in name is shortened to 63 printable ASCII characters.
const char *access_by(struct rpc_call *call, const char *claimed);
// Returns whether the call is audited because it may change the cluster.
bool access_is_change(struct rpc_call *call);

// Returns whether the gate has admitted a declarative request from a user who lacks its role. It
// may be answered only if it changes nothing. Otherwise call access_need_role.
bool access_owes_role(struct rpc_call *call);
// Refuses and audits such a call as the gate would have. Returns OK only under auth=log.
NODISCARD enum status access_need_role(struct rpc_call *call, struct err *err);
// Keeps a call out of the audit log's changes.
void access_note_unchanged(struct rpc_call *call);

#define ACCESS_REVOKED_TEXT "the certificate was revoked; issue a new one with `lightcone cert`"
// Returns whether the call's connection uses a revoked certificate. Once true, it stays true.
bool access_is_revoked(struct rpc_call *call);

// --- Recording a commit's author ---
// Invariants: the user is the one in the audit log, and never comes from the request.
// Ownership:  inputs are copied.
// Thread:     any that holds a reference of the call.

// A commit with a note gets a stamp even without `provenance`. `call` may be NULL, for no user.
// INVALID_ARGUMENT for a bad note.
NODISCARD enum status access_stamp(struct rpc_call *call, bool provenance, struct slice note,
                                   struct command_stamp *out, struct err *err);

// --- Views: the caller's current permissions, for handlers ---
// Invariants: a refusal is audited and counted here, and with auth=log it is returned as OK; a
//             stream holds on to each span that it was allowed, and ends when one is withdrawn.
// Ownership:  an open view holds one snapshot of the grants, and borrows its call.
// Thread:     a view: one at a time. Views of one call may be open on several threads.

struct access_pass;
struct access_fault;

// A zeroed view allows everything. The fields are private.
struct access_view {
    struct access_pass *pass;
    struct access_table *table;
    const struct access_rights *rights;
    const struct access_fault *fault;  // of the caller's identity; NULL = it is valid
};

void access_view_open(struct access_view *self, struct rpc_call *call);
void access_view_close(struct access_view *self);
// Returns true if nothing has to be checked: the node has no TLS, or the caller is root.
static inline bool access_view_is_free(const struct access_view *self) {
    return self->pass == NULL;
}

// The checks below fail with UNAUTHENTICATED or PERMISSION_DENIED, and a message for the caller.
// Those of a span also record it if an audited grant overlaps it, or else fail with UNAVAILABLE.

#define ACCESS_UNRECORDED_TEXT \
    "this request must be audited, but the node cannot write its audit log"

// Needs `writer` on any part of the keyspace.
NODISCARD enum status access_need_writer(const struct access_view *self, uint32_t keyspace,
                                         struct err *err);
// Needs any grant on the keyspace. 0 stands for a name that no keyspace has, and is refused with
// the same error. NOT_FOUND for an unknown id; the caller checks whether the catalog is fresh.
NODISCARD enum status access_need_keyspace(const struct access_view *self, uint32_t keyspace,
                                           struct err *err);
NODISCARD enum status access_need(const struct access_view *self, const struct access_span *span,
                                  enum access_use use, struct err *err);
// As access_need, for a span that the call has needed before. It is not recorded again.
NODISCARD enum status access_need_still(const struct access_view *self,
                                        const struct access_span *span, enum access_use use,
                                        struct err *err);
// Streams, before each message in or out: needs all that the call has needed so far.
NODISCARD enum status access_need_again(struct rpc_call *call, struct err *err);
// For a stream that reopens when another keyspace takes its name. Forgets the spans held so far,
// and leaves it to the handler to end the stream when its keyspace is deleted.
void access_follow_name(struct rpc_call *call);

// Checks the spans of one request, so that several keys share a line of the audit log. The request
// may proceed only after access_list_end has succeeded. The fields other than `view` are private.
enum { ACCESS_LIST_KEYS_MAX = 15, ACCESS_LIST_KEY_SIZE = 17 };  // they fit in a value of the log
struct access_list {
    const struct access_view *view;
    uint64_t grant;  // 0 = nothing is waiting to be recorded
    uint32_t keyspace;
    enum access_use use;
    struct slice collection;
    uint32_t key_count;
    char keys[ACCESS_LIST_KEYS_MAX * ACCESS_LIST_KEY_SIZE];
};

void access_list_init(struct access_list *self, const struct access_view *view);
NODISCARD enum status access_list_need(struct access_list *self, const struct access_span *span,
                                       enum access_use use, struct err *err);
// Needs a collection's span, which is recorded by its name. The name is borrowed until the end.
NODISCARD enum status access_list_need_collection(struct access_list *self,
                                                  const struct access_span *span, struct slice name,
                                                  enum access_use use, struct err *err);
// Returns whether the last collection is audited. Then pass each of its documents' keys below.
bool access_list_wants_documents(const struct access_list *self);
NODISCARD enum status access_list_add_document(struct access_list *self, struct slice key,
                                               struct err *err);
NODISCARD enum status access_list_end(struct access_list *self, struct err *err);

// The functions below filter responses.

bool access_view_is_operator(const struct access_view *self);
// Returns whether the caller sees the whole cluster: an operator does, and with auth=log any
// caller.
bool access_view_oversees(const struct access_view *self);
// Returns whether the caller sees all keyspaces and topics, including deleted ones, and the state
// of the cluster: whoever oversees it does, and so does a runner.
bool access_view_sees_catalog(const struct access_view *self);
bool access_view_shows(const struct access_view *self, uint32_t keyspace);
// Returns whether the caller has this grant. Unlike access_need, it records and logs nothing.
bool access_view_covers(const struct access_view *self, const struct access_span *span,
                        enum access_use use);
// As access_rights_clip.
bool access_view_clip(const struct access_view *self, struct access_span *range);

// Makes a span of keys with their keyspace's prefix. An end that is empty, or lies in a later
// keyspace, is unbounded.
struct access_span access_span_of_key(struct slice key);
struct access_span access_span_of_range(struct slice start, struct slice end);
// Makes the span for ACCESS_CONSUME.
struct access_span access_span_of_topic(uint32_t keyspace, struct slice topic);
