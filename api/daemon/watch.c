// SPDX-License-Identifier: Apache-2.0
// A node that runs out of descriptors stops when its stores cannot open a file, so an operator has
// to hear of it before: once when seven tenths are used (clients get three quarters at
// most), and again only after they were fewer.
#include "api/daemon/watch.h"

#include "api/daemon/process.h"
#include "api/node/config.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"

#include <signal.h>
#include <time.h>

enum { WATCH_INTERVAL_NS = 250000000, WATCH_FILES_EVERY = 20 };

struct watch {
    const struct daemon *daemon;
    struct node_config_source source;
    uint64_t files_max;
    bool files_low;
    uint64_t refused;  // connections, when last told
};

static void signals_taken(sigset_t *out) {
    (void)sigemptyset(out);
    (void)sigaddset(out, SIGTERM);
    (void)sigaddset(out, SIGINT);
    (void)sigaddset(out, SIGHUP);
}

void watch_block_signals(void) {
    sigset_t signals;
    signals_taken(&signals);
    (void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
}

static void look_at_files(struct watch *self) {
    const uint64_t used = process_files_used();
    const bool low = used > self->files_max / 10 * 7;
    if (low && !self->files_low) {
        const struct process_files count = process_files_count();
        LOG_WARN("daemon.files_low", LOG_U64("used", used), LOG_U64("limit", self->files_max),
                 LOG_U64("stores", count.named), LOG_U64("sockets", count.sockets));
    }
    self->files_low = low;
    const uint64_t refused = daemon_connections_refused(self->daemon);
    if (refused > self->refused) {
        LOG_WARN("daemon.connections_refused", LOG_U64("count", refused - self->refused),
                 LOG_U64("files_limit", self->files_max));
    }
    self->refused = refused;
}

// What is wrong with the file is told, and the node goes on with what it has.
static void reload(const struct watch *self) {
    daemon_reopen_audit(self->daemon);
    if (self->source.path == NULL) {
        LOG_INFO("daemon.reloaded");
        return;
    }
    struct node_config *config = mem_alloc(sizeof(*config));
    struct err err = {0};
    if (node_config_gather(&self->source, config, &err) == STATUS_OK) {
        daemon_set_slow_ms(self->daemon, config->log_slow_ms);
        // Told at the level that says more, before or after.
        if (log_is_enabled(config->log_level)) {
            LOG_WARN("daemon.reloaded", LOG_STR("log_level", log_level_name(config->log_level)));
            log_set_level(config->log_level);
        } else {
            log_set_level(config->log_level);
            LOG_WARN("daemon.reloaded", LOG_STR("log_level", log_level_name(config->log_level)));
        }
    } else {
        LOG_WARN("daemon.reload_failed", LOG_STR("reason", err.message));
    }
    mem_free(config);
}

void watch_until_stopped(const struct daemon *daemon, struct node_config_source source,
                         struct certificates *certificates) {
    struct watch self = {.daemon = daemon, .source = source, .files_max = process_raise_files()};
    const struct timespec interval = {.tv_nsec = WATCH_INTERVAL_NS};
    sigset_t signals;
    signals_taken(&signals);
    for (uint64_t round = 1;; round++) {
        const int number = sigtimedwait(&signals, NULL, &interval);
        if (number == SIGTERM || number == SIGINT) {
            LOG_INFO("daemon.stopping", LOG_I64("signal", number));
            return;
        }
        certificates_look(certificates, number == SIGHUP);
        if (number == SIGHUP) { reload(&self); }
        if (number == SIGHUP || round % WATCH_FILES_EVERY == 0) { look_at_files(&self); }
        log_flush(false);
    }
}
