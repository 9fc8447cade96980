// SPDX-License-Identifier: Apache-2.0
// Design: one table of settings; values are read and checked by type, so a new setting is one line
// there, one field in the header and one line of defaults. Numbers are decimal; `010` is an error,
// never eight. A setting whose name ends in a unit also accepts a value with a unit (units.h).
// After changing the table, run deploy/reference/generate.
#include "api/node/config_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/units.h"

#include <assert.h>
#include <ctype.h>
#include <stddef.h>
#include <string.h>

enum {
    KIB = 1 << 10,
    MIB = 1 << 20,
    PORT_MAX = 65535,
    MICRODEGREES_PER_DEGREE = 1000000,
    DECIMALS_MAX = 6,
    SHOWN_SIZE_MAX = 48,  // of a value, in an error
};

#define SETTING(kind, key, member, low, high)                                                    \
    .name = (key), .type = (kind), .offset = offsetof(struct node_config, member), .min = (low), \
    .max = (high)
#define TEXT(kind, key, member) \
    SETTING(kind, key, member, 0, sizeof(((struct node_config *)0)->member))
#define NUMBER(key, member, low, high) SETTING(CONFIG__NUMBER, key, member, low, high)

const struct config__setting CONFIG__SETTINGS[] = {
    {TEXT(CONFIG__PATH, "data_dir", data_dir),
     .help = "Data directory; required. A relative path starts at the working directory. It is "
             "created if its parent exists."},
    {TEXT(CONFIG__LISTEN, "listen.peer", listen_peer),
     .help = "Address for other nodes. Port 0 selects a free port. A non-loopback address "
             "requires `tls.dir` or `insecure`."},
    {TEXT(CONFIG__LISTEN, "listen.rpc", listen_rpc),
     .help = "Address for gRPC clients, with the same rules as `listen.peer`."},
    {TEXT(CONFIG__LISTEN, "listen.http", listen_http), .optional = true,
     .help = "Address for metrics and probes, on any interface. If unset, the node uses "
             "127.0.0.1:7399 when that is free."},
    {TEXT(CONFIG__LISTEN, "listen.etcd", listen_etcd), .optional = true,
     .help = "Address for etcd's gRPC API, with the same rules as `listen.peer`."},
    {TEXT(CONFIG__LISTEN, "listen.etcd_http", listen_etcd_http), .optional = true,
     .help = "The same for etcd's JSON API and probes. It needs its own port."},
    {TEXT(CONFIG__ADDRESS, "advertise.peer", advertise_peer), .optional = true,
     .help = "Address that other nodes connect to. Defaults to `listen.peer`, and is required if"
             " that is a wildcard. The node logs `node.address.doubtful` at startup if it looks "
             "unreachable."},
    {TEXT(CONFIG__ADDRESS, "advertise.rpc", advertise_rpc), .optional = true,
     .help = "Address that clients connect to. Defaults to `listen.rpc`, and is required if that"
             " is a wildcard."},
    {TEXT(CONFIG__ADDRESS, "advertise.etcd", advertise_etcd), .optional = true,
     .help = "Like `advertise.rpc`, for `listen.etcd`."},
    {TEXT(CONFIG__ADDRESS, "advertise.etcd_http", advertise_etcd_http), .optional = true,
     .help = "Like `advertise.rpc`, for `listen.etcd_http`."},
    {SETTING(CONFIG__JOIN, "join", join, 0, NODE_CONFIG_ADDRESS_SIZE_MAX),
     .help = "Up to 64 peer addresses of seed nodes, used to join the cluster and to rediscover "
             "unreachable peers. A host name stands for all its addresses. The list may include "
             "this node."},
    {TEXT(CONFIG__NAME, "region", region),
     .help =
         "The node's region. Replicas are spread across regions first, then zones, then hosts."},
    {TEXT(CONFIG__NAME, "zone", zone), .help = "The node's availability zone."},
    {TEXT(CONFIG__NAME, "host", host), .optional = true,
     .help = "The machine that the node runs on, as a name that is unique in the cluster. Nodes on "
             "one host count as one failure domain and one clock. Defaults to `advertise.peer` "
             "without the port, so set it if nodes on one machine advertise different names or "
             "addresses, as containers do."},
    {NUMBER("nodes_per_host", nodes_per_host, 1, 64),
     .help = "The number of [nodes on this machine](../how-to/several-nodes.md). Each gets an "
             "equal share of its cores and memory."},
    {SETTING(CONFIG__DEGREES, "latitude", latitude_microdegrees, 0, 90),
     .help = "The node's latitude, with at most six decimals."},
    {SETTING(CONFIG__DEGREES, "longitude", longitude_microdegrees, 0, 180),
     .help = "The node's longitude, with at most six decimals."},
    {SETTING(CONFIG__FLAG, "insecure", insecure, 0, 1),
     .help = "Allows plaintext connections on non-loopback addresses."},
    {SETTING(CONFIG__FLAG, "allow_vulnerable_grpc", allow_vulnerable_grpc, 0, 1),
     .help = "Allows a gRPC version with [known vulnerabilities](../how-to/install.md#libraries) "
             "on non-loopback addresses."},
    {TEXT(CONFIG__PATH, "tls.dir", tls_dir), .optional = true, .reloadable = true,
     .help = "Directory with `ca.crt`, `node.crt` and `node.key`. Enables TLS and access "
             "control. Turning TLS on or off requires a restart."},
    {SETTING(CONFIG__FLAG, "tls.plain_peers", tls_plain_peers, 0, 1),
     .help = "Also allows plaintext between nodes, while a running cluster migrates to TLS. "
             "Requires `tls.dir`."},
    {TEXT(CONFIG__PATH, "encryption.key_file", encryption_key_file), .optional = true,
     .help = "File of master keys, newest first. A node that has it at its first start is "
             "[encrypted at rest](../how-to/encryption.md), and then always needs it. The file is "
             "reread every five seconds and on SIGHUP."},
    {TEXT(CONFIG__PATH, "sso.file", sso_file), .optional = true,
     .help = "File that lists the identity providers for [single "
             "sign-on](../how-to/single-sign-on.md). The node rereads it, and their keys, every "
             "second. Requires `tls.dir`."},
    {TEXT(CONFIG__PATH, "audit.file", audit_file), .optional = true,
     .help = "File for the audit log. If unset, audit events go to the main log."},
    {TEXT(CONFIG__NAME, "etcd.keyspace", etcd_keyspace),
     .help = "The `--etcd` keyspace that the etcd ports serve."},
    {TEXT(CONFIG__PATH, "etcd.tls_dir", etcd_tls_dir), .optional = true, .reloadable = true,
     .help = "Replaces `tls.dir` on the etcd ports, where a client certificate's common name then "
             "names its user. Requires `tls.dir`. Adding or removing it requires a restart."},
    {TEXT(CONFIG__NAME, "etcd.version", etcd_version),
     .help = "The etcd version reported to clients."},
    {NUMBER("etcd.progress_ms", etcd_progress_ms, 100, 3600000),
     .help = "Interval of progress notifications on idle etcd watches."},
    {NUMBER("etcd.max_txn_ops", etcd_max_txn_ops, 1, 1024),
     .help = "Most comparisons, or operations per branch, in an etcd transaction."},
    {SETTING(CONFIG__FLAG, "dev", dev, 0, 1),
     .help = "Enables fault injection for development: partitions and clock shifts."},
    {NUMBER("dev_max_cluster_version", dev_max_cluster_version, 0, CLUSTER_VERSION_MAX),
     .help = "For upgrade tests: the highest cluster version that the node claims to support, "
             "from 13; 0 means no cap. Requires `dev`."},
    {NUMBER("limits.max_commit_bytes", max_commit_bytes, KIB, 16 * MIB),
     .help = "Maximum size of one commit."},
    {NUMBER("limits.max_inflight_calls", max_inflight_calls, 1, 1000000),
     .help = "Maximum concurrent client requests on this node. Further ones fail with "
             "`OVERLOADED`."},
    {NUMBER("limits.max_inflight_bytes", max_inflight_bytes, 16 * MIB, UINT64_C(16) << 30),
     .help = "Maximum size of in-flight Raft proposals per shard."},
    {NUMBER("limits.memory_mb", memory_mb, 0, 1 << 30),
     .help = "Memory available to the node; 0 means its share of the machine, or the cgroup's "
             "limit if that is lower. The [memory defaults](../how-to/hardware.md#memory-limits) "
             "follow it. This is not a hard cap."},
    {NUMBER("limits.pollers", pollers, 0, 8),
     .help = "Threads that serve gRPC; 0 means one per four [usable "
             "cores](../how-to/hardware.md#threads), from 1 to 8. `--pollers` overrides it."},
    {NUMBER("limits.cache_mb", cache_mb, 8, 1 << 20),
     .help = "Block cache size of the data store. The default applies to 2GiB of memory, and grows "
             "by a quarter of any more that a memory limit or `nodes_per_host` gives the node."},
    {NUMBER("limits.write_buffer_mb", write_buffer_mb, 1, 4096),
     .help = "Size of one memtable of the data store. A node holds about five when flushes fall "
             "behind."},
    {NUMBER("read.threads", read_threads, 0, 256),
     .help = "Threads for reads that miss the cache; 0 means one per usable core, from 4 to 32. At "
             "a lower priority, snapshots and watches get as many, and long scans half."},
    {NUMBER("read.waiting_max", read_waiting_max, 1, 1000000),
     .help = "Queue capacity of each pool of read threads. Further reads fail with `OVERLOADED`."},
    {SETTING(CONFIG__SWITCH, "read.offload", read_offload, 0, NODE_CONFIG_OFF),
     .help = "Runs batches of cached point reads on extra threads instead of the event loop. "
             "`auto` enables this with more than two usable cores."},
    {NUMBER("read.offload_min", read_offload_min, 1, 128),
     .help = "Number of point reads in one iteration of the event loop at which "
             "`read.offload` takes effect."},
    {NUMBER("support_duration_ms", support_duration_ms, 50, 60000),
     .help = "Minimum duration of a liveness lease, on which leader leases depend. It is "
             "extended automatically for distant peers, up to 1500ms."},
    {NUMBER("election_timeout_ms", election_timeout_ms, 10, 60000),
     .help = "Minimum election timeout. The measured round trip to the farthest voter is added "
             "to it."},
    {NUMBER("clock.max_lead_ms", clock_max_lead_ms, 1, 60000),
     .help = "Timestamps further ahead of the local clock than this are rejected. Must "
             "exceed the clock skew between any two nodes."},
    {NUMBER("clock.doubt_ms", clock_doubt_ms, 1000, 86400000),
     .help = "A restarted node rejects commits if its clock may lag by more than this."},
    {NUMBER("disk.slow_ms", disk_slow_ms, 10, 600000),
     .help = "Raft log sync latency at which the node transfers its leaderships."},
    {NUMBER("disk.sick_ms", disk_sick_ms, 20, 600000),
     .help = "Sync latency at which the node stops leading and requesting liveness leases. Must "
             "exceed `disk.slow_ms`."},
    {NUMBER("disk.stop_ms", disk_stop_ms, 30, 600000),
     .help = "Sync latency at which the process exits with code 70. Must exceed `disk.sick_ms`."},
    {NUMBER("disk.recover_ms", disk_recover_ms, 10, 3600000),
     .help = "Time without an equally slow sync after which the disk leaves the `slow` or `sick`"
             " state."},
    {NUMBER("disk.reserve_mb", disk_reserve_mb, 0, 1 << 20),
     .help = "Free space on the data and log disks below which commits are rejected; 0 disables "
             "the check."},
    {NUMBER("disk.log_mb", disk_log_mb, 4, 1 << 20),
     .help =
         "Raft log that the node keeps for peers that are down; beyond it they need snapshots."},
    {NUMBER("admission.slow_percent", admission_slow_percent, 1, 99),
     .help = "Compaction backlog at which write throttling begins."},
    {NUMBER("admission.stop_percent", admission_stop_percent, 2, 100),
     .help = "Compaction backlog at which only small writes are admitted. Must exceed "
             "`admission.slow_percent`."},
    {SETTING(CONFIG__FLAG, "admission.fair_sharing", admission_fair_sharing, 0, 1),
     .help = "Makes active keyspaces take turns at each leader, and bulk commits yield to "
             "smaller requests."},
    {SETTING(CONFIG__LEVEL, "log.level", log_level, 0, LOG_LEVEL_COUNT - 1), .reloadable = true,
     .help = "Minimum level of the events logged to stderr."},
    {NUMBER("log.slow_ms", log_slow_ms, 0, 3600000), .reloadable = true,
     .help = "Requests slower than this are logged as `rpc.slow`; 0 disables this."},
    {NUMBER("log.retain_mb", log_retain_mb, 0, 4096),
     .help = "Size of the [retained log](../how-to/debug-bundle.md#the-retained-log) in the data "
             "directory; 0 disables it. An encrypted node keeps only 512KiB, in memory."},
};
const uint32_t CONFIG__SETTING_COUNT = sizeof(CONFIG__SETTINGS) / sizeof(CONFIG__SETTINGS[0]);
static_assert(sizeof(CONFIG__SETTINGS) <= NODE_CONFIG_SETTINGS_MAX * sizeof(CONFIG__SETTINGS[0]),
              "raise NODE_CONFIG_SETTINGS_MAX");

