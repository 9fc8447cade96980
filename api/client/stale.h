// SPDX-License-Identifier: Apache-2.0
// stale.h - notices that a client's keyspace names or certificate may be out of date.
// Invariants: every kind of call reports its failures here.
// Ownership:  arguments are borrowed.
// Thread:     any; only lc__stale_refresh_names takes the client's mutex, or waits.
// See:        api/client/README.md "Routing" and "TLS and tokens"
#pragma once

#include "api/client/lightcone.h"

void lc__stale_note_failure(struct lc_client *client, enum status st);
// Makes the next lc_keyspace ask the cluster.
void lc__stale_forget_names(struct lc_client *client);
// Refetches forgotten or old names. They stay if no node responds.
void lc__stale_refresh_names(struct lc_client *client);
