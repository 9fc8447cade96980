// SPDX-License-Identifier: Apache-2.0
// main.c - lightconed: arguments, configuration, and a wait for the signal to stop.
//
// SIGTERM, SIGINT and SIGHUP are blocked in every thread and taken by the main thread (watch.c), so
// that what they do is ordinary code.

#include "api/daemon/daemon.h"
#include "api/daemon/host_share.h"
#include "api/daemon/migration.h"
#include "api/daemon/os.h"
#include "api/daemon/process.h"
#include "api/daemon/settings.h"
#include "api/daemon/watch.h"
#include "api/diagnostics/diagnostics.h"
#include "api/node/config.h"
#include "api/node/identity.h"
#include "api/rpc/rpc.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/release.h"
#include "dataplane/obs/log.h"

#include <popt.h>

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { EXIT_FAILED = 1, EXIT_USAGE = 2, DEV_START_MS = 10000, FILES_MIN = 128 };

struct arguments {
    char *config;
    char *instance;
    char **sets;  // ended by NULL
    char *data;
    char *rpc;
    char *peer;
    char *http;
    char *migrate;  // the directory
    int version;
    int pollers;
    int rebuilds_log;
    bool dev;
};

static const char USAGE[] =
    "usage: lightconed --config node.yaml [--instance NAME] [--set KEY=VALUE]... [--pollers N]\n"
    "       lightconed dev [--data DIR] [--rpc HOST:PORT] [--peer HOST:PORT] [--http HOST:PORT]\n"
    "                      [--set KEY=VALUE]...\n"
    "       lightconed migrate DATA_DIR\n"
    "       lightconed --version\n\n"
    "Runs one node of a Lightcone cluster.\n\n"
    "  --config FILE     configuration file; optional if --set is used\n"
    "  --instance NAME   run a further node on this host: a number from 2 to nodes_per_host,\n"
    "                    or the NAME of a file node-NAME.yaml beside the configuration file\n"
    "  --set KEY=VALUE   set a configuration key, overriding the file\n"
    "  --pollers N       number of threads that serve clients\n"
    "  --unsafe-rebuild-log\n"
    "                    start a single-node cluster whose Raft log is lost, from its data store;\n"
    "                    loses the commits since the last flush\n\n"
    "`lightconed dev` runs a single-node cluster on loopback and needs no configuration.\n\n"
    "  --data DIR        data directory (default: a temporary one, removed on exit)\n"
    "  --rpc HOST:PORT   listen address for clients\n"
    "  --peer HOST:PORT  listen address for other nodes\n"
    "  --http HOST:PORT  listen address for metrics and health probes\n\n"
    "`lightconed migrate` converts the data directory of a stopped node whose cluster version is\n"
    "below 13. Run it for every node, and then start them. It is safe to repeat.\n\n"
    "Examples:\n"
    "  lightconed --config /etc/lightcone/node.yaml\n"
    "  lightconed dev --data ./data        # keeps the data\n";

static int usage(const char *what, const char *argument) {
    (void)fprintf(stderr, "lightconed: %s%s%s\n%s", what, argument != NULL ? ": " : "",
                  argument != NULL ? argument : "", USAGE);
    return EXIT_USAGE;
}

static int parse_migrate(poptContext context, int argc, struct arguments *out) {
    const char *data_dir = poptGetArg(context);
    if (data_dir == NULL || data_dir[0] == '\0') { return usage("migrate needs DATA_DIR", NULL); }
    if (argc > 3) { return usage("migrate takes only DATA_DIR", NULL); }
    out->migrate = mem_strdup(data_dir);
    return 0;
}

