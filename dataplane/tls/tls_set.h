// SPDX-License-Identifier: Apache-2.0
// tls_set.h - the three files of a folder of certificates, read together and checked.
// Invariants: a set never changes; its key fits its certificate, which one of its CAs has signed.
// Ownership:  counted.
// Thread:     any.
// See:        dataplane/tls/README.md
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/tls/tls_name.h"

#include <stdatomic.h>
#include <stdint.h>

struct asn1_string_st;
struct bio_st;
struct ssl_st;
struct x509_st;

// The file names in a folder, by kind. TLS_NONE has the names of a Kubernetes TLS secret, which can
// hold either kind.
struct tls_files {
    const char *certificate;
    const char *key;
};
extern const struct tls_files tls_files[TLS_USER + 1];

struct tls_set {
    struct tls_name name;   // TLS_NONE: a client's folder with ca.crt alone
    char *ca_pem;           // one CA or several, in the form that gRPC needs
    char *certificate_pem;  // NULL with TLS_NONE, like the key
    char *key_pem;
    int64_t expires_s;     // Unix time at which the certificate ends
    int64_t ca_expires_s;  // and the CA that signed it
    int64_t lifetime_s;    // the lengths of their validity periods
    int64_t ca_lifetime_s;
    // The same as OpenSSL's objects.
    struct x509_store_st *cas;
    struct stack_st_X509 *chain;  // the certificate, then the CAs between it and ca.crt
    struct evp_pkey_st *key;
    atomic_uint refs;
};

// Reads ca.crt, and node.crt and node.key (TLS_NODE) or client.crt and client.key (TLS_USER). A
// client's folder may lack the last two, or be a node's. The error names the file and the cause.
// The fallback is tls.crt and tls.key, except for TLS_NONE, a client that has a token instead.
// now_s is the Unix time at which the certificate has to be valid.
NODISCARD enum status tls_set_load(const char *dir, enum tls_kind kind, int64_t now_s,
                                   struct tls_set **out, struct err *err);
// Like tls_set_load for a node, but accepts any server certificate. The set has no name.
NODISCARD enum status tls_set_load_unnamed(const char *dir, int64_t now_s, struct tls_set **out,
                                           struct err *err);
struct tls_set *tls_set_ref(struct tls_set *self);
// NULL is allowed.
void tls_set_unref(struct tls_set *self);

// Makes a connection present the set's certificate and chain.
bool tls_set_use(const struct tls_set *set, struct ssl_st *ssl);
// Verifies a client's chain as a handshake would. Returns NULL, or a static text of the cause.
const char *tls_set_verify_client(const struct tls_set *self, struct stack_st_X509 *chain);

enum tls_fault {
    TLS_FAULT_NONE,
    TLS_FAULT_KEY,  // missing, malformed or mismatched
    TLS_FAULT_UNKNOWN_CA,
    TLS_FAULT_EXPIRED,  // the certificate or a CA above it
    TLS_FAULT_NOT_YET_VALID,
    TLS_FAULT_OTHER,
};

// Runs the checks of tls_set_load on the pair tls_files[kind]. If the key is unreadable, the
// checks that need it are skipped.
enum tls_fault tls_set_inspect(const char *dir, enum tls_kind kind, int64_t now_s, struct err *err);

// How overdue a renewal is. ALERT matches the rule CertificateExpires.
enum tls_urgency { TLS_URGENCY_NONE, TLS_URGENCY_WARNING, TLS_URGENCY_ALERT, TLS_URGENCY_ERROR };
enum tls_urgency tls_urgency_of(int64_t left_s, int64_t lifetime_s);

// Finds the identity of a certificate; false unless it has exactly one URI, and that is ours.
bool tls_name_of(const struct x509_st *certificate, struct tls_name *out);
// Reads all PEM certificates into a new stack, and frees `bio`. Returns false if one is damaged.
bool tls_read_certificates(struct bio_st *bio, struct stack_st_X509 **out);
// Returns a time of a certificate as Unix time; 0 when it is malformed.
int64_t tls_time_seconds(const struct asn1_string_st *time);
// Writes a Unix time as "2030-01-31T12:00:00Z", and returns out.
enum { TLS_TIME_SIZE = 24 };
const char *tls_time_format(int64_t seconds, char out[TLS_TIME_SIZE]);
