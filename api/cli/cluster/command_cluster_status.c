// SPDX-License-Identifier: Apache-2.0
// Speaks to one address directly, so that it answers for a node that belongs to no cluster, too.
#include "api/cli/cluster/findings.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "dataplane/shard/shard.h"

#include <inttypes.h>
#include <string.h>

// "1 (spoken: node 1: 2, node 2: 1)"; "?" = not heard since the answering node started.
static void add_versions_line(struct columns *out,
                              const Lightcone__V1__ClusterStatusResponse *status) {
    enum { LIST_SIZE = 1024 };  // 64 nodes
    char list[LIST_SIZE] = "";
    size_t size = 0;
    for (size_t i = 0; i < status->n_spoken_versions && size < sizeof(list) - TEXT_SIZE; i++) {
        const Lightcone__V1__SpokenVersion *item = status->spoken_versions[i];
        if (item->cluster_version == 0) {
            size += (size_t)snprintf(list + size, sizeof(list) - size, "%snode %" PRIu32 ": ?",
                                     i > 0 ? ", " : "", item->node);
        } else {
            size +=
                (size_t)snprintf(list + size, sizeof(list) - size, "%snode %" PRIu32 ": %" PRIu32,
                                 i > 0 ? ", " : "", item->node, item->cluster_version);
        }
    }
    columns_cell(out, "cluster version", "%" PRIu32 " (supported: %s)", status->cluster_version,
                 list);
}

enum { NODE_TIMEOUT_MS = 1000, NAMED_MAX = 10, WAIT_CALL_MS = 3000, WAIT_PAUSE_MS = 200 };

// --- Some faults are known only to one node, or to a shard's leader, so all nodes are asked.

// Keeps the list in the order of the nodes.
static void add_encryption(json_t *list, const Lightcone__V1__ClusterStatusResponse *status) {
    if (status->initialized == 0) { return; }
    size_t at = json_array_size(list);
    while (at > 0 && json_integer_value(json_object_get(json_array_get(list, at - 1), "node")) >
                         status->served_by) {
        at--;
    }
    const bool is_encrypted = status->encryption_key_id[0] != '\0';
    (void)json_array_insert_new(list, at,
                                json_pack("{s:I,s:b,s:s?}", "node", (json_int_t)status->served_by,
                                          "encrypted", is_encrypted, "key_id",
                                          is_encrypted ? status->encryption_key_id : NULL));
}

static void add_answer(json_t *object, const Lightcone__V1__ClusterStatusResponse *status) {
    add_encryption(json_object_get(object, "encryption"), status);
    for (size_t i = 0; i < status->n_findings; i++) {
        const Lightcone__V1__HealthFinding *it = status->findings[i];
        findings_add(json_object_get(object, "findings"),
                     (struct finding){it->check, it->severity, it->text, it->command, it->until_s});
    }
    json_t *list = json_object_get(object, "incomplete");
    for (size_t i = 0; i < status->n_incomplete; i++) {
        (void)json_array_append_new(list, json_of(status->incomplete[i], "shard node"));
    }
}

// A node whose certificate has expired cannot say so: the handshake fails. Any other failure may be
// this machine's, since the node's peers hear it.
static void add_failure(json_t *object, uint32_t node, struct err *err) {
    const bool refused = err->status == STATUS_UNAUTHENTICATED;
    err_wrap(err, "node %" PRIu32 " could not be checked", node);
    findings_add(json_object_get(object, "findings"),
                 (struct finding){refused ? "certificate" : "nodes", refused ? "warning" : "notice",
                                  err->message, "node list", 0});
}

// The first node cannot see that a shard has no leader if it has no replica of it.
static void add_leaderless(json_t *object, const Lightcone__V1__ClusterStatusResponse *status) {
    json_t *list = json_object_get(object, "leaderless");
    bool is_reported = false;
    for (size_t i = 0; i < status->n_findings; i++) {
        is_reported |= strcmp(status->findings[i]->check, "leaders") == 0;
    }
    if (!is_reported || json_array_size(list) > 0) { return; }
    (void)json_fields(object, status, "shard_leaderless_count leaderless");
}

