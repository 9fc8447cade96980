// SPDX-License-Identifier: Apache-2.0
// txn_show.h - what the commands about transactions under way have in common: ids, keys, locks and
// phases as people and programs read them.
// Invariants: keys are appended unescaped: whoever prints the text escapes it, as tables do.
// Ownership:  buffers are the caller's; names belong to the arena.
// Thread:     one.
// See:        api/cli/README.md; api/proto/lightcone.proto
#pragma once

#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/gather.h"
#include "api/toolkit/session/session.h"

// Keyspaces by their ids; without an answer, ids stand for them.
struct txn_show_names {
    const Lightcone__V1__KeyspaceListResponse *list;
};
struct txn_show_names txn_show_ask_names(const struct session *session);
// Returns "(catalogue)" for 0, "(deleted)" for an id that is not listed, and "?" without a list.
const char *txn_show_keyspace(const struct txn_show_names *names, uint32_t id);
// Adds that name to a row, as the column KEYSPACE and the member `keyspace`.
void txn_show_keyspace_column(struct columns *out, const struct txn_show_names *names, uint32_t id);
// Returns a full key without its keyspace's prefix.
struct slice txn_show_user_key(ProtobufCBinaryData key);

// Connects, asks every node, and has `show` print the answers.
enum cli_exit txn_show_gathered(struct cli *cli, const struct call *call,
                                void (*show)(struct cli *cli, const struct gather *gather,
                                             const struct txn_show_names *names));

enum { TXN_SHOW_ID_SIZE = 2 * LC_TXN_ID_SIZE + 1 };

// 32 digits; "-" for no id. Returns out.
const char *txn_show_id(ProtobufCBinaryData id, char out[TXN_SHOW_ID_SIZE]);
bool txn_show_same(ProtobufCBinaryData a, ProtobufCBinaryData b);
// "keyspace/key", appended.
void txn_show_key(const struct txn_show_names *names, ProtobufCBinaryData key, struct buf *out);
// "write keyspace/key", "read keyspace/key to keyspace/key", appended.
void txn_show_lock(const struct txn_show_names *names, const Lightcone__V1__LockedSpan *lock,
                   struct buf *out);
const char *txn_show_phase(Lightcone__V1__TxnPhase phase);
// "node 1 commits it", "node 2 recovers it"; "-" for none.
void txn_show_driver(const Lightcone__V1__TxnDriven *driven, struct buf *out);

// {"keyspace", "key"}
json_t *txn_show_key_json(const struct txn_show_names *names, ProtobufCBinaryData key);
void txn_show_waiter(struct columns *out, const struct txn_show_names *names,
                     const Lightcone__V1__TxnWaiter *waiter);
void txn_show_holder(struct columns *out, const struct txn_show_names *names, uint32_t node,
                     const Lightcone__V1__TxnHolder *holder);
json_t *txn_show_driven_json(const Lightcone__V1__TxnDriven *driven);
void txn_show_held(struct columns *out, const struct txn_show_names *names, uint32_t node,
                   const Lightcone__V1__TxnHeldKey *held);
