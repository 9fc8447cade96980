// SPDX-License-Identifier: Apache-2.0
//   create the staging homes -> load one -> all have converged -> outboxes -> rename or swap
//
// Every step may be repeated, and only the last one changes the target.
#include "api/cli/backup/backup_home_restore.h"

#include "api/cli/backup/backup_call.h"
#include "api/cli/backup/backup_definition.h"
#include "api/cli/backup/backup_effects.h"
#include "api/cli/backup/backup_home_load.h"
#include "api/cli/backup/backup_home_peers.h"
#include "api/cli/backup/backup_home_wait.h"
#include "api/cli/backup/backup_live.h"
#include "api/cli/backup/backup_origin.h"
#include "api/cli/backup/backup_records.h"
#include "api/cli/backup/backup_report.h"
#include "api/cli/backup/backup_resume.h"
#include "api/cli/backup/format/backup_json.h"
#include "api/cli/base/text.h"
#include "api/cli/session/home.h"
#include "api/cli/session/operation.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"

#include <inttypes.h>
#include <string.h>

#define AMENDMENT(name) LIGHTCONE__V1__AMENDMENT__AMENDMENT_##name

enum { VOTERS_DEFAULT = 3 };

struct restoring {
    struct cli *cli;
    const struct backup_restore *order;
    struct session session;  // of the staging home that takes the rows
    char name[BACKUP_NAME_SIZE];
    struct backup_homes staging;
    bool resumes;
    struct backup_homes old;                      // of the target; none if there is none
    struct backup_manifest replaced;              // describes the target
    bool is_own_past;                             // the target is the source
    uint64_t outcomes_until[SHARD_HOME_NUMBERS];  // by place in `old`; 0 = not carried over
    // By the same place: the last copy of each outbox, whose pin is kept until after the swap.
    struct backup_manifest copied[SHARD_HOME_NUMBERS];
    struct backup_home_load load;
    struct backup_home_merge merge;
    struct backup_report report;
    struct err err;
};

static struct session session_of(const struct restoring *self, const struct backup_home *home) {
    struct session session = self->session;
    session.keyspace = home->id;
    return session;
}

// --- The target

static enum status check_old_homes(struct restoring *self) {
    if (self->session.cluster_version < CLUSTER_VERSION_HOME_RESTORE) {
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "--replace with an active-active keyspace requires cluster version 12: run "
                       "`lightcone cluster upgrade`, or delete the keyspace first");
    }
    for (size_t i = 0; i < self->old.count && !self->order->swap; i++) {
        if (self->old.items[i].reachable) { continue; }
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "home %s is unreachable or initializing, and may accept writes later: "
                       "retry once it is serving, or give it up with --replace --swap",
                       self->old.items[i].name);
    }
    return STATUS_OK;
}

static enum status find_target(struct restoring *self) {
    const struct backup_restore *order = self->order;
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    enum status st = backup_home_list(&self->session, order->into, &self->old, &self->err);
    if (st != STATUS_OK || self->old.count == 0) { return st; }
    if (!order->replace) {
        return err_set(&self->err, STATUS_ALREADY_EXISTS,
                       "keyspace %s exists: choose another name, or use --replace", order->into);
    }
    const struct session first = session_of(self, &self->old.items[0]);
    st = check_old_homes(self);
    if (st == STATUS_OK) { st = backup_describe(&first, &self->replaced, &self->err); }
    if (st == STATUS_OK) { st = backup_origin_ask(&first, cluster_id, &self->err); }
    self->is_own_past =
        st == STATUS_OK && !backup_is_foreign(order->of, cluster_id) &&
        shard_keyspace_serial(first.keyspace) == shard_keyspace_serial(order->of->keyspace_id);
    return st;
}

// --- The staging keyspace

