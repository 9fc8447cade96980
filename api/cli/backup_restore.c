// SPDX-License-Identifier: Apache-2.0
// The rows go into a keyspace with a name of its own, which no client uses and which follows from
// the order. So a restore that broke off is found again, and keeps nothing else: it compares what
// is there with the source, and writes from the first row that differs.
//
// The keyspace gets its ttl with its name, so rows without an end stay without one. Only the
// cluster's timestamps tell that a row has ended; this machine's clock may be wrong.
#include "api/cli/backup_restore.h"

#include "api/cli/admin_json.h"
#include "api/cli/backup_definition.h"
#include "api/cli/backup_records.h"
#include "api/cli/bulk.h"
#include "api/cli/operation.h"
#include "api/cli/progress.h"
#include "api/cli/text.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>

enum {
    OUTSTANDING = 8192,
    RETRY_MS = 120000,
    CUTS_MAX = 4095,
    CUTS_SIZE_MAX = 900 << 10,
    RENAME_ATTEMPTS = 5,
};

struct restoring {
    struct cli *cli;
    const struct backup_restore *order;
    struct session session;  // of the keyspace that is filled
    char name[BACKUP_NAME_SIZE];
    struct backup_row row;  // at which the source stands
    struct digest written;  // the rows before it
    uint64_t ending;        // those of them that have an end
    uint64_t ended;         // and those that are not there for that reason
    struct err err;
};

// --- The keyspace

// Takes every n-th cut where a new keyspace cannot have them all.
static size_t choose_cuts(const struct backup_manifest *of, ProtobufCBinaryData *out) {
    size_t size = 0;
    size_t count = 0;
    for (size_t i = 0; i < of->cut_count; i++) {
        size += of->cuts[i]->size;
    }
    const size_t stride = 1 + of->cut_count / (CUTS_MAX + 1) + 2 * (size / CUTS_SIZE_MAX);
    for (size_t i = stride - 1; i < of->cut_count; i += stride) {
        out[count++] = (ProtobufCBinaryData){of->cuts[i]->size, of->cuts[i]->data};
    }
    return count;
}

static enum status create(struct restoring *self) {
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    const json_t *definition = self->order->ignore_policy ? NULL : self->order->of->definition;
    request.name = self->name;
    request.replicas = self->order->replicas;
    request.splits = mem_alloc_array(self->order->of->cut_count + 1, sizeof(*request.splits));
    request.n_splits = choose_cuts(self->order->of, request.splits);
    const enum status st =
        backup_definition_create(self->cli, &self->session, definition, request, &self->err);
    mem_free(request.splits);
    return st;
}

static enum status check_name(struct restoring *self) {
    const char *into = self->order->into;
    const size_t size = strspn(into, "abcdefghijklmnopqrstuvwxyz0123456789_-");
    uint32_t id = 0;
    if (size == 0 || size >= BACKUP_NAME_SIZE || into[size] != '\0') {
        return err_set(&self->err, STATUS_INVALID_ARGUMENT,
                       "--into: a name has 1 to 63 small letters, digits, '_' and '-'");
    }
    if (self->session.cluster_version < CLUSTER_VERSION_8) {
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "this needs version 8 of the cluster: run `lightcone cluster upgrade`");
    }
    if (self->session.cluster_version < CLUSTER_VERSION_10 &&
        backup_manifest_has_ends(self->order->of)) {
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "the backup has keys that end, which needs version 10 of the cluster: run "
                       "`lightcone cluster upgrade`");
    }
    if (!self->order->replace &&
        lc_keyspace(self->session.client, into, &id, &self->err) == STATUS_OK) {
        return err_set(&self->err, STATUS_ALREADY_EXISTS,
                       "keyspace %s exists: choose another name, or give --replace", into);
    }
    return STATUS_OK;
}

static enum status open_keyspace(struct restoring *self) {
    const struct backup_restore *order = self->order;
    const uint64_t hash =
        hash64(slice_from_string(order->into),
               hash64(slice_from_string(order->of->keyspace), order->of->timestamp));
    (void)snprintf(self->name, sizeof(self->name), "restoring-%.40s-%08" PRIx32, order->into,
                   (uint32_t)hash);
    enum status st = check_name(self);
    if (st != STATUS_OK) { return st; }
    st = create(self);
    if (st == STATUS_ALREADY_EXISTS && !order->resume) {
        return err_set(&self->err, st,
                       "this restore has begun before: give --resume, or delete keyspace %s",
                       self->name);
    }
    if (st != STATUS_OK && st != STATUS_ALREADY_EXISTS) { return st; }
    return lc_keyspace(self->session.client, self->name, &self->session.keyspace, &self->err);
}