static void ask_nodes(const struct session *session, const Lightcone__V1__NodeListResponse *nodes,
                      uint32_t except, json_t *object) {
    Lightcone__V1__ClusterStatusRequest request = LIGHTCONE__V1__CLUSTER_STATUS_REQUEST__INIT;
    request.health = LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_NODE;
    struct call_reply *replies = arena_alloc(nodes->n_nodes, sizeof(*replies));
    size_t count = 0;
    for (size_t i = 0; i < nodes->n_nodes; i++) {
        const Lightcone__V1__Node *node = nodes->nodes[i];
        if (node->id != except && node->silent_ms == 0 &&
            node->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_SUSPECT) {
            replies[count++] = (struct call_reply){node->id, .address = node->rpc_address};
        }
    }
    call_each(session, CALL_OF(ClusterStatus, &request, .timeout_ms = NODE_TIMEOUT_MS), replies,
              count);
    for (struct call_reply *it = replies; it < replies + count; it++) {
        if (it->response == NULL) {
            add_failure(object, it->node, &it->err);
        } else {
            add_answer(object, it->response);
            add_leaderless(object, it->response);
        }
    }
}

// Returns false for a user that is no operator, whose status has no figures.
static bool ask_all_nodes(struct cli *cli, const Lightcone__V1__ClusterStatusResponse *status,
                          json_t *object) {
    (void)json_object_set_new(object, "incomplete", json_array());
    (void)json_object_set_new(object, "findings", json_array());
    (void)json_object_set_new(object, "encryption", json_array());
    add_answer(object, status);
    if (status->initialized == 0) { return true; }
    struct err err;
    const Lightcone__V1__NodeListResponse *nodes =
        ASK(cli, NodeList, NULL, NULL, .err = &err, .direct = true);
    if (nodes != NULL) { ask_nodes(cli->session, nodes, status->served_by, object); }
    return err.status != STATUS_PERMISSION_DENIED;
}

// Adds a row "2: shard 16, 18". The list holds numbers, or objects with the member `noun`.
static void add_ids_line(struct columns *out, const char *title, const char *noun,
                         const json_t *list, uint64_t total) {
    struct buf text;
    uint64_t count = 0;
    json_int_t before = 0;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        const json_int_t id =
            json_integer_value(json_is_object(item) ? json_object_get(item, noun) : item);
        if (id == before) { continue; }  // another replica of the shard
        before = id;
        if (++count == 1) {
            text_addf(&text, ": %s %lld", noun, (long long)id);
        } else if (count <= NAMED_MAX) {
            text_addf(&text, ", %lld", (long long)id);
        }
    }
    columns_cell(out, title, "%" PRIu64 "%s%s", total > count ? total : count, text_string(&text),
                 count > NAMED_MAX ? ", ..." : "");
    buf_deinit(&text);
}

static bool share_key(const json_t *list, size_t a, size_t b) {
    return json_equal(json_object_get(json_array_get(list, a), "key_id"),
                      json_object_get(json_array_get(list, b), "key_id"));
}

// Adds a row "2 of 4: node 1, 3 (key 5f2a9c01); not node 2; 1 did not answer", if any node is.
static void add_encryption_line(struct columns *out, uint32_t node_count) {
    const json_t *list = json_object_get(out->json, "encryption");
    const size_t size = json_array_size(list);
    size_t encrypted = 0;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t first = 0; first < size; first++) {
        const char *key = json_string_value(json_object_get(json_array_get(list, first), "key_id"));
        encrypted += key != NULL;
        size_t earlier = 0;
        while (!share_key(list, earlier, first)) {
            earlier++;
        }
        if (earlier < first) { continue; }
        text_addf(&text, "%s%snode", first == 0 ? ": " : "; ", key == NULL ? "not " : "");
        for (size_t i = first; i < size; i++) {
            if (!share_key(list, i, first)) { continue; }
            text_addf(
                &text, "%s %lld", i > first ? "," : "",
                (long long)json_integer_value(json_object_get(json_array_get(list, i), "node")));
        }
        if (key != NULL) { text_addf(&text, " (key %s)", key); }
    }
    if (size < node_count) { text_addf(&text, "; %zu did not answer", node_count - size); }
    if (encrypted > 0) {
        columns_cell(out, "encrypted", "%zu of %" PRIu32 "%s", encrypted, node_count,
                     text_string(&text));
    }
    buf_deinit(&text);
}

