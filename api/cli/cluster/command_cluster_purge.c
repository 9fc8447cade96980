// SPDX-License-Identifier: Apache-2.0
// Takes all nodes through the phases of a purge (docs/internals/protocols/retention.md).
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/moment.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/minmax.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_keyspace.h"

#include <inttypes.h>
#include <string.h>

enum { PAUSE_MS = 200, PAUSE_MS_MAX = 20000, REWRITE_PAUSE_MS_MAX = 2000 };
enum { HARMLESS_SIZE = 2 };  // bytes of a boundary that are too few to identify anyone

struct purge {
    struct cli *cli;
    Lightcone__V1__NodePurgeRequest request;
    bool has_homes;
    uint64_t now;  // the largest that any node has reported
    uint32_t node_count;
    uint32_t boundary_count;  // of those that may keep a deleted key
    struct wait wait;
    enum status status;  // of the last round
    char reason[WAIT_REASON_SIZE];
};

static bool may_pass(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED || st == STATUS_OVERLOADED;
}

static const char *base_name(const Lightcone__V1__Keyspace *keyspace) {
    return keyspace->home != NULL ? keyspace->home->keyspace : keyspace->name;
}

static bool is_chosen(const struct purge *self, uint32_t id) {
    for (size_t i = 0; i < self->request.n_keyspace_ids; i++) {
        if (self->request.keyspace_ids[i] == id) { return true; }
    }
    return false;
}

static bool is_named(const struct cli *cli, const Lightcone__V1__Keyspace *keyspace) {
    for (size_t i = 0; i < cli->args.operand_count; i++) {
        if (strcmp(base_name(keyspace), args_operand(&cli->args, i)) == 0) { return true; }
    }
    return false;
}

// A restore leaves the former rows in a deleted keyspace of the same name.
static enum cli_exit check_deleted(struct cli *cli) {
    struct err err;
    const Lightcone__V1__KeyspaceListResponse *list =
        lookup_list(cli->session, (struct lookup){.deleted = true}, &err);
    if (list == NULL) { return cli_fail_err(cli, &err, NULL); }
    bool has_copy = false;
    for (size_t k = 0; k < list->n_keyspaces; k++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[k];
        cli_warn_always(
            cli,
            "the deleted keyspace %s keeps its data until `keyspace erase %s --id %" PRIu32 "`",
            it->name, it->home != NULL && it->home->removed ? it->name : base_name(it), it->id);
        has_copy |= is_named(cli, it);
    }
    if (!has_copy) { return CLI_OK; }
    return cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                         "a deleted keyspace of the same name may hold a copy of the data",
                         "erase it as shown above, and repeat the purge");
}

static enum cli_exit choose_keyspaces(struct purge *self) {
    struct cli *cli = self->cli;
    struct err err;
    const Lightcone__V1__KeyspaceListResponse *list =
        lookup_list(cli->session, (struct lookup){0}, &err);
    if (list == NULL) { return cli_fail_err(cli, &err, NULL); }
    self->request.keyspace_ids = arena_alloc(list->n_keyspaces + 1, sizeof(uint32_t));
    for (size_t i = 0; i < cli->args.operand_count; i++) {
        const char *name = args_operand(&cli->args, i);
        bool found = false;
        for (size_t k = 0; k < list->n_keyspaces; k++) {
            const Lightcone__V1__Keyspace *keyspace = list->keyspaces[k];
            if (strcmp(base_name(keyspace), name) != 0) { continue; }
            found = true;
            self->has_homes |= keyspace->home != NULL;
            if (is_chosen(self, keyspace->id)) { continue; }
            self->request.keyspace_ids[self->request.n_keyspace_ids++] = keyspace->id;
        }
        if (found) { continue; }
        (void)err_not_found(&err, "keyspace", slice_from_string(name));
        return cli_fail_err(cli, &err, "omit any @REGION; after `keyspace erase`, use --erased");
    }
    for (size_t k = 0; k < list->n_keyspaces; k++) {
        if (!shard_is_staging(list->keyspaces[k]->name)) { continue; }
        cli_warn_always(cli, "an unfinished restore keeps its data in %s",
                        list->keyspaces[k]->name);
    }
    return check_deleted(cli);
}

static enum status note_error(struct purge *self, const struct err *err) {
    (void)snprintf(self->reason, sizeof(self->reason), "%s", err->message);
    return err->status;
}

static bool is_member(const Lightcone__V1__Node *node) {
    return node->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED;
}