// 0 when parsed; otherwise an exit code, negative for "done, all well".
static int parse(int argc, const char **argv, struct arguments *out) {
    int help = 0;
    struct poptOption options[] = {
        {"config", 'c', POPT_ARG_STRING, &out->config, 0, "configuration file", "FILE"},
        {"instance", 0, POPT_ARG_STRING, &out->instance, 0, "a further node on this host", "NAME"},
        {"set", 0, POPT_ARG_ARGV, &out->sets, 0, "set a configuration key", "KEY=VALUE"},
        {"data", 'd', POPT_ARG_STRING, &out->data, 0, "data directory (dev)", "DIR"},
        {"rpc", 0, POPT_ARG_STRING, &out->rpc, 0, "client address (dev)", "HOST:PORT"},
        {"peer", 0, POPT_ARG_STRING, &out->peer, 0, "peer address (dev)", "HOST:PORT"},
        {"http", 0, POPT_ARG_STRING, &out->http, 0, "metrics and probes (dev)", "HOST:PORT"},
        {"pollers", 0, POPT_ARG_INT, &out->pollers, 0, "threads that serve clients", "N"},
        {"unsafe-rebuild-log", 0, POPT_ARG_NONE, &out->rebuilds_log, 0, "replace a lost log", NULL},
        {"version", 0, POPT_ARG_NONE, &out->version, 0, "print the version", NULL},
        {"help", 'h', POPT_ARG_NONE, &help, 0, "print this help", NULL},
        POPT_TABLEEND,
    };
    poptContext context = poptGetContext("lightconed", argc, argv, options, 0);
    int code = poptGetNextOpt(context);
    int result = 0;
    if (code < -1) {
        result = usage(poptStrerror(code), poptBadOption(context, 0));
    } else if (help != 0) {
        (void)fputs(USAGE, stdout);
        result = -1;
    }
    const char *verb = poptGetArg(context);
    if (result == 0 && verb != NULL && strcmp(verb, "migrate") == 0) {
        result = parse_migrate(context, argc, out);
        (void)poptFreeContext(context);
        return result;
    }
    out->dev = verb != NULL && strcmp(verb, "dev") == 0;
    if (result == 0 && verb != NULL && !out->dev) { result = usage("unknown argument", verb); }
    if (result == 0 && out->version == 0 && !out->dev && out->config == NULL && out->sets == NULL) {
        result = usage("--config is required", NULL);
    }
    if (result == 0 && out->dev && out->config != NULL) {
        result = usage("--config cannot be used with dev", NULL);
    }
    if (result == 0 && out->dev && out->instance != NULL) {
        result = usage("--instance cannot be used with dev", NULL);
    }
    _Static_assert(RPC_POLLERS_MAX == 8, "the message names the limit");
    if (result == 0 && out->pollers > RPC_POLLERS_MAX) {
        result = usage("--pollers must be at most 8", NULL);
    }
    (void)poptFreeContext(context);
    return result;
}

static const char *or_null(const char *text) {
    return text[0] == '\0' ? NULL : text;
}

static void options_from(const struct node_config *config, struct daemon_options *out) {
    *out = (struct daemon_options){
        .rpc_listen = config->listen_rpc,
        .rpc_advertise = or_null(config->advertise_rpc),
        .http_listen = or_null(config->listen_http),
        .sso_file = or_null(config->sso_file),
        .audit_file = or_null(config->audit_file),
        .etcd = {.listen = {or_null(config->listen_etcd), or_null(config->listen_etcd_http)},
                 .advertise = {or_null(config->advertise_etcd),
                               or_null(config->advertise_etcd_http)},
                 .keyspace = config->etcd_keyspace,
                 .version = config->etcd_version,
                 .progress_ms = config->etcd_progress_ms,
                 .txn_ops_max = config->etcd_max_txn_ops},
        .dev = config->dev,
        .allows_vulnerable_grpc = config->allow_vulnerable_grpc,
        .shares_fairly = config->admission_fair_sharing,
        .commit_size_max = config->max_commit_bytes,
        .node =
            {
                .data_dir = config->data_dir,
                .key_file = or_null(config->encryption_key_file),
                .peer_listen = config->listen_peer,
                .peer_advertise = or_null(config->advertise_peer),
                .join_count = config->join_count,
                .region = config->region,
                .zone = config->zone,
                .host = config->host,
                .latitude_microdegrees = config->latitude_microdegrees,
                .longitude_microdegrees = config->longitude_microdegrees,
                .insecure = config->insecure,
                .plain_peers = config->tls_plain_peers,
                .cache_size = config->cache_mb << 20,
                .write_buffer_size = config->write_buffer_mb << 20,
                .support_duration_ms = config->support_duration_ms,
                .election_ms_min = config->election_timeout_ms,
                .clock_lead_ms_max = config->clock_max_lead_ms,
                .clock_doubt_us = config->clock_doubt_ms * 1000,
                .disk = {.slow_ns = config->disk_slow_ms * 1000000,
                         .sick_ns = config->disk_sick_ms * 1000000,
                         .fail_ns = config->disk_stop_ms * 1000000,
                         .recover_ns = config->disk_recover_ms * 1000000},
                .admission = {.slow = (uint32_t)config->admission_slow_percent * 10,
                              .stop = (uint32_t)config->admission_stop_percent * 10},
                .disk_reserve_size = config->disk_reserve_mb << 20,
                .log_size = config->disk_log_mb << 20,
                .read_offload_min = (uint32_t)config->read_offload_min,
                .read_waiting_max = (uint32_t)config->read_waiting_max,
                .calls_max = (uint32_t)config->max_inflight_calls,
                .shard_bytes_max = config->max_inflight_bytes,
                .spoken_version = (uint32_t)config->dev_max_cluster_version,
            },
    };
    for (uint32_t i = 0; i < config->join_count; i++) {
        out->node.join[i] = config->join[i];
    }
}

