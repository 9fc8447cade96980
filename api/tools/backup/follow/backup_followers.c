// SPDX-License-Identifier: Apache-2.0
// The main thread polls the catalog, starts and stops followers, and reports those that stall.
#include "api/tools/backup/follow/backup_followers.h"

#include "api/proto/job.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/follow/backup_follow_internal.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#define SECOND_NS       UINT64_C(1000000000)
#define TICK_MS         50
#define POLL_NS         SECOND_NS
#define COMPLETE_NS     (300 * SECOND_NS)  // between attempts to complete a log
#define RELOAD_NS       (SECOND_NS * 24 * 3600)
#define GRACE_NS        (5 * SECOND_NS)  // for a base backup to finish, at the end
#define KEEPER_GRACE_NS (SECOND_NS / 2)  // an interrupted round is resumed later
enum { STALL_TIMEOUTS = 3, LAG_SIZE = 2 * ERR_MESSAGE_SIZE };

struct worker {
    struct worker *next;
    struct backup_follower follower;
    uint32_t id;
    char name[BACKUP_NAME_SIZE];  // as the main thread last saw it
    pthread_t thread;
    enum status status;  // valid once `done` is set
    atomic_bool done;
    bool retired;        // it has lost the name that is followed
    struct retry stall;  // a watch waits for an unavailable shard without an error
};

struct followers {
    struct backup_shared shared;
    const char *name;  // NULL = all
    struct worker *workers;
    struct backup_keeper keeper;
    struct store *lock;  // with --all, holds the lock of the destination
    bool is_standby;     // another process has that
    struct retry retry;
    json_t *deletions;  // by deletion_key: when to try to complete the log; INT64_MAX = never
    json_t *permitted;  // the last list of keyspaces whose data may be in the runner's region
    uint64_t stall_ns;
    bool started;        // the first followers have been started
    uint64_t vacant_ns;  // since when no keyspace has the name; 0 = one has
    uint64_t reload_ns;  // when all manifests are next read
    uint64_t position;   // the last that was reported
    bool stopping;
    bool incomplete;     // a keyspace was not saved up to the end
    struct err failure;  // the first fatal one
};

static void fail(struct followers *self, const struct err *err) {
    if (self->failure.status == STATUS_OK) { self->failure = *err; }
}

// --- Workers

static void *work(void *ctx) {
    struct worker *self = ctx;
    runner_monitor_thread(true);
    self->status = backup_follower_run(&self->follower);
    runner_monitor_thread(false);
    self->done = true;
    return NULL;
}

static void start(struct followers *self, uint32_t id, const char *name, uint64_t deleted_at) {
    struct worker *worker = mem_alloc(sizeof(*worker));
    backup_follower_init(&worker->follower, &self->shared, id, name);
    worker->follower.started = self->started;  // the former follower may still have the lock
    worker->follower.deleted_at = deleted_at;
    worker->retired = deleted_at != 0;
    worker->id = id;
    worker->stall.cli = self->shared.cli;
    (void)snprintf(worker->name, sizeof(worker->name), "%s", name);
    const int error = pthread_create(&worker->thread, NULL, work, worker);
    if (error != 0) {
        (void)err_set(&self->failure, STATUS_RESOURCE_EXHAUSTED,
                      "cannot start a thread for keyspace %s: %s", name, strerror(error));
        mem_free(worker);
        return;
    }
    worker->next = self->workers;
    self->workers = worker;
}

static const char *lag_text(const struct worker *worker, const char *cause, char out[LAG_SIZE]) {
    char time[TEXT_SIZE];
    const uint64_t saved = worker->follower.follow.saved;
    const bool has_log = saved != 0 && !worker->follower.backing_up;
    (void)snprintf(out, LAG_SIZE, "keyspace %s is not being saved: %s%s%s", worker->name, cause,
                   has_log ? "; its log ends at " : "",
                   has_log ? text_format_timestamp(saved, time) : "");
    return out;
}

static void warn_of_lag(const struct followers *self, const struct worker *worker,
                        const char *cause) {
    cli_warn(self->shared.cli, "warning: %s", lag_text(worker, cause, (char[LAG_SIZE]){0}));
}

static const char *deletion_key(uint32_t id, uint64_t deleted_at, char out[TEXT_SIZE]) {
    (void)snprintf(out, TEXT_SIZE, "%" PRIx32 "-%" PRIx64, id, deleted_at);
    return out;
}

