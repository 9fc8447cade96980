// SPDX-License-Identifier: Apache-2.0
// The row holds the number of records, and then the root hash.
#include "api/proto/job.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/session/call.h"
#include "api/tools/ledger/ledger.h"
#include "api/tools/ledger/ledger_internal.h"
#include "dataplane/base/hex.h"
#include "dataplane/codec/codec.h"

#include <string.h>

enum { ROW_SIZE = sizeof(uint64_t) + LEDGER_HASH_SIZE };

static struct slice key_of(const struct ledger_key *key) {
    char id[2 * LEDGER_HASH_SIZE + 1];
    (void)hex_format(key->id.bytes, LEDGER_HASH_SIZE, id);
    return slice_from_string(arena_format(PROTO_JOB_LEDGER "%s", id));
}

// A stale list is enough, so a ledger can start while the catalog is unavailable.
static enum status load(const struct session *session, const struct ledger_key *key,
                        struct ledger_checkpoint *out, struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__KeyspaceListResponse *list = CALL(session, KeyspaceList, NULL, err);
    if (list == NULL) { return err->status; }
    const struct slice row_key = key_of(key);
    const struct lc_read read = {
        lookup_id((struct lookup){.name = SHARD_JOBS_KEYSPACE}, list->keyspaces, list->n_keyspaces),
        &row_key, .key_count = 1};
    if (read.keyspace == 0) { return STATUS_OK; }
    struct lc_reply reply;
    const enum status st = lc_read_wait(session->client, &read, 0, &reply);
    if (st == STATUS_OK && reply.result.rows[0].value.size >= ROW_SIZE) {
        const uint8_t *row = reply.result.rows[0].value.data;
        out->count = codec_load_u64(row);
        memcpy(out->root.bytes, row + sizeof(uint64_t), LEDGER_HASH_SIZE);
    }
    return session_end_reply(&reply, st, "keyspace " SHARD_JOBS_KEYSPACE ": ", err);
}

enum status ledger_last_check(const struct session *session, const struct ledger_writer *writer,
                              struct err *err) {
    struct ledger_checkpoint last = {0};
    enum status st = load(session, writer->key, &last, err);
    if (st != STATUS_OK || last.count == 0) { return st; }
    st = ledger_tree_extends(writer->tree, &last, err);
    if (st != STATUS_FAILED_PRECONDITION) { return st; }
    return err_set(err, st,
                   "continuing would fork the ledger that a job has signed with this key: %.90s; "
                   "use that ledger, or start a new one with a new key",
                   err->message);
}

enum status ledger_last_save(const struct session *session, const struct ledger_writer *writer,
                             struct err *err) {
    if (!runner_is_present() || writer->head.count == 0) { return STATUS_OK; }
    ARENA_SCOPE;
    uint8_t row[ROW_SIZE];
    codec_store_u64(row, writer->head.count);
    memcpy(row + sizeof(uint64_t), writer->head.root.bytes, LEDGER_HASH_SIZE);
    const struct lc_mutation put = {LC_PUT, key_of(writer->key),
                                    .value = slice_make(row, sizeof(row))};
    struct lc_commit commit = {.mutations = &put, .mutation_count = 1};
    const enum status st = lc_keyspace(session->client, SHARD_JOBS_KEYSPACE, &commit.keyspace, err);
    if (st != STATUS_OK) { return st; }
    struct lc_reply reply;
    return session_end_reply(&reply, lc_commit_wait(session->client, &commit, 0, &reply),
                             "keyspace " SHARD_JOBS_KEYSPACE ": ", err);
}
