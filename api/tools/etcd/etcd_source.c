// SPDX-License-Identifier: Apache-2.0
// etcd limits a page by keys only, so pages must be short. But it also counts the whole range for
// every page. We therefore list many keys without their values, and use them as the ends of pages.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/tools/etcd/etcd_import_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>

enum { LIST_KEYS = 2048, PAGE_KEYS = 32, OUTAGE_MS = 120000, PAUSE_MS = 250 };

// As a key, the lowest. As the end of a range, no end.
static const ProtobufCBinaryData ZERO = {1, (uint8_t *)""};

void etcd_source_deinit(struct etcd_source *self) {
    rpc_outbound_destroy(self->link);
    mem_free(self->token);
    self->link = NULL;
    self->token = NULL;
}

static void start(struct etcd_source *self, struct rpc_outbound_call call) {
    // A member that has lost its leader would otherwise keep a watch open, and send nothing.
    call.headers[0] = (struct rpc_outbound_header){"hasleader", "true"};
    call.headers[1] = (struct rpc_outbound_header){"token", self->token};
    rpc_outbound_start(self->link, &call);
}

// INVALID_ARGUMENT is etcd's code for a wrong password or an outdated token.
static enum status receive(struct etcd_source *self, void **out, struct err *err) {
    const enum status st = rpc_outbound_receive(self->link, out, err);
    if (*out != NULL) { (void)arena_own(*out, rpc_outbound_free); }
    return st == STATUS_INVALID_ARGUMENT ? STATUS_UNAUTHENTICATED : st;
}

static enum status call_once(struct etcd_source *self, struct rpc_outbound_call call, void **out,
                             struct err *err) {
    call.timeout_ms = self->cli->timeout_ms;
    start(self, call);
    return receive(self, out, err);
}

static enum status log_in(struct etcd_source *self, struct err *err) {
    Etcdpb__AuthenticateRequest request = ETCDPB__AUTHENTICATE_REQUEST__INIT;
    request.name = (char *)self->user;
    request.password = (char *)self->password;
    const struct rpc_outbound_call call = {"/etcdserverpb.Auth/Authenticate", &request.base,
                                           .response = &etcdpb__authenticate_response__descriptor};
    void *response = NULL;
    const enum status st = call_once(self, call, &response, err);
    if (st == STATUS_OK) {
        self->token = mem_strdup(((Etcdpb__AuthenticateResponse *)response)->token);
    }
    return st == STATUS_FAILED_PRECONDITION ? STATUS_OK : st;  // authentication is not enabled
}

static enum status check_header(struct etcd_source *self, const ProtobufCMessage *response,
                                struct err *err) {
    ASSERT(response != NULL);
    const size_t offset = response->descriptor->fields[0].offset;
    const Etcdpb__ResponseHeader *header =
        *(Etcdpb__ResponseHeader *const *)(const void *)((const char *)response + offset);
    if (header == NULL) { return err_set(err, STATUS_CORRUPT, "the response has no header"); }
    if (self->cluster_id == 0) { self->cluster_id = header->cluster_id; }
    if (header->cluster_id != self->cluster_id) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "it belongs to a different cluster than the one copied so far");
    }
    if (header->revision >= self->revision) { return STATUS_OK; }
    return err_set(err, STATUS_UNAVAILABLE, "its revision went back from %" PRId64 " to %" PRId64,
                   self->revision, header->revision);
}

static struct rpc_outbound_call range_call(const Etcdpb__RangeRequest *request) {
    return (struct rpc_outbound_call){"/etcdserverpb.KV/Range", &request->base,
                                      .response = &etcdpb__range_response__descriptor};
}

// A member lists its leases even if it lags, and a grant has no revision that would reveal that.
// A read waits until the member has caught up.
static enum status await_member(struct etcd_source *self, struct err *err) {
    Etcdpb__RangeRequest request = ETCDPB__RANGE_REQUEST__INIT;
    request.key = ZERO;
    void *response = NULL;
    return call_once(self, range_call(&request), &response, err);
}