void node_config_defaults(struct node_config *self) {
    *self = (struct node_config){.listen_peer = "127.0.0.1:7400",
                                 .listen_rpc = "127.0.0.1:7401",
                                 .nodes_per_host = 1,
                                 .etcd_keyspace = "etcd",
                                 .etcd_version = "3.5.24",
                                 .etcd_progress_ms = 5000,
                                 .etcd_max_txn_ops = 128,
                                 .max_commit_bytes = 16 * MIB,
                                 .max_inflight_calls = 16384,
                                 .max_inflight_bytes = 64 * MIB,
                                 .cache_mb = 256,
                                 .write_buffer_mb = 64,
                                 .read_waiting_max = 4096,
                                 .read_offload_min = 16,
                                 .support_duration_ms = 700,
                                 .election_timeout_ms = 150,
                                 .clock_max_lead_ms = 1000,
                                 .clock_doubt_ms = 600000,
                                 .disk_slow_ms = 500,
                                 .disk_sick_ms = 3000,
                                 .disk_stop_ms = 10000,
                                 .disk_recover_ms = 10000,
                                 .disk_reserve_mb = 256,
                                 .disk_log_mb = 1024,
                                 .admission_slow_percent = 50,
                                 .admission_stop_percent = 90,
                                 .admission_fair_sharing = true,
                                 .log_slow_ms = 1000,
                                 .log_retain_mb = 32,
                                 .log_level = LOG_LEVEL_INFO};
}

