// SPDX-License-Identifier: Apache-2.0
// access_internal.h - the state of the gate and of a call, for the files that share it.
// Invariants: a pass is complete before the call's handler starts; only its atomics and what it
//             holds change later.
// Ownership:  the call owns its pass.
// Thread:     as marked.
// See:        api/access/README.md
#pragma once

#include "api/access/access.h"
#include "api/access/access_table.h"
#include "api/access/audit.h"
#include "api/proto/methods.h"
#include "api/sso/sso.h"

#include <pthread.h>
#include <stdatomic.h>

enum { ACCESS_WRONG_TOKENS_MAX = 100 };  // a second
enum { ACCESS_EXPIRY_SLOTS = 4096 };

// A reason for refusal.
struct access_fault {
    enum status status;
    const char *reason;  // in the audit
    const char *metric;  // the reason of rpc_refused_total
    const char *text;    // for the caller
};

struct access {
    struct rpc_gate gate;
    struct rpc_gate second_gate;
    const char *token_header;  // of the second gate
    struct audit *audit;
    struct tls_revoked *revoked;  // NULL without TLS
    struct sso *sso;              // NULL without single sign-on
    pthread_mutex_t mu;
    struct access_table *table;  // guarded by mu; NULL = the catalog is not current yet
    uint64_t wrong_since_ns;     // guarded by mu
    uint32_t wrong_tokens;       // guarded by mu
    _Atomic uint32_t checked[ACCESS_EXPIRY_SLOTS];  // see access_expiry.c
    // The loop's.
    uint64_t version;  // the sum of the versions that the table was compiled from
    uint32_t keyspace_count;
    bool only_logs;
    uint64_t tick_ns;
    uint64_t warn_ns;
};

struct access_pass {
    struct access *access;      // NULL = a free pass: only revocations are checked
    struct access *tls_access;  // set for every call that was identified over TLS
    struct rpc_call *call;
    const struct proto_method *method;
    const char *token_header;  // NULL unless it came through the second gate
    struct access_caller caller;
    struct sso_identity *identity;        // owned; a nested call borrows that of its parent
    const struct access_fault *fault;     // of its identity at the start
    struct access_held *held;             // of a stream
    atomic_bool follows_name;             // see access_follow_name
    uint64_t audit_mark;                  // of its rights at the start
    char *target;                         // of a call that changes something
    bool is_declarative;                  // see proto_request_is_declarative
    bool owes_role;                       // see access_owes_role
    _Atomic uint64_t checked_generation;  // of the revocations
    atomic_bool is_revoked;
    // Refusals of the whole call: one has ended it; when one was last let pass, by auth=log.
    atomic_bool is_refused;
    _Atomic uint64_t passed_ns;
};

// access.c: returns a new reference, or NULL.
struct access_table *access__table(struct access *self);

// access_caller.c: fills the caller and the fault of a call that came by TLS, or returns false.
bool access__identify(struct access_pass *pass, struct access *access);
// Returns NULL while the token of the pass is valid.
const struct access_fault *access__token_fault(const struct access_pass *pass,
                                               const struct access_table *table);
// Sets the caller or the fault from a header's value.
void access__identify_token(struct access_pass *pass, struct access *access, struct slice header);
void access__set_name(struct access_pass *pass, const char *name);
bool access__has_token(const struct rpc_call *call);
extern const struct access_fault ACCESS__WRONG_TOKEN;
extern const struct access_fault ACCESS__REVOKED;
extern const struct access_fault ACCESS__TOO_EARLY;

// access_sso.c: sets the caller or the fault from a JWT.
void access__sign_in(struct access_pass *pass, const struct access *access, struct slice token);
// Returns NULL while the JWT of the pass is valid.
const struct access_fault *access__sso_fault(const struct access_pass *pass);
// Returns whether this is the fault of a guessed token, which counts toward the rate limit.
bool access__is_guess(const struct access_fault *fault);

// access_expiry.c: these warn if the identified caller's credential expires soon.
void access__check_token_expiry(const struct access_pass *pass, struct access *access,
                                const struct catalog_token *token);
void access__check_certificate_expiry(const struct access_pass *pass, struct access *access);

// access_view.c: returns NULL when the caller has the level.
const struct access_fault *access__level_fault(const struct access_view *view,
                                               enum proto_access level);
// Returns NULL when a stream may continue.
const struct access_fault *access__stream_fault(struct rpc_call *call);
// Audits and counts a refusal. Returns false when it passes, by auth=log. span may be NULL.
bool access__refuses(const struct access_view *view, const struct access_fault *fault,
                     const struct access_span *span);
// Writes the sentence of a fault, after the caller's name where that is known.
enum status access__explain(const struct access_pass *pass, const struct access_fault *fault,
                            struct err *err);

// access_record.c: records a call if the caller has an audited cluster-wide role. Returns NULL
// unless that fails.
const struct access_fault *access__record_call(const struct access_view *view,
                                               struct slice request);
// Returns whether a stream must be reopened, so that it is recorded under a grant that is new.
bool access__escapes_audit(const struct access_view *view);

// access_jobs.c: makes a table of the source, and of what the catalog's jobs need.
struct access_table *access__table_with_jobs(struct access_source source,
                                             const struct catalog *catalog);
// Returns whether the caller is a runner, and the jobs need this request.
bool access__jobs_need(const struct access_view *view, struct slice request);

// access.c: the texts of a call's lines in the audit.
struct access_signature {
    struct audit_call call;
    char user[CATALOG_GRANTEE_SIZE + sizeof("node/")];
    char remote[TLS_WORD_SIZE];
};
void access__sign(const struct access_pass *pass, struct access_signature *out);
