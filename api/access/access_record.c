// SPDX-License-Identifier: Apache-2.0
// Records the requests of audited grants. Every key that a handler uses passes through a list here,
// so no method can forget to record. A line is written before its request is served, and the
// request is refused if that fails: there is no queue that could grow or overflow.
#include "api/access/access_internal.h"
#include "dataplane/obs/metrics.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static_assert((int)ACCESS_LIST_KEY_SIZE == (int)AUDIT_HASH_SIZE, "a hash and its separator");

static const struct access_fault UNRECORDED = {STATUS_UNAVAILABLE, .text = ACCESS_UNRECORDED_TEXT};

static bool write_record(const struct access_view *view, struct audit_access record) {
    struct access_signature signature;
    access__sign(view->pass, &signature);
    record.call = signature.call;
    if (audit_access(view->pass->access->audit, &record)) { return true; }
    metrics_count(METRIC_rpc_refused_total, "audit");
    return false;
}

// --- Calls

const struct access_fault *access__record_call(const struct access_view *view,
                                               struct slice request) {
    const struct proto_method *method = view->pass->method;
    const uint64_t grant = access_rights_auditor(view->rights, NULL, ACCESS_READ);
    if (grant == 0 || method->access < PROTO_ACCESS_OPERATOR) { return NULL; }
    char target[AUDIT_TARGET_SIZE] = "";
    const ProtobufCMessage *message =
        protobuf_c_message_unpack(proto_method_types(method)->input,
                                  rpc_call_allocator(view->pass->call), request.size, request.data);
    if (message != NULL) { audit_target(message, target); }
    const struct audit_access record = {.grant = grant, .name_field = "target", .name = target};
    return write_record(view, record) ? NULL : &UNRECORDED;
}

// Other streams are recorded message by message. All that are ended here can resume.
bool access__escapes_audit(const struct access_view *view) {
    const struct access_pass *pass = view->pass;
    const uint64_t mark = access_rights_audit_mark(view->rights);
    if (mark == 0 || mark == pass->audit_mark) { return false; }
    return (pass->method->effect == PROTO_READS &&
            (pass->held != NULL || pass->token_header != NULL)) ||
           strcmp(pass->method->path, "/lightcone.v1.Outbox/Subscribe") == 0;
}

// --- Lists

// Completes the record with the list's grant, keyspace and use.
static enum status write_item(const struct access_list *self, struct audit_access record,
                              struct err *err) {
    static const char *const uses[ACCESS_USE_COUNT] = {"read", "write", "consume", "retain"};
    char id[sizeof("#4294967295")];
    record.grant = self->grant;
    record.use = uses[self->use];
    record.keyspace = access_table_keyspace(self->view->table, self->keyspace);
    if (record.keyspace == NULL) {
        (void)snprintf(id, sizeof(id), "#%" PRIu32, self->keyspace);
        record.keyspace = id;
    }
    return write_record(self->view, record) ? STATUS_OK
                                            : access__explain(self->view->pass, &UNRECORDED, err);
}

static enum status write_keys(struct access_list *self, struct err *err) {
    char collection[AUDIT_TARGET_SIZE];
    audit_name(self->collection, collection);
    const struct audit_access record = {.keys = self->key_count > 0 ? self->keys : NULL,
                                        .name_field = "collection",
                                        .name = collection};
    self->key_count = 0;
    return write_item(self, record, err);
}

static enum status write_span(const struct access_list *self, const struct access_span *span,
                              struct err *err) {
    char text[AUDIT_TARGET_SIZE];
    if (self->use == ACCESS_CONSUME) {
        audit_name(span->start, text);
        return write_item(self, (struct audit_access){.name_field = "topic", .name = text}, err);
    }
    char start[AUDIT_HASH_SIZE] = "";
    char end[AUDIT_HASH_SIZE] = "";
    if (span->start.size > 0) { audit_hash(span->start, start); }
    if (span->end.size > 0) { audit_hash(span->end, end); }
    (void)snprintf(text, sizeof(text), "%s..%s", start, end);
    return write_item(self, (struct audit_access){.range = text}, err);
}

static enum status add_key(struct access_list *self, struct slice key, struct err *err) {
    if (self->key_count == ACCESS_LIST_KEYS_MAX && write_keys(self, err) != STATUS_OK) {
        return STATUS_UNAVAILABLE;
    }
    char *next = self->keys + (size_t)self->key_count * ACCESS_LIST_KEY_SIZE;
    if (self->key_count++ > 0) { next[-1] = ','; }
    audit_hash(key, next);
    return STATUS_OK;
}

// Writes what is waiting, and begins another record.
static enum status begin(struct access_list *self, uint64_t grant, uint32_t keyspace,
                         enum access_use use, struct err *err) {
    const enum status st = access_list_end(self, err);
    self->grant = grant;
    self->keyspace = keyspace;
    self->use = use;
    return st;
}

void access_list_init(struct access_list *self, const struct access_view *view) {
    self->view = view;
    self->grant = 0;
    self->collection = SLICE_EMPTY;
    self->key_count = 0;
}

enum status access_list_need(struct access_list *self, const struct access_span *span,
                             enum access_use use, struct err *err) {
    enum status st = access_need_still(self->view, span, use, err);
    const uint64_t grant = access_rights_auditor(self->view->rights, span, use);
    if (st != STATUS_OK || grant == 0) { return st; }
    const bool is_key = span->is_key && use != ACCESS_CONSUME;
    if (!is_key || grant != self->grant || span->keyspace != self->keyspace || use != self->use ||
        self->collection.size > 0) {
        st = begin(self, grant, span->keyspace, use, err);
    }
    if (st != STATUS_OK) { return st; }
    if (is_key) { return add_key(self, span->start, err); }
    st = write_span(self, span, err);
    self->grant = 0;
    return st;
}

enum status access_list_need_collection(struct access_list *self, const struct access_span *span,
                                        struct slice name, enum access_use use, struct err *err) {
    enum status st = access_need_still(self->view, span, use, err);
    if (st != STATUS_OK) { return st; }
    st =
        begin(self, access_rights_auditor(self->view->rights, span, use), span->keyspace, use, err);
    self->collection = name;
    return st;
}

bool access_list_wants_documents(const struct access_list *self) {
    return self->grant != 0;
}

enum status access_list_add_document(struct access_list *self, struct slice key, struct err *err) {
    return self->grant != 0 ? add_key(self, key, err) : STATUS_OK;
}

enum status access_list_end(struct access_list *self, struct err *err) {
    const enum status st = self->grant != 0 ? write_keys(self, err) : STATUS_OK;
    access_list_init(self, self->view);
    return st;
}

enum status access_need(const struct access_view *self, const struct access_span *span,
                        enum access_use use, struct err *err) {
    if (access_view_is_free(self)) { return STATUS_OK; }
    struct access_list list;
    access_list_init(&list, self);
    const enum status st = access_list_need(&list, span, use, err);
    return st == STATUS_OK ? access_list_end(&list, err) : st;
}