// The catalog lowers the number of voters in a region that is too small for them.
static json_t *policy_of(const struct restoring *self) {
    const struct backup_manifest *model = self->old.count > 0 ? &self->replaced : self->order->of;
    const json_t *saved = json_object_get(model->definition, "policy");
    if (saved == NULL || self->order->ignore_policy || !shard_is_home(model->keyspace_id)) {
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
    request.homes = (char *)text_string(&list);
    request.replicas = self->order->replicas;
    request.splits = mem_alloc_array(self->order->of->cut_count + 1, sizeof(*request.splits));
    request.n_splits = backup_staging_cuts(self->order->of, regions->count, request.splits);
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
    backup_staging_home_name(self->order, longest, self->name);
    enum status st = create(self, regions);
    self->resumes = st == STATUS_ALREADY_EXISTS;
    if (self->resumes && !self->order->resume) {
        return err_set(&self->err, STATUS_ALREADY_EXISTS,
                       "this restore was already started: use --resume, or delete keyspace %s",
                       self->name);
    }
    if (st != STATUS_OK && !self->resumes) { return st; }
    st = backup_home_list(&self->session, self->name, &self->staging, &self->err);
    if (st == STATUS_OK && self->staging.count == 0) {
        st = err_set(&self->err, STATUS_NOT_FOUND, "keyspace %s was deleted", self->name);
    }
    return st == STATUS_OK ? home_resolve(&self->session, self->name, &self->err) : st;
}

static struct backup_plan plan_of(const struct restoring *self) {
    const struct backup_restore *order = self->order;
    return (struct backup_plan){
        .timestamp = order->of->timestamp,
        .flags = (uint8_t)(order->all * BACKUP_PLAN_ALL + order->latest * BACKUP_PLAN_LATEST),
        .rows = self->load.rows.rows,
        .bytes = self->load.rows.bytes,
        .source = backup_staging_source(order->of)};
}

static enum status add_definition(struct restoring *self) {
    const json_t *saved = self->order->of->definition;
    enum status st = backup_definition_add_topics(&self->session, saved, true, &self->err);
    if (st != STATUS_OK) { return st; }
    // A swap moves the target's grants.
    return self->old.count > 0 ? backup_definition_add_topics(
                                     &self->session, self->replaced.definition, true, &self->err)
                               : backup_definition_add_grants(&self->session, saved, &self->err);
}

// --- Outboxes and outcomes

// A pin that cannot be released expires.
static void release(const struct session *home, uint64_t pin) {
    (void)!retain_release(home, pin, &(struct err){0});
}

static enum status amend(struct restoring *self, uint64_t after, uint64_t until,
                         Lightcone__V1__Amendment how, uint64_t *count) {
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->staging.count && st == STATUS_OK; i++) {
        const struct session home = session_of(self, &self->staging.items[i]);
        struct backup_effects effects = {self->staging.items[i].name, after, until,
                                         .amendment = how};
        st = backup_effects_amend(&home, &effects, &self->err);
        *count += effects.amended;
    }
    return st;
}

// Copies a replaced home's outcomes since the last call, and at the end also its messages.
static enum status carry(struct restoring *self, size_t place, bool with_messages) {
    const struct session home = session_of(self, &self->old.items[place]);
    struct backup_manifest now = {.pin_effects = with_messages,
                                  .records.outcomes_after = self->outcomes_until[place]};
    enum status st = backup_describe(&home, &now, &self->err);
    if (st == STATUS_OK) { st = backup_pin(&home, &now, &self->err); }
    if (st == STATUS_OK) {
        struct backup_manifest state = now;  // notes that the outcomes have no journal
        struct backup_source *records = backup_records_of(&home, &state);
        struct backup_source *outcomes = backup_records_outcomes(records);
        st = backup_home_import(&self->merge, &now, with_messages ? records : outcomes, &self->err);
        outcomes->close(outcomes);
        records->close(records);
        if (!with_messages) { release(&home, now.pin); }
    }
    if (st == STATUS_OK) { self->outcomes_until[place] = now.timestamp; }
    if (with_messages) {
        self->copied[place] = now;
    } else {
        backup_manifest_deinit(&now);
    }
    return st;
}

// Copies what a home committed between carry() and its seal. Those commits are undone, so their
// messages are wanted only with --effects keep.
static void carry_rest(struct restoring *self, size_t place) {
    const struct session home = session_of(self, &self->old.items[place]);
    struct backup_manifest *copied = &self->copied[place];
    struct backup_manifest end = {0};
    struct err err = {0};
    enum status st = backup_pin(&home, &end, &err);
    if (st == STATUS_OK) {
        const struct fan_range all = {0};
        struct backup_source *records =
            backup_records_changed(&home, &all, copied->timestamp, end.timestamp);
        struct backup_source *outcomes = backup_records_outcomes(records);
        copied->timestamp = end.timestamp;
        st = backup_home_import(&self->merge, copied,
                                self->order->keep_effects ? records : outcomes, &err);
        outcomes->close(outcomes);
        records->close(records);
        release(&home, end.pin);
    }
    if (st == STATUS_OK) { return; }
    cli_warn(self->cli,
             "warning: the outbox messages and transaction outcomes of the last commits in %s stay "
             "in the replaced keyspace: %s",
             self->old.items[place].name, err.message);
}