const char *config__type_text(enum config__type type) {
    switch (type) {
    case CONFIG__PATH:
        return "a path";
    case CONFIG__LISTEN:
    case CONFIG__ADDRESS:
        return "host:port";
    case CONFIG__NAME:
        return "a name";
    case CONFIG__NUMBER:
        return "a whole number";
    case CONFIG__DEGREES:
        return "decimal degrees";
    case CONFIG__FLAG:
        return "true or false";
    case CONFIG__SWITCH:
        return "auto, true or false";
    case CONFIG__LEVEL:
        return "debug, info, warn or error";
    case CONFIG__JOIN:
        return "a list of host:port";
    case CONFIG__TYPE_COUNT:
        break;
    }
    return "?";
}

uint32_t config__text_count(const struct config__setting *setting,
                            const struct node_config *config) {
    const enum config__type type = setting->type;
    if (type == CONFIG__JOIN) { return config->join_count; }
    return type == CONFIG__PATH || type == CONFIG__LISTEN || type == CONFIG__ADDRESS ||
           type == CONFIG__NAME;
}

const char *config__text(const struct config__setting *setting, const struct node_config *config,
                         uint32_t index) {
    return (const char *)config + setting->offset + index * setting->max;
}

// --- Values by type -----------------------------------------------------------------------------

