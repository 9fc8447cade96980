// SPDX-License-Identifier: Apache-2.0
// A node sends no ranges once a recovery has finished.
#include "api/cli/recover/recover.h"
#include "api/toolkit/session/columns.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_keyspace.h"

#include <inttypes.h>
#include <string.h>

#define RECOVERED LIGHTCONE__V1__RANGE_FATE__RANGE_FATE_RECOVERED
#define LOST      LIGHTCONE__V1__RANGE_FATE__RANGE_FATE_LOST

static size_t count_of(const Lightcone__V1__KeyspaceRemains *keyspace,
                       Lightcone__V1__RangeFate fate) {
    size_t count = 0;
    for (size_t i = 0; i < keyspace->n_ranges; i++) {
        count += keyspace->ranges[i]->fate == fate;
    }
    return count;
}

static json_t *range_json(const Lightcone__V1__RangeRemains *range) {
    json_t *object = json_of(range, "shard start end:null");
    cli_json_string(object, "state",
                    range->fate == RECOVERED ? "recovered"
                    : range->fate == LOST    ? "lost"
                                             : "intact");
    if (range->fate == RECOVERED) {
        cli_json_u64(object, "node", range->node);
        cli_json_timestamp(object, "complete_until", range->complete_until);
    } else if (range->node != 0) {
        cli_json_u64(object, "rescue_node", range->node);
    }
    return object;
}

struct columns *remains_describe(struct cli *cli, struct remains remains) {
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < remains.count; i++) {
        const Lightcone__V1__KeyspaceRemains *it = remains.keyspaces[i];
        const size_t recovered = count_of(it, RECOVERED);
        columns_fields(columns_row(out), it,
                       "name[KEYSPACE] shards=shard_count[SHARDS] lost_shards");
        json_t *ranges = cli_json_array(out->json, "ranges");
        for (size_t k = 0; k < it->n_ranges; k++) {
            (void)json_array_append_new(ranges, range_json(it->ranges[k]));
        }
        columns_fields(out, it, "detached restore_cut complete_until:time other_homes:null");
        columns_number(out, "RECOVERED", NULL, recovered);
        columns_number(out, "LOST", NULL, it->n_lost_shards);
        if (it->n_lost_shards == it->shard_count) { continue; }
        if (it->n_ranges > 0 && recovered == 0) {
            columns_cell(out, "COMPLETE UNTIL", "now");
        } else {
            columns_number(out, "COMPLETE UNTIL:time|unknown", NULL, it->complete_until);
        }
    }
    return out;
}

static void print_rescues(FILE *out, const Lightcone__V1__KeyspaceRemains *keyspace) {
    for (size_t i = 0; i < keyspace->n_ranges; i++) {
        const Lightcone__V1__RangeRemains *range = keyspace->ranges[i];
        if (range->fate != LOST || range->node == 0) { continue; }
        (void)fprintf(out,
                      "  Node %" PRIu32 " has rows of shard %" PRIu64
                      ". Before you confirm, save them there: kv export %s --rescue\n",
                      range->node, range->shard, keyspace->name);
    }
}

static void print_lost(FILE *out, const Lightcone__V1__KeyspaceRemains *keyspace) {
    const int base = (int)strcspn(keyspace->name, "@");
    (void)fprintf(out, "Lost shards of keyspace %s:", keyspace->name);
    for (size_t i = 0; i < keyspace->n_lost_shards; i++) {
        (void)fprintf(out, "%s %" PRIu64, i > 0 ? "," : "", keyspace->lost_shards[i]);
    }
    (void)fputc('\n', out);
    print_rescues(out, keyspace);
    if (keyspace->name[base] == '\0') {
        (void)fputs("  Their keys stay unavailable. Afterward, restore the keyspace with\n"
                    "  `backup restore --replace --swap`, or delete it.\n",
                    out);
    } else if (keyspace->other_homes[0] != '\0') {
        (void)fprintf(out,
                      "  Writes that only this home had are lost. Afterward, remove it:\n"
                      "  keyspace alter %.*s --homes %s --force\n",
                      base, keyspace->name, keyspace->other_homes);
    } else {
        (void)fputs("  Their keys stay unavailable in this home: see \"Lost homes\" in\n"
                    "  docs/how-to/disaster-recovery.md.\n",
                    out);
    }
}

