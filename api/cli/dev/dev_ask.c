// SPDX-License-Identifier: Apache-2.0
// A stopped process (SIGSTOP) keeps its port open and never answers: it is not asked at all.
#include "api/cli/dev/dev_ask.h"

#include "api/cli/dev/dev_trips.h"
#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/dev/dev_relay.h"
#include "api/toolkit/formats/lines.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/tools/etcd/etcd_target.h"

#include <inttypes.h>
#include <string.h>

// A node waits for its peers before it tells the cluster's status, and longer for distant ones.
enum { DEV_STATUS_MS = 3000 };
enum { DEV_ASK_MS = 1000, DEV_PAUSE_MS = 50, DEV_INIT_MS = 10000, DEV_CREATE_MS = 30000 };

static void *ask(const struct dev_cluster *cluster, const struct dev_node *node,
                 struct call *call) {
    char address[DEV_ADDRESS_SIZE];
    dev_cluster_rpc_address(node, address);
    char certs[DEV_FILE_SIZE] = "";
    if (cluster->secure) { dev_cluster_certs(cluster, DEV_ROOT, certs); }
    call->address = address;
    return call_try(&(struct session){.addresses = &(struct session_addresses){.certs = certs}},
                    call);
}

Lightcone__V1__ClusterStatusResponse *dev_ask_status(const struct dev_cluster *cluster,
                                                     const struct dev_node *node) {
    return ask(cluster, node, CALL_OF(ClusterStatus, NULL, .timeout_ms = DEV_STATUS_MS));
}

Lightcone__V1__NodeShowResponse *dev_ask_show(const struct dev_cluster *cluster,
                                              const struct dev_node *node, uint32_t timeout_ms) {
    return ask(cluster, node, CALL_OF(NodeShow, NULL, .timeout_ms = timeout_ms));
}

enum status dev_ask_block(const struct dev_cluster *cluster, const struct dev_node *node,
                          const struct dev_block *block, struct err *err) {
    Lightcone__V1__DevBlockRequest request = LIGHTCONE__V1__DEV_BLOCK_REQUEST__INIT;
    request.nodes = (uint32_t *)block->ids;
    request.n_nodes = block->count;
    request.allow_inbound = block->dropped == DEV_OUTBOUND;
    request.allow_outbound = block->dropped == DEV_INBOUND;
    (void)ask(cluster, node, CALL_OF(DevBlock, &request, err, .timeout_ms = DEV_ASK_MS));
    return err->status;
}

enum status dev_ask_clock(const struct dev_cluster *cluster, const struct dev_node *node,
                          int64_t offset_ms, struct err *err) {
    Lightcone__V1__DevClockRequest request = LIGHTCONE__V1__DEV_CLOCK_REQUEST__INIT;
    request.offset_ms = offset_ms;
    (void)ask(cluster, node, CALL_OF(DevClock, &request, err, .timeout_ms = DEV_ASK_MS));
    return err->status;
}

// --- Waiting

// FAILED_PRECONDITION: the others have not asked to join yet; they try again all the time.
enum status dev_ask_init(const struct dev_cluster *cluster, const struct dev_node *node,
                         uint32_t replicas, struct err *err) {
    Lightcone__V1__ClusterInitRequest request = LIGHTCONE__V1__CLUSTER_INIT_REQUEST__INIT;
    request.replicas = replicas;
    struct wait wait = wait_start(DEV_INIT_MS, DEV_PAUSE_MS);
    do {
        (void)ask(cluster, node, CALL_OF(ClusterInit, &request, err, .timeout_ms = DEV_INIT_MS));
    } while (err->status == STATUS_FAILED_PRECONDITION && wait_again(&wait));
    return err->status == STATUS_ALREADY_EXISTS ? STATUS_OK : err->status;
}

static bool knows_keyspace(const struct dev_cluster *cluster, const struct dev_node *node,
                           const char *name, struct err *err) {
    Lightcone__V1__ShardListRequest request = LIGHTCONE__V1__SHARD_LIST_REQUEST__INIT;
    request.keyspace = (char *)name;
    request.limit = 1;
    return ask(cluster, node, CALL_OF(ShardList, &request, err, .timeout_ms = DEV_INIT_MS)) != NULL;
}

enum status dev_ask_create_etcd(const struct dev_cluster *cluster, struct err *err) {
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    request.name = "etcd";
    request.etcd = true;
    request.replicas = cluster->node_count >= 3 ? 3 : 0;  // 0 grows with the cluster
    char importing[ETCD_TARGET_NAME_SIZE];
    etcd_target_staging_name(request.name, importing);
    if (knows_keyspace(cluster, &cluster->nodes[0], importing, err)) { return STATUS_OK; }
    struct wait wait = wait_start(DEV_CREATE_MS, DEV_PAUSE_MS);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        while (!knows_keyspace(cluster, &cluster->nodes[i], request.name, err)) {
            (void)ask(cluster, &cluster->nodes[i],
                      CALL_OF(KeyspaceCreate, &request, err, .timeout_ms = DEV_INIT_MS));
            if (!wait_again(&wait)) { return err->status; }
        }
    }
    return STATUS_OK;
}

