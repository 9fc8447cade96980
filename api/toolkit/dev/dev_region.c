// SPDX-License-Identifier: Apache-2.0
// Cables follow coasts and pass routers, so a way is taken as half as long again as the great
// circle.
#include "api/toolkit/dev/dev_relay.h"
#include "dataplane/hlc/hlc_skew.h"

#include <stdio.h>
#include <string.h>

enum { DETOUR_PERCENT = 150 };

static const struct dev_region regions[] = {
    {"af-south", -33920000, 18420000},      {"ap-northeast", 35680000, 139690000},
    {"ap-south", 19080000, 72880000},       {"ap-southeast", 1350000, 103820000},
    {"au-southeast", -33870000, 151210000}, {"eu-central", 50110000, 8680000},
    {"eu-north", 59330000, 18070000},       {"eu-west", 53350000, -6260000},
    {"sa-east", -23550000, -46630000},      {"us-east", 39040000, -77490000},
    {"us-west", 45600000, -121180000},
};

enum { REGION_COUNT = sizeof(regions) / sizeof(regions[0]) };

const struct dev_region *dev_region_find(const char *name, struct err *err) {
    for (size_t i = 0; i < REGION_COUNT; i++) {
        if (strcmp(regions[i].name, name) == 0) { return &regions[i]; }
    }
    char known[ERR_MESSAGE_SIZE] = "";
    for (size_t i = 0; i < REGION_COUNT; i++) {
        const size_t used = strlen(known);
        (void)snprintf(known + used, sizeof(known) - used, "%s%s", i == 0 ? "" : ", ",
                       regions[i].name);
    }
    (void)err_set(err, STATUS_INVALID_ARGUMENT,
                  "the location of region \"%.40s\" is unknown; choose from %.140s", name, known);
    return NULL;
}

uint64_t dev_region_delay_us(const struct dev_region *a, const struct dev_region *b) {
    const uint64_t light_us =
        hlc_skew_light_us(a->latitude_microdegrees, a->longitude_microdegrees,
                          b->latitude_microdegrees, b->longitude_microdegrees);
    return light_us * DETOUR_PERCENT / 100;
}