static enum status config_out_of_range(const struct config__setting *setting, const char *text,
                                       struct err *err) {
    const enum units_unit unit = units_of_setting(setting->name);
    char min[UNITS_TEXT_SIZE];
    char max[UNITS_TEXT_SIZE];
    return err_set(err, STATUS_INVALID_ARGUMENT, "%.*s is out of range; expected %s to %s",
                   SHOWN_SIZE_MAX, text, units_format(setting->min, unit, min),
                   units_format(setting->max, unit, max));
}

static enum status config_check_number(const struct config__setting *setting, uint64_t value,
                                       struct err *err) {
    if (value >= setting->min && value <= setting->max) { return STATUS_OK; }
    char text[UNITS_TEXT_SIZE];
    return config_out_of_range(setting, units_format(value, UNITS_NONE, text), err);
}

// Decimal digits only. False for anything else and for what 64 bits do not hold.
static bool config_read_digits(const char *text, size_t size, uint64_t *out) {
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++) {
        if (text[i] < '0' || text[i] > '9') { return false; }
        if (__builtin_mul_overflow(value, 10U, &value) ||
            __builtin_add_overflow(value, (uint64_t)(text[i] - '0'), &value)) {
            return false;
        }
    }
    *out = value;
    return size > 0;
}

static enum status config_wrong_type(const struct config__setting *setting, const char *text,
                                     struct err *err) {
    return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.*s\" is not %s", SHOWN_SIZE_MAX, text,
                   setting->type == CONFIG__JOIN ? "host:port" : config__type_text(setting->type));
}