static void end_completion(struct followers *self, const struct worker *worker) {
    const struct backup_follower *follower = &worker->follower;
    const enum status st = worker->status;
    char key[TEXT_SIZE];
    if (st != STATUS_OK) {
        cli_warn(self->shared.cli,
                 "warning: cannot save the last changes of deleted keyspace %s: %s", worker->name,
                 follower->err.message);
    } else if (follower->follow.stopped) {
        cli_warn(self->shared.cli, "saved the last changes of deleted keyspace %s", worker->name);
    }
    const bool is_final = st == STATUS_OK || st == STATUS_SNAPSHOT_TOO_OLD;
    cli_json_u64(self->deletions, deletion_key(worker->id, follower->deleted_at, key),
                 is_final ? INT64_MAX : progress_now_ns() + COMPLETE_NS);
}

static void report_end(struct followers *self, const struct worker *worker) {
    const struct backup_follower *follower = &worker->follower;
    struct cli *cli = self->shared.cli;
    char time[TEXT_SIZE];
    if (self->shared.recorder.was_reset && worker->retired) { return; }
    if (follower->deleted_at != 0) {
        end_completion(self, worker);
    } else if (follower->deleted) {
        cli_warn(cli, "keyspace %s was deleted; its backups remain", worker->name);
    } else if (worker->status == STATUS_OK) {
        if (runner_is_present()) { return; }  // `job delete` releases the pin
        cli_warn(cli,
                 "%s is saved up to %s. To stop permanently: lightcone backup stop %s %016" PRIx64,
                 worker->name, text_format_timestamp(follower->follow.saved, time), worker->name,
                 follower->pin);
    } else if (worker->retired || (self->stopping && self->name == NULL)) {
        warn_of_lag(self, worker, follower->err.message);
        self->incomplete |= !worker->retired;
    } else {
        fail(self, &follower->err);
    }
}

static void reap(struct followers *self) {
    for (struct worker **link = &self->workers; *link != NULL;) {
        struct worker *worker = *link;
        if (!worker->done) {
            link = &worker->next;
            continue;
        }
        (void)pthread_join(worker->thread, NULL);
        report_end(self, worker);
        retry_deinit(&worker->stall);
        *link = worker->next;
        mem_free(worker);
    }
}

static bool is_stalled(const struct followers *self, const struct worker *worker) {
    const struct backup_follower *follower = &worker->follower;
    return !follower->backing_up &&
           follower->follow.advanced_ns + self->stall_ns < progress_now_ns();
}

// There is no position while the name is vacant, or a keyspace has no base backup yet.
static void report_progress(struct followers *self) {
    uint64_t position = self->vacant_ns == 0 ? self->shared.recorder.reached : 0;
    json_t *logs = json_array();
    for (struct worker *it = self->workers; it != NULL; it = it->next) {
        const struct backup_follower *follower = &it->follower;
        const uint64_t saved = follower->follow.restorable;
        char text[LAG_SIZE];
        retry_expect_progress(
            &it->stall, follower->backing_up ? progress_now_ns() : follower->follow.advanced_ns,
            lag_text(it, "it or the destination is unavailable", text));
        if (it->retired) { continue; }
        position = min_u64(position, saved);
        if (saved == 0 || follower->backing_up) { continue; }
        (void)json_array_append_new(logs, json_pack("{s:I,s:o,s:o}", "id", (json_int_t)it->id,
                                                    "pin", backup_json_from_number(follower->pin),
                                                    "saved", backup_json_from_number(saved)));
    }
    if (position > self->position) { runner_report_position(position); }
    self->position = max_u64(self->position, position);
    (void)!backup_keeper_update(&self->keeper, logs, &self->failure);
}

// --- The catalog

static bool has_name(const struct followers *self, const char *name) {
    return self->name == NULL || strcmp(self->name, name) == 0;
}

static bool is_wanted(const struct followers *self, uint32_t id, const char *name) {
    return runner_keyspace() != 0 ? id == runner_keyspace() : has_name(self, name);
}

static bool is_followed(const struct followers *self, uint32_t id) {
    const struct worker *it = self->workers;
    while (it != NULL && it->id != id) {
        it = it->next;
    }
    return it != NULL;
}

