// SPDX-License-Identifier: Apache-2.0
// The shard map also brings the names, but only reads and commits keep it fresh. A rename causes no
// failure, because requests carry the keyspace's ID.
#include "api/client/stale.h"

#include "api/client/admin.h"
#include "api/client/client_internal.h"

enum { REFRESH_MS = 2000 };
static const uint64_t NAMES_AGE_NS_MAX = UINT64_C(10000000000);

void lc__stale_note_failure(struct lc_client *client, enum status st) {
    if (st == STATUS_NOT_FOUND) { lc__stale_forget_names(client); }
    if (st == STATUS_UNAUTHENTICATED) { client->credentials.refusals++; }
}

void lc__stale_forget_names(struct lc_client *client) {
    client->keyspaces_forgotten = true;
}

void lc__stale_refresh_names(struct lc_client *client) {
    if (lc__is_own_thread(client)) { return; }
    (void)pthread_mutex_lock(&client->mu);
    if (atomic_exchange(&client->keyspaces_forgotten, false)) { client->keyspace_count = 0; }
    const uint64_t now_ns = lc__now_ns();
    const bool is_due =
        client->keyspace_count > 0 && now_ns - client->keyspaces_at_ns > NAMES_AGE_NS_MAX;
    (void)pthread_mutex_unlock(&client->mu);
    if (!is_due) { return; }
    const Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    const struct lc_admin_call call = {"MapGet", &request.base, .timeout_ms = REFRESH_MS};
    ProtobufCMessage *response = NULL;
    const enum status st = lc_admin(client, &call, &response, NULL);
    (void)pthread_mutex_lock(&client->mu);
    if (st == STATUS_OK) { lc__map_take_keyspaces(client, (const void *)response); }
    client->keyspaces_at_ns = lc__now_ns();
    (void)pthread_mutex_unlock(&client->mu);
    protobuf_c_message_free_unpacked(response, NULL);
}
