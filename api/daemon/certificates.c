// SPDX-License-Identifier: Apache-2.0
#include "api/daemon/settings.h"
#include "api/rpc/setup.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"

#include <string.h>

enum { DAY_S = 86400, LOOK_S = 60, RETRY_S = 2, SHORT_LIVED_S_MAX = 84 * 3600 };
#define SECOND_NS INT64_C(1000000000)

static int64_t now_s(void) {
    return (int64_t)(loop_wall_us() / 1000000);
}

static void warn_of_end(const char *which, int64_t end_s, enum tls_urgency urgency) {
    char text[TLS_TIME_SIZE];
    const int64_t left_s = end_s - now_s();
    if (urgency == TLS_URGENCY_ERROR) {
        LOG_ERROR("tls.expires", LOG_STR("certificate", which),
                  LOG_STR("at", tls_time_format(end_s, text)), LOG_I64("days", left_s / DAY_S));
    } else if (urgency != TLS_URGENCY_NONE) {
        LOG_WARN("tls.expires", LOG_STR("certificate", which),
                 LOG_STR("at", tls_time_format(end_s, text)), LOG_I64("days", left_s / DAY_S));
    }
}

static void log_if_expired(const char *which, int64_t end_s) {
    char text[TLS_TIME_SIZE];
    if (end_s >= now_s()) { return; }
    LOG_ERROR("tls.expired", LOG_STR("certificate", which),
              LOG_STR("at", tls_time_format(end_s, text)));
}

static void set_expiry(const char *which, int64_t end_s, int64_t lifetime_s) {
    const int64_t most_s = INT64_MAX / SECOND_NS;  // certificates without an end name the year 9999
    metrics_set(METRIC_certificate_expiry_timestamp_seconds, which,
                (end_s < most_s ? end_s : most_s) * SECOND_NS);
    metrics_set(METRIC_certificate_lifetime_seconds, which,
                (lifetime_s < most_s ? lifetime_s : most_s) * SECOND_NS);
}

// Log-based alerts rely on the fixed thresholds, so they scale only for short-lived certificates.
static enum tls_urgency log_urgency(int64_t end_s, int64_t lifetime_s) {
    return tls_urgency_of(end_s - now_s(),
                          lifetime_s <= SHORT_LIVED_S_MAX ? lifetime_s : INT64_MAX);
}

static void report(struct certificate_dir *self) {
    uint64_t number = 0;
    struct tls_set *set = tls_keeper_get(self->keeper, &number);
    const bool is_new = number != self->reported_number;
    self->reported_number = number;
    if (is_new) {
        char uri[TLS_URI_SIZE];
        char text[TLS_TIME_SIZE];
        set_expiry(self->label, set->expires_s, set->lifetime_s);
        set_expiry(self->ca_label, set->ca_expires_s, set->ca_lifetime_s);
        LOG_INFO("tls.loaded", LOG_U64("set", number),
                 LOG_STR("name", set->name.kind != TLS_NONE ? tls_name_format(&set->name, uri)
                                                            : self->setting),
                 LOG_STR("expires", tls_time_format(set->expires_s, text)));
    }
    const enum tls_urgency node = log_urgency(set->expires_s, set->lifetime_s);
    const enum tls_urgency ca = log_urgency(set->ca_expires_s, set->ca_lifetime_s);
    const bool is_worse = node > self->node_urgency || ca > self->ca_urgency;
    self->node_urgency = node;
    self->ca_urgency = ca;
    if (is_new || is_worse || loop_monotonic_ns() >= self->warning_due_ns) {
        self->warning_due_ns = loop_monotonic_ns() + (uint64_t)(DAY_S * SECOND_NS);
        warn_of_end(self->label, set->expires_s, node);
        warn_of_end(self->ca_label, set->ca_expires_s, ca);
    }
    log_if_expired(self->label, set->expires_s);
    log_if_expired(self->ca_label, set->ca_expires_s);
    tls_set_unref(set);
}

