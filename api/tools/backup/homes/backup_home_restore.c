// SPDX-License-Identifier: Apache-2.0
//   create the staging homes -> load one -> all have converged -> outboxes -> rename or swap
//
// Every step may be repeated, and only the last one replaces the target.
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/operation.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/homes/backup_homes.h"
#include "api/tools/backup/homes/backup_homes_internal.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard.h"
#include "dataplane/shard/shard_pin.h"

#include <inttypes.h>
#include <string.h>

#define AMENDMENT(name) LIGHTCONE__V1__AMENDMENT__AMENDMENT_##name

enum { VOTERS_DEFAULT = 3 };

struct restoring {
    struct cli *cli;
    const struct backup_restore *spec;
    struct session session;  // of the staging home that takes the rows
    char name[BACKUP_NAME_SIZE];
    struct backup_homes staging;
    bool resumes;
    struct backup_homes old;          // of the target; none if there is none
    struct backup_manifest replaced;  // describes the target
    struct backup_home_peers *source;
    struct backup_home_load load;
    struct backup_home_records records;
    struct backup_home_handover handover;
    struct backup_pending saved;
    uint32_t saved_places;  // a bit for each staging home to which that applies
    struct backup_report report;
    struct err err;
};

// --- The target

static enum status check_old_homes(struct restoring *self) {
    for (size_t i = 0; i < self->old.count && !self->spec->swap; i++) {
        if (self->old.items[i].reachable) { continue; }
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "home %s is unreachable or initializing, and may accept writes later: "
                       "retry once it is serving, or give it up with --replace --swap",
                       self->old.items[i].name);
    }
    return STATUS_OK;
}

// The node enforces this at the swap, but by then the old homes are fenced.
static enum status check_feeds(struct restoring *self) {
    ARENA_SCOPE;
    for (size_t i = 0; i < self->old.count && !self->spec->force; i++) {
        Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
        request.keyspace_id = self->old.items[i].id;
        const Lightcone__V1__ShardRetainResponse *first =
            self->old.items[i].reachable
                ? CALL(&self->session, ShardRetain, &request, &(struct err){0})
                : NULL;
        for (size_t k = 0; first != NULL && k < first->n_pins; k++) {
            if (!shard_is_feed_owner(slice_from_string(first->pins[k]->owner))) { continue; }
            return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                           "this would end a feed of %s, and abandon its undelivered changes: "
                           "first run `job delete` or `pin release`, or use --force",
                           self->old.items[i].name);
        }
    }
    return STATUS_OK;
}

static enum status find_target(struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    enum status st = backup_home_list(&self->session, spec->into, &self->old, &self->err);
    if (st != STATUS_OK || self->old.count == 0) { return st; }
    if (!spec->replace) {
        return err_set(&self->err, STATUS_ALREADY_EXISTS,
                       "keyspace %s exists: choose another name, or use --replace", spec->into);
    }
    const struct session first = backup_home_session(&self->session, &self->old.items[0]);
    st = check_old_homes(self);
    if (st == STATUS_OK) { st = check_feeds(self); }
    return st == STATUS_OK ? backup_describe(&first, &self->replaced, &self->err) : st;
}

// --- The staging keyspace

// The catalog lowers the number of voters in a region that is too small for them.
static json_t *policy_of(const struct restoring *self) {
    const struct backup_manifest *model = self->old.count > 0 ? &self->replaced : self->spec->of;
    const json_t *saved = json_object_get(model->definition, "policy");
    if (saved == NULL || self->spec->ignore_policy || !shard_is_home(model->keyspace_id)) {
        return NULL;
    }
    json_t *policy = json_copy((json_t *)saved);
    cli_json_string(policy, "regions", "any");
    cli_json_u64(policy, "voters", max_u64(backup_json_number(saved, "voters"), VOTERS_DEFAULT));
    return json_pack("{s:o}", "policy", policy);
}

