// SPDX-License-Identifier: Apache-2.0
// tls_internal.h - steps of tls_set_load.
// Invariants: the set is not shared yet.
// Ownership:  arguments are borrowed.
// Thread:     any.
// See:        dataplane/tls/README.md
#pragma once

#include "dataplane/tls/tls_set.h"

// Fills `cas`, and extends `ca_pem`, so that every CA of ca.crt is trusted even without its root.
void tls__trust(struct tls_set *set, struct stack_st_X509 *cas, int64_t now_s);
// Performs a TLS 1.3 handshake in memory with the set's certificate, whose file is `name`.
NODISCARD enum status tls__try_handshake(const struct tls_set *set, const char *name,
                                         struct err *err);
// Returns the security level that this system's OpenSSL applies to handshakes.
int tls__security_level(void);
