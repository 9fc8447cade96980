// SPDX-License-Identifier: Apache-2.0
// The pin's owner text is "SEEN COUNT ROOT". COUNT and ROOT are the checkpoint, and reveal an old
// copy of the directory. SEEN also counts unsealed records. Every shard stores it before they are
// sealed, so it reveals old copies of the nodes' files. An epoch misses those that were made while
// it lasted, such as volume snapshots.
#include "api/cli/backup/live/backup_live.h"
#include "api/cli/ledger/ledger.h"
#include "api/cli/ledger/ledger_internal.h"
#include "api/cli/session/call.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>

enum { TTL_MS = 7 * 24 * 3600 * 1000 };

uint64_t ledger_pin_id(const struct ledger_key *key) {
    return codec_load_u64(key->id.bytes) | 1;
}

struct newest {
    uint64_t id;
    const struct ledger_writer *writer;
    struct ledger_checkpoint checkpoint;
    bool is_pinned;
    bool has_gap;
};

static bool shows_gap(const struct ledger_writer *writer, const Lightcone__V1__Pin *pin,
                      uint64_t seen, uint64_t count) {
    // A request from before the last seal can arrive after it, when the shard has all its changes.
    const uint64_t stored_at = pin->until - hlc_from_wall((uint64_t)TTL_MS * 1000).v;
    const bool is_late = count <= writer->seal_index && stored_at > writer->sealed_until;
    // A pin above the last seal belongs to the interrupted snapshot after a gap.
    return (seen < writer->seal_index && !is_late) || pin->at > writer->sealed_until;
}

static void note_newest(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct newest *self = ctx;
    for (size_t i = 0; i < shard->n_pins; i++) {
        struct slice owner = slice_from_string(shard->pins[i]->owner);
        struct ledger_checkpoint it;
        uint64_t seen = 0;
        if (shard->pins[i]->id != self->id || !ledger_take_prefix(&owner, LEDGER_PIN_OWNER) ||
            !ledger_take_number(&owner, ' ', &seen) ||
            !ledger_take_number(&owner, ' ', &it.count)) {
            continue;
        }
        self->is_pinned = true;
        self->has_gap |= shows_gap(self->writer, shard->pins[i], seen, it.count);
        if (it.count > self->checkpoint.count &&
            ledger_unbase64(owner, it.root.bytes, LEDGER_HASH_SIZE)) {
            self->checkpoint = it;
        }
    }
}

// Asks the first shard of each keyspace, and of the ledger's last one, which may be deleted.
// Failures are ignored, so that another keyspace's outage does not stop this ledger.
static enum status ask_all(const struct session *session, uint32_t last, struct newest *newest,
                           struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err);
    if (map == NULL) { return err->status; }
    const size_t count = map->n_keyspaces + (last != 0);
    Lightcone__V1__ShardRetainRequest *requests = arena_alloc(count, sizeof(*requests));
    struct call_reply *replies = arena_alloc(count, sizeof(*replies));
    for (size_t i = 0; i < count; i++) {
        lightcone__v1__shard_retain_request__init(&requests[i]);
        requests[i].keyspace_id = i < map->n_keyspaces ? map->keyspaces[i]->id : last;
        replies[i].request = &requests[i].base;
    }
    call_each(session, &(struct call){.method = "ShardRetain"}, replies, count);
    for (size_t i = 0; i < count; i++) {
        if (replies[i].response != NULL) { note_newest(newest, replies[i].response); }
    }
    return STATUS_OK;
}

enum status ledger_pin_check(struct cli *cli, const struct ledger_writer *writer, bool starts,
                             bool *out_is_gone, struct err *err) {
    struct newest newest = {ledger_pin_id(writer->key), .writer = writer};
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = cli->session->keyspace;
    enum status st = retain_walk(cli->session, request, note_newest, &newest, err);
    if (st == STATUS_OK && !starts && (newest.has_gap || !newest.is_pinned)) {
        newest.has_gap = newest.is_pinned = false;
        st = retain_walk_current(cli->session, newest.id, note_newest, &newest, err);
    }
    if (st == STATUS_OK && starts) {
        st = ask_all(cli->session, writer->source.keyspace_id, &newest, err);
    }
    if (st == STATUS_OK && newest.checkpoint.count > 0) {
        st = ledger_tree_extends(writer->tree, &newest.checkpoint, err);
    }
    if (st == STATUS_OK && !starts && newest.has_gap) {
        return err_set(
            err, STATUS_SNAPSHOT_TOO_OLD,
            "the nodes were reset to older files, or the snapshot after a gap was interrupted");
    }
    if (out_is_gone != NULL) {
        *out_is_gone = !newest.is_pinned;
    } else if (st == STATUS_OK && !starts && !newest.is_pinned) {
        return err_set(err, STATUS_UNAVAILABLE, "the ledger's pin is gone");
    }
    if (st != STATUS_FAILED_PRECONDITION) { return st; }
    return err_set(err, st,
                   "continuing would fork the ledger: %.100s; use the current ledger of this "
                   "key, or start a new ledger with a new key",
                   err->message);
}

enum status ledger_pin_set(const struct session *session, const struct ledger_writer *writer,
                           uint64_t at, uint64_t *out_present, struct err *err) {
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    struct buf owner;
    buf_init(&owner, TEXT_BUF_MAX);
    text_addf(&owner, LEDGER_PIN_OWNER "%" PRIu64 " %" PRIu64 " ",
              at != 0 ? writer->tree->count : 0, writer->head.count);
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