static void add_verdict_lines(struct columns *out) {
    const json_t *findings = json_object_get(out->json, "findings");
    columns_cell(out, "health", "%s", findings_verdict(findings));
    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *finding = json_array_get(findings, i);
        columns_cell(out, json_string_value(json_object_get(finding, "severity")), "%s",
                     json_string_value(json_object_get(finding, "text")));
    }
}

// The lines show the members of out->json, which hold what all nodes have answered.
static void add_lines(struct columns *out, const Lightcone__V1__ClusterStatusResponse *status) {
    const json_t *object = out->json;
    columns_cell(out, "cluster", "%s", json_string_value(json_object_get(object, "cluster_id")));
    add_verdict_lines(out);
    columns_cell(out, "nodes live", "%" PRIu32 " of %" PRIu32, status->node_live_count,
                 status->node_count);
    add_ids_line(out, "unreachable", "node", json_object_get(object, "away"),
                 status->node_count - status->node_live_count);
    add_encryption_line(out, status->node_count);
    columns_cell(out, "keyspaces", "%" PRIu32, status->keyspace_count);
    columns_cell(out, "shards", "%" PRIu64, status->shard_count);
    add_ids_line(out, "without leader", "shard", json_object_get(object, "leaderless"),
                 (uint64_t)json_integer_value(json_object_get(object, "shard_leaderless_count")));
    add_ids_line(out, "needs snapshot", "shard", json_object_get(object, "incomplete"), 0);
    for (size_t i = 0; i < status->n_remarks; i++) {
        columns_cell(out, "note", "%s", status->remarks[i]);
    }
    if (status->catalog_leader != 0) {
        columns_cell(out, "catalog", "version %" PRIu64 ", led by node %" PRIu32,
                     status->catalog_version, status->catalog_leader);
    } else {
        columns_cell(out, "catalog", "version %" PRIu64 ", leader unknown",
                     status->catalog_version);
    }
    add_versions_line(out, status);
    columns_number(out, "time:time", NULL, status->hlc);
    columns_cell(out, "answered by", "node %" PRIu32 ", version %s", status->served_by,
                 status->version);
}

static void add_members(struct columns *out, const Lightcone__V1__ClusterStatusResponse *status) {
    admin_json_cluster_id(out->json, status->cluster_id);
    columns_fields(out, status,
                   "initialized catalog_version catalog_leader node_count node_live_count "
                   "keyspace_count shard_count shard_leaderless_count hlc:time served_by version "
                   "cluster_version away leaderless remarks spoken_versions{node "
                   "cluster_version}");
}

static const char *fault_of(const Lightcone__V1__ClusterStatusResponse *status,
                            size_t incomplete_count) {
    if (status->initialized == 0) { return "the node has not joined a cluster yet"; }
    if (status->node_count == 0) { return "the node has not received the catalog yet"; }
    if (status->shard_leaderless_count > 0) { return "not every shard has a leader"; }
    if (status->node_live_count < status->node_count) { return "not every node is live"; }
    return incomplete_count > 0 ? "not every shard is fully replicated" : NULL;
}

// Returns the worst fault, or NULL. A node without a cluster has no findings, so its figures
// count too.
static const char *add_verdict(const Lightcone__V1__ClusterStatusResponse *status, json_t *object) {
    json_t *findings = json_object_get(object, "findings");
    const size_t incomplete_count = json_array_size(json_object_get(object, "incomplete"));
    const char *fault = fault_of(status, incomplete_count);
    if (fault != NULL && status->health[0] == '\0') {
        const bool serves = status->node_count > 0 && status->shard_leaderless_count == 0;
        findings_add(findings, (struct finding){"nodes", serves ? "warning" : "critical", fault,
                                                "cluster status", 0});
    } else if (incomplete_count > 0 && findings_fault(findings) == NULL) {
        findings_add(findings,
                     (struct finding){"lag", "warning", "a replica is waiting for a snapshot",
                                      "shard list --worst", 0});
    }
    cli_json_string(object, "health", findings_verdict(findings));
    return findings_fault(findings);
}

// --- Waiting. One node's word is not enough: it takes a dead node for alive during two seconds.

enum { REDUNDANT_VOTERS = 3 };  // the fewest whose quorum survives a restart

static bool is_listed(const Lightcone__V1__NodeListResponse *nodes, uint32_t id) {
    for (size_t i = 0; i < nodes->n_nodes; i++) {
        if (nodes->nodes[i]->id == id) { return true; }
    }
    return false;
}

