// SPDX-License-Identifier: Apache-2.0
// Nodes are started one after the other, each when the one before answers, so that they ask to join
// in the order of their numbers; the first three, which found the cluster, get their ids in that
// order, later ones in the order in which the catalogue registers them. A step that fails leaves
// what runs running: `dev up` again goes on from there, `dev down` ends it.
#include "api/cli/dev/dev_ask.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/cert/cert.h"
#include "api/toolkit/dev/dev_ports.h"
#include "api/toolkit/dev/dev_relay.h"
#include "api/toolkit/formats/lines.h"

#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum {
    UP_START_MS = 20000,
    UP_LIVE_MS = 20000,
    UP_PAUSE_MS = 50,
    UP_LOG_LINES = 5,
    UP_ASK_MS = 1000
};

// --- What went wrong

// The last lines of the log say more than we could.
static void show_log(struct cli *cli, const struct dev_cluster *cluster,
                     const struct dev_node *node) {
    char path[DEV_FILE_SIZE];
    struct buf kept[UP_LOG_LINES];
    dev_cluster_path(cluster, node, "log", path);
    FILE *file = fopen(path, "re");
    if (file == NULL) { return; }
    for (int i = 0; i < UP_LOG_LINES; i++) {
        buf_init(&kept[i], TEXT_BUF_MAX);
    }
    struct lines lines;
    struct slice line = SLICE_EMPTY;
    bool end = false;
    lines_init(&lines, file, 1 << 20);
    while (lines_next(&lines, &line, &end, NULL) == STATUS_OK && !end) {
        struct buf *place = &kept[lines.number % UP_LOG_LINES];
        buf_reset(place);
        text_escape(place, line, TEXT_LINE);
    }
    for (uint64_t i = 1; i <= UP_LOG_LINES; i++) {
        struct buf *place = &kept[(lines.number + i) % UP_LOG_LINES];
        if (place->size > 0) {
            cli_warn(cli, "  log: %.*s", (int)(place->size < 300 ? place->size : 300),
                     (const char *)place->data);
        }
        buf_deinit(place);
    }
    lines_deinit(&lines);
    (void)fclose(file);
}

static enum cli_exit node_failed(struct cli *cli, const struct dev_cluster *cluster,
                                 const struct dev_node *node, const struct err *err) {
    if (dev_ask_report_unmigrated(cli, cluster, node)) { return CLI_FAILED; }
    char hint[DEV_FILE_SIZE + 32];
    char path[DEV_FILE_SIZE];
    dev_cluster_path(cluster, node, "log", path);
    (void)snprintf(hint, sizeof(hint), "see the log at %s", path);
    enum cli_exit exit = cli_fail_err(cli, err, hint);
    show_log(cli, cluster, node);
    return exit;
}

// --- Steps

static const char ANEW_HINT[] =
    "delete it with lightcone dev down --wipe, or use a different --dir";

// Takes --distance and --port for a new cluster. One that exists keeps the addresses it has.
static enum cli_exit choose_addresses(struct cli *cli, struct dev_cluster *cluster) {
    const bool distance = args_flag(&cli->args, "distance");
    const uint16_t port = (uint16_t)args_number(&cli->args, "port");
    if (!cluster->exists) {
        cluster->distance = distance;
        cluster->first_port = port;
        return CLI_OK;
    }
    struct err err = {0};
    if (distance && !cluster->distance) {
        (void)err_set(&err, STATUS_ALREADY_EXISTS,
                      "the cluster in %.150s was created without --distance", cluster->dir);
    } else if (port != 0 && port != cluster->first_port) {
        (void)err_set(
            &err, STATUS_ALREADY_EXISTS,
            "the cluster in %.150s was created without --port %u, and its ports cannot be changed",
            cluster->dir, port);
    } else {
        return CLI_OK;
    }
    return cli_fail_err(cli, &err, ANEW_HINT);
}

// Takes --secure for a new cluster. One that exists stays as it is.
static enum cli_exit choose_security(struct cli *cli, struct dev_cluster *cluster) {
    if (!args_flag(&cli->args, "secure")) { return CLI_OK; }
    if (args_flag(&cli->args, "distance")) {
        return cli_usage(
            cli, "--secure cannot be used with --distance: the relay must read the peer handshake, "
                 "which TLS encrypts");
    }
    if (cluster->exists && !cluster->secure) {
        struct err err = {0};
        (void)err_set(&err, STATUS_ALREADY_EXISTS,
                      "the cluster in %.150s was created without --secure", cluster->dir);
        return cli_fail_err(cli, &err, ANEW_HINT);
    }
    cluster->secure = true;
    return CLI_OK;
}

