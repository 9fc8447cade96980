// SPDX-License-Identifier: Apache-2.0
// The store is the only state. A retry, a restart after a crash and the replacement of an expired
// base backup all find their starting point there. Only a retry after an outage skips that listing.
#include "api/client/epoch.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/follow/backup_follow_internal.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/format/backup_legacy.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/plural.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard.h"

#include <inttypes.h>
#include <string.h>

enum { SEAL_US = 1000000, TICK_MS = 50 };
#define RECHECK_NS UINT64_C(30000000000)  // so that a brief failure ends before the alert fires

void backup_follower_init(struct backup_follower *self, struct backup_shared *shared, uint32_t id,
                          const char *name) {
    *self = (struct backup_follower){.shared = shared, .session = shared->session};
    self->session.keyspace = id;
    self->follow.cli = shared->cli;
    self->follow.session = &self->session;
    self->follow.recorder = &shared->recorder;
    self->follow.log = &self->log;
    self->follow.record.session = &self->session;
    self->follow.record.effects = true;
    self->follow.interval_ns = args_number(&shared->cli->args, "interval") * 1000;
    self->follow.advanced_ns = progress_now_ns();
    self->retry = (struct retry){shared->cli, &self->follow.stopping, .prints_errors = true};
    self->scrub_retry = self->retry;
    (void)snprintf(self->follow.keyspace, sizeof(self->follow.keyspace), "%s", name);
}

// --- The backups of this keyspace

void backup_shared_learn(struct backup_shared *self, const struct backup_inventory *inventory,
                         bool is_complete) {
    (void)pthread_mutex_lock(&self->owners_lock);
    if (is_complete) { (void)json_object_clear(self->owners); }
    for (size_t i = 0; i < inventory->count; i++) {
        (void)json_object_set_new_nocheck(self->owners, inventory->items[i].folder,
                                          json_integer(inventory->items[i].keyspace_id));
    }
    (void)pthread_mutex_unlock(&self->owners_lock);
}

static json_t *foreign_folders(const struct backup_follower *self) {
    json_t *owners = self->shared->owners;
    json_t *foreign = json_object();
    (void)pthread_mutex_lock(&self->shared->owners_lock);
    for (void *it = json_object_iter(owners); it != NULL; it = json_object_iter_next(owners, it)) {
        if (json_integer_value(json_object_iter_value(it)) != self->session.keyspace) {
            (void)json_object_set_new_nocheck(foreign, json_object_iter_key(it), json_true());
        }
    }
    (void)pthread_mutex_unlock(&self->shared->owners_lock);
    return foreign;
}

static enum status open_store(const struct backup_follower *self, struct store **out,
                              struct err *err) {
    const struct args *args = &self->follow.cli->args;
    return store_open(args, args_text(args, "to"), true, out, err);
}

static enum status open_inventory(const struct backup_follower *self, struct backup_inventory *out,
                                  struct err *err) {
    json_t *foreign = foreign_folders(self);
    *out = (struct backup_inventory){.skipped = foreign};
    enum status st = open_store(self, &out->store, err);
    if (st == STATUS_OK) { st = backup_inventory_reload(out, err); }
    backup_shared_learn(self->shared, out, false);
    out->skipped = NULL;
    json_decref(foreign);
    return st;
}

static struct backup_manifest subject_in(const struct backup_follower *self, struct store *store) {
    struct backup_manifest subject = {.store = store, .keyspace_id = self->session.keyspace};
    memcpy(subject.cluster_id, self->shared->cluster_id, sizeof(subject.cluster_id));
    return subject;
}

// --- The base backup

// Returns the backup that the end of the log depends on, or a later one that this command has
// begun. NULL: a new one is needed.
static const struct backup_manifest *find_base(const struct backup_follower *self,
                                               const struct backup_inventory *inventory,
                                               const struct backup_log *log) {
    const struct backup_manifest subject = subject_in(self, NULL);
    for (size_t i = inventory->count; i > 0; i--) {
        const struct backup_manifest *it = &inventory->items[i - 1];
        const bool is_own = it->pin == backup_pin_alias(log->pin, it->timestamp);
        const bool fits =
            (it->finished && it->timestamp <= log->end) || (is_own && it->timestamp >= log->end);
        if (!backup_shares_log(it, &subject) || !fits) { continue; }
        const uint64_t reach = backup_log_reach(log, it->timestamp);
        const bool usable = reach >= log->end && reach > self->dead_end &&
                            it->timestamp >= self->scrub.damaged.to &&
                            backup_chain_length(inventory, it) > 0;
        return usable ? it : NULL;
    }
    return NULL;
}