static enum status create(struct restoring *self, const struct backup_homes *regions) {
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    json_t *policy = policy_of(self);
    struct buf list;
    buf_init(&list, TEXT_BUF_MAX);
    for (size_t i = 0; i < regions->count; i++) {
        text_addf(&list, "%s%s", i > 0 ? "," : "", regions->items[i].region);
    }
    request.name = self->name;
    request.everywhere = true;
    const struct backup_manifest *model = self->old.count > 0 ? &self->replaced : self->spec->of;
    Lightcone__V1__KeyspaceOptions options;
    request.options = backup_definition_provenance(model->definition, &options);
    request.homes = (char *)text_string(&list);
    request.replicas = self->spec->replicas;
    request.splits = mem_alloc_array(self->spec->of->cut_count + 1, sizeof(*request.splits));
    request.n_splits = backup_staging_split_keys(self->spec->of, regions->count, request.splits);
    const enum status st =
        backup_definition_create(self->cli, &self->session, policy, request, &self->err);
    mem_free(request.splits);
    buf_deinit(&list);
    json_decref(policy);
    return st;
}

// The rows go to the home that the name resolves to, which is the nearest.
static enum status open_staging(struct restoring *self, const struct backup_homes *regions) {
    size_t longest = 0;
    for (size_t i = 0; i < regions->count; i++) {
        longest = max_u64(longest, strlen(regions->items[i].region));
    }
    enum status st =
        backup_staging_name(&self->session, self->spec, longest, self->name, &self->err);
    if (st == STATUS_OK) {
        st = backup_home_handover_check(&self->handover, self->name, &self->err);
    }
    if (st == STATUS_OK) { st = create(self, regions); }
    self->resumes = st == STATUS_ALREADY_EXISTS;
    if (self->resumes && !self->spec->resume) {
        return err_set(&self->err, STATUS_ALREADY_EXISTS,
                       "this restore was already started: use --resume or --abort");
    }
    if (st != STATUS_OK && !self->resumes) { return st; }
    st = backup_home_list(&self->session, self->name, &self->staging, &self->err);
    if (st == STATUS_OK && self->staging.count == 0) {
        st = err_set(&self->err, STATUS_NOT_FOUND, "keyspace %s was deleted", self->name);
    }
    return st == STATUS_OK ? home_resolve(&self->session, self->name, &self->err) : st;
}

static struct backup_plan plan_of(const struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    return (struct backup_plan){.timestamp = spec->of->timestamp,
                                .flags = (uint8_t)((spec->all && spec->replace) * BACKUP_PLAN_ALL +
                                                   spec->latest * BACKUP_PLAN_LATEST),
                                .rows = self->load.rows.rows,
                                .bytes = self->load.rows.bytes,
                                .source = backup_staging_source(spec->of)};
}

static enum status add_definition(struct restoring *self) {
    const json_t *saved = self->spec->of->definition;
    backup_stale_warn(self->cli, saved, self->spec->of->keyspace);
    enum status st = backup_definition_add_topics(&self->session, saved, true, &self->err);
    if (st != STATUS_OK) { return st; }
    // A swap moves the target's grants.
    return self->old.count > 0
               ? backup_definition_add_topics(&self->session, self->replaced.definition, true,
                                              &self->err)
               : backup_grants_restore(self->cli, &self->session, self->spec, &self->err);
}

// --- Outboxes and outcomes

static enum status amend(struct restoring *self, uint64_t after, uint64_t until,
                         Lightcone__V1__Amendment how, uint64_t *count) {
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->staging.count && st == STATUS_OK; i++) {
        const struct session home = backup_home_session(&self->session, &self->staging.items[i]);
        struct backup_effects effects = {self->staging.items[i].name, after, until,
                                         .amendment = how};
        effects.saved = (self->saved_places >> i & 1) != 0 ? &self->saved : NULL;
        st = backup_effects_amend(&home, &effects, &self->err);
        *count += effects.amended;
    }
    return st;
}

static enum status add_records(struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    enum status st =
        self->resumes ? amend(self, 0, UINT64_MAX, AMENDMENT(SKIP), &(uint64_t){0}) : STATUS_OK;
    if (st == STATUS_OK) { st = backup_home_handover_begin(&self->handover, &self->err); }
    if (st == STATUS_OK) {
        st = backup_home_peers_finish(self->source, &self->records, self->report.other_homes,
                                      &self->err);
    }
    if (st == STATUS_OK) { st = backup_home_handover_finish(&self->handover, &self->err); }
    if (st == STATUS_OK && self->handover.is_related) {
        st = backup_home_peers_requeue(self->source, &self->records, &self->report.requeued,
                                       &self->err);
    }
    self->report.previous = self->handover.frozen;
    if (st != STATUS_OK || self->old.count == 0 || spec->keep_effects) { return st; }
    const uint64_t at = spec->of->timestamp;
    if (self->handover.is_related) {
        st = backup_home_peers_pending(self->source, &self->records, &self->saved,
                                       &self->saved_places, &self->err);
    }
    if (st == STATUS_OK) {
        st = amend(self, at, UINT64_MAX, AMENDMENT(BURY), &self->report.dead_letters);
    }
    // A source from before an earlier restore undoes that restore.
    if (st != STATUS_OK || (spec->inventory != NULL && !self->handover.is_related)) { return st; }
    return amend(self, 0, at, AMENDMENT(BACK), &self->report.requeued);
}