static void copy(char *out, size_t size, const char *text) {
    (void)snprintf(out, size, "%s", text);
}

// A container's port is usually published on the same port of its host.
static void advertise_published_port(const char *listen,
                                     char advertise[NODE_CONFIG_ADDRESS_SIZE_MAX]) {
    if (advertise[0] == '\0' && node_config_is_wildcard(listen)) {
        (void)snprintf(advertise, NODE_CONFIG_ADDRESS_SIZE_MAX, "127.0.0.1%s",
                       strrchr(listen, ':'));
    }
}

// One node, no configuration: the data directory is a new temporary one unless it is named.
static enum status dev_config(const struct arguments *arguments, struct node_config *config,
                              bool *out_temporary, struct err *err) {
    node_config_defaults(config);
    config->dev = true;
    copy(config->region, sizeof(config->region), "dev");
    if (arguments->rpc != NULL) {
        copy(config->listen_rpc, sizeof(config->listen_rpc), arguments->rpc);
    }
    if (arguments->http != NULL) {
        copy(config->listen_http, sizeof(config->listen_http), arguments->http);
    }
    copy(config->listen_peer, sizeof(config->listen_peer),
         arguments->peer != NULL ? arguments->peer : "127.0.0.1:0");
    copy(config->data_dir, sizeof(config->data_dir),
         arguments->data != NULL ? arguments->data : "");
    for (char **set = arguments->sets; set != NULL && *set != NULL; set++) {
        const enum status st = node_config_set(*set, config, err);
        if (st != STATUS_OK) { return st; }
    }
    advertise_published_port(config->listen_rpc, config->advertise_rpc);
    advertise_published_port(config->listen_etcd, config->advertise_etcd);
    advertise_published_port(config->listen_etcd_http, config->advertise_etcd_http);
    *out_temporary = arguments->data == NULL && config->data_dir[0] == '\0';
    if (!*out_temporary) { return node_config_check(config, err); }
    const char *base = getenv("TMPDIR");
    (void)snprintf(config->data_dir, sizeof(config->data_dir), "%s/lightcone-dev-XXXXXX",
                   base != NULL ? base : "/tmp");
    if (mkdtemp(config->data_dir) == NULL) {
        return err_set(err, STATUS_IO, "cannot create temporary directory %s", config->data_dir);
    }
    return node_config_check(config, err);
}

static void announce(const struct node_config *config, const struct daemon *daemon,
                     bool temporary) {
    const bool has_tls = config->tls_dir[0] != '\0';
    (void)printf("lightconed: running one %s; clients dial %s; data in %s%s\n",
                 has_tls            ? "node with TLS"
                 : config->insecure ? "insecure node"
                                    : "insecure node on loopback",
                 config->advertise_rpc[0] != '\0' ? config->advertise_rpc
                                                  : daemon_rpc_address(daemon),
                 config->data_dir, temporary ? " (removed on exit)" : "");
    (void)fflush(stdout);
}