static enum status config_set_number(const struct config__setting *setting,
                                     const struct config__scalar *value, uint64_t *out,
                                     struct err *err) {
    const struct units_range range = {
        .unit = units_of_setting(setting->name), .min = setting->min, .max = setting->max};
    if (range.unit != UNITS_NONE && value->size > 0 && strlen(value->text) == value->size &&
        isalpha((unsigned char)value->text[value->size - 1])) {
        return units_parse(value->text, range, out, err);
    }
    uint64_t number = 0;
    bool leading_zero = value->size > 1 && value->text[0] == '0';
    bool digits = strspn(value->text, "0123456789") == value->size && value->size > 0;
    if (!digits || leading_zero) { return config_wrong_type(setting, value->text, err); }
    if (!config_read_digits(value->text, value->size, &number)) {
        return config_out_of_range(setting, value->text, err);
    }
    enum status st = config_check_number(setting, number, err);
    if (st == STATUS_OK) { *out = number; }
    return st;
}

// [-]digits[.digits], at most six decimals, so that every value that is taken is exact.
static bool config_read_degrees(const char *text, size_t size, int64_t *out_micro) {
    bool negative = size > 0 && text[0] == '-';
    if (negative) {
        text++;
        size--;
    }
    const char *dot = memchr(text, '.', size);
    size_t whole_size = dot == NULL ? size : (size_t)(dot - text);
    size_t decimals = dot == NULL ? 0 : size - whole_size - 1;
    uint64_t whole = 0;
    uint64_t fraction = 0;
    if (whole_size > 3 || decimals > DECIMALS_MAX || (dot != NULL && decimals == 0)) {
        return false;
    }
    if (!config_read_digits(text, whole_size, &whole)) { return false; }
    if (decimals > 0 && !config_read_digits(dot + 1, decimals, &fraction)) { return false; }
    for (size_t i = decimals; i < DECIMALS_MAX; i++) {
        fraction *= 10;
    }
    int64_t micro = (int64_t)(whole * MICRODEGREES_PER_DEGREE + fraction);
    *out_micro = negative ? -micro : micro;
    return true;
}

static enum status config_check_degrees(const struct config__setting *setting, int64_t micro,
                                        struct err *err) {
    int64_t max = (int64_t)setting->max * MICRODEGREES_PER_DEGREE;
    if (micro >= -max && micro <= max) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%.6f is out of range; expected -%llu to %llu",
                   (double)micro / MICRODEGREES_PER_DEGREE, (unsigned long long)setting->max,
                   (unsigned long long)setting->max);
}