// A renamed keyspace keeps its pin, so another follower can continue its log without a gap.
static void note_names(struct followers *self, const json_t *keyspaces) {
    for (struct worker *it = self->workers; it != NULL; it = it->next) {
        const char *name = backup_recorder_name(keyspaces, it->id);
        if (name != NULL && strcmp(name, it->name) != 0) {
            cli_warn(self->shared.cli, "keyspace %s was renamed to %s%s", it->name, name,
                     is_wanted(self, it->id, name) ? "" : ", and is no longer followed");
            (void)snprintf(it->name, sizeof(it->name), "%s", name);
        }
        if (name == NULL || !is_wanted(self, it->id, name)) {
            it->retired = true;
            it->follower.follow.stopping = true;
        }
    }
}

// A migration may take two steps to give the name to another keyspace.
static void note_vacancy(struct followers *self, bool vacant) {
    const uint64_t now_ns = progress_now_ns();
    if (!vacant || self->vacant_ns == 0) { self->vacant_ns = vacant ? now_ns : 0; }
    if (vacant && now_ns > self->vacant_ns + self->stall_ns) {
        (void)err_set(&self->failure, STATUS_NOT_FOUND,
                      "no keyspace is named %s any more: follow its new name, or use --all",
                      self->name);
    }
}

// The keyspace's own follower may have failed, or none may have run.
static void complete_logs(struct followers *self, const json_t *keyspaces) {
    json_t *deletions = json_object();
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const json_t *it = json_array_get(keyspaces, i);
        const char *name = backup_json_text(it, "name");
        if (!json_is_true(json_object_get(it, "readable")) || !has_name(self, name)) { continue; }
        const uint32_t id = (uint32_t)backup_json_number(it, "id");
        const uint64_t since = backup_json_number(it, "since");
        char key[TEXT_SIZE];
        const uint64_t due_ns = backup_json_number(self->deletions, deletion_key(id, since, key));
        cli_json_u64(deletions, key, due_ns);
        if (due_ns <= progress_now_ns() && !is_followed(self, id)) { start(self, id, name, since); }
    }
    json_decref(self->deletions);
    self->deletions = deletions;
}

// The runner would notice a restricted keyspace only after its backup had begun.
static enum status check_region(struct followers *self, json_t *keyspaces, struct err *err) {
    ARENA_SCOPE;
    if (runner_job() == 0 || json_equal(keyspaces, self->permitted)) { return STATUS_OK; }
    const Lightcone__V1__JobListResponse *list =
        CALL(&self->shared.session, JobList, NULL, err, .freshness = CALL_PREFERS_FRESH);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_jobs; i++) {
        if (list->jobs[i]->id == runner_job() &&
            proto_job_may_run_in(list->jobs[i], runner_region())) {
            json_decref(self->permitted);
            self->permitted = json_incref(keyspaces);
            return STATUS_OK;
        }
    }
    return err_set(err, STATUS_UNAVAILABLE, "the job may no longer run in this runner's region");
}

static enum status poll_catalog(struct followers *self, struct err *err) {
    json_t *keyspaces = NULL;
    enum status st = backup_recorder_list(&self->shared.recorder, &keyspaces, err);
    if (st == STATUS_OK && self->name == NULL && !self->started) {
        st = backup_recorder_save_access(&self->shared.recorder, err);
    }
    bool vacant = self->name != NULL;
    if (st == STATUS_OK) {
        note_names(self, keyspaces);
        st = check_region(self, keyspaces, err);
    }
    for (size_t i = 0; i < json_array_size(keyspaces) && st == STATUS_OK; i++) {
        const json_t *it = json_array_get(keyspaces, i);
        const uint32_t id = (uint32_t)backup_json_number(it, "id");
        const char *name = backup_json_text(it, "name");
        if (json_object_get(it, "deleted") != NULL || !is_wanted(self, id, name)) { continue; }
        vacant = false;
        if (!is_followed(self, id)) { start(self, id, name, 0); }
    }
    if (st == STATUS_OK) { complete_logs(self, keyspaces); }
    json_decref(keyspaces);
    if (st != STATUS_OK) { return st; }
    note_vacancy(self, vacant);
    self->started = true;
    if (self->name != NULL) { return STATUS_OK; }
    // Missing checkpoints are retried and reported, but do not stop the backup of the keyspaces.
    const struct err *ledgers_err = &self->shared.recorder.ledgers_err;
    st = backup_recorder_save_access(&self->shared.recorder, err);
    return st != STATUS_OK || ledgers_err->status == STATUS_OK
               ? st
               : err_set(err, STATUS_UNAVAILABLE, "%s", ledgers_err->message);
}

