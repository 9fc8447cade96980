// SPDX-License-Identifier: Apache-2.0
// The catalog is not enough: after a crash and without a quorum, a node's copy may not even list
// the node itself. NodeInspect identifies a node without the catalog or the shard loop.
#include "api/toolkit/session/call.h"
#include "api/tools/diagnose/diagnose.h"
#include "api/tools/diagnose/report/report.h"

#include <string.h>

enum { PROBE_TIMEOUT_DIVISOR = 4 };

void *node_target_call(const struct node_target *self, struct call *call) {
    call->node = self->id;
    call->address = self->address;
    return call_try(self->session, call);
}

static bool is_listed(const Lightcone__V1__NodeListResponse *list, const char *address) {
    for (size_t i = 0; list != NULL && i < list->n_nodes; i++) {
        if (strcmp(list->nodes[i]->rpc_address, address) == 0) { return true; }
    }
    return false;
}

static bool has_target(const struct node_targets *self, uint32_t id) {
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].id == id) { return true; }
    }
    return false;
}

static void find_targets(struct node_targets *self, const struct session *session) {
    const Lightcone__V1__NodeListResponse *list = self->list;
    const struct session_addresses *addresses = session->addresses;
    const size_t listed = list != NULL ? list->n_nodes : 0;
    self->items = arena_alloc(listed + LC_ADDRESSES_MAX, sizeof(*self->items));
    self->is_list_stale = listed == 0;
    for (size_t i = 0; i < listed; i++) {
        if (list->nodes[i]->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED) {
            self->items[self->count++] = (struct node_target){list->nodes[i]->id, NULL, session};
        }
    }
    struct call_reply *probes = arena_alloc(addresses->count, sizeof(*probes));
    size_t count = 0;
    for (size_t i = 0; i < addresses->count; i++) {
        if (!is_listed(list, addresses->items[i])) {
            probes[count++].address = addresses->items[i];
        }
    }
    const uint32_t timeout_ms = addresses->timeout_ms / PROBE_TIMEOUT_DIVISOR + 1;
    call_each(session, CALL_OF(NodeInspect, NULL, .timeout_ms = timeout_ms), probes, count);
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__NodeInspectResponse *found = probes[i].response;
        if (found != NULL && (found->node != 0 || list == NULL) && !has_target(self, found->node)) {
            self->items[self->count++] =
                (struct node_target){found->node, probes[i].address, session};
            self->is_list_stale = true;
        }
    }
}

enum status node_targets_find(struct cli *cli, struct node_targets *out, struct err *err) {
    struct session *session = cli->session;
    const struct session_addresses *addresses = session->addresses;
    const struct lc_config config = {.addresses = addresses->items,
                                     .address_count = addresses->count,
                                     .timeout_ms = cli->timeout_ms};
    const Lightcone__V1__NodeListResponse *list =
        CALL(session, NodeList, NULL, err, .direct = true);
    const enum status st =
        list == NULL ? err->status
                     : lc_connect_tls(&config, addresses->certs, NULL, &session->client, err);
    *out = (struct node_targets){.list = st == STATUS_OK ? list : NULL};
    find_targets(out, session);
    return st;
}

void node_targets_add_to_report(const struct node_targets *self, struct report *report) {
    for (size_t i = 0; i < self->count && !self->is_list_stale; i++) {
        report_add_member(report, self->items[i].id);
    }
}