static enum status config_set_degrees(const struct config__setting *setting,
                                      const struct config__scalar *value, int32_t *out,
                                      struct err *err) {
    int64_t micro = 0;
    if (!config_read_degrees(value->text, value->size, &micro)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "\"%.*s\" is not a number of degrees with at most %d decimals",
                       SHOWN_SIZE_MAX, value->text, DECIMALS_MAX);
    }
    enum status st = config_check_degrees(setting, micro, err);
    if (st == STATUS_OK) { *out = (int32_t)micro; }
    return st;
}

static bool config_is_address(const char *text, bool any_port) {
    for (const char *c = text; *c != '\0'; c++) {
        if (*c <= 0x20 || *c > 0x7e) { return false; }
    }
    // The last colon parts host and port, since an IPv6 host has colons of its own.
    const char *colon = strrchr(text, ':');
    uint64_t port = 0;
    if (colon == NULL || colon == text ||
        !config_read_digits(colon + 1, strlen(colon + 1), &port)) {
        return false;
    }
    return port <= PORT_MAX && (port > 0 || any_port);
}

static enum status config_check_text(const struct config__setting *setting, const char *text,
                                     struct err *err) {
    switch (setting->type) {
    case CONFIG__PATH:
        for (const char *c = text; *c != '\0'; c++) {
            if ((unsigned char)*c < 0x20 || *c == 0x7f) {
                return err_set(err, STATUS_INVALID_ARGUMENT,
                               "a path must not contain control characters");
            }
        }
        return text[0] != '\0' ? STATUS_OK
                               : err_set(err, STATUS_INVALID_ARGUMENT, "a value is required");
    case CONFIG__LISTEN:
    case CONFIG__ADDRESS:
    case CONFIG__JOIN:
        if (config_is_address(text, setting->type == CONFIG__LISTEN)) { return STATUS_OK; }
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "\"%.*s\" is not host:port with a port from %d to %d", SHOWN_SIZE_MAX, text,
                       setting->type == CONFIG__LISTEN ? 0 : 1, PORT_MAX);
    case CONFIG__NAME:
        for (const char *c = text; *c != '\0'; c++) {
            if (*c <= 0x20 || *c > 0x7e) {
                return err_set(err, STATUS_INVALID_ARGUMENT,
                               "a name must be printable ASCII without spaces");
            }
        }
        return STATUS_OK;
    case CONFIG__NUMBER:
    case CONFIG__DEGREES:
    case CONFIG__FLAG:
    case CONFIG__SWITCH:
    case CONFIG__LEVEL:
    case CONFIG__TYPE_COUNT:
        break;
    }
    assert_fail(__FILE__, __LINE__, "only texts come here");
}

static enum status config_set_text(const struct config__setting *setting,
                                   const struct config__scalar *value, char *out, struct err *err) {
    if (value->size >= setting->max) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "too long (%llu bytes; the limit is %llu)",
                       (unsigned long long)value->size, (unsigned long long)setting->max - 1);
    }
    if (strlen(value->text) != value->size) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the value contains a NUL byte");
    }
    if (value->size == 0 && value->plain) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "missing value; expected %s",
                       config__type_text(setting->type));
    }
    enum status st = config_check_text(setting, value->text, err);
    if (st == STATUS_OK) { memcpy(out, value->text, value->size + 1); }
    return st;
}

static enum status config_set_flag(const struct config__setting *setting,
                                   const struct config__scalar *value, bool *out, struct err *err) {
    bool yes = strcasecmp(value->text, "true") == 0;
    if (strlen(value->text) != value->size || (!yes && strcasecmp(value->text, "false") != 0)) {
        return config_wrong_type(setting, value->text, err);
    }
    *out = yes;
    return STATUS_OK;
}