// A node's replacement would answer in its place.
static enum status check_address(const Lightcone__V1__NodeListResponse *list, size_t at,
                                 struct err *err) {
    const Lightcone__V1__Node *node = list->nodes[at];
    for (size_t i = 0; i < at; i++) {
        const Lightcone__V1__Node *other = list->nodes[i];
        if (is_member(other) && strcmp(other->rpc_address, node->rpc_address) == 0) {
            return err_set(err, STATUS_UNAVAILABLE,
                           "nodes %" PRIu32 " and %" PRIu32
                           " share an address; decommission the old one, or change advertise.rpc",
                           other->id, node->id);
        }
    }
    return STATUS_OK;
}

// The nodes are listed each time, so that decommissioning a lost one ends the wait.
static enum status poll_nodes(struct purge *self) {
    struct err err;
    const Lightcone__V1__NodeListResponse *list = CALL(self->cli->session, NodeList, NULL, &err);
    if (list == NULL) { return note_error(self, &err); }
    struct call_reply *replies = arena_alloc(list->n_nodes + 1, sizeof(*replies));
    self->node_count = 0;
    for (size_t i = 0; i < list->n_nodes; i++) {
        if (!is_member(list->nodes[i])) { continue; }
        if (check_address(list, i, &err) != STATUS_OK) { return note_error(self, &err); }
        replies[self->node_count++].node = list->nodes[i]->id;
    }
    call_each(self->cli->session, CALL_OF(NodePurge, &self->request, NULL), replies,
              self->node_count);
    enum status st = self->node_count > 0 ? STATUS_OK : STATUS_UNAVAILABLE;
    for (const struct call_reply *it = replies; it < replies + self->node_count; it++) {
        const Lightcone__V1__NodePurgeResponse *node = it->response;
        if (node == NULL) {
            (void)snprintf(self->reason, sizeof(self->reason), "node %" PRIu32 "%s: %s", it->node,
                           may_pass(it->err.status) ? " must be started or decommissioned" : "",
                           it->err.message);
            return it->err.status;
        }
        self->now = max_u64(self->now, node->now);
        if (self->request.before == 0) {
            self->request.removal_version =
                max_u64(self->request.removal_version, node->removal_version);
        }
        if (node->done || st != STATUS_OK) { continue; }
        st = STATUS_UNAVAILABLE;
        (void)snprintf(self->reason, sizeof(self->reason), "node %" PRIu32 ": %s", it->node,
                       node->waiting_for);
    }
    return st;
}

// Checks that every home has the commits of all others up to `now`.
static enum status poll_homes(struct purge *self) {
    struct err err;
    const Lightcone__V1__KeyspaceHomesResponse *list =
        CALL(self->cli->session, KeyspaceHomes, NULL, &err);
    if (list == NULL) { return note_error(self, &err); }
    for (size_t i = 0; i < list->n_homes; i++) {
        const Lightcone__V1__HomeStatus *home = list->homes[i];
        bool lags = !home->reachable || home->catching_up || home->keyspace->home->detached;
        for (size_t k = 0; k < home->n_sources; k++) {
            lags |= home->sources[k]->position < self->now;
        }
        if (!lags || !is_chosen(self, home->keyspace->id)) { continue; }
        (void)snprintf(self->reason, sizeof(self->reason),
                       "%s may lack deletes from other homes; see `lightcone keyspace list --lag`",
                       home->keyspace->name);
        return STATUS_UNAVAILABLE;
    }
    return STATUS_OK;
}

// A removed home may have missed a delete, and a new home or a restore may have copied the value.
static enum status check_unchanged(struct purge *self) {
    struct err err;
    const Lightcone__V1__KeyspaceListResponse *list =
        lookup_list(self->cli->session, (struct lookup){0}, &err);
    if (list == NULL) { return note_error(self, &err); }
    size_t count = 0;
    bool has_new = false;
    for (size_t k = 0; k < list->n_keyspaces; k++) {
        if (!is_named(self->cli, list->keyspaces[k])) { continue; }
        has_new |= !is_chosen(self, list->keyspaces[k]->id);
        count++;
    }
    if (!has_new && count == self->request.n_keyspace_ids) { return STATUS_OK; }
    (void)err_set(&err, STATUS_FAILED_PRECONDITION,
                  "the keyspaces or their homes changed during the purge; repeat it");
    return note_error(self, &err);
}