static enum cli_exit choose_etcd(struct cli *cli, struct dev_cluster *cluster) {
    if (!args_flag(&cli->args, "etcd")) { return CLI_OK; }
    if (cluster->exists && !cluster->etcd) {
        struct err err = {0};
        (void)err_set(&err, STATUS_ALREADY_EXISTS,
                      "the cluster in %.150s was created without --etcd", cluster->dir);
        return cli_fail_err(cli, &err, ANEW_HINT);
    }
    if (cluster->first_port > DEV_FIRST_PORT_ETCD_MAX) {
        return cli_usage(cli, "--port: must be at most %d with --etcd", DEV_FIRST_PORT_ETCD_MAX);
    }
    cluster->etcd = true;
    return CLI_OK;
}

static enum cli_exit plan(struct cli *cli, struct dev_cluster *cluster) {
    const char *regions = args_text(&cli->args, "regions");
    uint32_t nodes = (uint32_t)args_number(&cli->args, "nodes");
    struct err err = {0};
    bool same = !args_has(&cli->args, "nodes") || nodes == cluster->node_count;
    if (cluster->exists && same) { return CLI_OK; }
    if (cluster->exists && nodes < cluster->node_count) {
        (void)err_set(&err, STATUS_ALREADY_EXISTS,
                      "the cluster in %.150s has %u nodes, and `dev up` cannot remove nodes",
                      cluster->dir, cluster->node_count);
        return cli_fail_err(cli, &err, ANEW_HINT);
    }
    enum status st = dev_cluster_plan(cluster, nodes, regions, &err);
    // A relay that runs has no wires for the new nodes.
    if (st == STATUS_OK) { st = dev_relay_stop(cluster, &err); }
    if (st == STATUS_OK) { st = dev_cluster_save(cluster, &err); }
    if (st == STATUS_OK) {
        cluster->exists = true;
        return CLI_OK;
    }
    if (st == STATUS_INVALID_ARGUMENT) { return cli_usage(cli, "%s", err.message); }
    const bool may_choose = st == STATUS_UNAVAILABLE && !cluster->exists;
    return cli_fail_err(cli, &err, may_choose ? "choose other ports with --port" : NULL);
}

static bool has_file(const char *dir, const char *name) {
    char path[DEV_FILE_SIZE + 16];
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    return access(path, F_OK) == 0;
}

// Makes the certificate unless it is there. It lasts nearly as long as the CA, since a development
// cluster has no operator to renew it.
static enum status issue(const struct dev_cluster *cluster, enum tls_kind kind, const char *name,
                         struct err *err) {
    char dir[DEV_FILE_SIZE];
    dev_cluster_certs(cluster, name, dir);
    if (has_file(dir, kind == TLS_NODE ? "node.crt" : "client.crt")) { return STATUS_OK; }
    dev_cluster_certs(cluster, "", dir);
    const char *const host = "127.0.0.1";  // etcd's clients verify the address that they dial
    const struct cert_request request = {.dir = dir,
                                         .now_s = time(NULL),
                                         .days = CERT_CA_DAYS,
                                         .kind = kind,
                                         .names = &name,
                                         .name_count = 1,
                                         .hosts = &host,
                                         .host_count = cluster->etcd && kind == TLS_NODE ? 1 : 0};
    return cert_issue(&request, NULL, err);
}

static enum cli_exit certify(struct cli *cli, const struct dev_cluster *cluster) {
    char dir[DEV_FILE_SIZE];
    struct err err = {0};
    dev_cluster_certs(cluster, "", dir);
    const struct cert_request ca = {.dir = dir, .now_s = time(NULL), .cluster = "dev"};
    enum status st = has_file(dir, "ca.crt") ? STATUS_OK : cert_ca_create(&ca, NULL, &err);
    if (st == STATUS_OK) { st = issue(cluster, TLS_USER, DEV_ROOT, &err); }
    for (uint32_t i = 0; st == STATUS_OK && i < cluster->node_count; i++) {
        char name[TLS_WORD_SIZE];
        (void)snprintf(name, sizeof(name), "node-%u", cluster->nodes[i].number);
        st = issue(cluster, TLS_NODE, name, &err);
    }
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, ANEW_HINT);
}

static enum cli_exit start(struct cli *cli, const struct dev_cluster *cluster) {
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct dev_node *node = &cluster->nodes[i];
        struct err err = {0};
        enum cli_exit exit = dev_ask_start(cli, cluster, node);
        if (exit != CLI_OK) { return exit; }
        if (dev_ask_wait_up(cluster, node, UP_START_MS, &err) != STATUS_OK) {
            return node_failed(cli, cluster, node, &err);
        }
    }
    return CLI_OK;
}

