// SPDX-License-Identifier: Apache-2.0
// The rows go into a keyspace with a name of its own, which no client uses and which follows from
// the spec. So a restore that broke off is found again, and keeps nothing else: it compares what
// is there with the source, and writes from the first row that differs.
//
// Only the cluster's timestamps show that a row has expired; this machine's clock may be wrong.
#include "api/tools/backup/restore/backup_restore.h"

#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/bulk/bulk.h"
#include "api/toolkit/session/operation.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/format/backup_legacy.h"
#include "api/tools/backup/homes/backup_homes.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_keyspace.h"

#include <inttypes.h>
#include <string.h>

// A name never loses its mode, and records are restored only as records. The staging keyspace of an
// in-place restore has the mode of its target.
struct backup_mode {
    bool strict;
    bool records;
};

static const char *conflict_of(const struct backup_restore *spec, uint32_t target, bool to_homes) {
    const bool records = shard_has_records(spec->of->keyspace_id);
    if (to_homes && (records || spec->strict || shard_is_strict(target))) {
        return "a strict or etcd keyspace cannot be active-active; restore under a new "
               "name, without --homes";
    }
    if (shard_has_records(target) && !records) {
        return "the target is an etcd keyspace, but the source is not; restore under a "
               "new name, then copy the rows with `kv export` and `kv import`";
    }
    if (target != 0 && !spec->swap &&
        (records != shard_has_records(target) || (spec->strict && !shard_is_strict(target)))) {
        return "a keyspace cannot become a strict or etcd keyspace in place; add --swap, "
               "or restore under a new name";
    }
    return NULL;
}

// The session's keyspace is the one to replace, or 0. `to_homes` means that the result is to be
// active-active. Fails with FAILED_PRECONDITION if no mode fits.
static enum status choose_mode(const struct backup_restore *spec, const struct session *target,
                               bool to_homes, struct backup_mode *out, struct err *err) {
    const char *conflict = conflict_of(spec, target->keyspace, to_homes);
    if (conflict != NULL) { return err_set(err, STATUS_FAILED_PRECONDITION, "%s", conflict); }
    const bool follows_source = !to_homes && (target->keyspace == 0 || spec->swap);
    // A home was not strict only because it was active-active.
    const bool leaves_homes =
        !to_homes && target->keyspace == 0 && shard_is_home(spec->of->keyspace_id);
    const bool strict = spec->strict || shard_is_strict(target->keyspace) || leaves_homes ||
                        (follows_source && shard_is_strict(spec->of->keyspace_id));
    *out = (struct backup_mode){strict, shard_has_records(spec->of->keyspace_id)};
    return STATUS_OK;
}

enum { OUTSTANDING = 8192, RETRY_MS = 120000 };

struct restoring {
    struct cli *cli;
    const struct backup_restore *spec;
    struct session session;           // of the keyspace that is filled
    struct session target;            // the same client; keyspace 0 = none has the name
    struct backup_manifest replaced;  // describes the target
    bool foreign;                     // the source is another keyspace than the target
    bool in_place;
    struct backup_mode mode;
    struct backup_home_peers *peers;  // NULL unless homes are read or created
    struct backup_restore narrowed;   // the spec, once it has sources for its range
    struct backup_report report;
    char name[BACKUP_NAME_SIZE];
    struct store_row row;   // at which the source stands
    struct buf record;      // its value, if add_metadata made that
    struct buf revised;     // or if it has gained its mod revision
    struct digest written;  // the rows before it
    uint64_t ending;        // those of them that have an end
    uint64_t ended;         // and those that are not there for that reason
    struct err err;
};

// --- The keyspace

static bool has_prefix(const struct restoring *self) {
    return !backup_scope_is_all(&self->spec->range);
}

static const json_t *placement(const struct restoring *self) {
    if (self->spec->ignore_policy) { return NULL; }
    return self->target.keyspace != 0 ? self->replaced.definition : self->spec->of->definition;
}

static enum status create(struct restoring *self) {
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    request.name = self->name;
    request.replicas = self->spec->replicas;
    request.strict = self->mode.strict;
    request.etcd = self->mode.records;
    request.no_strict = !request.strict && !request.etcd;
    Lightcone__V1__KeyspaceOptions options;
    if (self->target.keyspace == 0) {
        request.options = backup_definition_provenance(self->spec->of->definition, &options);
    }
    const struct backup_manifest source = backup_scope_cuts(&self->spec->range, self->spec->of);
    request.splits = mem_alloc_array(source.cut_count + 1, sizeof(*request.splits));
    request.n_splits = backup_staging_split_keys(&source, 1, request.splits);
    const enum status st =
        backup_definition_create(self->cli, &self->session, placement(self), request, &self->err);
    mem_free(request.splits);
    return st;
}

