// SPDX-License-Identifier: Apache-2.0
// The shard map also brings the names, but only reads and commits keep it fresh. A rename causes no
// failure, because requests carry the keyspace's ID.
#include "api/client/stale.h"

#include "api/client/client_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"

enum { REFRESH_MS = 2000 };
static const uint64_t NAMES_AGE_NS_MAX = UINT64_C(10000000000);
static const uint64_t WAIT_NS = UINT64_C(100000000);
static const uint64_t MS = UINT64_C(1000000);

void lc__stale_note_failure(struct lc_client *client, enum status st) {
    if (st == STATUS_NOT_FOUND) { lc__stale_forget_names(client); }
    if (st == STATUS_UNAUTHENTICATED) {
        tls_set_unref(lc__credentials_set(&client->credentials, &(uint32_t){0}));
        lc__credentials_reread_token(&client->credentials);
    }
}

struct lc_error lc__stale_review(struct lc_client *client, struct lc_error error) {
    lc__stale_note_failure(client, error.status);
    if (error.status == STATUS_UNAUTHENTICATED && error.certificate != 0 &&
        error.certificate != client->credentials.certificate + client->credentials.renewals) {
        error.status = STATUS_UNAVAILABLE;
        error.action = PROTO_ACTION_SAME_NODE;
    }
    return error;
}

void lc__stale_forget_names(struct lc_client *client) {
    client->keyspaces_forgotten = true;
}

static void fetch(struct lc_client *client) {
    const Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    const struct lc_admin_call call = {"MapGet", &request.base, .timeout_ms = REFRESH_MS};
    ProtobufCMessage *response = NULL;
    const enum status st = lc_admin(client, &call, &response, NULL);
    (void)pthread_mutex_lock(&client->mu);
    if (st == STATUS_OK) { lc__map_take_keyspaces(client, (const void *)response); }
    client->keyspaces_forgotten = false;
    (void)pthread_mutex_unlock(&client->mu);
    protobuf_c_message_free_unpacked(response, NULL);
}

// Only the caller that asks waits, and briefly. A slower answer serves the next call.
static void ask_if_old(struct lc_client *client) {
    (void)pthread_mutex_lock(&client->mu);
    const uint64_t now_ns = lc__now_ns();
    if (!client->map_asked && now_ns - client->map_at_ns > NAMES_AGE_NS_MAX) {
        for (uint32_t asks = 0;
             client->keyspaces_at_ns < now_ns && lc__now_ns() < now_ns + WAIT_NS;) {
            if (!client->map_asked && asks++ == client->node_count) { break; }
            lc__map_ask(client, now_ns);
            (void)pthread_mutex_unlock(&client->mu);
            system_sleep_ns(MS);
            (void)pthread_mutex_lock(&client->mu);
        }
    }
    (void)pthread_mutex_unlock(&client->mu);
}

void lc__stale_refresh_names(struct lc_client *client) {
    if (lc__is_own_thread(client)) { return; }
    if (client->keyspaces_forgotten) {
        fetch(client);
    } else {
        ask_if_old(client);
    }
}

// Retries because nodes are briefly stale after each catalog election.
enum status lc__stale_get_map(struct lc_client *client, bool fresh,
                              Lightcone__V1__MapGetResponse **out, struct err *err) {
    Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    request.require_fresh = fresh;
    const uint64_t until_ns = lc__now_ns() + min_u64(client->timeout_ms, REFRESH_MS) * MS;
    for (;;) {
        const enum status st = lc_admin_map_get(client, 0, &request, out, err);
        if (!fresh || st != STATUS_UNAVAILABLE || lc__now_ns() >= until_ns) { return st; }
        system_sleep_ns(WAIT_NS);
    }
}
