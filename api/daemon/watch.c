// SPDX-License-Identifier: Apache-2.0
// A node that runs out of descriptors stops when its stores cannot open a file, so an operator has
// to hear of it before: once when seven tenths are used (clients get three quarters at
// most), and again only after they were fewer.
#include "api/daemon/watch.h"

#include "api/daemon/process.h"
#include "dataplane/obs/log.h"

#include <signal.h>
#include <time.h>

enum { WATCH_INTERVAL_NS = 250000000, WATCH_FILES_EVERY = 20, WATCH_SSO_EVERY = 4 };

struct watch {
    const struct daemon *daemon;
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

void watch_until_stopped(const struct daemon *daemon, const struct settings *settings,
                         struct certificates *certificates) {
    struct watch self = {.daemon = daemon, .files_max = process_raise_files()};
    const struct timespec interval = {.tv_nsec = WATCH_INTERVAL_NS};
    sigset_t signals;
    signals_taken(&signals);
    for (uint64_t round = 1;; round++) {
        const int number = sigtimedwait(&signals, NULL, &interval);
        if (number == SIGTERM || number == SIGINT) {
            LOG_INFO("daemon.stopping", LOG_I64("signal", number));
            return;
        }
        if (number == SIGHUP) { settings_reload(settings, daemon, certificates); }
        certificates_look(certificates, false);
        daemon_note_certificates(daemon, certificates_status(certificates));
        if (number == SIGHUP || round % WATCH_FILES_EVERY == 0) {
            look_at_files(&self);
            daemon_reload_keys(daemon, number == SIGHUP);
        }
        if (number == SIGHUP || round % WATCH_SSO_EVERY == 0) { daemon_reload_sso(daemon); }
        log_flush(false);
    }
}
