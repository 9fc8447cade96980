// SPDX-License-Identifier: Apache-2.0
// Manual operations get a warning rather than a refusal: the other nodes may be no better.
#include "api/toolkit/session/fitness.h"

#include "api/toolkit/session/call.h"

#include <inttypes.h>
#include <string.h>

const Lightcone__V1__Node *fitness_find(const Lightcone__V1__NodeListResponse *list, uint32_t id) {
    for (size_t i = 0; i < list->n_nodes; i++) {
        if (list->nodes[i]->id == id) { return list->nodes[i]; }
    }
    return NULL;
}

const char *fitness_problem(const Lightcone__V1__Node *node) {
    if (node == NULL) { return NULL; }
    if (strcmp(node->disk_state, "full") == 0) { return "has a full disk"; }
    if (strcmp(node->disk_state, "corrupt") == 0) { return "has corrupt or unreadable data"; }
    if (strcmp(node->disk_state, "slow") == 0) { return "has a slow or failing disk"; }
    if (node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED) { return "is drained"; }
    if (node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LEAVING) { return "is leaving"; }
    return NULL;
}

void fitness_warn(struct cli *cli, const uint32_t *ids, size_t count, const char *consequence) {
    const Lightcone__V1__NodeListResponse *list =
        count > 0 ? CALL(cli->session, NodeList, NULL, NULL) : NULL;
    for (size_t i = 0; list != NULL && i < count; i++) {
        const char *problem = fitness_problem(fitness_find(list, ids[i]));
        if (problem == NULL) { continue; }
        cli_warn(cli, "warning: node %" PRIu32 " %s; %s", ids[i], problem, consequence);
    }
}
