// SPDX-License-Identifier: Apache-2.0
// admin.h - calls of the service Admin for the command line, as protobuf-c messages.
// Invariants: a call is sent to one node at a time; it is sent to another only if
//             proto_method_may_resend or `may_repeat` allows that.
// Ownership:  requests are borrowed; an answer is the caller's until its __free_unpacked(m, NULL).
// Thread:     any but a callback's: each function waits.
// See:        api/client/README.md; api/proto/lightcone.proto
#pragma once

#include "api/client/lightcone.h"
#include "api/proto/lightcone.pb-c.h"
#include "api/proto/method_list.h"

enum { LC_REASON_SIZE = 64 };

// Makes all clients and direct calls that start from now on keep to the first cluster that any of
// them reaches. Each `scope` has a cluster of its own; NULL ends the sharing.
void lc_share_cluster(const char *scope);
// Ends the sharing, and forgets the cluster of every scope.
void lc_forget_clusters(void);

// The general form: `method` is a name in service Admin, or "Service/Name". timeout_ms 0 = the
// client's. On failure err holds the server's sentence.
struct lc_admin_call {
    const char *method;
    const ProtobufCMessage *request;
    uint32_t node;  // ask this node; 0 = any
    uint32_t timeout_ms;
    bool may_repeat;     // resend even a change, because the caller copes with its repetition
    const char *certs;   // of calls without a client, as in lc_connect_tls
    uint32_t *out_home;  // optional: the first home that an error lists, or 0
    char *out_reason;    // optional, LC_REASON_SIZE bytes: ErrorDetail.reason, or ""
    // Optional. Runs every 100 ms while the response is awaited. False cancels the call.
    bool (*keeps_waiting)(void *ctx);
    void *ctx;
    uint32_t keyspace;  // helps to choose a node; lc_admin takes it from the request
    uint64_t epoch;     // is sent in place of the client's, unless it is 0
};
NODISCARD enum status lc_admin(struct lc_client *self, const struct lc_admin_call *call,
                               ProtobufCMessage **out_response, struct err *err);

// lc_admin_node_list(client, node, &request, &response, err) and so on, for each unary method.
#define LC_ADMIN_UNARY(path, name, Messages)                                                      \
    NODISCARD static inline enum status lc_admin_##name(                                          \
        struct lc_client *self, uint32_t node, const Lightcone__V1__##Messages##Request *request, \
        Lightcone__V1__##Messages##Response **out_response, struct err *err) {                    \
        struct lc_admin_call call = {.method = path, .request = &request->base, .node = node};    \
        ProtobufCMessage *response = NULL;                                                        \
        enum status st = lc_admin(self, &call, &response, err);                                   \
        if (st == STATUS_OK) { *out_response = (void *)response; }                                \
        return st;                                                                                \
    }
#define LC_ADMIN_LOOP    LC_ADMIN_UNARY
#define LC_ADMIN_CORE    LC_ADMIN_UNARY
#define LC_ADMIN_CATALOG LC_ADMIN_UNARY
#define LC_ADMIN_STREAM(path, name, Messages)
#define LC_ADMIN_DECLARE(Service, Method, name, Messages, ACCESS, EFFECT, HANDLER) \
    LC_ADMIN_##HANDLER(#Service "/" #Method, name, Messages)
PROTO_METHODS(LC_ADMIN_DECLARE)

// Makes later commits of this client, in any keyspace, carry the restore and run of KeyspaceFence.
// Unless the run is 0, its reads ignore fences. Restore 0 ends both.
void lc_set_restore(struct lc_client *self, uint32_t restore, uint64_t run);

// Makes the rows of this client's later lc_read calls carry their types. Nodes return those only
// with `ignore_fence`, so the reads also pass fences and rate limits. Needs cluster version 11.
void lc_set_typed_reads(struct lc_client *self);

// Sets `raw` in this client's later reads, scans, watches and commits in record keyspaces. They
// then include the reserved keys, and rows have type LC_RECORD, which LC_ASSIGN stores unchanged.
void lc_set_raw(struct lc_client *self, bool raw);
#define LC_RECORD ((enum lc_merge_type)6)

// Marks the client as a bulk job's (pause.h). Call it before the first request opens a stream.
void lc_set_background(struct lc_client *self, bool is_background);

// Lists effects that wait in a topic.
NODISCARD enum status lc_outbox_show(struct lc_client *self,
                                     const Lightcone__V1__OutboxShowRequest *request,
                                     Lightcone__V1__OutboxShowResponse **out_response,
                                     struct err *err);

// Without a client, for a node that is no member of a cluster yet: a connection of its own to one
// address.
NODISCARD enum status lc_admin_direct(const char *address, const struct lc_admin_call *call,
                                      ProtobufCMessage **out_response, struct err *err);
// Calls the first of 1 to LC_ADDRESSES_MAX addresses that answers; each has a head start of 200 ms
// on the next. One that serves is preferred. A read continues at another after UNAVAILABLE.
// If the call fails, err begins with the address.
NODISCARD enum status lc_admin_first(const char *const *addresses, uint32_t count,
                                     const struct lc_admin_call *call,
                                     ProtobufCMessage **out_response, struct err *err);