static enum status attempt(struct etcd_source *self, struct rpc_outbound_call call, void **out,
                           struct err *err) {
    const bool had_token = self->token != NULL;
    enum status st = STATUS_OK;
    if (self->link == NULL) {
        self->link = rpc_outbound_create(self->members[self->member], self->tls);
        if (self->user != NULL) { st = log_in(self, err); }
        if (st == STATUS_OK) { st = await_member(self, err); }
    }
    if (st == STATUS_OK) { st = call_once(self, call, out, err); }
    if (st == STATUS_OK) { st = check_header(self, *out, err); }
    if (st == STATUS_OK) { return st; }
    err_wrap(err, "etcd at %s", self->members[self->member]);
    etcd_source_deinit(self);
    self->member = (self->member + 1) % self->member_count;
    return st == STATUS_UNAUTHENTICATED && had_token ? STATUS_UNAVAILABLE : st;
}

// Until the first response, a wrong address is more likely than an outage.
static void *ask(struct etcd_source *self, struct rpc_outbound_call call, struct err *err) {
    struct wait wait = wait_start(
        self->cluster_id != 0 ? OUTAGE_MS : self->cli->timeout_ms * self->member_count, PAUSE_MS);
    void *response = NULL;
    size_t failures = 0;
    do {
        err->status = attempt(self, call, &response, err);
        if (err->status == STATUS_UNAVAILABLE && failures++ == self->member_count) {
            cli_warn(self->cli, "retrying: %s", err->message);
        }
    } while (err->status == STATUS_UNAVAILABLE && wait_again(&wait));
    return err->status == STATUS_OK ? response : NULL;
}

static const Etcdpb__RangeResponse *ask_range(struct etcd_source *self,
                                              const Etcdpb__RangeRequest *request,
                                              struct err *err) {
    return ask(self, range_call(request), err);
}

enum status etcd_source_refresh(struct etcd_source *self, struct err *err) {
    ARENA_SCOPE;
    Etcdpb__RangeRequest request = ETCDPB__RANGE_REQUEST__INIT;
    request.key = ZERO;
    const Etcdpb__RangeResponse *response = ask_range(self, &request, err);
    if (response != NULL) { self->revision = response->header->revision; }
    return err->status;
}

// --- Keys

struct walk {
    struct etcd_source *source;
    int64_t revision;
    etcd_source_key_fn visit;
    void *ctx;
    struct buf from;
    bool more;  // the last page was cut short
    bool done;
};

static Etcdpb__RangeRequest range_to(const struct walk *self, ProtobufCBinaryData end,
                                     int64_t limit) {
    Etcdpb__RangeRequest request = ETCDPB__RANGE_REQUEST__INIT;
    request.key = (ProtobufCBinaryData){self->from.size, self->from.data};
    request.range_end = end;
    request.revision = self->revision;
    request.limit = limit;
    return request;
}

static enum status visit_page(struct walk *self, ProtobufCBinaryData end, struct err *err) {
    ARENA_SCOPE;
    const Etcdpb__RangeRequest request = range_to(self, end, PAGE_KEYS);
    const Etcdpb__RangeResponse *page = ask_range(self->source, &request, err);
    if (page == NULL) { return err->status; }
    enum status st = STATUS_OK;
    for (size_t i = 0; i < page->n_kvs && st == STATUS_OK; i++) {
        st = self->visit(self->ctx, page->kvs[i]);
        buf_reset(&self->from);
        text_add(&self->from, etcd_source_slice(page->kvs[i]->key));
        text_add(&self->from, etcd_source_slice(ZERO));
    }
    self->more = page->more;
    return st;
}

// Each page begins after the last key visited, so keys that were added since the listing only
// make the pages fall behind it.
static enum status visit_listed(struct walk *self, struct err *err) {
    ARENA_SCOPE;
    Etcdpb__RangeRequest request = range_to(self, ZERO, LIST_KEYS);
    request.keys_only = true;
    const Etcdpb__RangeResponse *list = ask_range(self->source, &request, err);
    if (list == NULL) { return err->status; }
    enum status st = STATUS_OK;
    for (size_t i = PAGE_KEYS; i < list->n_kvs && st == STATUS_OK; i += PAGE_KEYS) {
        st = visit_page(self, list->kvs[i]->key, err);
    }
    if (st != STATUS_OK || list->more) { return st; }
    st = visit_page(self, ZERO, err);
    self->done = !self->more;
    return st;
}