static enum status config_set_switch(const struct config__setting *setting,
                                     const struct config__scalar *value,
                                     enum node_config_switch *out, struct err *err) {
    if (strlen(value->text) == value->size && strcasecmp(value->text, "auto") == 0) {
        *out = NODE_CONFIG_AUTO;
        return STATUS_OK;
    }
    bool on = false;
    const enum status st = config_set_flag(setting, value, &on, err);
    if (st == STATUS_OK) { *out = on ? NODE_CONFIG_ON : NODE_CONFIG_OFF; }
    return st;
}

static enum status config_set_level(const struct config__setting *setting,
                                    const struct config__scalar *value, enum log_level *out,
                                    struct err *err) {
    if (log_level_parse(slice_make(value->text, value->size), out) == STATUS_OK) {
        return STATUS_OK;
    }
    return config_wrong_type(setting, value->text, err);
}

static enum status config_add_join(const struct config__setting *setting,
                                   const struct config__scalar *value, struct node_config *out,
                                   struct err *err) {
    if (out->join_count == NODE_CONFIG_JOIN_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "at most %d addresses are allowed",
                       NODE_CONFIG_JOIN_MAX);
    }
    enum status st = config_set_text(setting, value, out->join[out->join_count], err);
    if (st == STATUS_OK) { out->join_count++; }
    return st;
}

enum status config__set(const struct config__setting *setting, const struct config__scalar *value,
                        struct node_config *out, struct err *err) {
    void *place = (uint8_t *)out + setting->offset;
    out->is_explicit[setting - CONFIG__SETTINGS] = true;
    out->is_quoted[setting - CONFIG__SETTINGS] = !value->plain;
    switch (setting->type) {
    case CONFIG__PATH:
    case CONFIG__LISTEN:
    case CONFIG__ADDRESS:
    case CONFIG__NAME:
        return config_set_text(setting, value, place, err);
    case CONFIG__NUMBER:
        return config_set_number(setting, value, place, err);
    case CONFIG__DEGREES:
        return config_set_degrees(setting, value, place, err);
    case CONFIG__FLAG:
        return config_set_flag(setting, value, place, err);
    case CONFIG__SWITCH:
        return config_set_switch(setting, value, place, err);
    case CONFIG__LEVEL:
        return config_set_level(setting, value, place, err);
    case CONFIG__JOIN:
        return config_add_join(setting, value, out, err);
    case CONFIG__TYPE_COUNT:
        break;
    }
    assert_fail(__FILE__, __LINE__, "every setting has a type");
}

// --- The whole ----------------------------------------------------------------------------------

static enum status config_check_setting(const struct config__setting *setting,
                                        const struct node_config *self, struct err *err) {
    const void *place = (const uint8_t *)self + setting->offset;
    switch (setting->type) {
    case CONFIG__PATH:
    case CONFIG__NAME:
    case CONFIG__LISTEN:
    case CONFIG__ADDRESS:
        if (setting->optional && *(const char *)place == '\0') { return STATUS_OK; }
        return config_check_text(setting, place, err);
    case CONFIG__NUMBER:
        return config_check_number(setting, *(const uint64_t *)place, err);
    case CONFIG__DEGREES:
        return config_check_degrees(setting, *(const int32_t *)place, err);
    case CONFIG__SWITCH:
    case CONFIG__LEVEL:
    case CONFIG__FLAG:
        return STATUS_OK;
    case CONFIG__JOIN:
        for (uint32_t i = 0; i < self->join_count; i++) {
            enum status st = config_check_text(setting, self->join[i], err);
            if (st != STATUS_OK) { return st; }
        }
        return STATUS_OK;
    case CONFIG__TYPE_COUNT:
        break;
    }
    return STATUS_INVALID_ARGUMENT;
}

bool node_config_is_wildcard(const char *address) {
    return strncmp(address, "0.0.0.0:", 8) == 0 || strncmp(address, "[::]:", 5) == 0 ||
           strncmp(address, ":::", 3) == 0 || strncmp(address, "*:", 2) == 0;
}

// Nobody can dial "every address of that machine".
static enum status config_check_advertise(const char *name, const char *listen,
                                          const char *advertise, struct err *err) {
    if (!node_config_is_wildcard(listen) || advertise[0] != '\0') { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "advertise.%s: required because listen.%s is a wildcard address (%.64s)", name,
                   name, listen);
}