static enum cli_exit initialize(struct cli *cli, struct dev_cluster *cluster) {
    if (cluster->initialized) { return CLI_OK; }
    struct err err = {0};
    uint32_t replicas = cluster->node_count >= 3 ? 3 : 1;
    if (dev_ask_init(cluster, &cluster->nodes[0], replicas, &err) != STATUS_OK) {
        return node_failed(cli, cluster, &cluster->nodes[0], &err);
    }
    cluster->initialized = true;
    if (dev_cluster_save(cluster, &err) != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    return CLI_OK;
}

// What is still missing, for the message when time is up.
struct missing {
    uint32_t place;    // of the node in the cluster
    const char *what;  // NULL = nothing
};

// Every node has its id and knows all the others. (Whether it takes them for alive says nothing
// here: nodes without a common shard do not watch each other.)
static struct missing find_missing_node(struct dev_cluster *cluster, uint64_t *out_shards) {
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const Lightcone__V1__ClusterStatusResponse *status =
            dev_ask_status(cluster, &cluster->nodes[i]);
        if (status == NULL) { return (struct missing){i, "is not responding"}; }
        if (status->served_by == 0) { return (struct missing){i, "has not joined the cluster"}; }
        cluster->nodes[i].id = status->served_by;
        if (status->node_count < cluster->node_count) {
            return (struct missing){i, "has not discovered all nodes"};
        }
        *out_shards = status->shard_count;
    }
    return (struct missing){0, NULL};
}

// Every shard is led: a leader knows it of itself, others may not know.
static struct missing find_missing_leader(const struct dev_cluster *cluster, uint64_t shards) {
    uint64_t led = 0;
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const Lightcone__V1__NodeShowResponse *show =
            dev_ask_show(cluster, &cluster->nodes[i], UP_ASK_MS);
        if (show == NULL) { return (struct missing){i, "is not responding"}; }
        led += show->leader_count;
    }
    return (struct missing){0, led < shards ? "is running, but some shards have no leader" : NULL};
}

static struct missing find_missing(struct dev_cluster *cluster) {
    uint64_t shards = 0;
    struct missing missing = find_missing_node(cluster, &shards);
    return missing.what == NULL ? find_missing_leader(cluster, shards) : missing;
}

static int by_id(const void *a, const void *b) {
    const struct dev_node *left = a;
    const struct dev_node *right = b;
    return left->id < right->id ? -1 : left->id > right->id ? 1 : 0;
}

