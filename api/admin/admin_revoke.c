// SPDX-License-Identifier: Apache-2.0
// admin_revoke.c - revokes certificates, and lists the revocations.
//
// Whoever holds the CA's key can always get back in. No cutoff is in the future, and one for root
// must come from a root certificate that it does not cover, so a newer certificate is valid.

#include "api/access/access.h"
#include "api/admin/admin_access.h"
#include "api/rpc/admission.h"
#include "controlplane/node/health/node_health.h"
#include "dataplane/base/hex.h"
#include "dataplane/tls/tls_keeper.h"

#include <openssl/err.h>
#include <openssl/x509.h>

#include <inttypes.h>
#include <string.h>

enum { CHAIN_SIZE_MAX = 16 << 10 };  // it is parsed on the loop

void admin_set_tls(struct admin *self, struct tls_keeper *tls, struct tls_keeper *etcd_tls) {
    self->tls = tls;
    self->etcd_tls = etcd_tls;
}

static Lightcone__V1__Revocation *message_of(struct admin_call *call,
                                             const struct catalog_revocation *item) {
    Lightcone__V1__Revocation *out = ADMIN_NEW(call, revocation);
    out->id = item->id;
    out->subject = admin__text(call, item->rule.subject);
    out->key_sha256 =
        hex_format(item->rule.key, TLS_KEY_HASH_SIZE, admin__alloc(call, TLS_KEY_TEXT_SIZE));
    out->older_than_s = item->rule.cutoff_s;
    out->by = admin__text(call, item->by);
    out->at = item->at.v;
    return out;
}

void admin__revocation_list(struct admin_call *call) {
    const struct catalog_revocations *list =
        catalog_revocations(node_core_catalog(admin__core(call)));
    Lightcone__V1__RevocationListResponse response = LIGHTCONE__V1__REVOCATION_LIST_RESPONSE__INIT;
    response.revocations = admin__alloc(call, list->count * sizeof(Lightcone__V1__Revocation *));
    for (uint32_t i = 0; i < list->count; i++) {
        response.revocations[response.n_revocations++] = message_of(call, &list->items[i]);
    }
    admin__reply(call, &response.base);
}

// --- Checks ---

// Returns NULL if a port with this keeper accepts the chain, and otherwise the cause.
static const char *verify(struct tls_keeper *keeper, STACK_OF(X509) * chain) {
    if (keeper == NULL) { return "the node has no TLS"; }
    struct tls_set *set = tls_keeper_get(keeper, &(uint64_t){0});
    const char *fault = tls_set_verify_client(set, chain);
    tls_set_unref(set);
    return fault;
}

static enum status check_certificate(const struct admin *admin, struct slice pem, bool is_kept,
                                     struct err *err) {
    STACK_OF(X509) *chain = NULL;
    const char *fault = "it is not a PEM chain of up to 16 KiB";
    if (pem.size <= CHAIN_SIZE_MAX &&
        tls_read_certificates(BIO_new_mem_buf(pem.data, (int)pem.size), &chain) &&
        sk_X509_num(chain) > 0) {
        fault = verify(admin->etcd_tls, chain) != NULL ? verify(admin->tls, chain) : NULL;
    }
    struct tls_name name;
    if (fault == NULL && tls_name_of(sk_X509_value(chain, 0), &name) &&
        strcmp(name.cluster, tls_keeper_name(admin->tls)->cluster) != 0) {
        fault = "it belongs to another cluster";
    }
    if (fault == NULL && is_kept && tls_revoked_has_pem(tls_keeper_revoked(admin->tls), pem)) {
        fault = "it is revoked itself, and --older-than needs the new one";
    }
    sk_X509_pop_free(chain, X509_free);
    ERR_clear_error();
    if (fault == NULL) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "this node does not accept that certificate (%s); check the file and the "
                   "cluster, or use --force",
                   fault);
}

// The certificate of a node behind a detour is unknown, so its name decides. Connections outlast a
// reload, so a node may also hold a newer certificate than they show. `issued_s` is 0 if unknown.
static bool cuts_off(struct admin_call *call, const struct catalog_node *node,
                     const struct tls_revocation *rule, uint64_t issued_s) {
    if (node_id_equal(node->id, node_self(call->admin->node)->id)) {
        struct tls_set *set = tls_keeper_get(call->admin->tls, &(uint64_t){0});
        struct tls_identity own;
        tls_identity_of(sk_X509_value(set->chain, 0), &own);
        tls_set_unref(set);
        return tls_revocation_covers(rule, &own);
    }
    const size_t size = strlen(TLS_SUBJECT_NODE);
    const bool has_name = strncmp(rule->subject, TLS_SUBJECT_NODE, size) == 0 &&
                          (strcmp(rule->subject + size, node->certificate) == 0 ||
                           strcmp(rule->subject + size, "*") == 0);
    struct transport *transport = node_transport(call->admin->node);
    struct tls_revocation earlier = *rule;
    if (rule->cutoff_s == 0) { earlier.cutoff_s = issued_s; }
    return node_health_hears(admin__core(call), node->id) &&
           (transport_would_revoke(transport, node->id, rule, has_name) ||
            transport_would_revoke(transport, node->id, &earlier, false));
}

