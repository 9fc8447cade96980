// SPDX-License-Identifier: Apache-2.0
// The follower's state is "SEEN COUNT ROOT". COUNT and ROOT are the checkpoint, and reveal an old
// copy of the directory. SEEN also counts unsealed records. The cluster stores it before they are
// sealed, so it reveals old copies of the nodes' files. An epoch misses those that were made while
// it lasted, such as volume snapshots.
#include "api/toolkit/base/retry.h"
#include "api/toolkit/session/call.h"
#include "api/tools/ledger/ledger.h"
#include "api/tools/ledger/ledger_internal.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>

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
    const uint64_t stored_at = pin->until - hlc_from_wall((uint64_t)FOLLOWER_TTL_MS * 1000).v;
    const bool is_late = count <= writer->seal_index && stored_at > writer->sealed_until;
    // A pin above the last seal belongs to the interrupted snapshot after a gap.
    return (seen < writer->seal_index && !is_late) || pin->at > writer->sealed_until;
}

// Below cluster version 14, the state follows the owner.
static bool find_state(const Lightcone__V1__Pin *pin, struct slice *out) {
    *out = pin->follower != NULL ? slice_make(pin->follower->state.data, pin->follower->state.len)
                                 : slice_from_string(pin->owner);
    return pin->follower != NULL || ledger_take_prefix(out, LEDGER_PIN_OWNER " ");
}

static void note_newest(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct newest *self = ctx;
    for (size_t i = 0; i < shard->n_pins; i++) {
        struct slice state;
        struct ledger_checkpoint it;
        uint64_t seen = 0;
        if (shard->pins[i]->id != self->id || !find_state(shard->pins[i], &state) ||
            !ledger_take_number(&state, ' ', &seen) ||
            !ledger_take_number(&state, ' ', &it.count)) {
            continue;
        }
        self->is_pinned = true;
        self->has_gap |= shows_gap(self->writer, shard->pins[i], seen, it.count);
        if (it.count > self->checkpoint.count &&
            ledger_unbase64(state, it.root.bytes, LEDGER_HASH_SIZE)) {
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
    enum status st = retain_find(cli->session, (struct retain_query){newest.id, false}, note_newest,
                                 &newest, err);
    if (st == STATUS_OK && !starts && (newest.has_gap || !newest.is_pinned)) {
        newest.has_gap = newest.is_pinned = false;
        st = retain_find(cli->session, (struct retain_query){newest.id, true}, note_newest, &newest,
                         err);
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

enum status ledger_pin_set(struct follower_record *record, const struct ledger_writer *writer,
                           uint64_t at, uint64_t *out_present, struct err *err) {
    ARENA_SCOPE;
    struct buf state;
    buf_init(&state, TEXT_BUF_MAX);
    text_addf(&state, "%" PRIu64 " %" PRIu64 " ", at != 0 ? writer->tree->count : 0,
              writer->head.count);
    text_base64(&state, slice_make(writer->head.root.bytes, LEDGER_HASH_SIZE));
    const char *text = text_string(&state);
    struct follower_position position = {at, LEDGER_PIN_OWNER, slice_from_string(text),
                                         .pin_owner = arena_format(LEDGER_PIN_OWNER " %s", text),
                                         .checks = writer->tree->count > writer->head.count};
    enum status st = out_present != NULL
                         ? follower_claim(record, &position, retain_note_present, out_present, err)
                         : follower_save(record, &position, NULL, NULL, err);
    // A shard that is down may never return, so its changes are sealed without the check.
    if (position.checks && out_present == NULL && retry_is_transient(st)) {
        position.checks = false;
        st = follower_save(record, &position, NULL, NULL, err);
    }
    buf_deinit(&state);
    return st;
}

enum status ledger_pin_snapshot(struct follower_record *record, const struct ledger_writer *writer,
                                uint64_t *out_at, struct err *err) {
    *out_at = 0;
    const enum status st = ledger_pin_set(record, writer, 0, &(uint64_t){0}, err);
    if (st != STATUS_OK) { return st; }
    return follower_find_start(record->session, record->id ^ 2, LEDGER_PIN_OWNER " ", out_at, err);
}