static void finish_carrying(struct restoring *self, bool swapped) {
    for (size_t i = 0; i < self->old.count; i++) {
        const struct session home = session_of(self, &self->old.items[i]);
        if (swapped && self->copied[i].pin != 0) { carry_rest(self, i); }
        if (self->copied[i].pin != 0) { release(&home, self->copied[i].pin); }
        backup_manifest_deinit(&self->copied[i]);
    }
}

// The outbox of a replaced home is newer than its backup, unless a recovery has rolled it back.
static enum status carry_outcomes(struct restoring *self, size_t place) {
    const struct backup_home *home = &self->old.items[place];
    const enum status st = home->reachable ? carry(self, place, false) : STATUS_UNAVAILABLE;
    if (self->order->swap && backup_is_unavailable(st)) {
        cli_warn(self->cli,
                 "warning: %s is unavailable, so its current outbox messages and transaction "
                 "outcomes stay in the replaced keyspace",
                 home->name);
        return STATUS_OK;
    }
    if (self->is_own_past && !home->detached && !MUTANT(REPLACE_RESENDS_MESSAGES)) {
        self->merge.carried |= 1U << (shard_is_home(home->id) ? shard_home_number(home->id) : 0);
    }
    return st;
}

// The messages of the target come last, so that few are delivered between here and the swap.
static enum status add_records(struct restoring *self) {
    const struct backup_restore *order = self->order;
    enum status st =
        self->resumes ? amend(self, 0, UINT64_MAX, AMENDMENT(SKIP), &(uint64_t){0}) : STATUS_OK;
    for (size_t i = 0; i < self->old.count && st == STATUS_OK; i++) {
        st = carry_outcomes(self, i);
    }
    if (st == STATUS_OK) { st = backup_home_merge(&self->merge, &self->err); }
    for (size_t i = 0; i < self->old.count && st == STATUS_OK; i++) {
        if (self->outcomes_until[i] != 0) { st = carry(self, i, true); }
        self->report.previous = max_u64(self->report.previous, self->outcomes_until[i]);
    }
    if (st != STATUS_OK || self->old.count == 0 || order->keep_effects) { return st; }
    const uint64_t at = order->of->timestamp;
    st = amend(self, at, UINT64_MAX, AMENDMENT(BURY), &self->report.dead_letters);
    // A live source from before an earlier restore undoes that restore.
    if (st != STATUS_OK || order->shelf != NULL) { return st; }
    return amend(self, 0, at, AMENDMENT(BACK), &self->report.requeued);
}

// --- The whole

static enum status give_name(struct restoring *self) {
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    operation_name_operator(by);
    request.keyspace = self->name;
    request.name = (char *)self->order->into;
    request.replace = self->old.count > 0;
    request.by = by;
    request.retention_ms = self->order->of->retention_ms;
    request.keep_all = request.retention_ms == 0;
    Lightcone__V1__KeyspaceAlterResponse *response =
        backup_call(&self->session, "KeyspaceAlter", &request.base, &self->err);
    for (size_t i = 0; response != NULL && i < response->n_warnings; i++) {
        cli_warn(self->cli, "warning: %s", response->warnings[i]);
    }
    backup_call_free(response);
    uint32_t id = 0;  // the response may have been lost
    const bool has_name =
        self->err.status == STATUS_NOT_FOUND &&
        backup_keyspace_id(&self->session, request.name, &id, &(struct err){0}) == STATUS_OK &&
        id == self->staging.items[0].id;
    return has_name ? STATUS_OK : self->err.status;
}

