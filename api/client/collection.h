// SPDX-License-Identifier: Apache-2.0
// collection.h - the messages of the collection calls.
// Invariants: only what cannot be encoded is refused here. The node checks everything else.
// Ownership:  decoded documents point into their message.
// Thread:     any; there is no shared state.
// See:        api/client/lightcone_collection.h
#pragma once

#include "api/client/client_internal.h"
#include "api/client/lightcone_collection.h"

// --- collection_wire.c ---
// These write the fields that a request has both on its own and within a transaction.
void lc__put_doc_get(struct proto_writer *w, const struct lc_doc_get *get);
void lc__put_doc_find(struct proto_writer *w, const struct lc_doc_find *find);
void lc__put_doc_mutations(struct proto_writer *w, const struct lc_doc_mutation *mutations,
                           uint32_t count);
// Writes the keyspace and the read level.
void lc__put_doc_snapshot(struct proto_writer *w, struct lc_request *request, uint32_t keyspace,
                          const struct lc_snapshot *snapshot);
// Routes a request to the shard of the collection's schema.
NODISCARD enum status lc__route_to_schema(struct lc_request *request, uint32_t keyspace,
                                          const char *collection);
// Completes a result of lc__decode_response. Returns the array of documents, for mem_free.
void *lc__doc_result_of(enum lc_kind kind, const struct lc_result *result,
                        struct lc_doc_result *out);
// Consumes the reply. Returns the status.
enum status lc__doc_reply_take(enum lc_kind kind, struct lc_reply *reply, struct lc_doc_reply *out);

// --- collection.c ---
// Returns why the client refuses to send a request, or a status of OK.
struct lc_refusal {
    enum status status;
    const char *text;
};
struct lc_refusal lc__doc_check_read(struct lc_client *self, uint32_t keyspace,
                                     const struct lc_snapshot *snapshot);
// Fills the reply with the refusal, and returns its status.
enum status lc__reply_refusal(struct lc_reply *out, struct lc_refusal refusal);
