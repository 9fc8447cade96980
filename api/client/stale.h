// SPDX-License-Identifier: Apache-2.0
// stale.h - notices that a client's keyspace names or certificate may be out of date.
// Invariants: every kind of call reports its failures here.
// Ownership:  arguments are borrowed.
// Thread:     any; only the last two functions take the client's mutex, or wait.
// See:        api/client/README.md "Routing" and "TLS and tokens"
#pragma once

#include "api/client/admin.h"
#include "api/client/call.h"

void lc__stale_note_failure(struct lc_client *client, enum status st);
// Notes an error. Returns it as UNAVAILABLE if it refuses a certificate that has been replaced,
// because the next connection uses the new one.
struct lc_error lc__stale_review(struct lc_client *client, struct lc_error error);
// Makes the next lc_keyspace ask the cluster.
void lc__stale_forget_names(struct lc_client *client);
// Refetches forgotten or old names. They stay if no node responds.
void lc__stale_refresh_names(struct lc_client *client);
// Fetches the whole map. Only a `fresh` one shows that a keyspace does not exist.
NODISCARD enum status lc__stale_get_map(struct lc_client *client, bool fresh,
                                        Lightcone__V1__MapGetResponse **out, struct err *err);