static enum status open_dir(struct certificate_dir *self, const char *dir, bool is_named,
                            struct err *err) {
    if (dir[0] == '\0') { return STATUS_OK; }
    const enum status st = is_named ? tls_keeper_create(dir, now_s(), &self->keeper, err)
                                    : tls_keeper_create_unnamed(dir, now_s(), &self->keeper, err);
    if (st != STATUS_OK) {
        err_wrap(err, "%s", self->setting);
        return st;
    }
    report(self);
    return STATUS_OK;
}

enum status certificates_open(struct certificates *self, const struct node_config *config,
                              struct err *err) {
    *self = (struct certificates){.node = {"tls.dir", "node", .ca_label = "ca"},
                                  .etcd = {"etcd.tls_dir", "etcd", .ca_label = "etcd_ca"},
                                  .plain_peers = config->tls_plain_peers};
    const enum status st = open_dir(&self->node, config->tls_dir, true, err);
    return st == STATUS_OK ? open_dir(&self->etcd, config->etcd_tls_dir, false, err) : st;
}

void certificates_close(struct certificates *self) {
    tls_keeper_destroy(self->node.keeper);
    tls_keeper_destroy(self->etcd.keeper);
    *self = (struct certificates){0};
}

bool certificates_set_dir(struct certificate_dir *self, const char *dir) {
    if (self->keeper == NULL || dir[0] == '\0') { return false; }
    struct err err = {0};
    self->dir_status = tls_keeper_set_dir(self->keeper, dir, now_s(), &err);
    if (self->dir_status != STATUS_OK) {
        LOG_WARN("tls.reload.refused", LOG_STR("reason", err.message),
                 LOG_STR("setting", self->setting));
        return false;
    }
    return true;
}

static void reload(struct certificate_dir *self, bool asked) {
    if (self->keeper == NULL) { return; }
    struct err err = {0};
    if (tls_keeper_reload(self->keeper, now_s(), &err) != STATUS_OK &&
        (asked || strcmp(err.message, self->refusal.message) != 0)) {
        LOG_WARN("tls.reload.refused", LOG_STR("reason", err.message));
    }
    self->refusal = err;
    report(self);
}

// A check can fall between the copying of two files, and its finding should not last a minute.
static void retry(struct certificate_dir *self) {
    if (self->refusal.status != STATUS_OK &&
        tls_keeper_reload(self->keeper, now_s(), NULL) == STATUS_OK) {
        reload(self, false);
    }
}

static enum status status_of(const struct certificate_dir *self) {
    return self->dir_status != STATUS_OK ? self->dir_status : self->refusal.status;
}

enum status certificates_status(const struct certificates *self) {
    const enum status st = status_of(&self->node);
    return st != STATUS_OK ? st : status_of(&self->etcd);
}

void certificates_look(struct certificates *self, bool asked) {
    if (!asked && loop_monotonic_ns() >= self->retry_due_ns) {
        self->retry_due_ns = loop_monotonic_ns() + (uint64_t)(RETRY_S * SECOND_NS);
        retry(&self->node);
        retry(&self->etcd);
    }
    if (self->node.keeper == NULL || (!asked && loop_monotonic_ns() < self->check_due_ns)) {
        return;
    }
    self->check_due_ns = loop_monotonic_ns() + (uint64_t)(LOOK_S * SECOND_NS);
    reload(&self->node, asked);
    reload(&self->etcd, asked);
    if (self->plain_peers) {
        LOG_WARN("tls.plain_peers",
                 LOG_STR("why", "any process can join the cluster or impersonate a node"),
                 LOG_STR("what_to_do", "remove the setting once all nodes have tls.dir"));
    }
    const uint64_t failed = rpc_handshakes_failed();
    if (failed > self->handshakes_failed) {
        LOG_WARN("tls.clients.refused", LOG_U64("count", failed - self->handshakes_failed));
    }
    self->handshakes_failed = failed;
}