// --- The whole

static enum status give_name(struct restoring *self) {
    ARENA_SCOPE;
    char by[OPERATION_BY_SIZE];
    uint32_t copied[SHARD_HOME_NUMBERS];
    for (size_t i = 0; i < self->old.count; i++) {
        copied[i] = self->old.items[i].id;
    }
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    operation_name_operator(by);
    request.keyspace = self->name;
    request.name = (char *)self->spec->into;
    request.replace = self->old.count > 0;
    request.force = request.replace && self->spec->force;
    request.replaced_ids = copied;
    request.n_replaced_ids = self->old.count;
    request.by = by;
    request.retention_ms = self->spec->of->retention_ms;
    request.keep_all = request.retention_ms == 0;
    Lightcone__V1__KeyspaceOptions options;
    if (!request.replace) {
        request.options =
            backup_definition_options(&self->session, self->spec->of->definition, &options);
    }
    Lightcone__V1__KeyspaceAlterResponse *response =
        CALL(&self->session, KeyspaceAlter, &request, &self->err, CALL_RETRY);
    for (size_t i = 0; response != NULL && i < response->n_warnings; i++) {
        cli_warn(self->cli, "warning: %s", response->warnings[i]);
    }
    uint32_t id = 0;  // the response may have been lost
    const bool has_name =
        self->err.status == STATUS_NOT_FOUND &&
        lookup_keyspace(&self->session, request.name, &id, &(struct err){0}) == STATUS_OK &&
        id == self->staging.items[0].id;
    return has_name ? STATUS_OK : self->err.status;
}

static enum status fill(struct restoring *self) {
    bool was_fenced = false;  // by a run that was interrupted while it stored its plan
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->staging.count && self->resumes && st == STATUS_OK; i++) {
        const struct session home = backup_home_session(&self->session, &self->staging.items[i]);
        st = backup_home_handover_abort(&home, &was_fenced, &self->err);
    }
    self->load.resumes = self->resumes;
    if (st == STATUS_OK) { st = backup_home_load(&self->load, &self->err); }
    if (st == STATUS_OK) {
        st = backup_home_join_check(&self->source->join, self->cli, self->spec->lossy, &self->err);
    }
    if (st == STATUS_OK) { st = add_definition(self); }
    if (st == STATUS_OK) { st = add_records(self); }
    return st == STATUS_OK ? give_name(self) : st;
}

// Raising the GC threshold can force the homes to resync in full, although they are equal.
static void await_streaming(struct restoring *self) {
    struct backup_homes named;
    enum status st = backup_home_list(&self->session, self->spec->into, &named, &self->err);
    if (st == STATUS_OK && named.count > 1) {
        st = backup_home_converge(&self->session, &named, &self->err);
    }
    if (st == STATUS_OK) { return; }
    cli_warn(
        self->cli,
        "warning: the homes are complete, but not replicating; see `lightcone keyspace show %s`",
        self->spec->into);
}

static void print_result(struct restoring *self) {
    const struct backup_restore *spec = self->spec;
    const struct backup_plan plan = plan_of(self);
    if (self->load.unknown_counters > 0) {
        cli_warn(self->cli,
                 "warning: the source does not record which counters are stocks, and %" PRIu64
                 " became plain counters, which reject --min 0; if any is a stock, restore again "
                 "with --replace --stocks PREFIX",
                 self->load.unknown_counters);
    }
    const uint64_t omitted =
        spec->base != NULL ? backup_json_number(spec->base->definition, "rows_with_others") : 0;
    if (omitted > 0 && spec->concurrent->count == 0) {
        cli_warn(self->cli, "warning: rows whose concurrent values the backup lacks: %" PRIu64,
                 omitted);
    }
    self->report.homes = &self->staging;
    self->report.stocks = self->load.stocks;
    self->report.swapped = self->old.count > 0;
    backup_report_print(self->cli, spec, &plan, &self->report);
}

