// SPDX-License-Identifier: Apache-2.0
// access_view.h - what the caller of a call may do at this moment, for the handlers.
// Invariants: a refusal is audited and counted here, and with auth=log it is returned as OK; a
//             stream holds on to each span that it was allowed, and ends when one is withdrawn.
// Ownership:  an open view holds one snapshot of the grants, and borrows its call.
// Thread:     a view: one at a time. Views of one call may be open on several threads.
// See:        api/access/README.md; tests/cluster/security/users_test.py
#pragma once

#include "api/access/access_table.h"
#include "api/rpc/rpc.h"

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
// Tells that nothing has to be checked: the node has no TLS, or the caller is root.
static inline bool access_view_is_free(const struct access_view *self) {
    return self->pass == NULL;
}

// --- Needs: UNAUTHENTICATED or PERMISSION_DENIED, with a sentence for the caller ---

// Needs `writer` on any part of the keyspace.
NODISCARD enum status access_need_writer(const struct access_view *self, uint32_t keyspace,
                                         struct err *err);
// Needs any grant on the keyspace. 0 stands for a name that no keyspace has, and is refused in the
// same words. NOT_FOUND for an unknown id; the caller checks whether the catalog is fresh.
NODISCARD enum status access_need_keyspace(const struct access_view *self, uint32_t keyspace,
                                           struct err *err);
NODISCARD enum status access_need(const struct access_view *self, const struct access_span *span,
                                  enum access_use use, struct err *err);
// Streams, before each message in or out: needs all that the call has needed so far.
NODISCARD enum status access_need_again(struct rpc_call *call, struct err *err);
// For a stream that reopens when another keyspace takes its name. Forgets the spans held so far,
// and leaves it to the handler to end the stream when its keyspace is deleted.
void access_follow_name(struct rpc_call *call);

// --- Filters of answers ---

bool access_view_is_operator(const struct access_view *self);
// Tells whether the caller sees the whole cluster: an operator does, and with auth=log any caller.
bool access_view_oversees(const struct access_view *self);
bool access_view_shows(const struct access_view *self, uint32_t keyspace);
// Tells whether the caller has this grant. Unlike access_need, it records and logs nothing.
bool access_view_covers(const struct access_view *self, const struct access_span *span,
                        enum access_use use);
// As access_rights_clip.
bool access_view_clip(const struct access_view *self, struct access_span *range);

// Makes a span of keys with their keyspace's prefix. An end that is empty, or lies in a later
// keyspace, is unbounded.
struct access_span access_span_of_key(struct slice key);
struct access_span access_span_of_range(struct slice start, struct slice end);
