// SPDX-License-Identifier: Apache-2.0
// The subfolders of nodes and clients. A folder is handed to its owner as a whole, so it never
// holds the key of another.
#include "api/toolkit/cert/cert_internal.h"
#include "dataplane/tls/tls_set.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

static const char *folder_name(const char *name) {
    return strcmp(name, "*") == 0 ? "any" : name;
}

static enum status check_name(const struct cert_request *request, size_t at, struct err *err) {
    const char *name = request->names[at];
    const bool is_node = request->kind == TLS_NODE;
    const enum status st =
        cert__check_word(is_node ? "node" : "user", is_node ? folder_name(name) : name, err);
    if (st != STATUS_OK) { return st; }
    if (name[0] == '.') {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "\"%s\": a name cannot begin with a dot, because it is used as a directory name", name);
    }
    for (size_t i = 0; i < at; i++) {
        if (strcmp(folder_name(request->names[i]), folder_name(name)) == 0) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "directory %s is specified twice",
                           folder_name(name));
        }
    }
    return STATUS_OK;
}

static enum status check_request(const struct cert_request *request, struct err *err) {
    for (size_t i = 0; i < request->host_count; i++) {
        if (!cert__host_is_valid(request->hosts[i])) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "\"%.100s\": a host must be a DNS name or an IP address, without a port",
                           request->hosts[i]);
        }
    }
    enum status st = STATUS_OK;
    for (size_t i = 0; st == STATUS_OK && i < request->name_count; i++) {
        st = check_name(request, i, err);
    }
    return st;
}

// One certificate to make.
struct order {
    struct tls_name name;
    char folder[PATH_MAX];
    char path[PATH_MAX];
    struct cert_info before;  // zeroed when there is none, or a damaged one
};

// Fills the order, and refuses a folder that is another's.
static enum status prepare(struct order *self, const struct cert_ca *ca,
                           const struct cert_request *request, size_t at, struct err *err) {
    *self = (struct order){.name = ca->info.name};
    self->name.kind = request->kind;
    (void)snprintf(self->name.name, sizeof(self->name.name), "%s", request->names[at]);
    const char *folder = cert__path(request->dir, folder_name(self->name.name), self->folder);
    (void)cert__path(folder, tls_files[request->kind].certificate, self->path);
    struct stat about;
    if (stat(folder, &about) != 0) { return STATUS_OK; }
    if (!S_ISDIR(about.st_mode)) { return cert__fail(folder, ENOTDIR, err); }
    const bool is_node = request->kind == TLS_NODE;
    const bool has_ca = cert__exists(folder, "ca.key");
    if (has_ca || cert__exists(folder, tls_files[is_node ? TLS_USER : TLS_NODE].key)) {
        const char *other = is_node ? "client" : "node";
        return err_set(err, STATUS_ALREADY_EXISTS,
                       "%.180s is already a %s directory; choose another name", folder,
                       has_ca ? "CA" : other);
    }
    STACK_OF(X509) *all = NULL;
    if (cert__read_all(self->path, &all, NULL) != STATUS_OK) { return STATUS_OK; }
    cert__describe(sk_X509_value(all, 0), request->now_s, &self->before);
    cert__free_all(all);
    if (tls_name_equal(&self->before.name, &self->name)) { return STATUS_OK; }
    char uri[TLS_URI_SIZE];
    return err_set(err, STATUS_ALREADY_EXISTS,
                   "%.80s is the certificate of %s; move it elsewhere first", self->path,
                   self->before.name.kind != TLS_NONE ? tls_name_format(&self->before.name, uri)
                                                      : self->before.subject);
}

static enum status fill(const struct order *order, const struct cert_ca *ca,
                        struct cert_request request, struct cert_list *out, struct err *err) {
    if (request.host_count == 0) {
        request.hosts = (const char *const *)order->before.hosts;
        request.host_count = order->before.host_count;
    }
    struct cert_pair leaf = cert__make_leaf(&ca->current, &order->name, &request);
    const struct cert_file files[] = {
        {"ca.crt", .certificates = ca->all},
        {tls_files[request.kind].key, .key = leaf.key},
        {tls_files[request.kind].certificate, .certificate = leaf.certificate},
    };
    enum status st = cert__make_dir(order->folder, err);
    if (st == STATUS_OK) { st = cert__write(order->folder, files, 3, err); }
    if (st == STATUS_OK) {
        (void)cert__list_add(out, leaf.certificate, order->path, request.now_s);
    }
    cert__pair_deinit(&leaf);
    return st;
}

enum status cert_issue(const struct cert_request *request, struct cert_list *out, struct err *err) {
    enum status st = check_request(request, err);
    if (st != STATUS_OK) { return st; }
    struct cert_ca ca;
    st = cert__ca_open(&ca, request, true, err);
    if (st == STATUS_OK && ca.info.state != CERT_VALID) {
        st = err_set(err, STATUS_FAILED_PRECONDITION, "the CA in %.140s %s", request->dir,
                     ca.info.state == CERT_EXPIRED
                         ? "has expired; create a new one with `lightcone cert ca --renew`"
                         : "is not valid yet; check this machine's clock");
    }
    for (int pass = 0; pass < 2; pass++) {  // the first only checks
        for (size_t i = 0; st == STATUS_OK && i < request->name_count; i++) {
            struct order order;
            st = prepare(&order, &ca, request, i, err);
            if (st == STATUS_OK && pass == 1) { st = fill(&order, &ca, *request, out, err); }
            cert__info_deinit(&order.before);
        }
    }
    cert__ca_close(&ca);
    return st;
}