// Each degree is worse than the one before.
static enum status config_check_disk(const struct node_config *self, struct err *err) {
    if (self->disk_slow_ms < self->disk_sick_ms && self->disk_sick_ms < self->disk_stop_ms) {
        return STATUS_OK;
    }
    char text[3][UNITS_TEXT_SIZE];
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "disk: expected slow_ms < sick_ms < stop_ms, got %s, %s and %s",
                   units_format(self->disk_slow_ms, UNITS_MS, text[0]),
                   units_format(self->disk_sick_ms, UNITS_MS, text[1]),
                   units_format(self->disk_stop_ms, UNITS_MS, text[2]));
}

static enum status config_check_admission(const struct node_config *self, struct err *err) {
    if (self->admission_slow_percent < self->admission_stop_percent) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "admission: slow_percent %llu must be below stop_percent %llu",
                   (unsigned long long)self->admission_slow_percent,
                   (unsigned long long)self->admission_stop_percent);
}

static bool config_is_version(const char *text) {
    for (int part = 0; part < 3; part++) {
        const size_t digits = strspn(text, "0123456789");
        if (digits == 0 || text[digits] != (part < 2 ? '.' : '\0')) { return false; }
        text += digits + 1;
    }
    return true;
}

static enum status config_check_optional_port(const char *name, const char *listen,
                                              const char *advertise, struct err *err) {
    if (listen[0] == '\0' && advertise[0] != '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "advertise.%s: requires listen.%s", name,
                       name);
    }
    return config_check_advertise(name, listen, advertise, err);
}

static enum status config_check_etcd(const struct node_config *self, struct err *err) {
    if (self->etcd_tls_dir[0] != '\0' && self->tls_dir[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "etcd.tls_dir: requires tls.dir, or the other ports would be unprotected");
    }
    if (self->etcd_keyspace[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "etcd.keyspace: a value is required");
    }
    if (!config_is_version(self->etcd_version)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "etcd.version: expected three numbers, such as 3.5.24");
    }
    const enum status st =
        config_check_optional_port("etcd", self->listen_etcd, self->advertise_etcd, err);
    if (st != STATUS_OK) { return st; }
    return config_check_optional_port("etcd_http", self->listen_etcd_http,
                                      self->advertise_etcd_http, err);
}

enum status node_config_check(const struct node_config *self, struct err *err) {
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        enum status st = config_check_setting(&CONFIG__SETTINGS[i], self, err);
        if (st != STATUS_OK) {
            err_wrap(err, "%s", CONFIG__SETTINGS[i].name);
            return st;
        }
    }
    if (self->join_count > NODE_CONFIG_JOIN_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "join: at most %d addresses are allowed",
                       NODE_CONFIG_JOIN_MAX);
    }
    if (self->tls_plain_peers && self->tls_dir[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "tls.plain_peers: needs tls.dir");
    }
    if (self->sso_file[0] != '\0' && self->tls_dir[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "sso.file: requires tls.dir");
    }
    if (self->dev_max_cluster_version != 0 && self->dev_max_cluster_version < CLUSTER_VERSION_MIN) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "dev_max_cluster_version: expected 0, or %d to %d, but got %u",
                       CLUSTER_VERSION_MIN, CLUSTER_VERSION_MAX,
                       (unsigned)self->dev_max_cluster_version);
    }
    if (self->dev_max_cluster_version != 0 && !self->dev) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "dev_max_cluster_version: requires dev: true");
    }
    enum status st = config_check_disk(self, err);
    if (st != STATUS_OK) { return st; }
    st = config_check_admission(self, err);
    if (st != STATUS_OK) { return st; }
    st = config_check_etcd(self, err);
    if (st != STATUS_OK) { return st; }
    st = config_check_advertise("peer", self->listen_peer, self->advertise_peer, err);
    if (st != STATUS_OK) { return st; }
    return config_check_advertise("rpc", self->listen_rpc, self->advertise_rpc, err);
}
