// SPDX-License-Identifier: Apache-2.0
// A log continues any backup of its keyspace, so a new chain is just a full backup that is taken
// while the follower keeps writing. Each round derives what is due from the store.
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/wait.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/follow/backup_follow_internal.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/prune/backup_prune.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <string.h>

enum {
    CHAINS_PER_WINDOW = 4,
    ROUNDS_PER_WINDOW = 16,
    REST_FACTOR = 10,  // failing rounds may be expensive, so they get a tenth of the time
    TICK_MS = 50,
};

struct round {
    struct backup_keeper *keeper;
    struct cli *cli;
    struct backup_inventory inventory;
    bool has_added;      // a backup, which the next round verifies
    bool has_changed;    // the inventory is out of date
    struct err failure;  // the first
};

uint64_t backup_keeper_pin(uint64_t log_pin) {
    return backup_pin_alias(log_pin, 0);
}

// --- One keyspace

static enum status create_base(struct round *self, struct backup_create spec, struct err *err) {
    struct backup_manifest moment = {.pin = spec.pin, .pin_effects = true};
    const enum status st = spec.resume ? STATUS_OK : backup_pin(spec.session, &moment, err);
    if (!spec.resume) { spec.timestamp = moment.timestamp; }
    return st == STATUS_OK ? backup_follow_create(self->cli, spec, err) : st;
}

static enum status start_chain(struct round *self, const struct backup_manifest *newest,
                               uint64_t log_pin, struct err *err) {
    const struct backup_inventory *inventory = &self->inventory;
    struct session session = self->keeper->shared->session;
    session.keyspace = newest->keyspace_id;
    struct backup_create spec = {&session, inventory, .pin = backup_keeper_pin(log_pin),
                                 .takes_pin = true};
    for (const struct backup_manifest *it = newest + 1; it < inventory->items + inventory->count;
         it++) {
        if (it->pin == spec.pin && backup_shares_log(it, newest)) {
            spec.timestamp = it->timestamp;
            spec.resume = true;
        }
    }
    enum status st = create_base(self, spec, err);
    // The unfinished backup has lost its pin, or a frozen process has its lock.
    if (spec.resume && (st == STATUS_SNAPSHOT_TOO_OLD || st == STATUS_FAILED_PRECONDITION)) {
        spec.resume = false;
        st = create_base(self, spec, err);
    }
    self->has_added |= st == STATUS_OK;
    return st;
}

static void note_failure(struct round *self, const char *keyspace, struct err *err) {
    err_wrap(err, "keyspace %s", keyspace);
    if (self->failure.status == STATUS_OK) { self->failure = *err; }
}

// A restore takes the newest backup before its time, so a damaged one must go if the log of the
// previous one can stand in for it. A manual one is only reported.
static enum status verify(struct round *self, const struct backup_manifest *base, uint64_t log_pin,
                          bool *out_damaged, struct err *err) {
    const struct backup_manifest *previous = backup_inventory_newest(
        &self->inventory, base->cluster_id, base->keyspace_id, base->timestamp - 1);
    const enum status st = backup_replay_verify_base(self->cli, &self->inventory, base, err);
    *out_damaged = st == STATUS_CORRUPT || st == STATUS_NOT_FOUND;
    if (*out_damaged) {
        err_wrap(err, "replacing a damaged backup");
        note_failure(self, base->keyspace, err);
        const bool is_covered = previous != NULL && backup_reach(previous) >= base->timestamp;
        return is_covered && backup_prune_is_own(base, log_pin) ? backup_folder_remove(base, err)
                                                                : STATUS_OK;
    }
    if (st != STATUS_OK) { return st; }
    // Nothing can repair the earlier log, so its damage is reported only once.
    if (previous != NULL && backup_replay_verify(&self->inventory, previous, err) != STATUS_OK) {
        if (err->status != STATUS_CORRUPT) { return err->status; }
        cli_warn_always(self->cli, "warning: keyspace %s: %s", base->keyspace, err->message);
    }
    return backup_folder_set_verified(base, err);
}

// Returns whether the backup is damaged. A file that stays unreadable must not keep the next chain
// from starting, so other failures are only noted.
static bool verify_once(struct round *self, const struct backup_manifest *base, uint64_t log_pin) {
    struct err err = {0};
    bool is_verified = false;
    bool is_damaged = false;
    enum status st = backup_folder_is_verified(base, &is_verified, &err);
    if (st == STATUS_OK && !is_verified) { st = verify(self, base, log_pin, &is_damaged, &err); }
    if (st != STATUS_OK) { note_failure(self, base->keyspace, &err); }
    return is_damaged;
}

static const struct backup_manifest *last_own(const struct backup_inventory *inventory,
                                              const struct backup_manifest *newest,
                                              uint64_t log_pin) {
    for (size_t i = (size_t)(newest - inventory->items) + 1; i > 0; i--) {
        const struct backup_manifest *it = &inventory->items[i - 1];
        if (it->finished && backup_shares_log(it, newest) && backup_prune_is_own(it, log_pin)) {
            return it;
        }
    }
    return NULL;
}

