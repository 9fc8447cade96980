// SPDX-License-Identifier: Apache-2.0
// Nodes speak of full keys, whose first four bytes name the keyspace; people speak of names.
#include "api/cli/txn/txn_show.h"

#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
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
    if (names->list == NULL) { return NULL; }
    const size_t at = lookup_position(names->list, id);
    return at < names->list->n_keyspaces ? names->list->keyspaces[at]->name : NULL;
}

const char *txn_show_keyspace(const struct txn_show_names *names, uint32_t id) {
    const char *name = id == 0 ? "(catalogue)" : name_of(names, id);
    if (name != NULL) { return name; }
    return names->list != NULL ? "(deleted)" : "?";
}

void txn_show_keyspace_column(struct columns *out, const struct txn_show_names *names,
                              uint32_t id) {
    const char *name = txn_show_keyspace(names, id);
    cli_json_string(out->json, "keyspace", name);
    columns_text(out, "KEYSPACE", NULL, id == 0 ? admin_json_display_name(name) : name);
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

json_t *txn_show_driven_json(const Lightcone__V1__TxnDriven *driven) {
    char id[TXN_SHOW_ID_SIZE];
    return json_fields(json_pack("{s:s}", "txn_id", txn_show_id(driven->txn_id, id)), driven,
                       "attempt:time attempt_tag begin:time node phase recovering told "
                       "participant_count attempts");
}

void txn_show_held(struct columns *out, const struct txn_show_names *names, uint32_t node,
                   const Lightcone__V1__TxnHeldKey *held) {
    char id[TXN_SHOW_ID_SIZE];
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    txn_show_key(names, held->key, &key);
    columns_text(out, "TXN", "txn_id", txn_show_id(held->txn_id, id));
    columns_number(out, "LEADER", "node", node);
    columns_fields(out, held, "shard[SHARD]");
    cli_json_set(out->json, "key", txn_show_key_json(names, held->key));
    columns_bytes(out, "LOCKED FOR UPDATE", NULL, buf_slice(&key));
    columns_fields(out, held, "begin:time held_us[HELD:us] remaining_us[EXPIRES IN:us]");
    buf_deinit(&key);
}

// --- Holders

void txn_show_waiter(struct columns *out, const struct txn_show_names *names,
                     const Lightcone__V1__TxnWaiter *waiter) {
    char id[TXN_SHOW_ID_SIZE];
    columns_text(out, "WAITER", "txn_id",
                 waiter->txn_id.len == 0 ? NULL : txn_show_id(waiter->txn_id, id));
    if (waiter->txn_id.len == 0) { columns_cell(out, "WAITER", "a read"); }
    cli_json_string(out->json, "holder", txn_show_id(waiter->holder, id));
    columns_fields(out, waiter, "shard[SHARD] begin:time[STARTED] waited_us[WAITED:us]");
    if (waiter->queued_key.len > 0) {
        cli_json_set(out->json, "queued_key", txn_show_key_json(names, waiter->queued_key));
    }
}

static json_t *lock_json(const struct txn_show_names *names,
                         const Lightcone__V1__LockedSpan *lock) {
    json_t *object = json_of(lock, "mode");
    (void)json_object_set_new(object, "start", txn_show_key_json(names, lock->start));
    (void)json_object_set_new(
        object, "end", lock->end.len == 0 ? json_null() : txn_show_key_json(names, lock->end));
    return object;
}

void txn_show_holder(struct columns *out, const struct txn_show_names *names, uint32_t node,
                     const Lightcone__V1__TxnHolder *holder) {
    char id[TXN_SHOW_ID_SIZE];
    columns_text(out, "TXN", "txn_id", txn_show_id(holder->txn_id, id));
    columns_fields(out, holder, "attempt:time attempt_tag begin:time");
    columns_number(out, "LEADER", "node", node);
    columns_fields(out, holder, "shard[SHARD]");
    cli_json_string(out->json, "state", "prepared");
    columns_fields(out, holder, "prepared:time age_us[AGE:us] participant_count home lock_count");
    json_t *locks = cli_json_array(out->json, "locks");
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t i = 0; i < holder->n_locks; i++) {
        (void)json_array_append_new(locks, lock_json(names, holder->locks[i]));
        text_add_string(&text, i == 0 ? "" : ", ");
        txn_show_lock(names, holder->locks[i], &text);
    }
    if (holder->lock_count > holder->n_locks) {
        text_addf(&text, ", %zu more", (size_t)holder->lock_count - holder->n_locks);
    }
    columns_bytes(out, "LOCKS", NULL, buf_slice(&text));
    buf_deinit(&text);
    columns_fields(out, holder, "waiter_count[WAITERS]");
    json_t *waiters = cli_json_array(out->json, "waiters");
    for (size_t i = 0; i < holder->n_waiters; i++) {
        json_t *waiter = json_object();
        txn_show_waiter(COLUMNS_MEMBERS_OF(waiter), names, holder->waiters[i]);
        (void)json_array_append_new(waiters, waiter);
    }
}