static struct node_config_source source_of(const struct arguments *arguments) {
    return (struct node_config_source){arguments->config, (const char *const *)arguments->sets,
                                       arguments->instance};
}

static int fail(const struct err *err) {
    (void)fprintf(stderr, "%slightconed: %s\n", log_journal_prefix(LOG_LEVEL_ERROR), err->message);
    return EXIT_FAILED;
}

static void warn_if_given(const char *value, const char *option, const char *setting) {
    if (value == NULL) { return; }
    LOG_WARN("config.ignored", LOG_STR("option", option),
             LOG_STR("why", "it applies only to `lightconed dev`"), LOG_STR("set", setting));
}

// Returns NULL if the retained log is disabled.
static struct retained_log *open_retained_log(const struct node_config *config) {
    if (config->log_retain_mb == 0) { return NULL; }
    const bool is_encrypted = config->encryption_key_file[0] != '\0';  // and lines can quote keys
    struct retained_log *log = retained_log_create(is_encrypted ? 0 : config->log_retain_mb << 20);
    log_set_copy(retained_log_add, log);
    stop_set_hook(retained_log_fatal, log);
    crash_set_log(log);
    return log;
}

// `failure` is why the node did not start, or NULL.
static void close_retained_log(struct retained_log *log, const char *failure) {
    if (log == NULL) { return; }
    if (failure != NULL) { retained_log_fatal(log, failure); }
    stop_set_hook(NULL, NULL);
    crash_set_log(NULL);
    log_set_copy(NULL, NULL);
    retained_log_destroy(log);
}

static bool is_new_node(const struct node_config *config) {
    char path[sizeof(config->data_dir) + sizeof("/" IDENTITY_FILE)];
    (void)snprintf(path, sizeof(path), "%s/" IDENTITY_FILE, config->data_dir);
    return access(path, F_OK) != 0 && errno == ENOENT;
}

// A node that has data must still start. One that has not asked for a share takes what there is.
static enum status claim_share(struct host_share *share, const struct node_config *config,
                               const struct settings *settings, struct err *err) {
    const enum status st = host_share_claim(share, getenv("LIGHTCONE_SHARES"), settings->effective,
                                            settings->host_mb, err);
    if (st == STATUS_OK || (is_new_node(config) && node_config_states_share(config))) { return st; }
    LOG_WARN("daemon.memory_overcommitted", LOG_STR("why", err->message));
    return STATUS_OK;
}

static int run(const struct arguments *arguments, struct node_config *config, bool temporary) {
    watch_block_signals();
    if (config->encryption_key_file[0] != '\0') { process_disable_core_dumps(); }
    struct retained_log *retained_log = open_retained_log(config);
    if (!arguments->dev) {
        warn_if_given(arguments->data, "--data", "data_dir");
        warn_if_given(arguments->rpc, "--rpc", "listen.rpc");
        warn_if_given(arguments->peer, "--peer", "listen.peer");
        warn_if_given(arguments->http, "--http", "listen.http");
    }
    struct settings settings;
    settings_init(&settings, source_of(arguments), config);
    log_set_level(config->log_level);  // only now, so that it cannot hide the warnings above
    struct daemon_options options;
    options_from(config, &options);
    options.open_calls_max = (uint32_t)settings.memory.open_calls_max;
    options.node.log_write_buffer_size = settings.memory.log_write_buffer_size;
    options.node.memory_mb = settings.memory.limit_mb;
    options.node.read_threads = settings.threads.readers;
    options.node.cache_threads = settings.threads.cache_readers;
    options.node.compaction_threads = settings.threads.compactions;
    options.node.rebuilds_log = arguments->rebuilds_log != 0;
    options.node.alone = arguments->dev;
    options.poller_count =
        arguments->pollers > 0 ? (uint32_t)arguments->pollers : settings.threads.pollers;
    settings.effective->pollers = options.poller_count;
    options.config = settings.effective;
    options.retained_log = retained_log;
    struct daemon *daemon = NULL;
    struct err err = {0};
    struct certificates certificates;
    enum status st = certificates_open(&certificates, config, &err);
    options.node.tls = certificates.node.keeper;
    options.etcd.tls = certificates.etcd.keeper;
    struct host_share share = {-1};
    if (st == STATUS_OK) { st = claim_share(&share, config, &settings, &err); }
    if (st == STATUS_OK) { st = daemon_start(&options, &daemon, &err); }
    if (st != STATUS_OK) { goto out; }
    settings_log_sizes(&settings);
    daemon_set_slow_ms(daemon, config->log_slow_ms);
    if (arguments->dev && daemon_wait_usable(daemon, DEV_START_MS)) {
        announce(config, daemon, temporary);
    }
    // Ready means open stores and ports: waiting for a majority would hang the first node.
    (void)notify_manager("READY=1");
    watch_until_stopped(daemon, &settings, &certificates);
    (void)notify_manager("STOPPING=1");
    daemon_stop(daemon);
out:
    host_share_release(&share);
    certificates_close(&certificates);
    settings_deinit(&settings);
    close_retained_log(retained_log, st == STATUS_OK ? NULL : err.message);
    return st == STATUS_OK ? EXIT_SUCCESS : fail(&err);
}

