// SPDX-License-Identifier: Apache-2.0
// Nothing is cached between two views: each takes the newest table and looks its user up, so a
// change of the catalog counts from the next message on.
#include "api/access/access_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/shard/shard.h"

#define DENIED(reason, text) \
    { STATUS_PERMISSION_DENIED, reason, "denied", text }
static const struct access_fault NO_DATA = DENIED("no_grant", "has no grant to read or write");
static const struct access_fault NO_OPERATOR =
    DENIED("needs_operator", "needs the operator role for this call");
static const struct access_fault NO_ADMIN =
    DENIED("needs_admin", "needs the admin role for this call");
static const struct access_fault NO_KEYSPACE =
    DENIED("no_grant", "has no grant on this keyspace, or there is no such keyspace");
static const struct access_fault NO_USE[ACCESS_USE_COUNT] = {
    DENIED("needs_reader", "may not read"), DENIED("needs_writer", "may not write"),
    DENIED("needs_consumer", "may not consume"), DENIED("needs_admin", "may not retain")};
static const struct access_fault WITHDRAWN =
    DENIED("grant_removed", "no longer has the grant required for this stream");
static const struct access_fault DELETED = {STATUS_NOT_FOUND, .text = "the keyspace was deleted"};
static const struct access_fault NOW_AUDITED = {
    STATUS_UNAVAILABLE, .text = "the user's audited grants have changed; open the stream again"};

void access_view_open(struct access_view *self, struct rpc_call *call) {
    struct access_pass *pass = rpc_call_pass(call);
    *self = (struct access_view){0};
    if (pass == NULL) { return; }
    if (pass->tls_access != NULL && access_is_revoked(call)) {
        // Without a table, auth=log does not apply.
        *self = (struct access_view){.pass = pass, .fault = &ACCESS__REVOKED};
        return;
    }
    if (pass->access == NULL) { return; }
    self->pass = pass;
    self->table = access__table(pass->access);
    self->fault = pass->fault;
    const enum access_proof proof = pass->caller.proof;
    if (proof == ACCESS_NODE_CERTIFICATE) { return; }
    if (self->table == NULL) {
        self->fault = &ACCESS__TOO_EARLY;
        return;
    }
    if (proof == ACCESS_TOKEN) { self->fault = access__token_fault(pass, self->table); }
    if (proof == ACCESS_SSO) { self->fault = access__sso_fault(pass); }
    if (self->fault != NULL) { return; }
    const struct sso_claims *claims = pass->caller.claims;
    self->rights = claims != NULL ? access_table_rights_of(self->table, claims->name,
                                                           (const char *const *)claims->groups,
                                                           claims->group_count)
                                  : access_table_rights(self->table, pass->caller.name);
}

void access_view_close(struct access_view *self) {
    access_rights_release(self->rights);
    access_table_unref(self->table);
    *self = (struct access_view){0};
}

static bool only_logs(const struct access_view *self) {
    return self->table != NULL && access_table_only_logs(self->table);
}

bool access_view_is_operator(const struct access_view *self) {
    if (self->fault != NULL) { return false; }
    return access_view_is_free(self) || self->pass->caller.proof == ACCESS_NODE_CERTIFICATE ||
           access_rights_is_operator(self->rights);
}

// Returns NULL for an id that no keyspace has.
static const char *keyspace_name(const struct access_view *self, uint32_t keyspace) {
    return self->table != NULL ? access_table_keyspace(self->table, keyspace) : NULL;
}

// --- Refusing ---

const struct access_fault *access__level_fault(const struct access_view *view,
                                               enum proto_access level) {
    if (view->fault != NULL) { return view->fault; }
    if (level == PROTO_ACCESS_DATA && !access_rights_has_data(view->rights)) { return &NO_DATA; }
    if (level == PROTO_ACCESS_OPERATOR && !access_view_is_operator(view)) { return &NO_OPERATOR; }
    if (level == PROTO_ACCESS_ADMIN && !access_rights_is_admin(view->rights)) { return &NO_ADMIN; }
    return NULL;
}

// A stream is rechecked periodically. Its termination is audited once, and an unenforced refusal
// once per audit summary.
static bool is_news(struct access_pass *pass, bool passes, uint64_t now_ns) {
    if (!passes) { return !atomic_exchange(&pass->is_refused, true); }
    const uint64_t before_ns = atomic_load(&pass->passed_ns);
    if (before_ns != 0 && now_ns < before_ns + AUDIT_SUM_NS) { return false; }
    atomic_store(&pass->passed_ns, now_ns);
    return true;
}

bool access__refuses(const struct access_view *view, const struct access_fault *fault,
                     const struct access_span *span) {
    if (fault->reason == NULL) { return true; }
    const bool passes = only_logs(view);
    const uint64_t now_ns = loop_monotonic_ns();
    if (span == NULL && !is_news(view->pass, passes, now_ns)) { return !passes; }
    struct access_signature signature;
    access__sign(view->pass, &signature);
    struct audit_refusal refusal = {signature.call, .reason = fault->reason, .passed = passes};
    if (span != NULL) {
        refusal.keyspace = keyspace_name(view, span->keyspace);
        refusal.key = span->start;
    }
    const struct access_pass *pass = view->pass;
    audit_refuse((pass->access != NULL ? pass->access : pass->tls_access)->audit, &refusal, now_ns);
    metrics_count(METRIC_rpc_refused_total, passes ? "logged" : fault->metric);
    return !passes;
}

