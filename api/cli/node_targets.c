// SPDX-License-Identifier: Apache-2.0
// The catalog is not enough: after a crash and without a quorum, a node's copy may not even list
// the node itself. NodeInspect identifies a node without the catalog or the shard loop.
#include "api/cli/node_targets.h"

#include "api/cli/base/parallel.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { PROBE_TIMEOUT_DIVISOR = 4 };

struct probes {
    struct node_targets owner;  // with a shorter timeout
    const Lightcone__V1__NodeListResponse *list;
    ProtobufCMessage *responses[LC_ADDRESSES_MAX];
};

enum status node_target_call(const struct node_target *self, const char *method,
                             const ProtobufCMessage *request, ProtobufCMessage **out_response,
                             struct err *err) {
    const struct node_targets *owner = self->owner;
    const struct lc_admin_call call = {method, request, .node = self->id,
                                       .timeout_ms = owner->timeout_ms,
                                       .certs = owner->addresses->certs};
    return self->address != NULL ? lc_admin_direct(self->address, &call, out_response, err)
                                 : lc_admin(owner->client, &call, out_response, err);
}

static void probe(void *probes, size_t index) {
    struct probes *self = probes;
    const struct node_target target = {0, self->owner.addresses->items[index], &self->owner};
    for (size_t i = 0; self->list != NULL && i < self->list->n_nodes; i++) {
        if (strcmp(self->list->nodes[i]->rpc_address, target.address) == 0) { return; }
    }
    const Lightcone__V1__NodeInspectRequest request = LIGHTCONE__V1__NODE_INSPECT_REQUEST__INIT;
    (void)!node_target_call(&target, "NodeInspect", &request.base, &self->responses[index],
                            &(struct err){0});
}

static bool has_target(const struct node_targets *self, uint32_t id) {
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].id == id) { return true; }
    }
    return false;
}

static void find_targets(struct node_targets *self, const Lightcone__V1__NodeListResponse *list) {
    const size_t listed = list != NULL ? list->n_nodes : 0;
    self->items = mem_alloc_array(listed + LC_ADDRESSES_MAX, sizeof(*self->items));
    self->count = 0;
    self->is_list_stale = listed == 0;
    for (size_t i = 0; i < listed; i++) {
        if (list->nodes[i]->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED) {
            self->items[self->count++] = (struct node_target){list->nodes[i]->id, NULL, self};
        }
    }
    struct probes probes = {.owner = *self, .list = list};
    probes.owner.timeout_ms = self->timeout_ms / PROBE_TIMEOUT_DIVISOR + 1;
    parallel_for(self->addresses->count, probe, &probes);
    for (size_t i = 0; i < self->addresses->count; i++) {
        const Lightcone__V1__NodeInspectResponse *found = (const void *)probes.responses[i];
        if (found != NULL && (found->node != 0 || list == NULL) && !has_target(self, found->node)) {
            self->items[self->count++] =
                (struct node_target){found->node, self->addresses->items[i], self};
            self->is_list_stale = true;
        }
        protobuf_c_message_free_unpacked(probes.responses[i], NULL);
    }
}

enum status node_targets_open(struct node_targets *self, struct err *err) {
    const struct session_addresses *addresses = self->addresses;
    const Lightcone__V1__NodeListRequest request = LIGHTCONE__V1__NODE_LIST_REQUEST__INIT;
    const struct lc_admin_call call = {"NodeList", &request.base, .timeout_ms = self->timeout_ms};
    const struct lc_config config = {.addresses = addresses->items,
                                     .address_count = addresses->count,
                                     .timeout_ms = self->timeout_ms};
    enum status st = session_try(addresses, &call, &self->list, err);
    if (st == STATUS_OK) {
        st = lc_connect_tls(&config, addresses->certs, NULL, &self->client, err);
    }
    find_targets(self, st == STATUS_OK ? (const void *)self->list : NULL);
    return st;
}

void node_targets_close(struct node_targets *self) {
    mem_free(self->items);
    if (self->client != NULL) { lc_close(self->client); }
    protobuf_c_message_free_unpacked(self->list, NULL);
}
