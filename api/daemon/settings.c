// SPDX-License-Identifier: Apache-2.0
#include "api/daemon/settings.h"

#include "api/daemon/host_share.h"
#include "api/daemon/os.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"

#include <sched.h>
#include <string.h>

enum { DATA_MEMTABLES = 5, LOG_MEMTABLES = 4 };  // in memory under heavy writes

static void log_suspicious(const char *setting, const char *value, const char *why) {
    LOG_WARN("config.suspicious", LOG_STR("setting", setting), LOG_STR("literal_value", value),
             LOG_STR("contains", why));
}

static void log_pending(const char *setting) {
    LOG_WARN("config.restart_required", LOG_STR("setting", setting));
}

static uint64_t allowed_cores(void) {
    cpu_set_t allowed;
    // This fails only on a machine with more processors than the set holds.
    if (sched_getaffinity(0, sizeof(allowed), &allowed) != 0) { return CPU_SETSIZE; }
    return (uint64_t)CPU_COUNT(&allowed);
}

void settings_init(struct settings *self, struct node_config_source source,
                   struct node_config *config) {
    *self = (struct settings){.source = source,
                              .initial = config,
                              .cgroup_limit = cgroup_memory_limit("/proc/self"),
                              .host_mb = host_share_physical_mb(),
                              .cores = sizing_cores(allowed_cores(), cgroup_cpu_limit("/proc/self"),
                                                    config->nodes_per_host)};
    self->memory = node_config_fit_memory(config, self->cgroup_limit, self->host_mb);
    self->threads = sizing_threads(config, self->cores, self->memory.usable_mb);
    node_config_each_suspicious(config, log_suspicious);
    self->effective = mem_alloc(sizeof(*config));
    *self->effective = *config;
    self->effective->memory_mb = self->memory.limit_mb;
    self->effective->read_threads = self->threads.readers;
}

void settings_deinit(struct settings *self) {
    mem_free(self->effective);
}

void settings_log_sizes(const struct settings *self) {
    LOG_INFO("daemon.threads", LOG_U64("cores", self->cores),
             LOG_U64("pollers", self->effective->pollers),
             LOG_U64("readers", self->threads.readers),
             LOG_U64("cache_readers", self->threads.cache_readers),
             LOG_U64("compactions", self->threads.compactions));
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
        (void)node_config_fit_memory(config, self->cgroup_limit, self->host_mb);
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