static enum status probe_chain(const struct backup_inventory *inventory,
                               const struct backup_manifest *it, struct err *err) {
    // An incremental backup supplies what an older CLI left out of its parents.
    enum status st = it != NULL ? backup_legacy_check_records(it, err) : STATUS_OK;
    for (; it != NULL && st == STATUS_OK; it = backup_inventory_find(inventory, it->parent)) {
        st = backup_folder_probe(it, err);
    }
    return st;
}

// Sets *base to NULL if a file of it or of its parents has expired or been archived, or if it or
// the log lacks the metadata of records.
static enum status check_base(struct backup_follower *self,
                              const struct backup_inventory *inventory,
                              const struct backup_manifest **base, uint64_t *out_epoch) {
    const char *name = self->follow.keyspace;
    if (*base == NULL && self->follow.base < self->scrub.damaged.to) {
        struct err damage = self->scrub.err;
        err_wrap(&damage, "keyspace %s: starting a new chain", name);
        retry_fail(&self->retry, &damage);
        backup_alert_follow(&self->session, self->log.pin, self->scrub.damaged.from);
    } else if (*base == NULL && self->log.end > self->dead_end) {
        cli_warn(self->follow.cli,
                 "warning: the base backup of keyspace %s, or a part of its log, is missing or "
                 "unreadable; taking a new backup",
                 name);
    }
    enum status st = probe_chain(inventory, *base, &self->err);
    if (st == STATUS_OK && *base != NULL) {
        st = backup_check_log_end(&self->log, *base, out_epoch, &self->err);
    }
    if (st == STATUS_OK || st == STATUS_UNAVAILABLE || inventory->store->refused) { return st; }
    cli_warn(self->follow.cli, "warning: taking a new backup of keyspace %s: %s", name,
             self->err.message);
    *base = NULL;
    return STATUS_OK;
}

enum status backup_follow_create(struct cli *cli, struct backup_create spec, struct err *err) {
    struct backup_manifest backup;
    spec.compress = args_flag(&cli->args, "compress");
    spec.rate = args_number(&cli->args, "rate");
    spec.object_size = BACKUP_OBJECT_SIZE;
    const enum status st = backup_create(cli, &spec, &backup, err);
    if (st == STATUS_OK) {
        cli_warn(cli, "backup %s: %" PRIu64 " row%s", backup.id, backup.state.rows,
                 plural(backup.state.rows));
    }
    backup_manifest_deinit(&backup);
    return st;
}

// `backup stop` takes a follower that does not renew its pin for dead. A failure can be ignored,
// since the log checks the pin before it continues.
static void *keep_renewing(void *ctx) {
    ARENA_SCOPE;
    struct backup_follower *self = ctx;
    for (uint64_t renewed_ns = progress_now_ns(); self->is_renewing; wait_pause(TICK_MS)) {
        if (progress_now_ns() < renewed_ns + self->follow.interval_ns) { continue; }
        (void)!backup_follow_renew(&self->follow, &(struct err){0});
        renewed_ns = progress_now_ns();
    }
    return NULL;
}

// Both the wait and the turn may take hours.
static void begin_turn(struct backup_follower *self) {
    self->backing_up = true;
    self->is_renewing = true;
    if (pthread_create(&self->renewer, NULL, keep_renewing, self) != 0) {
        self->is_renewing = false;
    }
    (void)pthread_mutex_lock(&self->shared->backup_lock);
}

static void end_turn(struct backup_follower *self) {
    (void)pthread_mutex_unlock(&self->shared->backup_lock);
    if (atomic_exchange(&self->is_renewing, false)) { (void)pthread_join(self->renewer, NULL); }
}

static enum status take_backup(struct backup_follower *self,
                               const struct backup_inventory *inventory, bool resume) {
    const struct backup_create spec = {&self->session, inventory, .resume = resume,
                                       .pin = self->log.pin, .timestamp = self->follow.base};
    begin_turn(self);
    const enum status st = backup_follow_create(self->follow.cli, spec, &self->err);
    end_turn(self);
    if (st == STATUS_OK) {
        self->follow.advanced_ns = progress_now_ns();
        self->announced = false;
    }
    self->backing_up = false;
    // A frozen predecessor keeps its lock on the unfinished backup, so a new one replaces that.
    const bool is_locked =
        resume && st == STATUS_FAILED_PRECONDITION && !inventory->store->advisory_locks;
    if (is_locked) { self->err.status = STATUS_SNAPSHOT_TOO_OLD; }
    return is_locked ? STATUS_SNAPSHOT_TOO_OLD : st;
}

