// SPDX-License-Identifier: Apache-2.0
// Compares the region names of a policy with those of the nodes. An unknown name is usually a typo,
// so the message lists the known ones.
#include "controlplane/operations/operations_explain.h"

#include <stdio.h>
#include <string.h>

static bool is_in(const struct catalog_node *node, const char *regions) {
    return node->state != CATALOG_NODE_DECOMMISSIONED &&
           catalog_region_place(regions, slice_from_string(node->region)) < CATALOG_REGIONS_MAX;
}

// Returns the first node of a region, or NULL.
static const struct catalog_node *first_in(const struct catalog *catalog, const char *region) {
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        if (is_in(catalog_node_at(catalog, i), region)) { return catalog_node_at(catalog, i); }
    }
    return NULL;
}

uint32_t operations_count_nodes(const struct catalog *catalog, const char *regions) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        count += !catalog_node_departs(node) && (regions[0] == '\0' || is_in(node, regions));
    }
    return count;
}

static void append(char list[ERR_MESSAGE_SIZE], const char *separator, const char *name) {
    const size_t size = strlen(list);
    const size_t left = ERR_MESSAGE_SIZE - size;
    if ((size_t)snprintf(list + size, left, "%s%s", size > 0 ? separator : "", name) >= left) {
        list[size] = '\0';
    }
}

enum status operations_check_regions(const struct catalog *catalog, const char *regions,
                                     struct err *err) {
    char unknown[ERR_MESSAGE_SIZE] = "";
    while (*regions != '\0') {
        char region[CATALOG_REGIONS_SIZE];
        const size_t size = strcspn(regions, ",");
        (void)snprintf(region, sizeof(region), "%.*s", (int)size, regions);
        if (first_in(catalog, region) == NULL) { append(unknown, "\" or \"", region); }
        regions += size + (regions[size] == ',');
    }
    if (unknown[0] == '\0') { return STATUS_OK; }
    char known[ERR_MESSAGE_SIZE] = "";
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (first_in(catalog, node->region) == node) { append(known, ", ", node->region); }
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "no node is in region \"%s\"; known regions: %s", unknown,
                   known[0] != '\0' ? known : "none");
}