static enum cli_exit wait_complete(struct cli *cli, struct dev_cluster *cluster) {
    struct wait wait = wait_start(UP_LIVE_MS, UP_PAUSE_MS);
    struct missing missing = find_missing(cluster);
    while (missing.what != NULL && wait_again(&wait)) {
        missing = find_missing(cluster);
    }
    struct err err = {0};
    if (missing.what != NULL) {
        const struct dev_node *node = &cluster->nodes[missing.place];
        (void)err_set(&err, STATUS_DEADLINE_EXCEEDED, "after %d s node %u %s", UP_LIVE_MS / 1000,
                      dev_cluster_name(node), missing.what);
        return node_failed(cli, cluster, node, &err);
    }
    qsort(cluster->nodes, cluster->node_count, sizeof(cluster->nodes[0]), by_id);
    if (dev_cluster_save(cluster, &err) != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    return CLI_OK;
}

static enum cli_exit create_etcd_keyspace(struct cli *cli, struct dev_cluster *cluster) {
    struct err err = {0};
    if (dev_ask_create_etcd(cluster, &err) == STATUS_OK) { return wait_complete(cli, cluster); }
    err_wrap(&err, "cannot create the keyspace etcd");
    return cli_fail_err(cli, &err, "run the command again");
}

static void warn_of_other_target(struct cli *cli, const struct dev_cluster *cluster) {
    char addresses[LC_URL_ADDRESSES_SIZE];
    if (!dev_cluster_running_addresses(cluster->dir, addresses, sizeof(addresses))) { return; }
    const char *name = target_overriding_variable(addresses);
    if (name == NULL) { return; }
    cli_warn(cli,
             "warning: %s is set, so commands go to the cluster that it names, not to this one",
             name);
}

static enum cli_exit bring_up(struct cli *cli, struct dev_cluster *cluster) {
    enum cli_exit exit = choose_security(cli, cluster);
    if (exit == CLI_OK) { exit = choose_addresses(cli, cluster); }
    if (exit == CLI_OK) { exit = choose_etcd(cli, cluster); }
    if (exit == CLI_OK) { exit = plan(cli, cluster); }
    if (exit == CLI_OK && cluster->secure) { exit = certify(cli, cluster); }
    if (exit == CLI_OK) { exit = start(cli, cluster); }
    if (exit == CLI_OK) { exit = initialize(cli, cluster); }
    if (exit == CLI_OK) { exit = wait_complete(cli, cluster); }
    if (exit == CLI_OK && args_flag(&cli->args, "etcd")) {
        exit = create_etcd_keyspace(cli, cluster);
    }
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    if (dev_cluster_start_runner(cluster, &err) != STATUS_OK) {
        cli_warn(cli, "warning: cannot start the job runner: %s", err.message);
    }
    dev_ask_print(cli, cluster);
    warn_of_other_target(cli, cluster);
    if (cluster->secure) {
        cli_note(cli, "development cluster with TLS, loopback only; data and logs in %s",
                 cluster->dir);
        cli_note(cli,
                 "commands run as the user root; for applications, set "
                 "LIGHTCONE_CERTS=%s/certs/" DEV_ROOT,
                 cluster->dir);
    } else {
        cli_note(cli,
                 "insecure development cluster: no TLS or authentication, loopback only; data and "
                 "logs in %s",
                 cluster->dir);
    }
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    char dir[DEV_PATH_SIZE];
    struct dev_cluster cluster;
    struct err err = {0};
    enum status st = dev_cluster_directory(args_text(&cli->args, "dir"), dir, &err);
    if (st == STATUS_OK) { st = dev_cluster_open(&cluster, dir, &err); }
    if (st != STATUS_OK) {
        return cli_fail_err(cli, &err, "choose a different directory with --dir");
    }
    enum cli_exit exit = bring_up(cli, &cluster);
    dev_cluster_close(&cluster);
    return exit;
}

static const struct args_option options[] = {
    {.name = "nodes",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "number of nodes; a larger number adds nodes to an existing cluster",
     .fallback = "3",
     .number_min = 1,
     .number_max = DEV_NODES_MAX},
    {.name = "regions",
     .kind = ARGS_TEXT,
     .placeholder = "A,B,C",
     .help = "regions for new nodes, round-robin (default eu-central,us-east,ap-southeast)"},
    {.name = "distance",
     .kind = ARGS_FLAG,
     .help = "simulate network latency between nodes based on their regions"},
    {.name = "secure",
     .kind = ARGS_FLAG,
     .help = "enable TLS and access control; creates a CA and certificates for the nodes and "
             "the user root"},
    {.name = "etcd",
     .kind = ARGS_FLAG,
     .help = "create the keyspace etcd and serve etcd's API; the gRPC and JSON ports are "
             "400 and 500 above the client port"},
    {.name = "port",
     .kind = ARGS_NUMBER,
     .placeholder = "PORT",
     .help =
         "client port of the first node; other nodes use consecutive ports, and the peer, metrics "
         "and relay ports are 100, 200 and 300 higher (default: free ports from 7401)",
     .number_min = DEV_FIRST_PORT_MIN,
     .number_max = DEV_FIRST_PORT_MAX},
    DEV_OPTION_DIR,
};

const struct cli_command commands_dev_up = {
    .noun = "dev",
    .verb = "up",
    .operands = "",
    .summary = "start a local development cluster",
    .details =
        "Writes configuration files, starts one lightconed process per node, initializes the "
        "cluster if it is new, and waits until all nodes are ready. Running nodes are left alone, "
        "and killed nodes are restarted. Nodes listen on loopback only and use plaintext by "
        "default. With --secure, certificates are stored under certs/ in the state directory, and "
        "commands that discover the cluster use root's certificate. Repeat --regions when you add "
        "nodes. Simulated latency, ports and security mode are fixed at creation. A job runner "
        "starts too: it reads secrets/ and writes only below jobs/ in the state directory.",
    .examples = "  lightcone dev up\n"
                "  lightcone dev up && lightcone dev up --nodes 4   # add a node\n"
                "  lightcone dev up --nodes 5 --regions berlin,paris,tokyo\n"
                "  lightcone dev up --regions us-east,eu-west,ap-south --distance\n"
                "  lightcone dev up --secure && lightcone whoami\n"
                "  lightcone dev up --etcd && etcdctl --endpoints 127.0.0.1:7801 put a 1\n"
                "  lightcone dev up --dir ./second --port 8401\n"
                "  LIGHTCONED=./lightconed lightcone dev up --dir ./dev\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