// A node that was removed from the cluster stays a voter until the shard is repaired.
static bool survives_restart(const Lightcone__V1__Shard *shard,
                             const Lightcone__V1__NodeListResponse *nodes) {
    size_t voters = 0;
    size_t listed = 0;
    for (size_t i = 0; i < shard->n_replicas; i++) {
        const Lightcone__V1__ShardReplica *replica = shard->replicas[i];
        if (replica->role != LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER) { continue; }
        voters++;
        listed += is_listed(nodes, replica->node);
    }
    // The catalog may have one voter, by a setting or until it grows.
    return listed > voters / 2 + 1 || (shard->id == SHARD_CATALOG.v && voters == 1);
}

// One node's view of the cluster.
struct check {
    const struct session *session;
    const char *address;  // NULL = the first of the given addresses that answers
    struct err err;
};

// Returns false also if the shards cannot be listed.
static bool all_redundant(const struct check *self) {
    const Lightcone__V1__NodeListResponse *nodes =
        CALL(self->session, NodeList, NULL, NULL, .direct = true, .address = self->address,
             .timeout_ms = WAIT_CALL_MS);
    Lightcone__V1__ShardShowRequest show = LIGHTCONE__V1__SHARD_SHOW_REQUEST__INIT;
    show.shard = SHARD_CATALOG.v;
    const Lightcone__V1__ShardShowResponse *catalog =
        CALL(self->session, ShardShow, &show, NULL, .direct = true, .address = self->address,
             .timeout_ms = WAIT_CALL_MS);
    if (nodes == NULL || catalog == NULL || !survives_restart(catalog->shard, nodes)) {
        return false;
    }
    Lightcone__V1__ShardListRequest request = LIGHTCONE__V1__SHARD_LIST_REQUEST__INIT;
    for (const size_t mark = arena_mark();;) {
        const Lightcone__V1__ShardListResponse *page =
            CALL(self->session, ShardList, &request, NULL, .direct = true, .address = self->address,
                 .timeout_ms = WAIT_CALL_MS);
        if (page == NULL) { return false; }
        for (size_t i = 0; i < page->n_shards; i++) {
            if (!survives_restart(page->shards[i], nodes)) { return false; }
        }
        if (!page->more) { return true; }
        request.resume = page->resume;
        arena_release(mark, page);
    }
}

// A keyspace may want more replicas than there are nodes, so this finding can last forever. Voters
// that are down or impaired have findings of their own.
static bool is_tolerable_shortage(const struct check *self, uint32_t node_count,
                                  const Lightcone__V1__HealthFinding *finding) {
    return strcmp(finding->check, "replication") == 0 &&
           (node_count < REDUNDANT_VOTERS || all_redundant(self));
}

// The exceptions do not affect whether a quorum survives a restart, and a restart may be their fix.
static bool blocks_restart(const Lightcone__V1__HealthFinding *finding) {
    static const char *const harmless[] = {"capacity", "cluster_time", "encryption", "jobs",
                                           "locks",    "placement",    "restore"};
    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
        if (strcmp(finding->check, harmless[i]) == 0) { return false; }
    }
    return strcmp(finding->severity, "notice") != 0;
}

static void check_node(void *checks, size_t index) {
    struct check *self = (struct check *)checks + index;
    Lightcone__V1__ClusterStatusRequest request = LIGHTCONE__V1__CLUSTER_STATUS_REQUEST__INIT;
    request.health = LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_CLUSTER;
    const Lightcone__V1__ClusterStatusResponse *status =
        CALL(self->session, ClusterStatus, &request, &self->err, .direct = true,
             .address = self->address, .timeout_ms = WAIT_CALL_MS);
    if (status == NULL) { return; }
    const char *fault = fault_of(status, status->n_incomplete);
    for (size_t i = 0; i < status->n_findings && fault == NULL; i++) {
        const Lightcone__V1__HealthFinding *finding = status->findings[i];
        if (blocks_restart(finding) && !is_tolerable_shortage(self, status->node_count, finding)) {
            fault = finding->text;
        }
    }
    if (fault != NULL) { (void)err_set(&self->err, STATUS_UNAVAILABLE, "%s", fault); }
}