// Each poll leaves an audit record, so a long wait slows down.
static bool await(struct purge *self, enum status (*poll)(struct purge *self)) {
    const uint64_t pause_ms_max = self->request.rewrite ? REWRITE_PAUSE_MS_MAX : PAUSE_MS_MAX;
    uint64_t pause_ms = 0;
    do {
        wait_pause(min_u64(pause_ms, wait_left_ms(&self->wait)));
        pause_ms = min_u64(pause_ms + pause_ms / 32 + 1, pause_ms_max);
        self->status = poll(self);
        if (self->status == STATUS_OK) { self->status = check_unchanged(self); }
    } while (may_pass(self->status) && wait_again_because(&self->wait, self->cli, self->reason));
    return self->status == STATUS_OK;
}

// After a change of keyspaces, the old time would not cover the deletes in the new ones.
static enum cli_exit give_up(const struct purge *self) {
    char hint[96];
    (void)snprintf(hint, sizeof(hint),
                   "the purge is incomplete; continue it with --before %" PRIu64,
                   self->request.before);
    return cli_fail_text(self->cli, self->status, self->reason,
                         self->request.before != 0 && may_pass(self->status) ? hint : NULL);
}

// A delete gets a later timestamp in each home that it reaches, so the clocks are read again.
static enum cli_exit choose_time(struct purge *self) {
    if (!await(self, poll_nodes) ||
        (self->has_homes && !(await(self, poll_homes) && await(self, poll_nodes)))) {
        return give_up(self);
    }
    const char *text = args_text(&self->cli->args, "before");
    uint64_t before = self->now;
    struct err err;
    if (text != NULL &&
        moment_parse(text, hlc_wall_us((struct hlc_ts){self->now}), &before, &err) != STATUS_OK) {
        return cli_usage(self->cli, "--before: %s", err.message);
    }
    if (before == 0 || before > self->now) {
        return cli_usage(self->cli, "--before must be a time in the past");
    }
    if (text != NULL && self->has_homes) {
        cli_warn_always(self->cli,
                        "--before covers only deletes that had reached all homes by then");
    }
    self->request.before = before;
    return CLI_OK;
}

// A boundary reveals nothing while an existing key starts with it.
static enum status is_harmless(struct cli *cli, uint32_t keyspace, struct slice boundary,
                               bool *out_harmless, struct err *err) {
    *out_harmless = boundary.size <= HARMLESS_SIZE;
    if (*out_harmless) { return STATUS_OK; }
    struct buf end;
    buf_init(&end, TEXT_BUF_MAX);
    range_prefix_end(boundary, &end);
    const struct lc_scan_options options = {keyspace,          boundary,
                                            buf_slice(&end),   .limit = 1,
                                            .keys_only = true, .timeout_ms = cli->timeout_ms};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    enum status st = lc_scan_open(cli->session->client, &options, &scan, err);
    if (st == STATUS_OK) { st = lc_scan_next(scan, &row, err); }
    *out_harmless = row != NULL;
    lc_scan_close(scan);
    buf_deinit(&end);
    return st;
}

static void warn_of_boundary(struct cli *cli, const char *keyspace, struct slice boundary) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_escape(&text, boundary, TEXT_LINE);
    cli_warn_always(cli, "a shard boundary of %s may be part of a deleted key: %s", keyspace,
                    text_string(&text));
    buf_deinit(&text);
}

// Returns NULL after an error.
static const Lightcone__V1__NodePurgeResponse *list_boundaries(struct purge *self,
                                                               struct err *err) {
    Lightcone__V1__NodePurgeRequest request = self->request;
    request.before = 0;
    request.list_boundaries = true;
    const Lightcone__V1__NodePurgeResponse *response =
        CALL(self->cli->session, NodePurge, &request, err, .may_repeat = true);
    if (response == NULL) { return NULL; }
    if (!response->done) {
        (void)err_set(err, STATUS_UNAVAILABLE, "%s", response->waiting_for);
    } else if (response->n_boundaries != request.n_keyspace_ids) {  // release 0.5
        (void)err_set(err, STATUS_NOT_SUPPORTED,
                      "the node runs an older release, which cannot list the shard boundaries");
    } else {
        return response;
    }
    return NULL;
}