// The log's own pin is never released, since that would also end the alert.
// It moves past a dead end at once, or the next process would find it renewed and continue there.
static enum status pin_again(struct backup_follower *self, uint64_t *out_present) {
    const uint64_t at = self->dead_end != 0 ? self->dead_end + 1 : 0;
    enum status st = backup_follow_pin(&self->follow, at, out_present, &self->err);
    if (st == STATUS_SNAPSHOT_TOO_OLD) {
        st = backup_follow_pin(&self->follow, 0, out_present, &self->err);
    }
    if (st == STATUS_OK) {
        st = follower_find_start(&self->session, backup_pin_alias(self->log.pin, *out_present),
                                 SHARD_FOLLOW_PIN_OWNER, out_present, &self->err);
    }
    if (st == STATUS_OK && self->first_base == 0) { self->first_base = *out_present; }
    backup_alert_follow(&self->session, self->log.pin,
                        self->log.end != 0 ? self->log.end : self->first_base);
    return st;
}

// --- The periodic check

static void report_scrub(struct backup_follower *self) {
    struct err cause = self->scrub.err;
    self->follow.unreadable = self->scrub.unreadable;
    if (self->scrub.unreadable == 0) {
        retry_succeed(&self->scrub_retry);
        return;
    }
    err_wrap(&cause, "cannot read back the log of keyspace %s", self->follow.keyspace);
    retry_fail(&self->scrub_retry, &cause);
}

// Listing a long log takes a while, in which the follower must keep writing it. Any doubt makes the
// follower start another attempt, which decides.
static void *check(void *ctx) {
    struct backup_follower *self = ctx;
    struct backup_inventory inventory;
    struct backup_log log = {0};
    struct err err = {0};
    runner_monitor_thread(true);
    enum status st = open_inventory(self, &inventory, &err);
    const struct backup_manifest subject = subject_in(self, inventory.store);
    if (st == STATUS_OK) { st = backup_log_open(&log, &subject, &err); }
    const struct backup_manifest *base = st == STATUS_OK ? find_base(self, &inventory, &log) : NULL;
    self->is_sound =
        base != NULL && log.pin != 0 && probe_chain(&inventory, base, &err) == STATUS_OK;
    st = self->is_sound ? backup_scrub_run(&self->scrub, &log, base->timestamp) : STATUS_OK;
    if (st == STATUS_CORRUPT) { self->is_sound = false; }
    report_scrub(self);
    backup_log_deinit(&log);
    backup_inventory_deinit(&inventory);
    runner_monitor_thread(false);
    self->checked = true;
    return NULL;
}

static void end_check(struct backup_follower *self) {
    self->scrub.is_cancelled = true;
    if (self->checking) { (void)pthread_join(self->checker, NULL); }
    self->scrub.is_cancelled = false;
    self->checking = false;
    self->checked = false;
}

// This is called between segments, so a check starts up to an interval early.
static bool is_base_sound(void *ctx) {
    struct backup_follower *self = ctx;
    const uint64_t now_ns = progress_now_ns();
    retry_succeed(&self->retry);
    if (self->checked) {
        end_check(self);
        if (!self->is_sound) { return false; }
        if (self->follow.unreadable != 0) {
            self->check_ns = min_u64(self->check_ns, now_ns + RECHECK_NS);
        }
    }
    if (self->checking || now_ns + self->follow.interval_ns < self->check_ns) { return true; }
    self->check_ns = now_ns + self->shared->recorder.check_interval_ns;
    self->checking = pthread_create(&self->checker, NULL, check, self) == 0;
    return self->checking;
}

// --- One attempt

static enum status refuse_writer(const char *folder, struct err *err) {
    return err_set(err, STATUS_FAILED_PRECONDITION, "another `backup follow` is writing %s",
                   folder);
}

// A frozen process keeps its locks on a directory, so a job relies on its runner's lock instead.
// Overlapping segments are harmless.
enum status backup_follow_lock(struct store *store, const char *folder, struct err *err) {
    const enum status st = store->lock(store, folder, err);
    if (st != STATUS_FAILED_PRECONDITION) { return st; }
    return runner_is_present() && !store->advisory_locks ? STATUS_OK : refuse_writer(folder, err);
}