// --- The rows

static enum status step(struct restoring *self) {
    if (self->row.key.size > 0) { backup_row_digest(&self->written, &self->row); }
    self->ending += self->row.expires_at != 0;
    return self->order->rows->next(self->order->rows, &self->row, &self->err);
}

// Tells whether an answer of the cluster has come from the end of the source's row or later.
static bool has_ended(const struct restoring *self) {
    return self->row.expires_at != 0 &&
           self->row.expires_at <= lc_session_token(self->session.client);
}

// Reads the key, so that has_ended knows the time of its shard.
static enum status ask_time(struct restoring *self) {
    if (self->row.expires_at == 0 || has_ended(self)) { return STATUS_OK; }
    const struct lc_read read = {self->session.keyspace, &self->row.key, .key_count = 1};
    struct lc_reply reply;
    const enum status st = lc_read_wait(self->session.client, &read, RETRY_MS, &reply);
    if (st != STATUS_OK) {
        (void)err_set(&self->err, st, "%.*s", (int)reply.result.message.size,
                      (const char *)reply.result.message.data);
    }
    lc_reply_free(&reply);
    return st;
}

// Moves the source from its beginning to the first row that the keyspace should have and has not.
// *out_equal: there is none, and the keyspace has no other rows.
static enum status compare(struct restoring *self, bool *out_equal) {
    struct backup_source *there = backup_live_open(&self->session, NULL, SLICE_EMPTY);
    struct backup_row row = {0};
    enum status st = step(self);
    if (st == STATUS_OK) { st = there->next(there, &row, &self->err); }
    while (st == STATUS_OK && self->row.key.size > 0) {
        if (backup_rows_equal(&row, &self->row)) {
            st = there->next(there, &row, &self->err);
        } else {
            st = ask_time(self);
            if (!has_ended(self)) { break; }
            self->ended++;
        }
        if (st == STATUS_OK) { st = step(self); }
    }
    *out_equal = self->row.key.size == 0 && row.key.size == 0;
    there->close(there);
    return st;
}

static enum status pass_what_is_there(struct restoring *self) {
    bool equal = false;
    const enum status st = compare(self, &equal);
    if (self->written.rows > self->ended) {
        cli_warn(self->cli, "%" PRIu64 " rows are there already", self->written.rows - self->ended);
    }
    return st;
}

// Returns false when the pipeline has failed.
static bool put(struct restoring *self, struct pipeline *pipeline, struct backup_pace *pace) {
    const struct backup_row *row = &self->row;
    const struct lifetime end = {row->expires_at != 0 ? LIFETIME_UNTIL : LIFETIME_DEFAULT,
                                 row->expires_at};
    if (has_ended(self)) { return true; }
    backup_pace(pace, row);
    return pipeline_put(
        pipeline, &(struct pipeline_row){row->key, row->value, .type = row->type, .lifetime = end});
}

static enum status write_rest(struct restoring *self, struct pipeline *pipeline) {
    struct backup_pace pace = {.rate = self->order->rate};
    struct progress progress;
    enum status st = STATUS_OK;
    progress_init(&progress, self->cli, "rows");
    while (st == STATUS_OK && self->row.key.size > 0 && put(self, pipeline, &pace)) {
        const uint64_t all = self->order->of->state.rows;
        progress_show(&progress, self->written.rows,
                      all > 0 ? (uint32_t)(self->written.rows * 1000 / all) : 0);
        st = step(self);
    }
    progress_end(&progress);
    struct pipeline_failure failure;
    if (!pipeline_finish(pipeline, &failure) && st == STATUS_OK) {
        self->err = failure.err;
        st = failure.err.status;
    }
    pipeline_destroy(pipeline);
    return st;
}

// A digest cannot leave out the rows that have ended meanwhile, so such a source is read again.
static enum status read_back(struct restoring *self) {
    enum status st = STATUS_OK;
    bool equal = false;
    if (self->ending > 0) {
        self->order->rows->rewind(self->order->rows);
        digest_init(&self->written);
        self->ending = self->ended = 0;
        st = compare(self, &equal);
    } else {
        struct backup_source *there = backup_live_open(&self->session, NULL, SLICE_EMPTY);
        struct digest found;
        st = backup_source_drain(self->cli, there, &found, &self->err);
        equal = backup_digests_equal(&found, &self->written);
    }
    if (st != STATUS_OK || equal) { return st; }
    return err_set(&self->err, STATUS_CORRUPT, "keyspace %s has other rows than were restored",
                   self->name);
}

// --- The end

