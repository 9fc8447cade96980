// SPDX-License-Identifier: Apache-2.0
// access.h - the gate of the client port: finds the caller of each call, and lets only pass what
//            its method's level allows.
// Invariants: with TLS, what is not granted is refused, unless auth=log; without it each caller is
//             an admin; until the first catalogue only root and nodes pass.
// Ownership:  the server borrows the gate until it is destroyed.
// Thread:     as marked; create and destroy: the owner.
// See:        api/access/README.md; docs/how-to/access-control.md
#pragma once

#include "api/rpc/gate.h"

struct access;
struct catalog;
struct tls_keeper;

// audit_file: NULL or "" for the log. IO when it cannot be opened.
NODISCARD enum status access_create(const char *audit_file, struct access **out, struct err *err);
// After rpc_stop. NULL is allowed.
void access_destroy(struct access *self);
// Before rpc_start: enforces the revocations of the node's keeper, which may be NULL.
void access_set_tls(struct access *self, const struct tls_keeper *keeper);
// For rpc_config.
const struct rpc_gate *access_gate(const struct access *self);
// Returns the gate for a second listener. `rule` returns a struct proto_method. Clients may omit
// "Bearer", and may send their token in `token_header`. A token overrides a certificate.
const struct rpc_gate *access_second_gate(struct access *self,
                                          const void *(*rule)(const char *path),
                                          const char *token_header);
// Any thread: checks that `token` is a valid token of `user`. A failure is audited like a call with
// a wrong token, and passes with auth=log.
NODISCARD enum status access_check_login(struct access *self, struct rpc_call *call,
                                         const char *user, struct slice token, struct err *err);
// Loop, once the catalogue is confirmed as current, and after each change: calls go by it.
void access_set_catalog(struct access *self, const struct catalog *catalog);
// Loop, in each turn: writes the sums of the audit, and warns of auth=log.
void access_turn(struct access *self, uint64_t now_ns);
// Any thread.
void access_reopen_audit(struct access *self);