static enum status blame_destination(const struct cli *cli, struct err *err) {
    err_wrap(err, "cannot use the destination %.80s", args_text(&cli->args, "to"));
    return err->status;
}

// Reads every manifest, which also checks the key. Repeating that forgets the pruned ones.
static enum status load_manifests(struct followers *self, struct err *err) {
    struct backup_shared *shared = &self->shared;
    struct backup_inventory inventory;
    enum status st = backup_create_open(shared->cli, &inventory, err);
    if (st == STATUS_OK) { backup_shared_learn(shared, &inventory, true); }
    backup_inventory_deinit(&inventory);
    if (st != STATUS_OK) { st = blame_destination(shared->cli, err); }
    if (st == STATUS_OK && !self->started) {
        st = backup_origin_fetch(&shared->session, shared->cluster_id, err);
    }
    if (st == STATUS_OK || self->started) { self->reload_ns = progress_now_ns() + RELOAD_NS; }
    return st;
}

// The locks of the logs alone would let two processes split the keyspaces between them.
static enum status lock_destination(struct followers *self, struct err *err) {
    const struct args *args = &self->shared.cli->args;
    char folder[BACKUP_NAME_SIZE];
    (void)snprintf(folder, sizeof(folder), "follow.%s", self->shared.cluster_id);
    enum status st = self->lock == NULL
                         ? store_open(args, args_text(args, "to"), true, &self->lock, err)
                         : STATUS_OK;
    if (st == STATUS_OK) { st = backup_follow_lock(self->lock, folder, err); }
    self->is_standby = st == STATUS_FAILED_PRECONDITION;
    if (self->is_standby) {
        return err_set(
            err, STATUS_UNAVAILABLE,
            "another `backup follow --all` is writing to this destination; waiting to take over");
    }
    return st;
}

static enum status poll_once(struct followers *self) {
    struct err err = {0};
    enum status st = progress_now_ns() >= self->reload_ns ? load_manifests(self, &err) : STATUS_OK;
    const bool is_loaded = st == STATUS_OK;
    if (st == STATUS_OK && self->name == NULL && !self->started) {
        st = lock_destination(self, &err);
    }
    if (st == STATUS_OK) { st = poll_catalog(self, &err); }
    if (st == STATUS_IO && is_loaded) { st = blame_destination(self->shared.cli, &err); }
    if (st == STATUS_OK) {
        retry_succeed(&self->retry);
    } else if (backup_follow_is_fatal(st) || self->shared.recorder.is_foreign ||
               (!self->started && !retry_is_transient(st))) {
        fail(self, &err);
    } else {
        self->retry.prints_errors = !self->is_standby;
        retry_fail(&self->retry, &err);
    }
    return st;
}

// --- The end

static bool is_worth_waiting(const struct followers *self, uint64_t since_ns) {
    const bool in_grace = progress_now_ns() < since_ns + GRACE_NS;
    if (self->keeper.running && progress_now_ns() < since_ns + KEEPER_GRACE_NS) { return true; }
    for (const struct worker *it = self->workers; it != NULL; it = it->next) {
        if (it->follower.backing_up ? in_grace : !is_stalled(self, it)) { return true; }
    }
    return false;
}

// The last poll finds the keyspaces that were created just before the interrupt.
static enum cli_exit stop(struct followers *self) {
    self->keeper.stopping = true;
    if (self->is_standby && self->failure.status == STATUS_OK) { return CLI_OK; }
    if (self->failure.status == STATUS_OK && (!self->started || poll_once(self) != STATUS_OK)) {
        cli_warn(self->shared.cli, "warning: the latest changes of the catalog are not saved");
        self->incomplete = self->name == NULL || !self->started;
    }
    // A last segment would set a pin in the other cluster.
    if (self->shared.recorder.is_foreign) {
        return cli_fail_err(self->shared.cli, &self->failure, NULL);
    }
    self->stopping = true;
    for (struct worker *it = self->workers; it != NULL; it = it->next) {
        it->follower.follow.stopping = true;
    }
    for (const uint64_t since_ns = progress_now_ns(); is_worth_waiting(self, since_ns);) {
        wait_pause(TICK_MS);
        reap(self);
    }
    reap(self);
    if (self->workers == NULL && self->failure.status == STATUS_OK && !self->incomplete) {
        backup_recorder_confirm(&self->shared.recorder);
    }
    for (const struct worker *it = self->workers; it != NULL; it = it->next) {
        warn_of_lag(self, it,
                    it->follower.backing_up ? "its backup is unfinished" : "it is unavailable");
        self->incomplete |= !it->retired;
    }
    if (self->failure.status != STATUS_OK) {
        return cli_fail_err(self->shared.cli, &self->failure, NULL);
    }
    return self->incomplete ? CLI_PARTIAL : CLI_OK;
}