// A keyspace that is replaced passes on its own grants, so revoked ones do not return.
static enum status add_contents(struct restoring *self) {
    const struct backup_restore *order = self->order;
    uint32_t id = 0;
    enum status st =
        backup_definition_add_topics(&self->session, order->of->definition, true, &self->err);
    if (st == STATUS_OK && order->records != NULL) {
        st =
            backup_records_import(self->cli, &self->session, order->of, order->records, &self->err);
    }
    if (st != STATUS_OK) { return st; }
    st = lc_keyspace(self->session.client, order->into, &id, &self->err);
    if (st != STATUS_NOT_FOUND) { return st; }
    return backup_definition_add_grants(&self->session, order->of->definition, &self->err);
}

// Tells whether the keyspace has its name, though the answer that says so was lost.
static bool has_name(struct restoring *self) {
    uint32_t id = 0;
    struct err err;
    return lc_keyspace(self->session.client, self->order->into, &id, &err) == STATUS_OK &&
           id == self->session.keyspace;
}

static enum status give_name(struct restoring *self) {
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    operation_name_operator(by);
    request.keyspace = self->name;
    request.name = (char *)self->order->into;
    request.replace = self->order->replace;
    request.by = by;
    request.retention_ms = self->order->of->retention_ms;
    request.keep_all = request.retention_ms == 0;
    request.ttl_ms = self->order->of->ttl_ms;
    const struct lc_admin_call call = {.method = "KeyspaceAlter",
                                       .request = &request.base,
                                       .response =
                                           &lightcone__v1__keyspace_alter_response__descriptor,
                                       .only_reads = true};
    enum status st = STATUS_UNAVAILABLE;
    for (int i = 0;
         i < RENAME_ATTEMPTS && (st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED ||
                                 st == STATUS_UNKNOWN_OUTCOME);
         i++) {
        ProtobufCMessage *response = NULL;
        st = lc_admin(self->session.client, &call, &response, &self->err);
        protobuf_c_message_free_unpacked(response, NULL);
    }
    return st == STATUS_NOT_FOUND && has_name(self) ? STATUS_OK : st;
}

static void report(const struct restoring *self) {
    const struct backup_restore *order = self->order;
    char text[TEXT_SIZE];
    if (self->cli->format == CLI_TABLE) {
        (void)fprintf(self->cli->out, "keyspace %s: %" PRIu64 " rows, as %s had them at %s\n",
                      order->into, self->written.rows, order->of->keyspace,
                      text_format_timestamp(order->of->timestamp, text));
        if (self->ended > 0) {
            (void)fprintf(self->cli->out, "rows that have ended since: %" PRIu64 "\n", self->ended);
        }
        return;
    }
    json_t *object = json_object();
    cli_json_string(object, "keyspace", order->into);
    cli_json_string(object, "backup", order->of->id[0] != '\0' ? order->of->id : NULL);
    cli_json_timestamp(object, "timestamp", order->of->timestamp);
    cli_json_u64(object, "rows", self->written.rows);
    cli_json_u64(object, "rows_ended", self->ended);
    cli_json_u64(object, "bytes", self->written.bytes);
    cli_print_json(self->cli, object);
}

static enum cli_exit restore(struct restoring *self) {
    struct pipeline *pipeline = NULL;
    if (open_keyspace(self) != STATUS_OK) { return cli_fail_err(self->cli, &self->err, NULL); }
    enum status st = pass_what_is_there(self);
    if (st == STATUS_OK) {
        const struct pipeline_options options = {.outstanding_max = OUTSTANDING,
                                                 .retry_ms = RETRY_MS};
        const enum cli_exit exit = bulk_open(self->cli, &self->session, options, &pipeline);
        if (exit != CLI_OK) { return exit; }
        st = write_rest(self, pipeline);
    }
    if (st == STATUS_OK) { st = read_back(self); }
    if (st == STATUS_OK) { st = add_contents(self); }
    if (st == STATUS_OK) { st = give_name(self); }
    if (st != STATUS_OK) {
        char hint[2 * BACKUP_NAME_SIZE + 32];
        (void)snprintf(hint, sizeof(hint), "run it again with --resume, or delete keyspace %s",
                       self->name);
        return cli_fail_err(self->cli, &self->err, hint);
    }
    report(self);
    return CLI_OK;
}

enum cli_exit backup_restore(struct cli *cli, const struct backup_restore *order) {
    struct restoring self = {.cli = cli, .order = order};
    enum cli_exit exit = session_open(cli, &(struct session_options){0}, &self.session);
    if (exit != CLI_OK) { return exit; }
    exit = restore(&self);
    session_close(&self.session);
    return exit;
}