static enum status claim_log(struct backup_follower *self) {
    const struct args *args = &self->follow.cli->args;
    const struct backup_manifest subject = subject_in(self, self->store);
    backup_log_deinit(&self->log);
    enum status st = backup_log_open(&self->log, &subject, &self->err);
    if (st == STATUS_OK) { st = backup_follow_lock(self->store, self->log.folder, &self->err); }
    // Without locks, a second writer shows by moving the pin and extending the log.
    if (st == STATUS_OK && self->dead_end != 0 && self->dead_end == self->follow.saved &&
        self->log.end > self->follow.saved) {
        self->started = false;
        st = refuse_writer(self->log.folder, &self->err);
    }
    // The other writer has moved the pin. Once it ends, this follower continues its log.
    if (st == STATUS_FAILED_PRECONDITION) {
        self->dead_end = 0;
        self->started |= args_flag(args, "all");
    }
    if (st == STATUS_OK) { st = backup_log_claim(&self->log, self->pin, &self->err); }
    if (st != STATUS_OK) { return st; }
    if (self->pin != self->log.pin) {
        self->pin = self->log.pin;
        self->follow.record.id = self->pin;
        self->follow.record.is_claimed = false;
        runner_report_pin(self->session.keyspace, self->pin);
        if (args_has(args, "keep")) {
            runner_report_pin(self->session.keyspace, backup_keeper_pin(self->pin));
        }
    }
    self->started = true;
    return STATUS_OK;
}

// If the files were copied from running nodes, a reset keeps the epoch of a backup that it undid.
// A backup without an epoch may be from an older CLI, whose checksum covers less.
static enum status check_later_backup(struct backup_follower *self,
                                      const struct backup_manifest *backup) {
    struct lc_client *client = self->session.client;
    const uint64_t epoch = backup_json_number(backup->definition, "epoch");
    enum status st = lc_client_check_epoch(client, epoch, &self->err);
    if (st != STATUS_OK || epoch == 0 || epoch == lc_client_epoch(client) ||
        backup->timestamp <= self->follow.saved) {
        return st;
    }
    begin_turn(self);
    st = backup_compare_live(self->follow.cli, &self->session, backup, &self->err);
    end_turn(self);
    self->follow.advanced_ns = progress_now_ns();
    self->backing_up = false;
    return st == STATUS_CORRUPT ? STATUS_WRONG_CLUSTER : st;
}

// The log must not continue an undone segment. Nor may it pass an undone backup, since a restore
// would start there.
static enum status check_epochs(struct backup_follower *self,
                                const struct backup_inventory *inventory,
                                const struct backup_manifest *base, uint64_t log_epoch) {
    enum status st = lc_client_check_epoch(self->session.client, log_epoch, &self->err);
    for (const struct backup_manifest *it = base + 1;
         it < inventory->items + inventory->count && st == STATUS_OK; it++) {
        if (it->finished && backup_shares_log(it, base)) { st = check_later_backup(self, it); }
    }
    return st == STATUS_WRONG_CLUSTER ? err_set(&self->err, STATUS_SNAPSHOT_TOO_OLD, BACKUP_RESET)
                                      : st;
}

static enum status prepare(struct backup_follower *self, const struct backup_inventory *inventory) {
    struct backup_follow *follow = &self->follow;
    uint64_t present = 0;
    enum status st = claim_log(self);
    if (st != STATUS_OK) { return st; }
    const struct backup_manifest *base = find_base(self, inventory, &self->log);
    uint64_t epoch = 0;
    st = check_base(self, inventory, &base, &epoch);
    // While the log is being written, the pin holds its end. A backup from there leaves no gap.
    if (self->announced && follow->saved == self->log.end) { present = self->log.end; }
    const bool is_new_chain = base == NULL && present == 0;
    if (st == STATUS_OK && is_new_chain) { st = pin_again(self, &present); }
    if (st != STATUS_OK) { return st; }
    follow->base = base != NULL ? base->timestamp : present;
    follow->saved = backup_log_reach(&self->log, follow->base);
    if (base != NULL) { st = check_epochs(self, inventory, base, epoch); }
    if (st != STATUS_OK) { return st; }
    st = is_new_chain ? backup_follow_pin(follow, follow->saved, &present, &self->err)
                      : backup_follow_renew(follow, &self->err);
    if (st != STATUS_OK || (base != NULL && base->finished)) { return st; }
    return take_backup(self, inventory, base != NULL);
}