static enum status check_name(struct restoring *self) {
    const char *into = self->spec->into;
    if (strchr(into, '@') != NULL) {
        return err_set(
            &self->err, STATUS_INVALID_ARGUMENT,
            "--into: a single home cannot go back in time; give the keyspace's name without the "
            "region");
    }
    const size_t size = strspn(into, "abcdefghijklmnopqrstuvwxyz0123456789_-");
    if (size == 0 || size >= BACKUP_NAME_SIZE || into[size] != '\0') {
        return err_set(&self->err, STATUS_INVALID_ARGUMENT,
                       "--into: a name must be 1 to 63 lowercase letters, digits, '_' or '-'");
    }
    return STATUS_OK;
}

static const char *regions_of(const struct backup_manifest *keyspace) {
    const char *regions =
        backup_json_text(json_object_get(keyspace->definition, "policy"), "regions");
    return regions[0] != '\0' ? regions : "any";
}

static const char *read_regions_of(const struct backup_manifest *keyspace) {
    const char *regions =
        backup_json_text(json_object_get(keyspace->definition, "policy"), "read_regions");
    return regions[0] != '\0' ? regions : "none";
}

// Data that is confined to regions must not leave them, not even for a read replica.
static enum status check_residency(const struct backup_manifest *source,
                                   const struct backup_manifest *target, struct err *err) {
    const char *option = "regions";
    const char *saved = regions_of(source);
    const char *present = regions_of(target);
    if (strcmp(saved, "any") == 0) { return STATUS_OK; }
    if (strcmp(saved, present) == 0 && strcmp(read_regions_of(target), "none") != 0) {
        option = "read-regions";
        saved = read_regions_of(source);
        present = read_regions_of(target);
    }
    if (strcmp(saved, present) == 0) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "the source has --%s %.60s, and the target %.60s: alter the target, or use "
                   "--ignore-policy",
                   option, saved, present);
}

// If the source itself stays in place, it still has its outcomes, but not the consumed messages.
static bool keeps_outcomes(const struct restoring *self) {
    return self->in_place && !self->foreign;
}

static bool imports_records(const struct restoring *self) {
    return self->spec->records != NULL && (self->spec->inventory != NULL || !keeps_outcomes(self));
}

// This comes before the target changes, because the process may not see the end of the restore.
static void warn_of_outbox(const struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    if (spec->swap) {
        cli_warn(
            self->cli,
            "warning: a swap does not carry over the pending messages, outcomes and locks of %s; "
            "to recover them, run within a day: lightcone keyspace restore %s --name NAME",
            spec->into, spec->into);
    }
    if (imports_records(self) && spec->inventory != NULL &&
        json_array_size(json_object_get(spec->of->definition, "topics")) > 0) {
        cli_warn(self->cli,
                 "warning: the backup's pending messages are restored under their original IDs, "
                 "even if they have been delivered since; --rows-only omits them and the outcomes");
    }
}

static enum status find_target(struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    self->target = self->session;
    enum status st =
        lookup_keyspace(&self->session, spec->into, &self->target.keyspace, &self->err);
    if (st != STATUS_OK || self->target.keyspace == 0) { return st; }
    if (!spec->replace) {
        return err_set(&self->err, STATUS_ALREADY_EXISTS,
                       "keyspace %s exists: choose another name, or use --replace", spec->into);
    }
    st = backup_describe(&self->target, &self->replaced, &self->err);
    if (st == STATUS_OK) { st = backup_origin_fetch(&self->target, cluster_id, &self->err); }
    if (st != STATUS_OK) { return st; }
    self->in_place = !spec->swap;
    self->foreign =
        spec->of->keyspace_id != self->target.keyspace || backup_is_foreign(spec->of, cluster_id);
    if (self->foreign && !spec->ignore_policy) {
        st = check_residency(spec->of, &self->replaced, &self->err);
        if (st != STATUS_OK) { return st; }
    }
    warn_of_outbox(self);
    return STATUS_OK;
}