enum status etcd_source_keys(struct etcd_source *self, int64_t revision, etcd_source_key_fn visit,
                             void *ctx, struct err *err) {
    struct walk walk = {self, revision, visit, .ctx = ctx};
    buf_init(&walk.from, TEXT_BUF_MAX);
    text_add(&walk.from, etcd_source_slice(ZERO));
    enum status st = STATUS_OK;
    while (st == STATUS_OK && !walk.done) {
        st = visit_listed(&walk, err);
    }
    buf_deinit(&walk.from);
    return st;
}

// --- Leases

static enum status visit_lease(struct etcd_source *self, int64_t id, etcd_source_lease_fn visit,
                               void *ctx, struct err *err) {
    ARENA_SCOPE;
    Etcdpb__LeaseTimeToLiveRequest request = ETCDPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    request.id = id;
    const struct rpc_outbound_call call = {"/etcdserverpb.Lease/LeaseTimeToLive", &request.base,
                                           .response =
                                               &etcdpb__lease_time_to_live_response__descriptor};
    const Etcdpb__LeaseTimeToLiveResponse *lease = ask(self, call, err);
    if (lease == NULL) { return err->status; }
    return lease->grantedttl > 0 ? visit(ctx, id, lease->grantedttl) : STATUS_OK;
}

enum status etcd_source_leases(struct etcd_source *self, etcd_source_lease_fn visit, void *ctx,
                               struct err *err) {
    ARENA_SCOPE;
    const Etcdpb__Empty request = ETCDPB__EMPTY__INIT;
    const struct rpc_outbound_call call = {"/etcdserverpb.Lease/LeaseLeases", &request.base,
                                           .response = &etcdpb__lease_leases_response__descriptor};
    const Etcdpb__LeaseLeasesResponse *list = ask(self, call, err);
    if (list == NULL) { return err->status; }
    enum status st = STATUS_OK;
    for (size_t i = 0; i < list->n_leases && st == STATUS_OK; i++) {
        st = visit_lease(self, list->leases[i]->id, visit, ctx, err);
    }
    return st;
}

// --- Changes

enum status etcd_source_watch(struct etcd_source *self, int64_t after, struct err *err) {
    const enum status st = etcd_source_refresh(self, err);  // finds a member, and renews the token
    if (st != STATUS_OK) { return st; }
    Etcdpb__WatchCreateRequest create = ETCDPB__WATCH_CREATE_REQUEST__INIT;
    create.key = create.range_end = ZERO;
    create.start_revision = after + 1;
    create.prev_kv = create.fragment = create.progress_notify = true;
    Etcdpb__WatchRequest request = ETCDPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    start(self, (struct rpc_outbound_call){"/etcdserverpb.Watch/Watch", &request.base,
                                           .response = &etcdpb__watch_response__descriptor});
    return STATUS_OK;
}

enum status etcd_source_changes(struct etcd_source *self, Etcdpb__WatchResponse **out,
                                struct err *err) {
    void *received = NULL;
    const enum status st = receive(self, &received, err);
    const Etcdpb__WatchResponse *response = *out = received;
    if (response == NULL) { return st; }
    if (response->compact_revision != 0) {
        return err_set(err, STATUS_SNAPSHOT_TOO_OLD, "etcd has compacted its history");
    }
    if (response->canceled) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "etcd canceled the watch: %s",
                       response->cancel_reason);
    }
    bool is_valid = response->header != NULL;
    for (size_t i = 0; i < response->n_events; i++) {
        is_valid = is_valid && response->events[i]->kv != NULL;
    }
    return is_valid ? STATUS_OK : err_set(err, STATUS_CORRUPT, "etcd sent a malformed event");
}
