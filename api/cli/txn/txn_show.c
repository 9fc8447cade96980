// SPDX-License-Identifier: Apache-2.0
// Nodes speak of full keys, whose first four bytes name the keyspace; people speak of names.
#include "api/cli/txn/txn_show.h"

#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"
#include "dataplane/shard/shard.h"

#include <inttypes.h>
#include <string.h>

struct txn_show_names txn_show_ask_names(const struct session *session) {
    return (struct txn_show_names){CALL(session, KeyspaceList, NULL, NULL)};
}

enum cli_exit txn_show_gathered(struct cli *cli, const struct call *call,
                                void (*show)(struct cli *cli, const struct gather *gather,
                                             const struct txn_show_names *names)) {
    struct gather gather;
    const enum cli_exit exit = gather_ask(cli, call, &gather);
    if (exit != CLI_OK) { return exit; }
    const struct txn_show_names names = txn_show_ask_names(cli->session);
    show(cli, &gather, &names);
    return CLI_OK;
}

const char *txn_show_id(ProtobufCBinaryData id, char out[TXN_SHOW_ID_SIZE]) {
    if (id.len != LC_TXN_ID_SIZE) {
        (void)snprintf(out, TXN_SHOW_ID_SIZE, "-");
    } else {
        session_txn_text(id.data, out);
    }
    return out;
}

bool txn_show_same(ProtobufCBinaryData a, ProtobufCBinaryData b) {
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

// --- Keys

static uint32_t keyspace_of(ProtobufCBinaryData key) {
    uint32_t id = 0;
    for (size_t i = 0; i < SHARD_KEYSPACE_PREFIX_SIZE && i < key.len; i++) {
        id = id << 8 | key.data[i];
    }
    return id;
}

static const char *name_of(const struct txn_show_names *names, uint32_t id) {
    for (size_t i = 0; names->list != NULL && i < names->list->n_keyspaces; i++) {
        if (names->list->keyspaces[i]->id == id) { return names->list->keyspaces[i]->name; }
    }
    return NULL;
}

const char *txn_show_keyspace(const struct txn_show_names *names, uint32_t id) {
    const char *name = id == 0 ? "(catalogue)" : name_of(names, id);
    if (name != NULL) { return name; }
    return names->list != NULL ? "(deleted)" : "?";
}

struct slice txn_show_user_key(ProtobufCBinaryData key) {
    const size_t prefix = SHARD_KEYSPACE_PREFIX_SIZE;
    return key.len <= prefix ? SLICE_EMPTY : slice_make(key.data + prefix, key.len - prefix);
}

void txn_show_key(const struct txn_show_names *names, ProtobufCBinaryData key, struct buf *out) {
    const uint32_t id = keyspace_of(key);
    const char *name = name_of(names, id);
    if (name != NULL) {
        text_addf(out, "%s/", name);
    } else {
        text_addf(out, "%" PRIu32 "/", id);
    }
    key_describe(out, txn_show_user_key(key));
}

void txn_show_lock(const struct txn_show_names *names, const Lightcone__V1__LockedSpan *lock,
                   struct buf *out) {
    static const char *const modes[] = {"?", "read", "merge", "write", "effect"};
    const size_t mode = (size_t)lock->mode;
    text_addf(out, "%s ", mode < sizeof(modes) / sizeof(modes[0]) ? modes[mode] : "?");
    txn_show_key(names, lock->start, out);
    if (lock->end.len == 0) { return; }
    text_add_string(out, " to ");
    txn_show_key(names, lock->end, out);
}

json_t *txn_show_key_json(const struct txn_show_names *names, ProtobufCBinaryData key) {
    json_t *object = json_object();
    cli_json_u64(object, "keyspace_id", keyspace_of(key));
    cli_json_string(object, "keyspace", name_of(names, keyspace_of(key)));
    cli_json_bytes(object, "key", txn_show_user_key(key));
    return object;
}

// --- Who drives it

const char *txn_show_phase(Lightcone__V1__TxnPhase phase) {
    static const char *const names[] = {"unknown",    "waiting",  "preparing",
                                        "committing", "aborting", "forgetting"};
    return (size_t)phase < sizeof(names) / sizeof(names[0]) ? names[phase] : "?";
}

void txn_show_driver(const Lightcone__V1__TxnDriven *driven, struct buf *out) {
    if (driven == NULL) {
        text_add_string(out, "-");
    } else {
        text_addf(out, "node %" PRIu32 ", %s%s", driven->node,
                  driven->recovering != 0 ? "recovering" : txn_show_phase(driven->phase),
                  driven->told != 0 ? ", client notified" : "");
    }
}

// Returns a new object with "txn_id".
static json_t *txn_json(ProtobufCBinaryData txn) {
    char id[TXN_SHOW_ID_SIZE];
    return json_pack("{s:s}", "txn_id", txn_show_id(txn, id));
}

json_t *txn_show_driven_json(const Lightcone__V1__TxnDriven *driven) {
    return json_fields(txn_json(driven->txn_id), driven,
                       "attempt:time attempt_tag begin:time node phase recovering told "
                       "participant_count attempts");
}

json_t *txn_show_held_json(const struct txn_show_names *names, uint32_t node,
                           const Lightcone__V1__TxnHeldKey *held) {
    json_t *object = txn_json(held->txn_id);
    cli_json_u64(object, "node", node);
    cli_json_u64(object, "shard", held->shard);
    cli_json_set(object, "key", txn_show_key_json(names, held->key));
    return json_fields(object, held, "begin:time held_us remaining_us");
}

// --- Holders

json_t *txn_show_waiter_json(const struct txn_show_names *names,
                             const Lightcone__V1__TxnWaiter *waiter) {
    char id[TXN_SHOW_ID_SIZE];
    json_t *object = json_object();
    cli_json_string(object, "txn_id",
                    waiter->txn_id.len == 0 ? NULL : txn_show_id(waiter->txn_id, id));
    cli_json_string(object, "holder", txn_show_id(waiter->holder, id));
    (void)json_fields(object, waiter, "shard begin:time waited_us");
    if (waiter->queued_key.len > 0) {
        (void)json_object_set_new(object, "queued_key",
                                  txn_show_key_json(names, waiter->queued_key));
    }
    return object;
}

static json_t *lock_json(const struct txn_show_names *names,
                         const Lightcone__V1__LockedSpan *lock) {
    json_t *object = json_of(lock, "mode");
    (void)json_object_set_new(object, "start", txn_show_key_json(names, lock->start));
    (void)json_object_set_new(
        object, "end", lock->end.len == 0 ? json_null() : txn_show_key_json(names, lock->end));
    return object;
}

json_t *txn_show_holder_json(const struct txn_show_names *names, uint32_t node,
                             const Lightcone__V1__TxnHolder *holder) {
    json_t *object =
        json_fields(txn_json(holder->txn_id), holder, "attempt:time attempt_tag begin:time");
    cli_json_u64(object, "node", node);
    cli_json_u64(object, "shard", holder->shard);
    cli_json_string(object, "state", "prepared");
    (void)json_fields(object, holder, "prepared:time age_us participant_count home lock_count");
    json_t *locks = cli_json_array(object, "locks");
    for (size_t i = 0; i < holder->n_locks; i++) {
        (void)json_array_append_new(locks, lock_json(names, holder->locks[i]));
    }
    cli_json_u64(object, "waiter_count", holder->waiter_count);
    json_t *waiters = cli_json_array(object, "waiters");
    for (size_t i = 0; i < holder->n_waiters; i++) {
        (void)json_array_append_new(waiters, txn_show_waiter_json(names, holder->waiters[i]));
    }
    return object;
}