enum status dev_ask_wait_up(const struct dev_cluster *cluster, const struct dev_node *node,
                            uint32_t timeout_ms, struct err *err) {
    struct wait wait = wait_start(timeout_ms, DEV_PAUSE_MS);
    do {
        if (dev_ask_status(cluster, node) != NULL) { return STATUS_OK; }
        if (dev_cluster_state(cluster, node, NULL) == DEV_DOWN) {
            return err_set(err, STATUS_NOT_FOUND, "node %u exited", dev_cluster_name(node));
        }
    } while (wait_again(&wait));
    return err_set(err, STATUS_DEADLINE_EXCEEDED, "node %u is not responding",
                   dev_cluster_name(node));
}

// --- Operands

enum cli_exit dev_ask_open(struct cli *cli, struct dev_cluster *out) {
    char dir[DEV_PATH_SIZE];
    struct err err = {0};
    enum status st = dev_cluster_directory(args_text(&cli->args, "dir"), dir, &err);
    if (st == STATUS_OK) { st = dev_cluster_open(out, dir, &err); }
    if (st != STATUS_OK) {
        return cli_fail_err(cli, &err, "choose a different directory with --dir");
    }
    if (out->exists) { return CLI_OK; }
    dev_cluster_close(out);
    (void)err_set(&err, STATUS_NOT_FOUND, "no development cluster in %.180s", dir);
    return cli_fail_err(cli, &err, "lightcone dev up");
}

enum cli_exit dev_ask_operand(struct cli *cli, struct dev_cluster *cluster, size_t operand,
                              struct dev_node **out) {
    uint64_t number = 0;
    enum cli_exit exit = session_number(cli, operand, "NODE", UINT32_MAX, &number);
    if (exit != CLI_OK) { return exit; }
    *out = dev_cluster_find(cluster, (uint32_t)number);
    if (*out != NULL) { return CLI_OK; }
    struct err err = {0};
    (void)err_set(&err, STATUS_NOT_FOUND, "no node %" PRIu64 " in %.150s", number, cluster->dir);
    return cli_fail_err(cli, &err, "lightcone dev status");
}

// --- Starting

enum cli_exit dev_ask_start(struct cli *cli, const struct dev_cluster *cluster,
                            const struct dev_node *node) {
    struct err err = {0};
    enum status st = dev_relay_start(cluster, &err);
    if (st == STATUS_OK) { st = dev_cluster_write_config(cluster, node, &err); }
    if (st == STATUS_OK) { st = dev_cluster_start(cluster, node, &err); }
    if (st == STATUS_OK) { return CLI_OK; }
    const char *hint = NULL;
    if (st == STATUS_NOT_FOUND) { hint = "build it, or set LIGHTCONED"; }
    if (st == STATUS_UNAVAILABLE) {
        hint = "stop the process that is using the port; a cluster's ports cannot be changed";
    }
    return cli_fail_err(cli, &err, hint);
}

// The nodes run detached, so their exit codes are unknown. A refusal is the last line of the log.
bool dev_ask_report_unmigrated(struct cli *cli, const struct dev_cluster *cluster,
                               const struct dev_node *node) {
    char path[DEV_FILE_SIZE];
    dev_cluster_path(cluster, node, "log", path);
    FILE *file = dev_cluster_state(cluster, node, NULL) == DEV_DOWN ? fopen(path, "re") : NULL;
    if (file == NULL) { return false; }
    static const char mark[] = "`lightconed migrate ";
    const char *refusal = NULL;
    struct lines lines;
    struct slice line = SLICE_EMPTY;
    bool end = false;
    lines_init(&lines, file, 1 << 20);
    while (lines_next(&lines, &line, &end, NULL) == STATUS_OK && !end) {
        const bool refuses = slice_has_prefix(line, SLICE_LITERAL("lightconed: ")) &&
                             memmem(line.data, line.size, mark, strlen(mark)) != NULL;
        refusal = refuses ? arena_escape(line) : NULL;
    }
    lines_deinit(&lines);
    (void)fclose(file);
    if (refusal == NULL) { return false; }
    (void)cli_fail_text(
        cli, STATUS_FAILED_PRECONDITION, refusal,
        arena_format("run `lightconed migrate` on each of %s/node-*/data and try again, or "
                     "delete the cluster with lightcone dev down --wipe",
                     cluster->dir));
    return true;
}

// --- The table

// What is known of a node; show is NULL when it did not answer.
struct sight {
    const struct dev_cluster *cluster;
    enum dev_state state;
    struct dev_process process;
    Lightcone__V1__NodeShowResponse *show;
};

