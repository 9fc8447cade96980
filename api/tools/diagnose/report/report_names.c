// SPDX-License-Identifier: Apache-2.0
// The names of keyspaces and regions, and outages of whole regions. Logs of older releases have no
// names, so the report must read well without them.
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>

enum { KEYSPACES_MAX = 8192, NAME_SIZE_MAX = 160 };
// The outages of a region's nodes are one incident if they overlap and begin within this time.
#define SPREAD_MAX (60 * REPORT_SECOND)

// --- Keyspaces

static void key_of(int64_t id, char out[TEXT_SIZE]) {
    (void)snprintf(out, TEXT_SIZE, "%" PRId64, id);
}

static json_t *name_json(struct slice name) {
    char *text = report__copy_line(slice_make(name.data, MIN(name.size, (size_t)NAME_SIZE_MAX)));
    json_t *json = json_string(text);
    mem_free(text);
    return json;
}

void report__name_keyspace(struct report *self, const struct report_line *line) {
    char key[TEXT_SIZE];
    key_of(report_line_number(line->fields, "keyspace"), key);
    const int64_t version = report_line_number(line->fields, "version");
    const json_t *known = json_object_get(self->keyspaces, key);
    if (known != NULL ? report__integer(known, "version") >= version
                      : json_object_size(self->keyspaces) == KEYSPACES_MAX) {
        return;
    }
    (void)json_object_set_new(self->keyspaces, key,
                              json_pack("{s:I, s:o}", "version", (json_int_t)version, "name",
                                        name_json(report_line_field(line->fields, "name"))));
}

void report__set_keyspace(const struct report *self, json_t *entry, int64_t id) {
    char key[TEXT_SIZE];
    key_of(id, key);
    json_t *name = json_object_get(json_object_get(self->keyspaces, key), "name");
    (void)json_object_set_new(entry, "keyspace",
                              name != NULL ? json_incref(name) : json_sprintf("#%s", key));
}

// --- Regions

void report__locate(struct report *self, uint32_t id, const struct report_line *line) {
    const struct slice region = report_line_field(line->fields, "region");
    if (id == 0 || region.size == 0) { return; }
    struct report_node *node = report__node(self, id);
    if (node->id != id || line->time_us < node->located_at) { return; }
    json_decref(node->region);
    node->region = name_json(region);
    node->located_at = line->time_us;
}

// Returns NULL if it is unknown, or if all nodes are in the same one.
static json_t *region_of(const struct report *self, uint32_t id) {
    json_t *region = NULL;
    REPORT_EACH (node, self->nodes) {
        if (node->id == id) { region = node->region; }
    }
    REPORT_EACH (node, self->nodes) {
        if (node->region != NULL && !json_equal(node->region, region)) { return region; }
    }
    return NULL;
}

json_t *report__regions(const struct report *self, const struct report_set *nodes) {
    json_t *regions = json_array();
    for (uint32_t i = 0; i < nodes->count; i++) {
        json_t *region = region_of(self, nodes->nodes[i]);
        bool is_new = region != NULL;
        for (size_t k = 0; k < json_array_size(regions) && is_new; k++) {
            is_new = !json_equal(json_array_get(regions, k), region);
        }
        if (is_new) { (void)json_array_append(regions, region); }
    }
    return regions;
}

static bool is_absence(const struct report_fault *fault) {
    return fault->kind <= REPORT_UNREACHABLE && fault->number != 0 && !fault->in_region_outage;
}

// Returns the node's outage that belongs with `first`, or NULL.
static struct report_fault *find_part(const struct report *self, struct report_fault *first,
                                      uint32_t node) {
    const int64_t until = MIN(first->from + SPREAD_MAX, first->open ? REPORT_NEVER : first->to);
    for (struct report_fault *it = first; REPORT_WITHIN(it, self->faults) && it->from <= until;
         it++) {
        if (is_absence(it) && it->nodes.nodes[0] == node) { return it; }
    }
    return NULL;
}

static bool was_member(const struct report *self, const struct report_node *node, int64_t time) {
    return node->listed_from <= time && time < report__removed_at(self, node->id);
}

bool report__find_region_outage(const struct report *self, struct report_fault *first,
                                struct report_region_outage *out) {
    const json_t *region = is_absence(first) ? region_of(self, first->nodes.nodes[0]) : NULL;
    if (region == NULL) { return false; }
    *out = (struct report_region_outage){.region = json_string_value(region)};
    int64_t last_start = first->from;
    int64_t first_end = REPORT_NEVER;
    REPORT_EACH (node, self->nodes) {
        const bool counts =
            node->id == first->nodes.nodes[0] || was_member(self, node, first->from);
        if (counts && node->id != 0 && node->region == NULL) { return false; }  // it may be there
        if (!counts || !json_equal(node->region, region)) { continue; }
        struct report_fault *part = find_part(self, first, node->id);
        if (part == NULL || out->count == REPORT_SET_MAX) { return false; }
        out->parts[out->count++] = part;
        last_start = MAX(last_start, part->from);
        if (!part->open) { first_end = MIN(first_end, part->to); }
    }
    return out->count > 1 && last_start <= first_end;
}
