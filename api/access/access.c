// SPDX-License-Identifier: Apache-2.0
// The gate identifies the caller, unpacks a request that may change something, and checks the
// method's access level. Handlers check the keys (access_view.c). The level of a declarative
// request is checked on the loop, where the catalog shows whether it would change anything.
#include "api/access/access_internal.h"
#include "api/rpc/admission.h"
#include "controlplane/catalog/catalog_jobs.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/tls/tls_keeper.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { WRONG_TOKEN_RETRY_MS = 1000 };
#define SECOND_NS UINT64_C(1000000000)
#define WARN_NS   (60 * SECOND_NS)

static const struct access_fault PLAIN_TOKEN = {
    STATUS_UNAUTHENTICATED, "token_in_plain", "unauthenticated",
    "this node has no TLS, so it does not accept tokens; revoke the token if it was sent over a "
    "network"};
static const struct access_fault FLOOD = {STATUS_OVERLOADED, "wrong_token", "tokens",
                                          "invalid token; too many failed attempts"};

struct access_table *access__table(struct access *self) {
    (void)pthread_mutex_lock(&self->mu);
    struct access_table *table = self->table != NULL ? access_table_ref(self->table) : NULL;
    (void)pthread_mutex_unlock(&self->mu);
    return table;
}

void access__sign(const struct access_pass *pass, struct access_signature *out) {
    static_assert(sizeof(out->remote) >= RPC_REMOTE_SIZE, "room for an address");
    const bool is_node = pass->caller.proof == ACCESS_NODE_CERTIFICATE;
    (void)snprintf(out->user, sizeof(out->user), "%s%s", is_node ? "node/" : "", pass->caller.name);
    out->call =
        (struct audit_call){out->user, pass->caller.token, rpc_call_remote(pass->call, out->remote),
                            rpc_call_method_name(pass->call)};
}

// --- The gate ---

static const void *rule_of(const char *path) {
    return proto_method_find(path);
}

static bool is_flood(struct access *self) {
    const uint64_t now_ns = loop_monotonic_ns();
    (void)pthread_mutex_lock(&self->mu);
    if (now_ns >= self->wrong_since_ns + SECOND_NS) {
        self->wrong_since_ns = now_ns;
        self->wrong_tokens = 0;
    }
    const bool floods = ++self->wrong_tokens > ACCESS_WRONG_TOKENS_MAX;
    (void)pthread_mutex_unlock(&self->mu);
    return floods;
}

// Returns the level that this request needs, and notes the target of one that changes something.
// A request that does not unpack needs the method's level, and its handler refuses it.
static enum proto_access weigh(struct access_pass *pass, struct slice request) {
    const struct proto_method *method = pass->method;
    if (!proto_method_is_audited(method)) { return method->access; }
    const ProtobufCMessage *message =
        protobuf_c_message_unpack(proto_method_types(method)->input, rpc_call_allocator(pass->call),
                                  request.size, request.data);
    if (message != NULL && proto_request_only_reads(message)) { return PROTO_ACCESS_OPERATOR; }
    if (message != NULL && proto_request_only_reports(message)) { return method->access; }
    pass->target = mem_alloc(AUDIT_TARGET_SIZE);
    if (message != NULL) { audit_target(message, pass->target); }
    pass->is_declarative = message != NULL && proto_request_is_declarative(message);
    return method->access;
}

// Returns NULL when the call passes. A stranger's request is unpacked only when that is so.
static const struct access_fault *authorize(struct access_pass *pass, struct slice request) {
    struct access_view view;
    access_view_open(&view, pass->call);
    const struct access_fault *fault = view.fault;
    if (access__is_guess(fault) && is_flood(pass->access)) { fault = &FLOOD; }
    if (fault == NULL || !access__refuses(&view, fault, NULL)) {
        fault = access__level_fault(&view, weigh(pass, request));
        if (fault != NULL && access__jobs_need(&view, request)) { fault = NULL; }
        pass->owes_role = fault != NULL && view.fault == NULL && pass->is_declarative;
        if (pass->owes_role || (fault != NULL && !access__refuses(&view, fault, NULL))) {
            fault = NULL;
        }
    }
    pass->audit_mark = access_rights_audit_mark(view.rights);
    if (fault == NULL && pass->audit_mark != 0) { fault = access__record_call(&view, request); }
    access_view_close(&view);
    return fault;
}

static struct rpc_error error_of(const struct access_fault *fault) {
    return (struct rpc_error){.status = fault->status,
                              .retry_after_ms = fault == &FLOOD ? WRONG_TOKEN_RETRY_MS : 0,
                              .message = slice_from_string(fault->text)};
}

