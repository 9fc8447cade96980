// SPDX-License-Identifier: Apache-2.0
// Design: a name is taken for a machine of its own, but for "localhost": to resolve it here would
// say what it means here, not at the others.
#include "api/node/node_address.h"

#include "dataplane/transport/transport_address.h"

#include <string.h>
#include <sys/socket.h>

enum place { PLACE_ANYWHERE, PLACE_HERE, PLACE_EVERYWHERE };

static enum place place_of(const char *text) {
    struct transport_address address;
    struct sockaddr_storage numeric;
    if (transport_address_parse(text, &address) != STATUS_OK) { return PLACE_ANYWHERE; }
    if (transport_address_numeric(&address, &numeric) != STATUS_OK) {
        return strcmp(address.host, "localhost") == 0 ? PLACE_HERE : PLACE_ANYWHERE;
    }
    if (transport_address_is_any((const struct sockaddr *)&numeric)) { return PLACE_EVERYWHERE; }
    return transport_address_is_loopback((const struct sockaddr *)&numeric) ? PLACE_HERE
                                                                            : PLACE_ANYWHERE;
}

const char *node_address_doubt(const char *announced, const char *const *join,
                               uint32_t join_count) {
    const enum place place = place_of(announced);
    if (place == PLACE_EVERYWHERE) { return "it is a wildcard address"; }
    for (uint32_t i = 0; i < join_count && place == PLACE_HERE; i++) {
        if (place_of(join[i]) == PLACE_ANYWHERE) {
            return "it is reachable only from this machine, but `join` lists other machines";
        }
    }
    return NULL;
}