static enum status check_kind(struct restoring *self, uint32_t target, bool to_homes) {
    const uint32_t source = self->spec->of->keyspace_id;
    const char *conflict = NULL;
    if (!has_prefix(self) && !self->spec->previews) { return STATUS_OK; }
    if (to_homes || shard_is_home(source)) {
        conflict = "cannot be used with an active-active keyspace, which is restored only as a "
                   "whole; restore it under a new name, and copy the rows that you need";
    } else if (has_prefix(self) && (shard_has_records(source) || shard_has_records(target))) {
        conflict = "cannot be used with an etcd keyspace, whose leases lie outside any prefix; "
                   "restore it under a new name, and copy the keys that you need";
    } else if (has_prefix(self) && target != 0 && self->spec->replicas != 0) {
        conflict = "keeps the target's settings: omit --replicas";
    }
    return conflict == NULL ? STATUS_OK
                            : err_set(&self->err, STATUS_FAILED_PRECONDITION, "%s %s",
                                      has_prefix(self) ? "--prefix" : "--plan", conflict);
}

// Limits the sources to the prefix, and checks what can be known before anything is written.
static enum status narrow(struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    const struct backup_prefix_check check = {&self->target, spec->into,
                                              &spec->range,  spec->of->timestamp,
                                              UINT64_MAX,    .keeps_messages = spec->keep_effects,
                                              .spec = spec,  .foreign = self->foreign};
    struct store_row first = {0};
    self->narrowed = *spec;
    self->narrowed.rows = backup_scope_rows(&spec->range, spec->rows);
    if (spec->records != NULL) {
        self->narrowed.records = backup_scope_records(&spec->range, spec->records, self->in_place);
    }
    self->spec = &self->narrowed;
    enum status st = self->in_place ? backup_prefix_check(&check, &self->err) : STATUS_OK;
    if (st == STATUS_OK) { st = backup_scope_peek(self->narrowed.rows, &first, &self->err); }
    if (st != STATUS_OK || first.key.size > 0 || spec->allow_empty) { return st; }
    return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                   "keyspace %s had no keys with prefix %.60s at %s: check both, or use "
                   "--allow-empty",
                   spec->of->keyspace, key_quote(backup_scope_start(&spec->range)),
                   text_format_timestamp(spec->of->timestamp, (char[TEXT_SIZE]){0}));
}

static enum status choose_kind(struct restoring *self, struct backup_homes *out_regions) {
    const struct backup_restore *spec = self->spec;
    struct session target = self->session;
    enum status st = backup_home_regions(self->cli, &self->session, spec, out_regions, &self->err);
    if (st == STATUS_OK && spec->replace) {
        st = lookup_keyspace(&self->session, spec->into, &target.keyspace, &self->err);
    }
    if (st == STATUS_OK) { st = check_kind(self, target.keyspace, out_regions->count > 0); }
    if (st != STATUS_OK) { return st; }
    return choose_mode(spec, &target, out_regions->count > 0, &self->mode, &self->err);
}

// A resumed restore stays strict if its first run had --strict.
static bool has_mode(const struct restoring *self) {
    const uint32_t id = self->session.keyspace;
    const uint32_t target = self->target.keyspace;
    if (shard_has_records(id) != self->mode.records) { return false; }
    if (!self->in_place) { return shard_is_strict(id) || !self->mode.strict; }
    return shard_is_strict(id) == shard_is_strict(target) &&
           self->mode.records == shard_has_records(target);
}

static enum status open_keyspace(struct restoring *self) {
    enum status st = backup_staging_name(&self->session, self->spec, 0, self->name, &self->err);
    if (st == STATUS_OK) { st = create(self); }
    const bool existed = st == STATUS_ALREADY_EXISTS;
    if (st != STATUS_OK && !existed) { return st; }
    st = lc_keyspace(self->session.client, self->name, &self->session.keyspace, &self->err);
    if (st != STATUS_OK) { return st; }
    if (existed && !self->spec->resume) {
        return err_set(&self->err, STATUS_ALREADY_EXISTS,
                       "this restore was already started: use --resume, or delete keyspace %s",
                       self->name);
    }
    if (!has_mode(self)) {
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "this restore was started in another mode: omit --strict, or use --abort "
                       "and start again");
    }
    if (self->in_place) {
        lc_set_restore(self->session.client, shard_restore_id(self->session.keyspace), 0);
    }
    return existed ? backup_staging_check_policy(&self->session, placement(self), &self->err) : st;
}

// --- The rows

