// SPDX-License-Identifier: Apache-2.0
// call.h - the CLI's one way to call the Admin and Outbox services, on one node or on many.
// Invariants: a call returns NULL exactly if it fails.
// Ownership:  requests are borrowed. Responses belong to the thread's arena.
// Thread:     ASK and SHOW on the command's thread; the rest on any.
// See:        api/cli/README.md "Calling a node"
#pragma once

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/reason.h"
#include "api/toolkit/session/session.h"

// For requests with `require_fresh`: whether the node's catalog must be up to date.
enum call_freshness {
    CALL_MAY_BE_STALE,
    CALL_PREFERS_FRESH,  // if no such node responds, warns and asks any node
    CALL_NEEDS_FRESH,
};

struct call {
    const char *method;               // "NodeShow"; for the Outbox service, "OutboxShow"
    const ProtobufCMessage *request;  // NULL = an empty request
    struct err *err;                  // optional; its status is set on success too
    char *reason;                     // optional: REASON_SIZE bytes for the reason of the error
    const char *hint;                 // for ASK: what to do after a failure
    // The target is any node that the session's client knows, unless one of these is set.
    uint32_t node;
    bool direct;          // the first of the given addresses that answers; needs no catalog
    const char *address;  // this address; needs no catalog
    uint32_t timeout_ms;  // 0 = --timeout
    bool may_repeat;      // resend it after a failure, even if the method table forbids that
    uint32_t retry_ms;    // how long to keep trying while the cluster is unavailable
    enum call_freshness freshness;
};

enum { CALL_RETRY_MS = 60000 };
// Options of CALL that outlast the loss of a node. The call must be safe to repeat.
#define CALL_RETRY .may_repeat = true, .retry_ms = CALL_RETRY_MS

// Describes a call, and checks the request's type. Then come `err`, which may be NULL, or
// designators of other fields.
#define CALL_OF(Method, message, ...)                                                             \
    (&(struct call){.method = #Method,                                                            \
                    .request = (const void *)(const Lightcone__V1__##Method##Request *){message}, \
                    __VA_ARGS__})

// Returns the response, or NULL and the error: CALL(session, NodeShow, &request, &err, .node = 3).
// The session must be connected, or located for `direct` and `address`.
#define CALL(session, Method, request, ...)                 \
    ((Lightcone__V1__##Method##Response *)call_try(session, \
                                                   CALL_OF(Method, request, .err = __VA_ARGS__)))
void *call_try(const struct session *session, const struct call *call);

// Like CALL, but returns the status and drops the response. `err` must not be NULL.
#define CALL_STATUS(session, Method, request, ...) \
    call_status(session, CALL_OF(Method, request, .err = __VA_ARGS__))
NODISCARD enum status call_status(const struct session *session, const struct call *call);

// Like CALL on the command's session, but connects it if necessary, and reports a failure with the
// hint: ASK(cli, NodeShow, &request, "lightcone node list", .node = 3). After NULL, return
// cli->failure.
#define ASK(cli, Method, request, ...)                  \
    ((Lightcone__V1__##Method##Response *)call_ask(cli, \
                                                   CALL_OF(Method, request, .hint = __VA_ARGS__)))
void *call_ask(struct cli *cli, const struct call *call);

// Prints a response of ASK with print(cli, response), or as to_json(response). Returns the exit
// code.
#define SHOW(cli, response, print, to_json)                                                   \
    ((response) == NULL ? (cli)->failure                                                      \
                        : ((cli)->format == CLI_JSON ? cli_print_json(cli, to_json(response)) \
                                                     : print(cli, response),                  \
                           (enum cli_exit)CLI_OK))

// These results belong to the arena too. call_unpack returns NULL for malformed bytes.
struct slice call_pack(const ProtobufCMessage *message);
void *call_unpack(const ProtobufCMessageDescriptor *type, struct slice bytes);

// --- Many nodes

struct call_reply {
    // Set by the caller. They replace the call's own fields, unless they are 0.
    uint32_t node;
    const char *address;
    const ProtobufCMessage *request;
    // The result.
    void *response;
    struct err err;
    char reason[REASON_SIZE];
};

// Makes the call once for each reply, concurrently, so that timeouts do not add up.
void call_each(const struct session *session, const struct call *call, struct call_reply *replies,
               size_t count);
// Returns a reply for each listed node, ready for call_each. They belong to the arena.
struct call_reply *call_replies(const Lightcone__V1__NodeListResponse *list);

// --- KeyspaceList and MapGet for callers that act on the absence of a keyspace.
// Invariants: a response has the wanted keyspace, or comes from an up-to-date catalog.
//             lookup_map also accepts that an ID is listed as deleted.
// Ownership:  as in call.h.
// Thread:     any.
// See:        tests/cluster/admin/stale_catalog_test.py

// Either the name or the ID may match. With neither set, the catalog must be up to date.
struct lookup {
    const char *name;
    uint32_t id;
    bool deleted;  // lists the deleted keyspaces instead; not for lookup_map
    // As in struct call.
    uint32_t retry_ms;
    char *reason;
    enum call_freshness freshness;
};

// These return the response, or NULL and the error.
Lightcone__V1__KeyspaceListResponse *lookup_list(const struct session *session,
                                                 struct lookup lookup, struct err *err);
Lightcone__V1__MapGetResponse *lookup_map(const struct session *session, struct lookup lookup,
                                          struct err *err);
// Returns the wanted keyspace's ID, or 0. For an active-active keyspace, that of its first home.
uint32_t lookup_id(struct lookup lookup, Lightcone__V1__Keyspace *const *keyspaces, size_t count);
// Returns the position of the keyspace with this ID in the list, or the list's length.
size_t lookup_position(const Lightcone__V1__KeyspaceListResponse *list, uint32_t id);
// Sets *out to 0 if no keyspace has the name. A bare name finds the first home. Unlike lc_keyspace,
// it uses no cache.
NODISCARD enum status lookup_keyspace(const struct session *session, const char *name,
                                      uint32_t *out, struct err *err);
// Returns whether a node, even a stale one, lists the keyspace as deleted.
bool lookup_is_deleted(const struct session *session, uint32_t id);