// `newest` is the last full backup, where a restore starts. Only the follower's own backups decide
// when the next is due, so that the window never depends on a manual one.
static enum status maintain(struct round *self, const struct backup_manifest *newest,
                            const json_t *log, struct err *err) {
    const uint64_t pin = backup_json_number(log, "pin");
    const struct backup_manifest *own = last_own(&self->inventory, newest, pin);
    const uint64_t period_us = self->keeper->keep_us / CHAINS_PER_WINDOW;
    const uint64_t due = own != NULL ? hlc_add_us((struct hlc_ts){own->timestamp}, period_us).v : 0;
    bool is_damaged = verify_once(self, newest, pin);
    if (own != NULL && own != newest) { is_damaged |= verify_once(self, own, pin); }
    enum status st = STATUS_OK;
    if (is_damaged || backup_json_number(log, "saved") >= due) {
        self->has_changed = true;
        (void)pthread_mutex_lock(&self->keeper->shared->client_lock);
        st = start_chain(self, newest, pin, err);
        (void)pthread_mutex_unlock(&self->keeper->shared->client_lock);
    }
    for (const struct backup_manifest *it = self->inventory.items; it < newest && st == STATUS_OK;
         it++) {
        if (!it->finished && backup_shares_log(it, newest) && backup_prune_is_own(it, pin)) {
            st = backup_folder_clean(self->cli, it, err);
        }
    }
    return st;
}

// --- Rounds

static void run_round(struct round *self, const json_t *logs) {
    struct backup_keeper *keeper = self->keeper;
    const char *cluster_id = keeper->shared->cluster_id;
    struct err err = {0};
    // Without a log, this process may be about to be refused.
    if (keeper->name != NULL && json_array_size(logs) == 0) { return; }
    if (backup_create_open(self->cli, &self->inventory, &self->failure) != STATUS_OK) { return; }
    self->failure = err;
    for (size_t i = 0; i < json_array_size(logs) && !keeper->stopping; i++) {
        const json_t *log = json_array_get(logs, i);
        const struct backup_manifest *newest = backup_inventory_newest(
            &self->inventory, cluster_id, (uint32_t)backup_json_number(log, "id"), UINT64_MAX);
        if (newest != NULL) { newest = backup_inventory_last_full(&self->inventory, newest); }
        if (newest != NULL && maintain(self, newest, log, &err) != STATUS_OK) {
            note_failure(self, newest->keyspace, &err);
        }
    }
    // One wrong clock must not shorten the window.
    const uint64_t now_us = min_u64(system_time_ns(CLOCK_REALTIME) / 1000,
                                    hlc_wall_us((struct hlc_ts){keeper->shared->recorder.reached}));
    const struct backup_window window = {
        cluster_id, keeper->name, logs, hlc_from_wall(now_us - min_u64(now_us, keeper->keep_us)).v};
    if (keeper->stopping) { return; }
    enum status st =
        self->has_changed ? backup_inventory_reload(&self->inventory, &err) : STATUS_OK;
    if (st == STATUS_OK) { st = backup_prune_window(self->cli, &self->inventory, &window, &err); }
    if (st != STATUS_OK && self->failure.status == STATUS_OK) {
        self->failure = err;
        err_wrap(&self->failure, "cannot prune");
    }
}

// Returns the time until the next round.
static uint64_t keep(struct backup_keeper *self, struct retry *retry) {
    const uint64_t begin_ns = progress_now_ns();
    const uint64_t period_ns =
        min_u64(self->shared->recorder.check_interval_ns, self->keep_us / ROUNDS_PER_WINDOW * 1000);
    struct round round = {self, .cli = self->shared->cli};
    (void)pthread_mutex_lock(&self->lock);
    json_t *logs = json_deep_copy(self->logs);
    (void)pthread_mutex_unlock(&self->lock);
    run_round(&round, logs);
    json_decref(logs);
    backup_inventory_deinit(&round.inventory);
    if (round.failure.status == STATUS_OK) {
        retry_succeed(retry);
        return round.has_added ? 0 : period_ns;
    }
    retry_fail(retry, &round.failure);
    return max_u64(retry_delay_ms(retry) * UINT64_C(1000000),
                   min_u64(period_ns, (progress_now_ns() - begin_ns) * REST_FACTOR));
}

static void *work(void *ctx) {
    struct backup_keeper *self = ctx;
    struct retry retry = {self->shared->cli, .prints_errors = true};
    runner_monitor_thread(true);
    for (uint64_t due_ns = 0; !self->stopping; wait_pause(TICK_MS)) {
        if (atomic_exchange(&self->has_new_log, false) || progress_now_ns() >= due_ns) {
            const uint64_t pause_ns = keep(self, &retry);
            due_ns = progress_now_ns() + pause_ns;
        }
    }
    runner_monitor_thread(false);
    retry_deinit(&retry);
    self->running = false;
    return NULL;
}

enum status backup_keeper_update(struct backup_keeper *self, json_t *logs, struct err *err) {
    (void)pthread_mutex_lock(&self->lock);
    if (json_array_size(logs) > json_array_size(self->logs)) { self->has_new_log = true; }
    json_decref(self->logs);
    self->logs = logs;
    (void)pthread_mutex_unlock(&self->lock);
    if (self->keep_us == 0 || self->started) { return STATUS_OK; }
    self->running = true;
    const int error = pthread_create(&self->thread, NULL, work, self);
    self->running = self->started = error == 0;
    return error == 0 ? STATUS_OK
                      : err_set(err, STATUS_RESOURCE_EXHAUSTED, "cannot start a thread: %s",
                                strerror(error));
}

void backup_keeper_deinit(struct backup_keeper *self) {
    if (self->started) { (void)pthread_join(self->thread, NULL); }
    json_decref(self->logs);
}
