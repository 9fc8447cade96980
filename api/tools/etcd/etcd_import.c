// SPDX-License-Identifier: Apache-2.0
// The first copy is no snapshot, because a large one would not survive etcd's periodic compaction.
// Replaying the changes since its start makes it one.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/wait.h"
#include "api/tools/etcd/etcd_import_internal.h"
#include "api/tools/etcd/etcd_target.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <signal.h>

enum { COMPARISONS_MAX = 5, PAUSE_MS = 250 };
#define UNTIL_INTERRUPT INT64_MAX

struct import {
    struct cli *cli;
    struct etcd_source *source;
    struct etcd_target target;
    struct etcd_copy copy;
    int64_t applied;  // all changes up to this revision are written
    int64_t stopped;  // the revision at which the writers should have stopped
    struct err err;
};

static enum status copy_keys(struct import *self) {
    enum status st = etcd_source_refresh(self->source, &self->err);
    if (st == STATUS_OK) { st = etcd_copy_keys(&self->copy, 0); }
    if (st == STATUS_OK) { self->applied = self->source->revision; }
    return st;
}

// --- Changes

// A deletion lacks its previous value if that was compacted.
static bool may_be_expiry(const Etcdpb__Event *event) {
    return event->type == ETCDPB__EVENT__EVENT_TYPE__DELETE &&
           (event->prev_kv == NULL || event->prev_kv->lease != 0);
}

static enum status refuse_writer(struct import *self, const Etcdpb__KeyValue *kv) {
    ARENA_SCOPE;
    (void)err_set(&self->err, STATUS_FAILED_PRECONDITION,
                  "a client still writes to etcd (key \"%.120s\"): stop all writers, or their next "
                  "changes would be lost",
                  arena_escape(etcd_source_slice(kv->key)));
    return self->err.status;
}

static enum status apply_next(struct import *self, int64_t until) {
    ARENA_SCOPE;
    Etcdpb__WatchResponse *changes = NULL;
    enum status st = etcd_source_changes(self->source, &changes, &self->err);
    if (st != STATUS_OK || changes == NULL || changes->created) { return st; }
    int64_t reached = changes->header->revision;  // without events, it reports progress
    for (size_t i = 0; i < changes->n_events && st == STATUS_OK; i++) {
        const Etcdpb__Event *event = changes->events[i];
        reached = event->kv->mod_revision;
        if (reached > until) { break; }
        st = reached > self->stopped && !may_be_expiry(event) ? refuse_writer(self, event->kv)
                                                              : etcd_copy_event(&self->copy, event);
    }
    if (changes->fragment) { reached--; }  // the rest of that revision may follow
    if (st == STATUS_OK) { self->applied = reached < until ? reached : until; }
    return st;
}

static bool has_reached(const struct import *self, int64_t until) {
    return until == UNTIL_INTERRUPT ? interrupt_came() : self->applied >= until;
}

static enum status apply_until(struct import *self, int64_t until) {
    while (!has_reached(self, until)) {
        enum status st = etcd_source_watch(self->source, self->applied, &self->err);
        if (st != STATUS_OK) { return st; }
        while (st == STATUS_OK && !has_reached(self, until)) {
            st = apply_next(self, until);
        }
        if (st != STATUS_UNAVAILABLE) { return st; }
        cli_warn(self->cli, "resuming after revision %" PRId64 ": %s", self->applied,
                 self->err.message);
        wait_pause(PAUSE_MS);
    }
    return STATUS_OK;
}

static enum status catch_up(struct import *self) {
    const enum status st = etcd_source_refresh(self->source, &self->err);
    return st == STATUS_OK ? apply_until(self, self->source->revision) : st;
}

