// SPDX-License-Identifier: Apache-2.0
// Warns about client certificates and tokens that are used shortly before they expire. A node knows
// no list of certificates, and parsing one costs more than a call, so it checks each credential
// once per period. The hash changes with the period, so a collision skips only one check.
#include "api/access/access_internal.h"
#include "api/rpc/admission.h"
#include "dataplane/base/checksum.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/tls/tls_set.h"

#include <openssl/pem.h>

enum { PERIOD_S = 600, SECOND_US = 1000000 };

static bool is_due(struct access *self, struct slice credential) {
    const uint32_t period = (uint32_t)(loop_wall_us() / SECOND_US / PERIOD_S);
    _Atomic uint32_t *slot = &self->checked[hash64(credential, period) % ACCESS_EXPIRY_SLOTS];
    return *slot != period && atomic_exchange(slot, period) != period;
}

static bool expires_soon(int64_t begin_s, int64_t end_s) {
    const int64_t left_s = end_s - (int64_t)(loop_wall_us() / SECOND_US);
    return left_s >= 0 && tls_urgency_of(left_s, end_s - begin_s) >= TLS_URGENCY_ALERT;
}

static void warn(const struct access_pass *pass, int64_t end_s) {
    char time[TLS_TIME_SIZE];
    char remote[RPC_REMOTE_SIZE];
    metrics_set(METRIC_expiring_credential_used_timestamp_seconds, NULL,
                (int64_t)loop_wall_us() * 1000);
    LOG_WARN("access.expires", LOG_STR("user", pass->caller.name),
             LOG_U64("token", pass->caller.token),
             LOG_STR("remote", rpc_call_remote(pass->call, remote)),
             LOG_STR("at", tls_time_format(end_s, time)));
}

void access__check_token_expiry(const struct access_pass *pass, struct access *access,
                                const struct catalog_token *token) {
    const int64_t end_s = (int64_t)(hlc_wall_us(token->expires) / SECOND_US);  // 0 = never
    if (expires_soon((int64_t)(hlc_wall_us(token->at) / SECOND_US), end_s) &&
        is_due(access, slice_make(&token->id, sizeof(token->id)))) {
        warn(pass, end_s);
    }
}

void access__check_certificate_expiry(const struct access_pass *pass, struct access *access) {
    const struct slice pem = rpc_call_certificate(pass->call);
    STACK_OF(X509) *chain = NULL;
    if (pem.size == 0 || !is_due(access, pem)) { return; }
    if (tls_read_certificates(BIO_new_mem_buf(pem.data, (int)pem.size), &chain) &&
        sk_X509_num(chain) > 0) {
        const X509 *leaf = sk_X509_value(chain, 0);
        const int64_t end_s = tls_time_seconds(X509_get0_notAfter(leaf));
        if (expires_soon(tls_time_seconds(X509_get0_notBefore(leaf)), end_s)) { warn(pass, end_s); }
    }
    sk_X509_pop_free(chain, X509_free);
}