// The nodes refuse a client that has outlived a reset. The new followers find that the epoch of
// their logs was undone.
static enum cli_exit reconnect(struct followers *self) {
    struct backup_shared *shared = &self->shared;
    for (struct worker *it = self->workers; it != NULL; it = it->next) {
        it->retired = true;
        it->follower.follow.stopping = true;
    }
    struct session session;
    interrupt_release();  // there is nothing to save, so a signal may end the process
    for (; self->workers != NULL; reap(self)) {
        wait_pause(TICK_MS);
    }
    const enum cli_exit exit = session_open(
        shared->cli, &(struct session_options){.raw = true, .background = true, .patient = true},
        &session);
    interrupt_catch();
    if (exit != CLI_OK) { return exit; }
    (void)pthread_mutex_lock(&shared->client_lock);
    session_close(&shared->session);
    shared->session.client = session.client;
    (void)pthread_mutex_unlock(&shared->client_lock);
    shared->recorder.was_reset = false;
    shared->recorder.check_ns = 0;
    return CLI_OK;
}

static enum cli_exit supervise(struct followers *self) {
    uint64_t poll_ns = 0;
    while (!interrupt_came() && self->failure.status == STATUS_OK) {
        const enum cli_exit exit = self->shared.recorder.was_reset ? reconnect(self) : CLI_OK;
        if (exit != CLI_OK) { return exit; }
        if (progress_now_ns() >= poll_ns) {
            (void)poll_once(self);
            if (self->started) { report_progress(self); }
            poll_ns = progress_now_ns() + POLL_NS;
        }
        wait_pause(TICK_MS);
        reap(self);
    }
    return stop(self);
}

// The remaining threads cannot be canceled. What they leave in the store is what a crash would.
static void abandon(const struct followers *self, enum cli_exit exit) {
    cli_flush(self->shared.cli);
    (void)fflush(self->shared.cli->err);
    if (self->name != NULL && exit == CLI_PARTIAL) { (void)raise(SIGTERM); }
    _exit((int)exit);
}

enum cli_exit backup_followers_run(struct cli *cli, struct lc_client *client, struct store *store,
                                   const char *name) {
    const struct args *args = &cli->args;
    struct followers self = {
        .shared = {cli,
                   {client, .cli = cli},
                   .recorder = {&self.shared.session, store, self.shared.cluster_id,
                                args_number(args, "check-interval") * 1000,
                                .lock = PTHREAD_MUTEX_INITIALIZER},
                   .backup_lock = PTHREAD_MUTEX_INITIALIZER,
                   .client_lock = PTHREAD_MUTEX_INITIALIZER,
                   .owners_lock = PTHREAD_MUTEX_INITIALIZER,
                   .owners = json_object()},
        .name = name,
        .keeper = {&self.shared, name, args_number(args, "keep"),
                   .lock = PTHREAD_MUTEX_INITIALIZER},
        .retry = {cli},
        .stall_ns = (uint64_t)cli->timeout_ms * STALL_TIMEOUTS * 1000000};
    interrupt_catch();
    const enum cli_exit exit = supervise(&self);
    interrupt_release();
    if (self.lock != NULL) { self.lock->close(self.lock); }
    if (self.workers != NULL || self.keeper.running) { abandon(&self, exit); }
    backup_keeper_deinit(&self.keeper);
    retry_deinit(&self.retry);
    session_close(&self.shared.session);
    backup_recorder_deinit(&self.shared.recorder);
    json_decref(self.shared.owners);
    json_decref(self.deletions);
    json_decref(self.permitted);
    return exit;
}