static enum status follow(struct import *self) {
    interrupt_catch();
    (void)signal(SIGTERM, SIG_DFL);  // a shutdown does not mean that the writers have stopped
    cli_warn(self->cli,
             "copied %" PRIu64 " key%s; following changes. To finish, stop etcd's writers and "
             "press Ctrl-C",
             self->copy.key_count, plural(self->copy.key_count));
    enum status st = apply_until(self, UNTIL_INTERRUPT);
    while (st == STATUS_SNAPSHOT_TOO_OLD) {
        cli_warn(self->cli, "etcd has compacted the next changes; comparing all keys instead");
        st = copy_keys(self);
        if (st == STATUS_OK) { st = apply_until(self, UNTIL_INTERRUPT); }
    }
    interrupt_release();
    if (st == STATUS_OK) { st = etcd_source_refresh(self->source, &self->err); }
    self->stopped = self->source->revision;
    return st;
}

// --- The end

// ABORTED_RETRY, SNAPSHOT_TOO_OLD: it must be repeated.
static enum status compare(struct import *self) {
    enum status st = catch_up(self);
    if (st != STATUS_OK && st != STATUS_SNAPSHOT_TOO_OLD) { return st; }
    const int64_t revision = st == STATUS_OK ? self->applied : self->source->revision;
    st = etcd_copy_keys(&self->copy, revision);
    if (st != STATUS_OK) { return st; }
    self->applied = revision;
    if (self->copy.difference_count > 0) {
        return err_set(&self->err, STATUS_ABORTED_RETRY,
                       "the copy differed from etcd in %" PRIu64 " key%s",
                       self->copy.difference_count, plural(self->copy.difference_count));
    }
    st = etcd_copy_leases(&self->copy);
    // This also deletes the keys of any lease that ended too early to be listed.
    return st == STATUS_OK ? catch_up(self) : st;
}

static enum status finish(struct import *self) {
    enum status st = compare(self);
    for (int count = 1; st == STATUS_ABORTED_RETRY || st == STATUS_SNAPSHOT_TOO_OLD; count++) {
        if (count == COMPARISONS_MAX) {
            err_wrap(&self->err, "stop etcd's writers and its automatic compaction");
            return st;
        }
        cli_warn(self->cli, "comparing again: %s", self->err.message);
        st = compare(self);
    }
    if (st == STATUS_OK) { st = etcd_copy_flush(&self->copy); }
    return st == STATUS_OK ? etcd_target_release(&self->target, &self->err) : st;
}

static void print_result(const struct import *self) {
    if (self->cli->format != CLI_JSON) {
        (void)fprintf(self->cli->out,
                      "imported and verified %" PRIu64 " key%s, with %" PRIu64
                      " lease%s, up to etcd's revision %" PRId64 "\n",
                      self->copy.key_count, plural(self->copy.key_count), self->copy.lease_count,
                      plural(self->copy.lease_count), self->applied);
        return;
    }
    json_t *object = json_object();
    cli_json_string(object, "keyspace", self->target.name);
    cli_json_u64(object, "keys", self->copy.key_count);
    cli_json_u64(object, "leases", self->copy.lease_count);
    cli_json_u64(object, "source_revision", (uint64_t)self->applied);
    cli_print_json(self->cli, object);
}

enum cli_exit etcd_import(struct etcd_source *source, const char *keyspace, bool follows) {
    struct cli *cli = source->cli;
    const enum cli_exit exit = session_connect(cli, &(struct session_options){.background = true});
    if (exit != CLI_OK) { return exit; }
    struct import self = {cli, source, .target = {*cli->session, .name = keyspace},
                          .copy = {source, &self.target.session, .err = &self.err}};
    if (etcd_source_refresh(source, &self.err) != STATUS_OK) {
        return cli_fail_err(cli, &self.err,
                            "check --from, the certificates, and that the user may read all keys");
    }
    self.stopped = follows ? INT64_MAX : source->revision;
    etcd_copy_init(&self.copy);
    enum status st = etcd_target_acquire(&self.target, source->revision, &self.err);
    if (st == STATUS_OK) { st = copy_keys(&self); }
    if (st == STATUS_OK && follows) { st = follow(&self); }
    if (st == STATUS_OK) { st = finish(&self); }
    etcd_copy_deinit(&self.copy);
    if (st != STATUS_OK) {
        return cli_fail_err(cli, &self.err, self.target.hint[0] != '\0' ? self.target.hint : NULL);
    }
    print_result(&self);
    return CLI_OK;
}