static enum status find_start(struct backup_follower *self) {
    struct backup_inventory inventory;
    self->check_ns = progress_now_ns() + self->shared->recorder.check_interval_ns;
    enum status st = open_inventory(self, &inventory, &self->err);
    if (st == STATUS_OK) { st = prepare(self, &inventory); }
    backup_inventory_deinit(&inventory);
    return st;
}

static enum status attempt(struct backup_follower *self) {
    struct backup_follow *follow = &self->follow;
    char time[TEXT_SIZE];
    // This also makes sure that it is still the same cluster.
    enum status st = backup_recorder_reach(follow->recorder, UINT64_MAX, &self->err);
    if (st == STATUS_OK) {
        st = self->was_interrupted ? backup_follow_renew(follow, &self->err) : find_start(self);
    }
    self->was_interrupted &= backup_is_unavailable(st);
    if (st != STATUS_OK) { return st; }
    if (!self->announced) {
        cli_warn(follow->cli, "saving the changes of %s after %s", follow->keyspace,
                 text_format_timestamp(follow->saved, time));
        backup_follow_report(follow);
    }
    self->announced = true;
    st = backup_follow_run(follow, is_base_sound, self, &self->err);
    end_check(self);
    self->was_interrupted = backup_is_unavailable(st);
    return st;
}

// --- A deleted keyspace

// Commits that are in flight succeed until the shards are sealed.
static bool needs_last_segment(const struct backup_follower *self) {
    return self->log.pin != 0 &&
           self->log.end < hlc_add_us((struct hlc_ts){self->deleted_at}, SEAL_US).v;
}

// Continues an existing log up to the present. It cannot take a backup.
static enum status complete_log(struct backup_follower *self) {
    const struct backup_manifest subject = subject_in(self, self->store);
    enum status st = backup_log_open(&self->log, &subject, &self->err);
    if (st != STATUS_OK || !needs_last_segment(self)) { return st; }
    struct backup_inventory inventory;
    st = open_inventory(self, &inventory, &self->err);
    if (st == STATUS_OK) { st = claim_log(self); }
    const struct backup_manifest *base =
        st == STATUS_OK ? find_base(self, &inventory, &self->log) : NULL;
    self->follow.base = base != NULL && base->finished ? base->timestamp : 0;
    backup_inventory_deinit(&inventory);
    if (self->follow.base == 0) { return st; }
    self->follow.saved = backup_log_reach(&self->log, self->follow.base);
    self->follow.stopping = true;
    return backup_follow_run(&self->follow, is_base_sound, self, &self->err);
}

// --- Retries

bool backup_follow_is_fatal(enum status st) {
    return st == STATUS_UNAUTHENTICATED || st == STATUS_PERMISSION_DENIED;
}

static bool is_deleted(struct backup_follower *self) {
    json_t *keyspaces = NULL;
    const bool deleted =
        backup_recorder_list(&self->shared->recorder, &keyspaces, &(struct err){0}) == STATUS_OK &&
        backup_recorder_name(keyspaces, self->session.keyspace) == NULL;
    json_decref(keyspaces);
    return deleted;
}

static enum status keep_following(struct backup_follower *self) {
    struct backup_follow *follow = &self->follow;
    while (!follow->stopped) {
        const enum status st = attempt(self);
        if (st == STATUS_OK) { continue; }
        self->deleted = is_deleted(self);
        if (self->deleted) { return STATUS_OK; }
        if (follow->stopping || backup_follow_is_fatal(st) ||
            (!self->started && !retry_is_transient(st))) {
            return st;
        }
        if (st == STATUS_SNAPSHOT_TOO_OLD) { self->dead_end = follow->saved; }
        err_wrap(&self->err, "keyspace %s%s", follow->keyspace,
                 st == STATUS_SNAPSHOT_TOO_OLD ? ": starting a new chain" : "");
        self->announced = false;
        retry_pause(&self->retry, &self->err);
    }
    self->deleted = is_deleted(self);
    return STATUS_OK;
}

enum status backup_follower_run(struct backup_follower *self) {
    enum status st = open_store(self, &self->store, &self->err);
    if (st != STATUS_OK) { return st; }
    st = self->deleted_at != 0 ? complete_log(self) : keep_following(self);
    retry_deinit(&self->retry);
    retry_deinit(&self->scrub_retry);
    backup_follow_deinit(&self->follow);
    backup_log_deinit(&self->log);
    self->store->close(self->store);
    return st;
}