// Boundaries are in the catalog, on every node, and no purge can remove them.
static enum status poll_boundaries(struct purge *self) {
    ARENA_SCOPE;
    struct err err;
    const Lightcone__V1__NodePurgeResponse *list = list_boundaries(self, &err);
    if (list == NULL && err.status == STATUS_NOT_SUPPORTED &&
        args_flag(&self->cli->args, "keep-boundaries")) {
        cli_warn_always(self->cli, "%s", err.message);
        return STATUS_OK;
    }
    if (list == NULL) { return note_error(self, &err); }
    self->boundary_count = 0;
    for (size_t i = 0; i < list->n_boundaries; i++) {
        const Lightcone__V1__KeyspaceBoundaries *it = list->boundaries[i];
        for (size_t k = 0; k < it->n_keys; k++) {
            const struct slice key = slice_make(it->keys[k].data, it->keys[k].len);
            bool harmless = false;
            if (is_harmless(self->cli, it->keyspace_id, key, &harmless, &err) != STATUS_OK) {
                return note_error(self, &err);
            }
            if (harmless) { continue; }
            warn_of_boundary(self->cli, it->keyspace, key);
            self->boundary_count++;
        }
    }
    return STATUS_OK;
}

static enum cli_exit check_boundaries(struct purge *self) {
    if (self->request.n_keyspace_ids > 0 && !await(self, poll_boundaries)) { return give_up(self); }
    if (self->boundary_count == 0 || args_flag(&self->cli->args, "keep-boundaries")) {
        return CLI_OK;
    }
    char hint[200];
    (void)snprintf(
        hint, sizeof(hint),
        "if they hold personal data, copy the rows to a new keyspace and erase this one; "
        "otherwise repeat the purge with --keep-boundaries --before %" PRIu64,
        self->request.before);
    return cli_fail_text(self->cli, STATUS_FAILED_PRECONDITION,
                         "the files are purged, but the catalog keeps the shard boundaries above",
                         hint);
}

static enum cli_exit run_purge(struct cli *cli) {
    if (cli->args.operand_count == 0 && !args_flag(&cli->args, "erased")) {
        return cli_usage(cli, "give a KEYSPACE or --erased");
    }
    struct purge self = {cli, .request = LIGHTCONE__V1__NODE_PURGE_REQUEST__INIT};
    enum cli_exit exit = session_connect(cli, NULL);
    if (exit == CLI_OK) { exit = choose_keyspaces(&self); }
    if (exit != CLI_OK) { return exit; }
    const uint64_t limit_ms = args_number(&cli->args, "wait-seconds");
    self.wait = wait_start(limit_ms != 0 ? limit_ms : WAIT_FOREVER, PAUSE_MS);
    exit = choose_time(&self);
    if (exit != CLI_OK) { return exit; }
    cli_warn(cli, "purging with --before %" PRIu64, self.request.before);
    if (!await(&self, poll_nodes)) { return give_up(&self); }
    self.request.rewrite = true;
    if (!await(&self, poll_nodes)) { return give_up(&self); }
    exit = check_deleted(cli);  // the wait can take hours
    if (exit == CLI_OK) { exit = check_boundaries(&self); }
    if (exit != CLI_OK) { return exit; }
    if (cli->format == CLI_JSON) {
        json_t *object = json_pack("{s:i}", "nodes", (int)self.node_count);
        cli_json_timestamp(object, "before", self.request.before);
        cli_print_json(cli, object);
    } else {
        char text[TEXT_SIZE];
        (void)fprintf(cli->out, "purged all nodes (%" PRIu32 ") up to %s\n", self.node_count,
                      text_format_timestamp(self.request.before, text));
    }
    return CLI_OK;
}

static const struct args_option options[] = {
    {.name = "erased", .kind = ARGS_FLAG, .help = "purge erased keyspaces; implied by KEYSPACE"},
    {.name = "before",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "purge what was deleted up to this time instead of now"},
    {.name = "keep-boundaries",
     .kind = ARGS_FLAG,
     .help = "succeed even if shard boundaries may be parts of deleted keys"},
    {.name = "wait-seconds",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .help = "give up after this long; a bare number means seconds (default: no limit)",
     .number_min = 1,
     .number_max = UINT32_MAX,
     .unit = UNITS_MS,
     .bare_unit = UNITS_SECONDS},
};

const struct cli_command commands_cluster_purge = {
    .noun = "cluster",
    .verb = "purge",
    .operands = "[KEYSPACE...]",
    .summary = "remove deleted data from the files of all nodes",
    .details =
        "Waits until the keyspaces' deleted, overwritten and expired values are past retention, "
        "and then has every node rewrite all its table files and its Raft log. It prints what it "
        "is waiting for, such as a pin or a node that is down, and succeeds only when all nodes "
        "have finished. It fails if a shard boundary may be part of a deleted key, because it "
        "cannot remove those. It is safe to interrupt. Backups and ledgers keep their own copies.",
    .examples = "  lightcone cluster purge users\n"
                "  lightcone cluster purge --erased --wait-seconds 3600\n",
    .operand_max = 64,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run_purge,
};