static struct err check_all_nodes(const struct session *session) {
    struct check first = {.session = session};
    check_node(&first, 0);
    if (first.err.status != STATUS_OK) { return first.err; }
    const Lightcone__V1__NodeListResponse *list =
        CALL(session, NodeList, NULL, &first.err, .direct = true, .timeout_ms = WAIT_CALL_MS);
    if (list == NULL) { return first.err; }
    struct check *checks = arena_alloc(list->n_nodes, sizeof(*checks));
    for (size_t i = 0; i < list->n_nodes; i++) {
        checks[i] = (struct check){session, .address = list->nodes[i]->rpc_address};
    }
    parallel_for(list->n_nodes, check_node, checks);
    for (size_t i = 0; i < list->n_nodes; i++) {
        if (checks[i].err.status == STATUS_OK) { continue; }
        err_wrap(&checks[i].err, "node %" PRIu32, list->nodes[i]->id);
        return checks[i].err;
    }
    return first.err;
}

// Waiting mends neither a refusal nor a folder of certificates that cannot be used.
static bool may_pass(enum status st) {
    return st != STATUS_UNAUTHENTICATED && st != STATUS_PERMISSION_DENIED &&
           st != STATUS_INVALID_ARGUMENT && st != STATUS_NOT_FOUND && st != STATUS_IO;
}

static enum cli_exit wait_healthy(struct cli *cli) {
    const enum cli_exit exit = session_locate(cli);
    if (exit != CLI_OK) { return exit; }
    struct wait wait = wait_start(cli->has_timeout ? cli->timeout_ms : WAIT_FOREVER, WAIT_PAUSE_MS);
    struct err err;
    do {
        err = check_all_nodes(cli->session);
        if (err.status == STATUS_OK) { return CLI_OK; }
    } while (may_pass(err.status) && wait_again_because(&wait, cli, err.message));
    if (may_pass(err.status)) { err_wrap(&err, "timed out"); }
    return cli_fail_err(cli, &err, NULL);
}

static enum cli_exit run_status(struct cli *cli) {
    Lightcone__V1__ClusterStatusRequest request = LIGHTCONE__V1__CLUSTER_STATUS_REQUEST__INIT;
    request.health = LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_CLUSTER;
    enum cli_exit exit = args_flag(&cli->args, "wait-healthy") ? wait_healthy(cli) : CLI_OK;
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__ClusterStatusResponse *status =
        ASK(cli, ClusterStatus, &request, NULL, .direct = true);
    if (status == NULL) { return cli->failure; }
    struct columns *out = columns_row(columns_create(cli));
    add_members(out, status);
    if (!ask_all_nodes(cli, status, out->json)) { return CLI_FAILED; }
    const char *fault = add_verdict(status, out->json);
    if (cli->format == CLI_TABLE && status->initialized == 0) {
        return cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                             "the node is running but has not joined a cluster yet",
                             "lightcone cluster init, once the nodes are up");
    }
    if (cli->format == CLI_TABLE) { add_lines(out, status); }
    columns_show_record(out);
    if (fault != NULL && args_flag(&cli->args, "check")) {
        exit = cli_fail_text(cli, STATUS_UNAVAILABLE, fault, NULL);
    }
    return exit;
}

static const struct args_option options[] = {
    {.name = "check", .kind = ARGS_FLAG, .help = "exit with code 1 unless the cluster is healthy"},
    {.name = "wait-healthy",
     .kind = ARGS_FLAG,
     .help =
         "wait until it is safe to restart a node: all nodes respond, their disks and clocks are "
         "healthy, and no shard is leaderless, under-replicated or lagging; exit with code 1 "
         "after --timeout, if set"},
};

const struct cli_command commands_cluster_status = {
    .noun = "cluster",
    .verb = "status",
    .operands = "",
    .summary = "show the health of nodes, shards and the catalog",
    .details =
        "Health is `unavailable` if there is a critical finding, `degraded` if there is a warning, "
        "and `healthy` otherwise. The `needs snapshot` row lists shards with a replica that is "
        "waiting for a snapshot. Use `shard show` to follow the progress. If any node is "
        "encrypted at rest, the `encrypted` row lists the nodes by the ID of their master key.",
    .examples = "  lightcone cluster status\n"
                "  lightcone cluster status --check\n"
                "  lightcone cluster status --wait-healthy --timeout 5m\n"
                "  lightcone cluster status --format json\n",
    .options = {options, 2},
    .run = run_status,
    .any_cluster_version = true,
};
