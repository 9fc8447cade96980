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
    NODE_CONFIG_JOIN_MAX = 16,
    NODE_CONFIG_FILE_SIZE_MAX = 64 << 10,
};

// The table in config_schema.c describes each setting. An unset string is empty.
struct node_config {
    char data_dir[NODE_CONFIG_PATH_SIZE_MAX];
    char listen_peer[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char listen_rpc[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char listen_http[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char advertise_peer[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char advertise_rpc[NODE_CONFIG_ADDRESS_SIZE_MAX];
    char join[NODE_CONFIG_JOIN_MAX][NODE_CONFIG_ADDRESS_SIZE_MAX];
    uint32_t join_count;
    char region[NODE_CONFIG_NAME_SIZE_MAX];
    char zone[NODE_CONFIG_NAME_SIZE_MAX];
    int32_t latitude_microdegrees;
    int32_t longitude_microdegrees;
    bool insecure;
    char tls_dir[NODE_CONFIG_PATH_SIZE_MAX];
    bool tls_plain_peers;
    char audit_file[NODE_CONFIG_PATH_SIZE_MAX];
    bool dev;
    uint64_t dev_max_cluster_version;
    uint64_t max_commit_bytes;
    uint64_t max_inflight_calls;
    uint64_t max_inflight_bytes;
    uint64_t cache_mb;
    uint64_t write_buffer_mb;
    uint64_t read_threads;
    uint64_t read_waiting_max;
    uint64_t support_duration_ms;
    uint64_t election_timeout_ms;
    uint64_t clock_max_lead_ms;
    uint64_t clock_doubt_ms;
    uint64_t disk_slow_ms;
    uint64_t disk_sick_ms;
    uint64_t disk_stop_ms;
    uint64_t disk_recover_ms;
    uint64_t disk_reserve_mb;
    uint64_t admission_slow_percent;
    uint64_t admission_stop_percent;
    enum log_level log_level;
    uint64_t log_slow_ms;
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
};
NODISCARD enum status node_config_gather(const struct node_config_source *source,
                                         struct node_config *out, struct err *err);
