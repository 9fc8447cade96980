// SPDX-License-Identifier: Apache-2.0
// config.h - the settings of one node, as node.yaml says them.
// Invariants: a configuration that node_config_load returned has passed node_config_check; every
//             setting has one name, `section.key`, used in the file, in errors and in docs alike.
// Ownership:  the struct holds its texts; nothing is to be freed.
// Thread:     start of the process, before there are threads; no state is kept.
// See:        api/node/README.md; tests/unit/api/node/config_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"
#include "dataplane/obs/log.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    NODE_CONFIG_PATH_SIZE_MAX = 3968,    // leaves room for the names of files inside it
    NODE_CONFIG_ADDRESS_SIZE_MAX = 256,  // as in the catalogue
    NODE_CONFIG_NAME_SIZE_MAX = 128,     // likewise
    NODE_CONFIG_JOIN_MAX = 64,           // every node of the largest cluster
    NODE_CONFIG_SETTINGS_MAX = 64,
    NODE_CONFIG_MEMORY_MB_MIN = 512,
    NODE_CONFIG_FILE_SIZE_MAX = 64 << 10,
};

#define NODE_CONFIG_HTTP_DEFAULT "127.0.0.1:7399"

enum node_config_switch { NODE_CONFIG_AUTO, NODE_CONFIG_ON, NODE_CONFIG_OFF };

// The table in config_schema.c describes each setting. An unset string is empty.
struct node_config {
    char data_dir[NODE_CONFIG_PATH_SIZE_MAX];
    char listen_peer[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char listen_rpc[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char listen_http[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char listen_etcd[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char listen_etcd_http[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char advertise_peer[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char advertise_rpc[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char advertise_etcd[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char advertise_etcd_http[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char join[NODE_CONFIG_JOIN_MAX][NODE_CONFIG_ADDRESS_SIZE_MAX];
    uint32_t join_count;
    char region[NODE_CONFIG_NAME_SIZE_MAX];
    char zone[NODE_CONFIG_NAME_SIZE_MAX];
    char host[NODE_CONFIG_ADDRESS_SIZE_MAX];
    uint64_t nodes_per_host;
    int32_t latitude_microdegrees;
    int32_t longitude_microdegrees;
    bool insecure;
    bool allow_vulnerable_grpc;
    char tls_dir[NODE_CONFIG_PATH_SIZE_MAX];
    bool tls_plain_peers;
    char encryption_key_file[NODE_CONFIG_PATH_SIZE_MAX];
    char sso_file[NODE_CONFIG_PATH_SIZE_MAX];
    char audit_file[NODE_CONFIG_PATH_SIZE_MAX];
    char etcd_keyspace[NODE_CONFIG_NAME_SIZE_MAX];
    char etcd_tls_dir[NODE_CONFIG_PATH_SIZE_MAX];
    char etcd_version[NODE_CONFIG_NAME_SIZE_MAX];
    uint64_t etcd_progress_ms;
    uint64_t etcd_max_txn_ops;
    bool dev;
    uint64_t dev_max_cluster_version;
    uint64_t max_commit_bytes;
    uint64_t max_inflight_calls;
    uint64_t max_inflight_bytes;
    uint64_t memory_mb;
    uint64_t pollers;
    uint64_t cache_mb;
    uint64_t write_buffer_mb;
    uint64_t read_threads;
    uint64_t read_waiting_max;
    enum node_config_switch read_offload;
    uint64_t read_offload_min;
    uint64_t support_duration_ms;
    uint64_t election_timeout_ms;
    uint64_t clock_max_lead_ms;
    uint64_t clock_doubt_ms;
    uint64_t disk_slow_ms;
    uint64_t disk_sick_ms;
    uint64_t disk_stop_ms;
    uint64_t disk_recover_ms;
    uint64_t disk_reserve_mb;
    uint64_t disk_log_mb;
    uint64_t admission_slow_percent;
    uint64_t admission_stop_percent;
    bool admission_fair_sharing;
    enum log_level log_level;
    uint64_t log_slow_ms;
    uint64_t log_retain_mb;
    // Indexed like the table of settings.
    bool is_explicit[NODE_CONFIG_SETTINGS_MAX];
    bool is_quoted[NODE_CONFIG_SETTINGS_MAX];
};

void node_config_defaults(struct node_config *self);
// Ranges and what must fit together; INVALID_ARGUMENT names setting, value and limit.
NODISCARD enum status node_config_check(const struct node_config *self, struct err *err);
// Reads YAML text over the defaults and checks. `name` stands before the line number in errors.
// INVALID_ARGUMENT: unknown or repeated key, wrong type, value out of range, not YAML. *out is
// written only on success.
NODISCARD enum status node_config_parse(struct slice text, const char *name,
                                        struct node_config *out, struct err *err);
// The same from a file. NOT_FOUND when missing, IO when it cannot be read.
NODISCARD enum status node_config_load(const char *path, struct node_config *out, struct err *err);

// Where the settings come from: a file, and the command line, which wins.
struct node_config_source {
    const char *path;         // NULL = no file
    const char *const *sets;  // "section.key=value", ended by NULL; NULL = none
    // One of several nodes on the host, or NULL. It uses node-INSTANCE.yaml if that is beside
    // `path`. Otherwise it is a number, and derives its ports and paths from the other settings.
    const char *instance;
};
NODISCARD enum status node_config_gather(const struct node_config_source *source,
                                         struct node_config *out, struct err *err);
// Applies one "section.key=value". The caller runs node_config_check afterward.
NODISCARD enum status node_config_set(const char *text, struct node_config *config,
                                      struct err *err);
// Returns whether nodes_per_host or limits.memory_mb is set.
bool node_config_states_share(const struct node_config *self);
// Returns whether a listen address stands for all interfaces.
bool node_config_is_wildcard(const char *address);

// The memory budgets that have no setting of their own.
struct node_config_memory {
    uint64_t limit_mb;   // 0 = unlimited
    uint64_t usable_mb;  // the limit, or without one the host's memory
    uint64_t log_write_buffer_size;
    uint64_t open_calls_max;  // gRPC calls and streams, which take memory even when idle
};
// Fits the defaults to limits.memory_mb, or else to the lower of the cgroup's limit in bytes
// (UINT64_MAX if there is none) and the node's share of the host. Explicit settings keep their
// values.
struct node_config_memory node_config_fit_memory(struct node_config *self, uint64_t cgroup_limit,
                                                 uint64_t host_mb);

// Reports each value that is used literally but was probably meant otherwise, such as `$HOME/data`.
void node_config_each_suspicious(const struct node_config *self,
                                 void (*report)(const char *setting, const char *value,
                                                const char *why));
// For a node that has no data yet. Returns INVALID_ARGUMENT for an unexpanded variable that would
// put the data in an unintended directory, or hide the node's failure domain.
NODISCARD enum status node_config_check_new(const struct node_config *self, struct err *err);
// Reports each setting that differs in `wanted` and that a running node cannot change.
void node_config_each_pending(const struct node_config *running, const struct node_config *wanted,
                              void (*report)(const char *setting));

// Visits every setting. `name` is static; `value` is valid during the call, and empty if unset.
typedef void (*node_config_value_fn)(void *ctx, const char *name, const char *value);
void node_config_each_value(const struct node_config *self, node_config_value_fn visit, void *ctx);