static int remove_entry(const char *path, const struct stat *info, int kind, struct FTW *walk) {
    (void)info;
    (void)kind;
    (void)walk;
    return remove(path);
}

// A node that has data only warns about these mistakes, because it must still start.
static enum status check_new_node(const struct arguments *arguments,
                                  const struct node_config *config, struct err *err) {
    if (!arguments->dev && arguments->data != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "--data applies only to `lightconed dev`; set data_dir instead");
    }
    return node_config_check_new(config, err);
}

static int serve(const struct arguments *arguments) {
    struct err err = {0};
    const uint64_t files = process_raise_files();
    if (files < FILES_MIN) {
        (void)err_set(&err, STATUS_RESOURCE_EXHAUSTED,
                      "at most %llu files may be open (ulimit -Hn); a node needs %d, "
                      "plus one per client and one per 64 MiB of data",
                      (unsigned long long)files, FILES_MIN);
        return fail(&err);
    }
    struct node_config *config = mem_alloc(sizeof(*config));
    bool temporary = false;
    const struct node_config_source source = source_of(arguments);
    enum status st = arguments->dev ? dev_config(arguments, config, &temporary, &err)
                                    : node_config_gather(&source, config, &err);
    if (st == STATUS_OK && is_new_node(config)) { st = check_new_node(arguments, config, &err); }
    int code = st == STATUS_OK ? migration_check(config->data_dir) : fail(&err);
    if (code == 0) { code = run(arguments, config, temporary); }
    if (temporary) { (void)nftw(config->data_dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS); }
    mem_free(config);
    return code;
}

int main(int argc, const char **argv) {
    crash_init();
    allocator_init();
    process_unblock(STDOUT_FILENO);
    process_unblock(STDERR_FILENO);
    process_ignore_write_signals();
    struct arguments arguments = {0};
    int code = parse(argc, argv, &arguments);
    if (code < 0) {
        code = EXIT_SUCCESS;
    } else if (code == 0 && arguments.version != 0) {
        (void)puts("lightconed " RELEASE_VERSION);
    } else if (code == 0 && arguments.migrate != NULL) {
        (void)process_raise_files();
        code = migration_run(arguments.migrate);
    } else if (code == 0) {
        code = serve(&arguments);
    }
    for (char **set = arguments.sets; set != NULL && *set != NULL; set++) {
        free(*set);  // lint: allow allocation: made by popt
    }
    mem_free(arguments.migrate);
    free(arguments.sets);      // lint: allow allocation: made by popt
    free(arguments.config);    // lint: allow allocation: made by popt
    free(arguments.instance);  // lint: allow allocation: made by popt
    free(arguments.data);      // lint: allow allocation: made by popt
    free(arguments.rpc);       // lint: allow allocation: made by popt
    free(arguments.http);      // lint: allow allocation: made by popt
    free(arguments.peer);      // lint: allow allocation: made by popt
    return code;
}