enum status access__explain(const struct access_pass *pass, const struct access_fault *fault,
                            struct err *err) {
    if (fault->status != STATUS_PERMISSION_DENIED) {
        return err_set(err, fault->status, "%s", fault->text);
    }
    return err_set(err, fault->status, "%s '%s' %s",
                   pass->caller.proof == ACCESS_NODE_CERTIFICATE ? "node" : "user",
                   pass->caller.name, fault->text);
}

// --- Needs ---

enum status access_need_keyspace(const struct access_view *self, uint32_t keyspace,
                                 struct err *err) {
    if (access_view_is_operator(self) || access_rights_reach(self->rights, keyspace)) {
        return STATUS_OK;
    }
    // A runner sees all names, and must learn that it has to create the keyspace of the jobs.
    if (keyspace == 0 && access_rights_is_runner(self->rights)) { return STATUS_OK; }
    // The check of the keys follows, and its note tells which role is missing.
    if (only_logs(self) && self->pass->method->access == PROTO_ACCESS_DATA) { return STATUS_OK; }
    // Clients keep ids, and ask for the name again when they hear that one is gone.
    if (self->fault == NULL && keyspace != 0 && keyspace_name(self, keyspace) == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "no such keyspace");
    }
    const struct access_fault *fault = self->fault != NULL ? self->fault : &NO_KEYSPACE;
    if (!access__refuses(self, fault, &(struct access_span){.keyspace = keyspace})) {
        return STATUS_OK;
    }
    return access__explain(self->pass, fault, err);
}

enum status access_need_writer(const struct access_view *self, uint32_t keyspace, struct err *err) {
    if (access_rights_write_some(self->rights, keyspace)) { return STATUS_OK; }
    return access_need(self, &(struct access_span){.keyspace = keyspace}, ACCESS_WRITE, err);
}

enum status access_need_still(const struct access_view *self, const struct access_span *span,
                              enum access_use use, struct err *err) {
    if (access_view_is_free(self)) { return STATUS_OK; }
    const struct access_fault *fault = self->fault != NULL ? self->fault : &NO_USE[use];
    if (access_rights_cover(self->rights, span, use) || !access__refuses(self, fault, span)) {
        if (self->pass->held != NULL) {
            access_held_add(self->pass->held, self->rights, span, use);
        }
        return STATUS_OK;
    }
    const enum status st = access__explain(self->pass, fault, err);
    const char *name = keyspace_name(self, span->keyspace);
    if (st != STATUS_PERMISSION_DENIED || name == NULL) { return st; }
    if (use == ACCESS_CONSUME) {
        return err_set(err, st, "%s this topic of keyspace '%s'", err->message, name);
    }
    const bool is_whole = span->start.size == 0 && span->end.size == 0;
    const char *range = is_whole ? "all keys" : "all of this range";
    return err_set(err, st, "%s %s of keyspace '%s'", err->message,
                   span->is_key ? "this key" : range, name);
}

const struct access_fault *access__stream_fault(struct rpc_call *call) {
    struct access_view view;
    access_view_open(&view, call);
    if (access_view_is_free(&view)) { return NULL; }
    const struct access_fault *fault = access__level_fault(&view, view.pass->method->access);
    const uint32_t lost = view.fault == NULL && view.pass->held != NULL
                              ? access_held_lost(view.pass->held, view.rights)
                              : 0;
    if (lost != 0 && keyspace_name(&view, lost) != NULL) {
        fault = &WITHDRAWN;
    } else if (lost != 0 && !atomic_load(&view.pass->follows_name)) {
        fault = &DELETED;
    }
    if (fault != NULL && !access__refuses(&view, fault, NULL)) { fault = NULL; }
    if (fault == NULL && access__escapes_audit(&view)) { fault = &NOW_AUDITED; }
    access_view_close(&view);
    return fault;
}

enum status access_need_again(struct rpc_call *call, struct err *err) {
    const struct access_fault *fault = access__stream_fault(call);
    return fault != NULL ? access__explain(rpc_call_pass(call), fault, err) : STATUS_OK;
}

void access_follow_name(struct rpc_call *call) {
    struct access_pass *pass = rpc_call_pass(call);
    if (pass == NULL || pass->held == NULL) { return; }
    atomic_store(&pass->follows_name, true);
    access_held_reset(pass->held);
}

// --- Filters ---

bool access_view_oversees(const struct access_view *self) {
    return access_view_is_operator(self) || only_logs(self);
}

bool access_view_sees_catalog(const struct access_view *self) {
    return access_view_oversees(self) || access_rights_is_runner(self->rights);
}

bool access_view_shows(const struct access_view *self, uint32_t keyspace) {
    return access_view_sees_catalog(self) || access_rights_reach(self->rights, keyspace);
}

bool access_view_covers(const struct access_view *self, const struct access_span *span,
                        enum access_use use) {
    return access_view_is_free(self) || only_logs(self) ||
           access_rights_cover(self->rights, span, use);
}

bool access_view_clip(const struct access_view *self, struct access_span *range) {
    return access_view_oversees(self) || access_rights_clip(self->rights, range);
}

// --- Spans ---

static uint32_t keyspace_of(struct slice key) {
    ASSERT(key.size >= SHARD_KEYSPACE_PREFIX_SIZE);
    return shard_keyspace_of(key);
}

struct access_span access_span_of_key(struct slice key) {
    return (struct access_span){keyspace_of(key), shard_user_key(key), .is_key = true};
}

struct access_span access_span_of_range(struct slice start, struct slice end) {
    struct access_span range = {keyspace_of(start), .start = shard_user_key(start)};
    if (end.size > 0 && keyspace_of(end) == range.keyspace) { range.end = shard_user_key(end); }
    return range;
}

struct access_span access_span_of_topic(uint32_t keyspace, struct slice topic) {
    return (struct access_span){keyspace, topic, .is_key = true};
}