static void refuse(struct access_pass *pass, const struct access_fault *fault) {
    struct rpc_error error = error_of(fault);
    struct err err;
    (void)access__explain(pass, fault, &err);
    error.message = slice_from_string(err.message);
    access_note_unchanged(pass->call);
    rpc_fail(pass->call, &error);
}

void access_note_unchanged(struct rpc_call *call) {
    struct access_pass *pass = rpc_call_pass(call);
    mem_free(pass->target);
    pass->target = NULL;
}

bool access_owes_role(struct rpc_call *call) {
    const struct access_pass *pass = rpc_call_pass(call);
    return pass != NULL && pass->owes_role;
}

enum status access_need_role(struct rpc_call *call, struct err *err) {
    const enum status st = access_need_again(call, err);
    if (st != STATUS_OK) { access_note_unchanged(call); }
    return st;
}

// Administration has its own reserve, so that it works even if root's applications fill a pool.
// Without TLS, every client is an administrator.
static struct rpc_caller identify(void *ctx, struct rpc_call *call, const void *rule) {
    struct access_pass *pass = rpc_call_pass(call);
    struct rpc_caller caller = {0};
    pass->call = call;
    pass->method = rule;
    if (pass->method->access == PROTO_ACCESS_PUBLIC) { return caller; }
    const bool has_tls = access__identify(pass, ctx);
    const bool is_root = access_caller_is_root(&pass->caller);
    if (has_tls) {
        struct access *self = ctx;
        if (self->revoked != NULL) { pass->tls_access = self; }
        if (access_is_revoked(call)) { return caller; }  // not charged to its former user
        caller.user = pass->caller.name;
    }
    if (pass->method->access == PROTO_ACCESS_DATA) {
        caller.reserve = is_root ? FAIR_OWNER_ROOT : 0;
    } else if (!has_tls || is_root || pass->caller.proof == ACCESS_NODE_CERTIFICATE) {
        caller.reserve = FAIR_OWNER_SYSTEM;
    }
    return caller;
}

static bool admit(void *ctx, struct rpc_call *call, const void *rule, struct slice request) {
    struct access *self = ctx;
    struct access_pass *pass = rpc_call_pass(call);
    const struct access_fault *fault = NULL;
    (void)rule;
    if (pass->method->access == PROTO_ACCESS_PUBLIC) { return true; }
    const bool has_tls = pass->caller.proof != ACCESS_PLAIN;
    if (!has_tls && access__has_token(call)) {
        pass->access = self;
        fault = &PLAIN_TOKEN;
        (void)access__refuses(&(struct access_view){.pass = pass}, fault, NULL);
    } else if (!has_tls || (access_caller_is_root(&pass->caller) && !access_is_revoked(call))) {
        (void)weigh(pass, request);
    } else {
        pass->access = self;
        if (pass->method->holds_keys) { pass->held = access_held_create(); }
        fault = authorize(pass, request);
    }
    if (fault != NULL) { refuse(pass, fault); }
    return fault == NULL;
}

static bool keeps(void *ctx, struct rpc_call *call, struct rpc_error *out) {
    (void)ctx;
    const struct access_fault *fault = access__stream_fault(call);
    if (fault == NULL) { return true; }
    *out = error_of(fault);
    if (fault->status == STATUS_PERMISSION_DENIED) {
        out->message = SLICE_LITERAL("the user no longer has the grant required for this stream");
    }
    return false;
}

static void ended(void *ctx, struct rpc_call *call, enum status st) {
    const struct access *self = ctx;
    const struct access_pass *pass = rpc_call_pass(call);
    if (pass->target == NULL) { return; }
    struct access_signature signature;
    access__sign(pass, &signature);
    audit_change(self->audit, &signature.call, pass->target, st);
}

static void released(void *ctx, struct rpc_call *call) {
    struct access_pass *pass = rpc_call_pass(call);
    (void)ctx;
    access_held_destroy(pass->held);
    sso_identity_unref(pass->identity);
    if (pass->target != NULL) { mem_free(pass->target); }
}

// --- The second gate ---

static struct rpc_caller identify_second(void *ctx, struct rpc_call *call, const void *rule) {
    const struct access *self = ctx;
    struct access_pass *pass = rpc_call_pass(call);
    pass->token_header = self->token_header;
    return identify(ctx, call, rule);
}

const struct rpc_gate *access_second_gate(struct access *self,
                                          const void *(*rule)(const char *path),
                                          const char *token_header) {
    ASSERT(self->token_header == NULL);
    self->token_header = token_header;
    self->second_gate = self->gate;
    self->second_gate.rule = rule;
    self->second_gate.identify = identify_second;
    return &self->second_gate;
}

