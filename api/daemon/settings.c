// SPDX-License-Identifier: Apache-2.0
#include "api/daemon/settings.h"

#include "api/daemon/os.h"
#include "api/rpc/rpc.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"

#include <sched.h>
#include <string.h>

enum { CORES_PER_POLLER = 4, OFFLOAD_CORES_MIN = 3 };
enum { DATA_MEMTABLES = 5, LOG_MEMTABLES = 4 };  // in memory under heavy writes

static void log_suspicious(const char *setting, const char *value, const char *why) {
    LOG_WARN("config.suspicious", LOG_STR("setting", setting), LOG_STR("literal_value", value),
             LOG_STR("contains", why));
}

static void log_pending(const char *setting) {
    LOG_WARN("config.restart_required", LOG_STR("setting", setting));
}

void settings_init(struct settings *self, struct node_config_source source,
                   struct node_config *config) {
    *self = (struct settings){
        .source = source, .initial = config, .cgroup_limit = cgroup_memory_limit("/proc/self")};
    self->memory = node_config_fit_memory(config, self->cgroup_limit);
    node_config_each_suspicious(config, log_suspicious);
    self->effective = mem_alloc(sizeof(*config));
    *self->effective = *config;
    self->effective->memory_mb = self->memory.limit_mb;
}

void settings_deinit(struct settings *self) {
    mem_free(self->effective);
}

static uint64_t usable_cores(void) {
    uint64_t cores = cgroup_cpu_limit("/proc/self");
    cpu_set_t allowed;
    // This fails only on a machine with more processors than the set holds.
    if (sched_getaffinity(0, sizeof(allowed), &allowed) == 0) {
        cores = min_u64(cores, (uint64_t)CPU_COUNT(&allowed));
    }
    return cores;
}

uint32_t settings_pollers(const struct settings *self) {
    if (self->initial->pollers != 0) { return (uint32_t)self->initial->pollers; }
    return (uint32_t)min_u64(max_u64(usable_cores() / CORES_PER_POLLER, 1), RPC_POLLERS_MAX);
}

uint32_t settings_read_offload_min(const struct settings *self) {
    const enum node_config_switch wanted = self->initial->read_offload;
    const bool on =
        wanted == NODE_CONFIG_AUTO ? usable_cores() >= OFFLOAD_CORES_MIN : wanted == NODE_CONFIG_ON;
    return on ? (uint32_t)self->initial->read_offload_min : 0;
}

void settings_log_memory(const struct settings *self) {
    const struct node_config *config = self->initial;
    const uint64_t limit_mb = self->memory.limit_mb;
    LOG_INFO("daemon.memory", LOG_U64("limit_mb", limit_mb), LOG_U64("cache_mb", config->cache_mb),
             LOG_U64("write_buffer_mb", config->write_buffer_mb));
    const uint64_t stores_mb = config->cache_mb + DATA_MEMTABLES * config->write_buffer_mb +
                               LOG_MEMTABLES * (self->memory.log_write_buffer_size >> 20);
    if (limit_mb != 0 && (limit_mb < NODE_CONFIG_MEMORY_MB_MIN || stores_mb > limit_mb / 4 * 3)) {
        LOG_WARN("daemon.memory_low", LOG_U64("limit_mb", limit_mb),
                 LOG_U64("minimum_mb", NODE_CONFIG_MEMORY_MB_MIN), LOG_U64("stores_mb", stores_mb));
    }
}

void settings_reload(const struct settings *self, const struct daemon *daemon,
                     struct certificates *certificates) {
    daemon_reopen_audit(daemon);
    if (self->source.path == NULL) {
        certificates_look(certificates, true);
        LOG_INFO("daemon.reloaded");
        return;
    }
    // The operator has asked for this, so even `log.level: error` must not hide the result.
    const bool was_quiet = log_get_level() > LOG_LEVEL_WARN;
    if (was_quiet) { log_set_level(LOG_LEVEL_WARN); }
    struct node_config *config = mem_alloc(sizeof(*config));
    struct err err = {0};
    const bool is_valid = node_config_gather(&self->source, config, &err) == STATUS_OK;
    if (is_valid && certificates_set_dir(&certificates->node, config->tls_dir)) {
        memcpy(self->effective->tls_dir, config->tls_dir, sizeof(config->tls_dir));
    }
    if (is_valid && certificates_set_dir(&certificates->etcd, config->etcd_tls_dir)) {
        memcpy(self->effective->etcd_tls_dir, config->etcd_tls_dir, sizeof(config->etcd_tls_dir));
    }
    certificates_look(certificates, true);
    if (is_valid) {
        (void)node_config_fit_memory(config, self->cgroup_limit);
        node_config_each_suspicious(config, log_suspicious);
        node_config_each_pending(self->initial, config, log_pending);
        daemon_set_slow_ms(daemon, config->log_slow_ms);
        self->effective->log_slow_ms = config->log_slow_ms;
        self->effective->log_level = config->log_level;
        daemon_show_config(daemon, self->effective);
        if (config->log_level <= LOG_LEVEL_WARN) { log_set_level(config->log_level); }
        LOG_WARN("daemon.reloaded", LOG_STR("log_level", log_level_name(config->log_level)));
    } else {
        LOG_WARN("daemon.reload_failed", LOG_STR("reason", err.message));
    }
    if (is_valid ? config->log_level == LOG_LEVEL_ERROR : was_quiet) {
        log_set_level(LOG_LEVEL_ERROR);
    }
    mem_free(config);
}
