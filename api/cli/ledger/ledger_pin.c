// SPDX-License-Identifier: Apache-2.0
// The checkpoint is in the pin's owner text. The pin's timestamp cannot reveal an old copy, because
// it also lies above the last seal after a crash during a snapshot.
#include "api/cli/ledger/ledger_pin.h"

#include "api/cli/backup/backup_live.h"
#include "api/cli/ledger/ledger_text.h"
#include "dataplane/base/mutant.h"
#include "dataplane/codec/codec.h"

#include <inttypes.h>

enum { TTL_MS = 7 * 24 * 3600 * 1000 };

uint64_t ledger_pin_id(const struct ledger_key *key) {
    return codec_load_u64(key->id.bytes) | 1;
}

struct newest {
    uint64_t id;
    struct ledger_checkpoint checkpoint;
};

static void note_newest(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct newest *self = ctx;
    for (size_t i = 0; i < shard->n_pins; i++) {
        struct slice owner = slice_from_string(shard->pins[i]->owner);
        struct ledger_checkpoint it;
        if (shard->pins[i]->id == self->id && ledger_take_prefix(&owner, LEDGER_PIN_OWNER) &&
            ledger_take_number(&owner, ' ', &it.count) && it.count > self->checkpoint.count &&
            ledger_unbase64(owner, it.root.bytes, LEDGER_HASH_SIZE)) {
            self->checkpoint = it;
        }
    }
}

enum status ledger_pin_check(const struct session *session, const struct ledger_writer *writer,
                             struct err *err) {
    struct newest newest = {.id = ledger_pin_id(writer->key)};
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    enum status st = retain_walk(session, request, note_newest, &newest, err);
    if (st != STATUS_OK || newest.checkpoint.count == 0 || MUTANT(LEDGER_CONTINUES_COPY)) {
        return st;
    }
    st = ledger_tree_extends(writer->tree, &newest.checkpoint, err);
    if (st != STATUS_FAILED_PRECONDITION) { return st; }
    return err_set(err, st,
                   "continuing would fork the ledger: %.100s; use the current directory of this "
                   "key, or start a new ledger with a new key",
                   err->message);
}

enum status ledger_pin_set(const struct session *session, const struct ledger_writer *writer,
                           uint64_t at, uint64_t *out_present, struct err *err) {
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    struct buf owner;
    buf_init(&owner, TEXT_BUF_MAX);
    text_addf(&owner, LEDGER_PIN_OWNER "%" PRIu64 " ", writer->head.count);
    text_base64(&owner, slice_make(writer->head.root.bytes, LEDGER_HASH_SIZE));
    pin.id = ledger_pin_id(writer->key);
    pin.at = at;
    pin.owner = (char *)text_string(&owner);
    request.keyspace_id = session->keyspace;
    request.pin = &pin;
    request.ttl_ms = TTL_MS;
    const enum status st = retain_walk(
        session, request, out_present != NULL ? retain_note_present : NULL, out_present, err);
    buf_deinit(&owner);
    return st;
}

// Only a new pin waits for an in-place restore, so a temporary one finds the timestamp.
enum status ledger_pin_snapshot(const struct session *session, const struct ledger_writer *writer,
                                uint64_t *out_at, struct err *err) {
    const struct backup_pin_spec probe = {
        .id = ledger_pin_id(writer->key) ^ 2, .ttl_ms = 1, .owner_prefix = LEDGER_PIN_OWNER};
    *out_at = 0;
    enum status st = ledger_pin_set(session, writer, 0, NULL, err);
    if (st == STATUS_OK) { st = backup_set_pin(session, probe, retain_note_present, out_at, err); }
    return st == STATUS_OK ? retain_release(session, probe.id, err) : st;
}