static enum status check_nodes(struct admin_call *call, const struct tls_revocation *rule,
                               struct slice pem, struct err *err) {
    struct tls_identity given = {0};
    (void)tls_identity_parse(pem, &given);
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    uint32_t count = 0;
    uint32_t first = 0;
    for (uint32_t i = 0; call->admin->tls != NULL && i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (cuts_off(call, node, rule, given.not_before_s) && count++ == 0) { first = node->id.v; }
    }
    if (count == 0) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "this could cut off %" PRIu32 " of the live nodes, including node %" PRIu32
                   "; restart each with a new certificate first, or use --force",
                   count, first);
}

static enum status check_root(struct admin_call *call, const struct tls_revocation *rule,
                              struct err *err) {
    if (strcmp(rule->subject, CATALOG_ROOT_SUBJECT) != 0 || call->admin->tls == NULL ||
        access_caller_is_root(access_caller_of(call->call))) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "only root can make this change to its revocations; connect with a new "
                   "certificate from `lightcone cert client root`");
}

static enum status check_addition(struct admin_call *call, const struct catalog_revocation *item,
                                  struct err *err) {
    const Lightcone__V1__CertRevokeRequest *request = (const void *)call->request;
    const struct slice pem = slice_make(request->certificate.data, request->certificate.len);
    const struct tls_revocation *rule = &item->rule;
    if (rule->cutoff_s > hlc_wall_us(item->at) / 1000000) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the certificate is not valid yet, so this would also revoke newly issued "
                       "ones; check the issuer's clock, and issue another");
    }
    enum status st = pem.size > 0 && !request->force
                         ? check_certificate(call->admin, pem, rule->cutoff_s != 0, err)
                         : STATUS_OK;
    if (st == STATUS_OK && rule->cutoff_s != 0) { st = check_root(call, rule, err); }
    if (st != STATUS_OK) { return st; }
    struct tls_identity own;
    if (tls_identity_parse(rpc_call_certificate(call->call), &own) &&
        tls_revocation_covers(rule, &own)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "this would revoke the certificate that you are using; connect with a new "
                       "one from `lightcone cert client`");
    }
    return request->force ? STATUS_OK : check_nodes(call, rule, pem, err);
}

// --- CertRevoke ---

static enum status take_addition(struct admin_call *call, const Lightcone__V1__Revocation *add,
                                 struct catalog_revocation *out, struct err *err) {
    size_t size = 0;
    if (!tls_subject_is_valid(add->subject)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "subject: expected user/NAME, node/NAME or cn/NAME");
    }
    if (OPENSSL_hexstr2buf_ex(out->rule.key, TLS_KEY_HASH_SIZE, &size, add->key_sha256, '\0') !=
            1 ||
        size != TLS_KEY_HASH_SIZE) {
        ERR_clear_error();
        return err_set(err, STATUS_INVALID_ARGUMENT, "key_sha256: expected 64 hexadecimal digits");
    }
    memcpy(out->rule.subject, add->subject, strlen(add->subject) + 1);
    out->rule.cutoff_s = add->older_than_s;
    out->at = hlc_from_wall(node_core_wall_us(admin__core(call)));
    const enum status st = admin__access_by(call, "", out->by, err);
    return st == STATUS_OK ? check_addition(call, out, err) : st;
}

// A node that has not heard of a revocation still admits its target, who must not remove it.
static enum status take_removal(struct admin_call *call, uint64_t id,
                                struct catalog_revocation *out, struct err *err) {
    const struct catalog_revocation *held =
        catalog_revocation(node_core_catalog(admin__core(call)), id);
    if (held == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "there is no revocation %" PRIu64, id);
    }
    *out = *held;
    return check_root(call, &held->rule, err);
}

static void reply(struct admin_call *call) {
    struct admin_access *self = call->progress;
    struct catalog_revocation *item = &self->command.revocation;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_revocation *held = catalog_revocation(catalog, self->receipt.id);
    const char *name = strchr(item->rule.subject, '/') + 1;
    Lightcone__V1__CertRevokeResponse response = LIGHTCONE__V1__CERT_REVOKE_RESPONSE__INIT;
    for (uint32_t i = 0; i < catalog_token_count(catalog); i++) {
        response.tokens_created += strcmp(catalog_token_at(catalog, i)->by, name) == 0;
    }
    for (uint32_t i = 0; i < catalog_grant_count(catalog); i++) {
        response.grants_created += strcmp(catalog_grant_at(catalog, i)->by, name) == 0;
    }
    item->id = self->receipt.id;
    response.revocation = message_of(call, held != NULL ? held : item);
    response.auth_version = self->receipt.version;
    response.nodes_behind = admin__access_behind(call, &response.n_nodes_behind);
    admin__reply(call, &response.base);
}

void admin__cert_revoke(struct admin_call *call) {
    const Lightcone__V1__CertRevokeRequest *request = (const void *)call->request;
    const bool adds = request->add != NULL;
    if (adds == (request->remove != 0)) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, NULL, "set either add or remove");
        return;
    }
    struct admin_access *self =
        admin__access_begin(call, adds ? CATALOG_REVOCATION_ADD : CATALOG_REVOCATION_REMOVE);
    struct catalog_revocation *item = &self->command.revocation;
    struct err err;
    const enum status st = adds ? take_addition(call, request->add, item, &err)
                                : take_removal(call, request->remove, item, &err);
    admin__access_change(call, st, &err, reply);
}