enum status access_check_login(struct access *self, struct rpc_call *call, const char *user,
                               struct slice token, struct err *err) {
    struct access_pass *pass = rpc_call_pass(call);
    ASSERT(pass->method->access == PROTO_ACCESS_PUBLIC);  // so the call has no identity yet
    pass->access = self;
    pass->caller.proof = ACCESS_NONE;
    access__identify_token(pass, self, token);
    if (pass->fault == NULL && strcmp(pass->caller.name, user) != 0) {
        pass->caller.proof = ACCESS_NONE;
        pass->fault = &ACCESS__WRONG_TOKEN;
    }
    const struct access_fault *fault = authorize(pass, SLICE_EMPTY);
    return fault != NULL ? access__explain(pass, fault, err) : STATUS_OK;
}

// --- The catalog ---

static struct access_table *compile(const struct catalog *catalog) {
    const uint32_t keyspace_count = catalog_keyspace_count(catalog);
    struct access_source source = {
        .grants = mem_alloc_array(catalog_grant_count(catalog) + 1, sizeof(void *)),
        .tokens = mem_alloc_array(catalog_token_count(catalog) + 1, sizeof(void *)),
        .keyspaces = mem_alloc_array(keyspace_count + 1, sizeof(void *)),
        .only_logs = catalog_auth_only_logs(catalog),
    };
    for (; source.grant_count < catalog_grant_count(catalog); source.grant_count++) {
        source.grants[source.grant_count] = catalog_grant_at(catalog, source.grant_count);
    }
    for (; source.token_count < catalog_token_count(catalog); source.token_count++) {
        source.tokens[source.token_count] = catalog_token_at(catalog, source.token_count);
    }
    for (uint32_t i = 0; i < keyspace_count; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (catalog_keyspace_is_deleted(keyspace)) { continue; }
        source.keyspaces[source.keyspace_count++] = keyspace;
    }
    struct access_table *table = access__table_with_jobs(source, catalog);
    mem_free(source.grants);
    mem_free(source.tokens);
    mem_free(source.keyspaces);
    return table;
}

// Most changes of the catalog are of shards, and leave the table as it is.
void access_set_catalog(struct access *self, const struct catalog *catalog) {
    const uint32_t keyspace_count = catalog_keyspace_count(catalog);
    uint64_t version = catalog_auth_version(catalog) + catalog_jobs_version(catalog);
    for (uint32_t i = 0; i < keyspace_count; i++) {
        version += catalog_keyspace_at(catalog, i)->version;
    }
    // Only this thread writes the pointer.
    struct access_table *before = self->table;
    if (before != NULL && version == self->version && keyspace_count == self->keyspace_count) {
        return;
    }
    struct access_table *table = compile(catalog);
    self->version = version;
    self->keyspace_count = keyspace_count;
    self->only_logs = access_table_only_logs(table);
    (void)pthread_mutex_lock(&self->mu);
    self->table = table;
    (void)pthread_mutex_unlock(&self->mu);
    access_table_unref(before);
}

void access_turn(struct access *self, uint64_t now_ns) {
    if (self->only_logs && now_ns >= self->warn_ns) {
        LOG_WARN("access.not_enforced", LOG_STR("auth", "log"),
                 LOG_STR("hint", "lightcone cluster settings auth=on"));
        self->warn_ns = now_ns + WARN_NS;
    }
    if (now_ns < self->tick_ns) { return; }
    self->tick_ns = now_ns + SECOND_NS;
    audit_tick(self->audit, now_ns);
}

// --- Making ---

enum status access_create(const char *audit_file, struct access **out, struct err *err) {
    static const char *const reasons[] = {"unauthenticated", "denied", "tokens", "logged", "audit"};
    struct audit *audit = NULL;
    const enum status st = audit_create(audit_file, &audit, err);
    if (st != STATUS_OK) { return st; }
    struct access *self = mem_alloc(sizeof(*self));
    const int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    self->audit = audit;
    self->gate = (struct rpc_gate){.pass_size = sizeof(struct access_pass),
                                   .rule = rule_of,
                                   .identify = identify,
                                   .admit = admit,
                                   .keeps = keeps,
                                   .ended = ended,
                                   .released = released,
                                   .ctx = self};
    for (size_t i = 0; i < sizeof(reasons) / sizeof(reasons[0]); i++) {
        (void)metric_of(METRIC_rpc_refused_total, reasons[i], NULL);
    }
    metrics_set(METRIC_expiring_credential_used_timestamp_seconds, NULL, 0);
    *out = self;
    return STATUS_OK;
}

void access_destroy(struct access *self) {
    if (self == NULL) { return; }
    audit_destroy(self->audit);
    access_table_unref(self->table);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

void access_set_tls(struct access *self, const struct tls_keeper *keeper) {
    self->revoked = keeper != NULL ? tls_keeper_revoked(keeper) : NULL;
}

const struct rpc_gate *access_gate(const struct access *self) {
    return &self->gate;
}

void access_reopen_audit(struct access *self) {
    audit_reopen(self->audit);
}