static void add_metadata(struct restoring *self) {
    if (self->record.size == 0) {
        cli_warn(self->cli, "warning: an older CLI wrote this backup, so it lacks versions and "
                            "leases; keys that had a lease will not expire");
    }
    backup_legacy_add_metadata(&self->row, &self->record);
}

static enum status step(struct restoring *self) {
    if (self->row.key.size > 0) { backup_row_digest(&self->written, &self->row); }
    self->ending += self->row.expires_at != 0;
    enum status st = STATUS_OK;
    do {
        st = self->spec->rows->next(self->spec->rows, &self->row, &self->err);
    } while (st == STATUS_OK &&
             (self->row.gone ||
              (!self->in_place &&
               backup_locks_skip(&self->report.locks, &self->row, &(struct store_row){0}))));
    self->row.stock = false;  // here any counter can have a minimum
    if (st == STATUS_OK && self->mode.records && self->row.key.size > 0 && self->row.type == 0) {
        add_metadata(self);
    }
    if (st == STATUS_OK) { backup_revision_keep(&self->session, &self->row, &self->revised); }
    return st;
}

// Returns whether the cluster's time has reached the expiry of the source's row.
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
    return session_end_reply(&reply, st, "", &self->err);
}

// Moves the source from its beginning to the first row that the keyspace should have and has not.
// *out_equal: there is none, and the keyspace has no other rows.
static enum status compare(struct restoring *self, bool *out_equal) {
    struct store_source *there = backup_scope_open_staged(&self->spec->range, &self->session);
    struct store_row row = {0};
    enum status st = step(self);
    if (st == STATUS_OK) { st = there->next(there, &row, &self->err); }
    while (st == STATUS_OK && self->row.key.size > 0) {
        if (store_rows_equal(&row, &self->row)) {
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
        const uint64_t count = self->written.rows - self->ended;
        cli_warn(self->cli, "%" PRIu64 " %s already restored", count,
                 count == 1 ? "row was" : "rows were");
    }
    return st;
}

// Returns false when the pipeline has failed.
static bool put(struct restoring *self, struct pipeline *pipeline,
                struct backup_throttle *throttle) {
    const struct store_row *row = &self->row;
    // The keyspace gets its ttl with its name, or else before it is sealed.
    const struct lifetime end = {row->expires_at != 0 || self->in_place ? LIFETIME_UNTIL
                                                                        : LIFETIME_DEFAULT,
                                 row->expires_at};
    if (has_ended(self)) { return true; }
    backup_throttle(throttle, row);
    return pipeline_put(
        pipeline, &(struct pipeline_row){row->key, row->value, .type = row->type, .lifetime = end});
}

static enum status write_rest(struct restoring *self, struct pipeline *pipeline) {
    struct backup_throttle throttle = {.rate = self->spec->rate};
    struct progress progress;
    enum status st = STATUS_OK;
    progress_init(&progress, self->cli, "rows");
    while (st == STATUS_OK && self->row.key.size > 0 && put(self, pipeline, &throttle)) {
        const uint64_t all = self->spec->of->state.rows;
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
        self->spec->rows->rewind(self->spec->rows);
        digest_init(&self->written);
        backup_locks_reset(&self->report.locks);
        self->ending = self->ended = 0;
        st = compare(self, &equal);
    } else {
        struct store_source *there = backup_scope_open_staged(&self->spec->range, &self->session);
        struct digest found;
        st = backup_source_drain(self->cli, there, &found, &self->err);
        equal = backup_digests_equal(&found, &self->written);
    }
    if (st != STATUS_OK || equal) { return st; }
    return err_set(&self->err, STATUS_CORRUPT,
                   "keyspace %s: its rows differ from those that were restored", self->name);
}

// --- The end

// In a cluster without regions, one ordinary keyspace takes the outboxes of all homes.
static enum status merge_homes(struct restoring *self) {
    const struct backup_homes to = {1, {backup_home_named(self->session.keyspace, self->name)}};
    self->report.other_homes = json_array();
    const struct backup_home_records records = {self->cli, &self->session, .to = &to};
    return backup_home_peers_finish(self->peers, &records, self->report.other_homes, &self->err);
}

static enum status import_records(struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    struct store_source *messages = backup_records_messages(spec->records);
    const enum status st =
        backup_records_import(self->cli, &self->session, spec->of,
                              keeps_outcomes(self) ? messages : spec->records, &self->err);
    messages->close(messages);
    return st;
}

// A keyspace that is replaced keeps its own grants and topic settings.
static enum status add_contents(struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    backup_stale_warn(self->cli, spec->of->definition, spec->of->keyspace);
    enum status st =
        backup_definition_add_topics(&self->session, spec->of->definition, true, &self->err);
    if (st == STATUS_OK) {
        st = backup_definition_add_topics(&self->session, self->replaced.definition, true,
                                          &self->err);
    }
    if (st == STATUS_OK && spec->all_homes) {
        st = merge_homes(self);
    } else if (st == STATUS_OK && imports_records(self)) {
        st = import_records(self);
    }
    if (st != STATUS_OK || self->target.keyspace != 0) { return st; }
    return backup_grants_restore(self->cli, &self->session, spec, &self->err);
}

// Returns whether the rename was applied, although its response was lost.
static bool has_name(struct restoring *self) {
    uint32_t id = 0;
    struct err err;
    return lookup_keyspace(&self->session, self->spec->into, &id, &err) == STATUS_OK &&
           id == self->session.keyspace;
}

// In place, the keyspace ends as the copy of the replaced rows, so it gets their settings.
static enum status give_settings_and_name(struct restoring *self) {
    ARENA_SCOPE;
    const struct backup_manifest *settings = self->in_place ? &self->replaced : self->spec->of;
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    operation_name_operator(by);
    request.keyspace = self->name;
    if (!self->in_place) {
        request.name = (char *)self->spec->into;
        request.replace = self->target.keyspace != 0;
        request.force = request.replace && self->spec->force;
    }
    request.by = by;
    request.retention_ms = settings->retention_ms;
    request.keep_all = request.retention_ms == 0;
    request.ttl_ms = settings->ttl_ms;
    Lightcone__V1__KeyspaceOptions options;
    if (self->target.keyspace == 0) {
        request.options = backup_definition_options(&self->session, settings->definition, &options);
    }
    Lightcone__V1__KeyspaceAlterResponse *response =
        CALL(&self->session, KeyspaceAlter, &request, &self->err, CALL_RETRY);
    for (size_t i = 0; response != NULL && i < response->n_warnings; i++) {
        cli_warn(self->cli, "warning: %s", response->warnings[i]);
    }
    return self->err.status == STATUS_NOT_FOUND && has_name(self) ? STATUS_OK : self->err.status;
}

static struct backup_plan plan_of(const struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    const struct backup_manifest *of = spec->of;
    return (struct backup_plan){
        .timestamp = of->timestamp,
        .target = self->target.keyspace,
        .pinned = of->pin == of->timestamp ? of->keyspace_id : 0,
        .flags = (uint8_t)(spec->keep_effects * BACKUP_PLAN_KEEP_EFFECTS +
                           self->foreign * BACKUP_PLAN_FOREIGN +
                           spec->ignore_policy * BACKUP_PLAN_IGNORE_POLICY +
                           spec->all * BACKUP_PLAN_ALL + spec->latest * BACKUP_PLAN_LATEST +
                           (self->in_place && has_prefix(self)) * BACKUP_PLAN_PREFIX),
        .replicas = (uint8_t)spec->replicas,
        .retention_ms = of->retention_ms,
        .ttl_ms = of->ttl_ms,
        .rows = self->written.rows,
        .rows_expired = self->ended,
        .bytes = self->written.bytes,
        .source = backup_staging_source(of),
        .lineage = {keeps_outcomes(self) && backup_outbox_is_exact(spec),
                    {{backup_staging_source(of), of->timestamp}}}};
}

// In place, the progress row seals the staging keyspace. A new keyspace must not keep it.
static enum status end_progress(struct restoring *self) {
    const struct backup_progress progress = {self->spec->range, true, self->written.rows,
                                             self->ended, self->written.bytes};
    return self->in_place ? backup_progress_write(&self->session, &progress, &self->err)
                          : backup_progress_delete(&self->session, &self->err);
}

static enum status fill(struct restoring *self) {
    const struct backup_scope *range = &self->spec->range;
    const struct backup_plan plan = plan_of(self);
    const struct pipeline_options options = {
        .outstanding_max = OUTSTANDING, .retry_ms = RETRY_MS, .yields = self->spec->rate != 0};
    struct pipeline *pipeline = NULL;
    enum status st = STATUS_OK;
    if (has_prefix(self)) {
        st = backup_staging_claim(&self->session, range, self->in_place ? &plan : NULL, &self->err);
    }
    if (st == STATUS_OK && self->spec->replace && !self->in_place) {
        st = backup_resume_record(&self->session, plan, &self->err);
    }
    if (st == STATUS_OK) { st = pass_what_is_there(self); }
    if (st == STATUS_OK) {
        st = bulk_create(self->cli, &self->session, options, &pipeline, &self->err);
    }
    if (st == STATUS_OK) { st = write_rest(self, pipeline); }
    if (st == STATUS_OK) { st = read_back(self); }
    if (st == STATUS_OK) { st = backup_prefix_check_staged(range, &self->session, &self->err); }
    if (st == STATUS_OK && self->peers != NULL) {
        st = backup_home_join_check(&self->peers->join, self->cli, self->spec->lossy, &self->err);
    }
    if (st == STATUS_OK) { st = add_contents(self); }
    if (st == STATUS_OK && has_prefix(self) && !self->in_place) { st = end_progress(self); }
    if (st == STATUS_OK) { st = give_settings_and_name(self); }
    return st == STATUS_OK && has_prefix(self) && self->in_place ? end_progress(self) : st;
}

static enum cli_exit restore(struct restoring *self) {
    struct backup_homes regions = {0};
    enum status st = check_name(self);
    if (st == STATUS_OK) { st = choose_kind(self, &regions); }
    if (st == STATUS_OK && (regions.count > 0 || self->spec->all_homes)) {
        st =
            backup_home_peers_open(self->cli, &self->session, self->spec, &self->peers, &self->err);
    } else if (st == STATUS_OK && shard_is_home(self->spec->of->keyspace_id)) {
        self->peers = backup_home_peers_create(self->spec);
    }
    if (self->peers != NULL) { self->spec = &self->peers->spec; }
    if (st == STATUS_OK && regions.count > 0) {
        return backup_home_restore(self->cli, self->peers, &self->session, &regions);
    }
    if (st == STATUS_OK) { st = find_target(self); }
    if (st == STATUS_OK && has_prefix(self)) { st = narrow(self); }
    if (st == STATUS_OK && self->spec->previews) {
        return backup_preview(self->cli, self->spec, &self->target, self->foreign);
    }
    if (st == STATUS_OK && self->spec->resume) {
        st = backup_resume_check(self->cli, &self->target, self->spec, &self->err);
    }
    if (st == STATUS_OK) { st = open_keyspace(self); }
    if (self->session.keyspace == 0) { return cli_fail_err(self->cli, &self->err, NULL); }
    if (st == STATUS_OK) { st = fill(self); }
    struct backup_staging staging = {self->session.keyspace, .plan = plan_of(self)};
    memcpy(staging.name, self->name, sizeof(staging.name));
    if (st != STATUS_OK) {
        return backup_replace_fail(self->cli, self->spec, &self->target, &staging, &self->err);
    }
    if (self->in_place) {
        struct backup_restore spec = *self->spec;
        spec.other_homes = self->report.other_homes;
        return backup_replace(self->cli, &spec, &self->target, &staging);
    }
    backup_report_print(self->cli, self->spec, &staging.plan, &self->report);
    return CLI_OK;
}

enum cli_exit backup_restore(struct cli *cli, const struct backup_restore *spec) {
    struct restoring self = {
        .cli = cli,
        .spec = spec,
        .report = {.locks.timestamp = spec->of->timestamp, .range = &spec->range}};
    enum cli_exit exit = CLI_OK;
    if (backup_replace_take_over(cli, spec, spec->of->timestamp, &exit)) { return exit; }
    exit = session_open(cli, &(struct session_options){.raw = true, .background = spec->rate != 0},
                        &self.session);
    if (exit != CLI_OK) { return exit; }
    buf_init(&self.record, TEXT_BUF_MAX);
    buf_init(&self.revised, TEXT_BUF_MAX);
    exit = restore(&self);
    buf_deinit(&self.revised);
    buf_deinit(&self.record);
    if (self.narrowed.rows != NULL) { self.narrowed.rows->close(self.narrowed.rows); }
    if (self.narrowed.records != NULL) { self.narrowed.records->close(self.narrowed.records); }
    backup_home_peers_close(self.peers);
    backup_locks_reset(&self.report.locks);
    json_decref(self.report.other_homes);
    backup_manifest_deinit(&self.replaced);
    session_close(&self.session);
    return exit;
}