static const char *state_name(const struct sight *sight) {
    switch (sight->state) {
    case DEV_DOWN:
        return "down";
    case DEV_STOPPED:
        return "stopped";
    case DEV_RUNNING:
        break;
    }
    return sight->show != NULL ? "running" : "not serving";
}

// Returns the peers that the node is cut off from, and adds them to the state's cell.
static json_t *describe_blocked(struct columns *out, const struct sight *sight) {
    const char *text = sight->state == DEV_STOPPED ? "frozen" : state_name(sight);
    json_t *blocked = sight->show != NULL ? json_array() : NULL;
    for (size_t i = 0; sight->show != NULL && i < sight->show->n_peers; i++) {
        const Lightcone__V1__PeerLink *link = sight->show->peers[i];
        if (link->blocked == 0) { continue; }
        text = arena_format("%s%s %" PRIu32, text,
                            json_array_size(blocked) == 0 ? ", partitioned from" : "", link->node);
        (void)json_array_append_new(blocked, json_integer(link->node));
    }
    columns_text(out, "STATE", NULL, text);
    return blocked;
}

static void look(void *sights, size_t index) {
    struct sight *self = (struct sight *)sights + index;
    const struct dev_node *node = &self->cluster->nodes[index];
    self->state = dev_cluster_state(self->cluster, node, &self->process);
    if (self->state == DEV_RUNNING) { self->show = dev_ask_show(self->cluster, node, DEV_ASK_MS); }
}

static void describe(struct columns *out, const struct dev_node *node, const struct sight *sight) {
    const struct dev_cluster *cluster = sight->cluster;
    char address[DEV_ADDRESS_SIZE];
    char log[DEV_FILE_SIZE];
    json_t *object = out->json;
    dev_cluster_rpc_address(node, address);
    dev_cluster_path(cluster, node, "log", log);
    columns_number(out, "NODE", "node", dev_cluster_name(node));
    cli_json_string(object, "state",
                    sight->state == DEV_RUNNING && sight->show == NULL ? "not_serving"
                                                                       : state_name(sight));
    columns_text(out, "REGION", "region", node->region);
    columns_text(out, "CLIENTS", "rpc_address", address);
    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", node->peer_port);
    cli_json_string(object, "peer_address", address);
    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", node->http_port);
    cli_json_string(object, "http_address", node->http_port != 0 ? address : NULL);
    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", node->relay_port);
    cli_json_string(object, "relay_address", cluster->distance ? address : NULL);
    if (cluster->etcd) {
        (void)snprintf(address, sizeof(address), "127.0.0.1:%u", node->etcd_port);
        cli_json_string(object, "etcd_address", address);
        (void)snprintf(address, sizeof(address), "127.0.0.1:%u", node->etcd_http_port);
        cli_json_string(object, "etcd_http_address", address);
    }
    if (sight->state == DEV_DOWN) {
        cli_json_string(object, "pid", NULL);
    } else {
        columns_number(out, "PID", "pid", (uint64_t)sight->process.pid);
    }
    cli_json_string(object, "log", log);
    json_t *blocked = describe_blocked(out, sight);
    if (sight->show != NULL) {
        columns_fields(out, sight->show,
                       "replica_count[REPLICAS] leader_count[LEADS] uptime_ms[UP:ms]");
        cli_json_set(object, "blocked", blocked);
    }
}

static void print_etcd(struct cli *cli, const struct dev_cluster *cluster) {
    (void)fputs("\netcd endpoints: ", cli->out);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        (void)fprintf(cli->out, "%s://127.0.0.1:%u%c", cluster->secure ? "https" : "http",
                      cluster->nodes[i].etcd_port, i + 1 < cluster->node_count ? ',' : '\n');
    }
}

void dev_ask_print(struct cli *cli, const struct dev_cluster *cluster) {
    struct sight sights[DEV_NODES_MAX];
    struct dev_shows shows = {{NULL}};
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        sights[i] = (struct sight){.cluster = cluster};
    }
    parallel_for(cluster->node_count, look, sights);
    struct columns *nodes = columns_create(cli);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        shows.of[i] = sights[i].show;
        describe(columns_row(nodes), &cluster->nodes[i], &sights[i]);
    }
    char certs[DEV_FILE_SIZE];
    dev_cluster_certs(cluster, DEV_ROOT, certs);
    json_t *object = json_object();
    cli_json_string(object, "dir", cluster->dir);
    cli_json_bool(object, "initialized", cluster->initialized);
    cli_json_string(object, "certs", cluster->secure ? certs : NULL);
    cli_json_set(object, "nodes", columns_json(nodes));
    columns_print(nodes, ">NODE, ~STATE, ~REGION, CLIENTS, >PID, >REPLICAS, >LEADS, >UP");
    if (cli->format == CLI_TABLE && cluster->etcd) { print_etcd(cli, cluster); }
    dev_trips_show(cli, cluster, &shows, object);
    columns_end(cli, object);
}