static enum status fill(struct restoring *self) {
    const struct session first = session_of(self, &self->staging.items[0]);
    enum status st = STATUS_OK;
    if (self->order->replace && first.cluster_version >= CLUSTER_VERSION_HOME_RESTORE) {
        st = backup_resume_record(&first, plan_of(self), &self->err);
    }
    self->load.resumes = self->resumes;
    if (st == STATUS_OK) { st = backup_home_load(&self->load, &self->err); }
    if (st == STATUS_OK) { st = add_definition(self); }
    if (st == STATUS_OK) { st = add_records(self); }
    return st == STATUS_OK ? give_name(self) : st;
}

// The floor may make the homes scan each other, although they are equal.
static void await_streaming(struct restoring *self) {
    struct backup_homes named;
    enum status st = backup_home_list(&self->session, self->order->into, &named, &self->err);
    if (st == STATUS_OK && named.count > 1) {
        st = backup_home_converge(&self->session, &named, &self->err);
    }
    if (st == STATUS_OK) { return; }
    cli_warn(
        self->cli,
        "warning: the homes are complete, but not replicating; see `lightcone keyspace show %s`",
        self->order->into);
}

static void print_result(struct restoring *self) {
    const struct backup_restore *order = self->order;
    const struct backup_plan plan = plan_of(self);
    if (self->load.unknown_counters > 0) {
        cli_warn(self->cli,
                 "warning: the source does not record which counters are stocks, and %" PRIu64
                 " became plain counters, which reject --min 0; if any is a stock, restore again "
                 "with --replace --stocks PREFIX",
                 self->load.unknown_counters);
    }
    const uint64_t omitted =
        order->base != NULL ? backup_json_number(order->base->definition, "rows_with_others") : 0;
    if (omitted > 0) {
        cli_warn(self->cli, "warning: rows whose concurrent values the backup lacks: %" PRIu64,
                 omitted);
    }
    self->report.homes = &self->staging;
    self->report.stocks = self->load.stocks;
    self->report.swapped = self->old.count > 0;
    backup_report_print(self->cli, order, &plan, &self->report);
}

enum cli_exit backup_home_restore(struct cli *cli, const struct backup_restore *order,
                                  const struct session *session,
                                  const struct backup_homes *regions) {
    struct restoring self = {cli, order, *session, .report.other_homes = json_array()};
    self.load = (struct backup_home_load){cli, order, &self.session, .homes = &self.staging};
    self.merge = (struct backup_home_merge){cli, order, &self.session, &self.staging,
                                            .report = self.report.other_homes};
    enum status st = find_target(&self);
    if (st == STATUS_OK && order->resume) {
        st = backup_resume_check(cli, session, order, &self.err);
    }
    if (st == STATUS_OK) { st = open_staging(&self, regions); }
    if (st == STATUS_OK) { st = fill(&self); }
    finish_carrying(&self, st == STATUS_OK);
    enum cli_exit exit = CLI_OK;
    if (st == STATUS_OK) {
        await_streaming(&self);
        print_result(&self);
    } else {
        exit = self.staging.count > 0 ? backup_report_failure(cli, order, &self.err)
                                      : cli_fail_err(cli, &self.err, NULL);
    }
    json_decref(self.report.other_homes);
    backup_manifest_deinit(&self.replaced);
    return exit;
}

// A pin of --from live that cannot be released expires.
static void release_pins(const struct backup_restore *order, const struct session *session,
                         uint32_t staging) {
    struct backup_homes homes;
    struct err err;
    if (backup_home_list(session, order->into, &homes, &err) != STATUS_OK) { return; }
    for (size_t i = 0; i < homes.count; i++) {
        struct session home = *session;
        struct backup_unfinished undo = {homes.items[i].name, .order = *order};
        home.keyspace = homes.items[i].id;
        if (homes.items[i].reachable && backup_staging_find_live(&home, &undo, &err) == STATUS_OK &&
            undo.staging == staging) {
            (void)!retain_release(&home, undo.timestamp, &err);
        }
    }
}

enum cli_exit backup_home_abort(struct cli *cli, const struct backup_restore *order,
                                const struct session *session,
                                const struct backup_staging *staging) {
    struct err err = {0};
    release_pins(order, session, staging->id);
    if (backup_staging_delete(session, staging, "", &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    backup_report_print(cli, order, &staging->plan, &(struct backup_report){.aborted = true});
    return CLI_OK;
}