enum cli_exit backup_home_restore(struct cli *cli, struct backup_home_peers *source,
                                  const struct session *session,
                                  const struct backup_homes *regions) {
    const struct backup_restore *spec = &source->spec;
    struct restoring self = {cli, spec, *session, .source = source,
                             .report.other_homes = json_array()};
    self.load = (struct backup_home_load){cli, spec, &self.session, .homes = &self.staging};
    self.records = (struct backup_home_records){cli, &self.session, .to = &self.staging};
    self.handover =
        (struct backup_home_handover){source, &self.old, &self.records, .plan = plan_of(&self)};
    keyset_init(&self.saved.names);
    enum status st = find_target(&self);
    if (st == STATUS_OK && spec->resume) {
        const struct session target = backup_home_session(session, &self.old.items[0]);
        st = backup_resume_check(cli, &target, spec, &self.err);
    }
    if (st == STATUS_OK) { st = open_staging(&self, regions); }
    if (st == STATUS_OK) { st = fill(&self); }
    enum cli_exit exit = CLI_OK;
    if (st == STATUS_OK) {
        backup_home_handover_release(&self.handover);
        await_streaming(&self);
        print_result(&self);
    } else {
        if (self.handover.frozen != 0) {
            cli_warn_always(cli, "warning: %s is unavailable until you resume or abort the restore",
                            spec->into);
        }
        source->keeps_pins = self.staging.count > 0;
        exit = self.staging.count > 0 ? backup_report_failure(cli, spec, &self.err)
                                      : cli_fail_err(cli, &self.err, NULL);
    }
    keyset_deinit(&self.saved.names);
    json_decref(self.report.other_homes);
    backup_manifest_deinit(&self.replaced);
    return exit;
}

// --from live pins every home of its source. A pin that cannot be released expires.
static void release_pins(const struct session *session, const struct backup_live_pin *pin) {
    struct backup_homes homes;
    struct err err;
    if (pin->id == 0 || backup_home_list(session, pin->name, &homes, &err) != STATUS_OK) { return; }
    for (size_t i = 0; i < homes.count; i++) {
        const struct session home = backup_home_session(session, &homes.items[i]);
        if (homes.items[i].reachable) { (void)!retain_release(&home, pin->id, &err); }
    }
}

// The staging keyspace goes first, so that no other run can swap it in once the target is writable.
static enum status abort_restore(struct cli *cli, const struct backup_restore *spec,
                                 struct session home, const struct backup_staging *staging,
                                 struct err *err) {
    struct backup_homes homes;
    bool found = staging->id != 0;
    enum status st = backup_home_list(&home, spec->into, &homes, err);
    if (st == STATUS_OK && found) { st = backup_staging_delete(&home, staging, "", err); }
    if (st != STATUS_OK) { return st; }
    for (size_t i = 0; i < homes.count; i++) {
        home.keyspace = homes.items[i].id;
        st = homes.items[i].reachable ? backup_home_handover_abort(&home, &found, err)
                                      : STATUS_UNAVAILABLE;
        if (st != STATUS_OK && !backup_is_unavailable(st)) {
            cli_warn_always(cli, "warning: %s may still be fenced: %s", homes.items[i].name,
                            err->message);
        } else if (st != STATUS_OK) {
            cli_warn_always(cli,
                            "warning: %s is unavailable; if it returns fenced, repeat this command",
                            homes.items[i].name);
        }
    }
    const struct backup_live_pin pin = backup_staging_find_pin(&home, spec->into, staging);
    release_pins(&home, &pin);
    return found
               ? STATUS_OK
               : err_set(err, STATUS_NOT_FOUND, "found no unfinished restore of %.63s", spec->into);
}

enum cli_exit backup_home_abort(struct cli *cli, const struct backup_restore *spec,
                                const struct session *session,
                                const struct backup_staging *staging) {
    struct err err = {0};
    if (strchr(spec->into, '@') != NULL) {
        return cli_usage(cli, "--abort applies to all homes: name the keyspace without its region");
    }
    if (abort_restore(cli, spec, *session, staging, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, "lightcone keyspace list");
    }
    backup_report_print(cli, spec, &staging->plan, &(struct backup_report){.aborted = true});
    return CLI_OK;
}
