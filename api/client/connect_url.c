// SPDX-License-Identifier: Apache-2.0
#include "api/client/admin.h"
#include "api/client/lightcone_url.h"
#include "api/client/url.h"

#include <stdlib.h>
#include <string.h>

static enum status create(struct lc_client *client, char *name,
                          const struct lc_url_options *options, uint32_t flags, struct err *err) {
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    Lightcone__V1__KeyspaceCreateResponse *response = NULL;
    request.name = name;
    request.shard_count = options->shard_count;
    request.text_keys = true;
    request.no_strict = (flags & LC_URL_NO_STRICT) != 0;
    request.strict = !request.no_strict;  // not the default on a node of release 0.5
    const enum status st = lc_admin_keyspace_create(client, 0, &request, &response, err);
    lightcone__v1__keyspace_create_response__free_unpacked(response, NULL);
    if (options->out_created != NULL) { *options->out_created = st == STATUS_OK; }
    return st == STATUS_ALREADY_EXISTS ? STATUS_OK : st;
}

enum status lc_connect_url(const struct lc_url_options *options, struct lc_client **out_client,
                           uint32_t *out_keyspace, struct err *err) {
    return lc_connect_url_with(options, 0, out_client, out_keyspace, err);
}

enum status lc_connect_url_with(const struct lc_url_options *options, uint32_t flags,
                                struct lc_client **out_client, uint32_t *out_keyspace,
                                struct err *err) {
    if (options->out_created != NULL) { *options->out_created = false; }
    const char *text = options->url != NULL ? options->url : getenv("LIGHTCONE_URL");
    if (text == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "no URL was given, and LIGHTCONE_URL is not set");
    }
    struct lc_url url;
    enum status st = lc__url_parse(text, &url, err);
    if (st != STATUS_OK) { return st; }
    const char *addresses[LC_ADDRESSES_MAX];
    struct lc_config config = options->config;
    config.addresses = addresses;
    config.address_count = 0;
    for (char *rest = url.addresses; rest != NULL;) {
        if (config.address_count == LC_ADDRESSES_MAX) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "the URL has more than %d addresses",
                           LC_ADDRESSES_MAX);
        }
        addresses[config.address_count++] = strsep(&rest, ",");
    }
    struct lc_client *client = NULL;
    st = lc_connect_tls(&config, url.certs[0] != '\0' ? url.certs : NULL, options->token, &client,
                        err);
    if (st == STATUS_NOT_FOUND) {  // the certificates
        st = STATUS_INVALID_ARGUMENT;
        if (err != NULL) { err->status = st; }
    }
    if (st == STATUS_OK) { st = lc_keyspace(client, url.keyspace, out_keyspace, err); }
    if (st == STATUS_NOT_FOUND && options->create) {
        st = create(client, url.keyspace, options, flags, err);
        if (st == STATUS_OK) { st = lc_keyspace(client, url.keyspace, out_keyspace, err); }
    }
    if (st != STATUS_OK) {
        lc_close(client);
        return st;
    }
    *out_client = client;
    return STATUS_OK;
}