void remains_print_advice(FILE *out, struct remains remains) {
    for (size_t i = 0; i < remains.count; i++) {
        const Lightcone__V1__KeyspaceRemains *it = remains.keyspaces[i];
        if (it->n_lost_shards > 0) { print_lost(out, it); }
        if (it->detached) {
            (void)fprintf(out,
                          "Detached home: %s\n"
                          "  It serves, but never replicates again. To use several regions, see\n"
                          "  \"Unsafe recovery\" in docs/how-to/active-active-operations.md.\n",
                          it->name);
        }
        if (it->restore_cut) {
            (void)fprintf(out,
                          "Recent restore: %s\n"
                          "  It may be only partly restored. Afterward, restore it again with\n"
                          "  `backup restore --replace --swap`.\n",
                          it->name);
        }
        if (shard_is_staging(it->name)) {
            (void)fprintf(out,
                          "Unfinished restore: %s\n"
                          "  Its target may be fenced or partly restored. Afterward, restore the\n"
                          "  target again with `backup restore --replace --swap`, and delete this\n"
                          "  keyspace.\n",
                          it->name);
        }
    }
}

// --- Sums ---

static Lightcone__V1__KeyspaceRemains *sum_of(struct remains_sum *self, char *name) {
    for (size_t i = 0; i < self->count; i++) {
        if (strcmp(self->keyspaces[i]->name, name) == 0) { return self->keyspaces[i]; }
    }
    Lightcone__V1__KeyspaceRemains *sum = mem_alloc(sizeof(*sum));
    lightcone__v1__keyspace_remains__init(sum);
    sum->name = name;
    self->keyspaces =
        mem_realloc(self->keyspaces, (self->count + 1) * sizeof(Lightcone__V1__KeyspaceRemains *));
    return self->keyspaces[self->count++] = sum;
}

static struct slice start_of(const Lightcone__V1__RangeRemains *range) {
    return slice_make(range->start.data, range->start.len);
}

static void add_range(Lightcone__V1__KeyspaceRemains *sum,
                      const Lightcone__V1__RangeRemains *range) {
    if (range->fate == RECOVERED &&
        (count_of(sum, RECOVERED) == 0 || range->complete_until < sum->complete_until)) {
        sum->complete_until = range->complete_until;
    }
    if (range->fate == LOST) {
        sum->lost_shards =
            mem_realloc(sum->lost_shards, (sum->n_lost_shards + 1) * sizeof(*sum->lost_shards));
        sum->lost_shards[sum->n_lost_shards++] = range->shard;
    }
    sum->ranges =
        mem_realloc(sum->ranges, (sum->n_ranges + 1) * sizeof(Lightcone__V1__RangeRemains *));
    size_t at = sum->n_ranges++;
    for (; at > 0 && slice_compare(start_of(range), start_of(sum->ranges[at - 1])) < 0; at--) {
        sum->ranges[at] = sum->ranges[at - 1];
    }
    sum->ranges[at] = mem_alloc(sizeof(*range));
    *sum->ranges[at] = *range;
    sum->shard_count++;
}

void remains_sum_add(struct remains_sum *self, const Lightcone__V1__KeyspaceRemains *part) {
    Lightcone__V1__KeyspaceRemains *sum = sum_of(self, part->name);
    sum->detached |= part->detached;
    sum->restore_cut |= part->restore_cut;
    for (size_t i = 0; i < part->n_ranges; i++) {
        add_range(sum, part->ranges[i]);
    }
}

void remains_sum_add_lost(struct remains_sum *self, char *keyspace, uint64_t shard,
                          struct slice start, struct slice end) {
    Lightcone__V1__RangeRemains range = LIGHTCONE__V1__RANGE_REMAINS__INIT;
    range.shard = shard;
    range.start = (ProtobufCBinaryData){start.size, (uint8_t *)start.data};
    range.end = (ProtobufCBinaryData){end.size, (uint8_t *)end.data};
    range.fate = LOST;
    add_range(sum_of(self, keyspace), &range);
}

void remains_sum_deinit(struct remains_sum *self) {
    for (size_t i = 0; i < self->count; i++) {
        Lightcone__V1__KeyspaceRemains *sum = self->keyspaces[i];
        for (size_t k = 0; k < sum->n_ranges; k++) {
            mem_free(sum->ranges[k]);
        }
        mem_free(sum->ranges);
        mem_free(sum->lost_shards);
        mem_free(sum);
    }
    mem_free(self->keyspaces);
}
