// SPDX-License-Identifier: Apache-2.0
// Translates between the judge's calls and the product's commands, rows and versions.
#include "dataplane/base/assert.h"
#include "dataplane/base/lock_value.h"
#include "dataplane/base/mem.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// A large value is more than a node in debt admits.
enum { LARGE_SIZE = 5000, LARGE_ONE_OF = 4 };

static struct slice key_of(const struct sim_world *world, uint32_t key, uint8_t *out) {
    return sim_load_key(world, key / SIM_EXPIRY_KEYS, 'X', (uint16_t)(key % SIM_EXPIRY_KEYS), out);
}

static struct slice key_behind(const struct sim_world *world, uint32_t key, uint8_t *out) {
    return sim_load_key(world, key / SIM_EXPIRY_KEYS, 'X', (uint16_t)(key % SIM_EXPIRY_KEYS + 1),
                        out);
}

// The lock's value has the real format, so that the leader treats its owners as waiters.
static struct slice value_of(uint32_t key, uint32_t number, char out[LOCK_OWNER_DIGITS + 1]) {
    if (key % SIM_EXPIRY_KEYS != SIM_EXPIRY_LOCK) {
        memcpy(out, &number, sizeof(number));
        return slice_make(out, sizeof(number));
    }
    (void)snprintf(out, LOCK_OWNER_DIGITS + 1, "%0*" PRIu32 LOCK_MARK, LOCK_MARK_AT, number);
    return slice_make(out, LOCK_OWNER_DIGITS);
}

static uint32_t number_of(struct slice value) {
    if (lock_value_is_marked(value)) {
        char digits[LOCK_MARK_AT + 1] = "";
        memcpy(digits, value.data, LOCK_MARK_AT);
        return (uint32_t)strtoul(digits, NULL, 10);
    }
    uint32_t number = UINT32_MAX;
    if (value.size >= sizeof(number)) { memcpy(&number, value.data, sizeof(number)); }
    return number;
}

static uint32_t lowest(uint32_t bits) {
    return (uint32_t)__builtin_ctz(bits);
}

static uint32_t highest(uint32_t bits) {
    return 31 - (uint32_t)__builtin_clz(bits);
}

// --- Reads ---

void sim_expiry_set_read(struct sim_expiry_client *self, struct command_snapshot snapshot) {
    const struct sim_world *world = self->actor.call.world;
    const struct expiry_call *call = self->call;
    uint8_t space[EXPIRY_ROWS_MAX + 1][SIM_KEY_SIZE];
    struct slice keys[EXPIRY_ROWS_MAX] = {0};
    for (uint32_t i = 0; i < call->row_count; i++) {
        keys[i] = key_of(world, call->rows[i].key, space[i]);
    }
    struct codec_writer w =
        sim_call_set(&self->actor.call, self->scans ? COMMAND_SCAN : COMMAND_READ, keys[0]);
    if (self->scans) {
        const struct slice end =
            key_behind(world, call->rows[call->row_count - 1].key, space[EXPIRY_ROWS_MAX]);
        command_scan_encode(&w, &(struct command_scan){snapshot, keys[0], end, EXPIRY_ROWS_MAX + 1,
                                                       .reverse = self->reverse});
    } else {
        command_read_encode(&w, &(struct command_read){snapshot, call->row_count, keys});
    }
    ASSERT(w.status == STATUS_OK);
}

static void take_row(struct expiry_row *out, const struct command_row *row) {
    *out = (struct expiry_row){out->key, row->found ? number_of(row->value) : 0, row->version.v,
                               .end = row->expires.v};
}

static void take_page(struct sim_expiry_client *self, struct codec_reader *r) {
    struct sim_world *world = self->actor.call.world;
    struct expiry_call *call = self->call;
    uint8_t space[SIM_KEY_SIZE];
    struct command_row row;
    struct slice resume = SLICE_EMPTY;
    bool more = false;
    for (;;) {
        const enum status st = command_scan_row_decode(r, &row, &more, &resume);
        ASSERT(st == STATUS_OK);
        if (!row.found) { break; }
        uint32_t i = 0;
        while (i < call->row_count &&
               !slice_equal(key_of(world, call->rows[i].key, space), row.key)) {
            i++;
        }
        if (i == call->row_count || call->rows[i].value != 0) {
            sim_fail(world, "expiry: a scan returns a wrong key");
            return;
        }
        take_row(&call->rows[i], &row);
    }
    uint32_t reached = 0;
    for (uint32_t i = 0; i < call->row_count; i++) {
        const bool below = slice_compare(key_of(world, call->rows[i].key, space), resume) < 0;
        if (!more || below != self->reverse) { call->rows[reached++] = call->rows[i]; }
    }
    call->row_count = reached;
}

void sim_expiry_take_rows(struct sim_expiry_client *self, struct slice payload) {
    struct codec_reader r;
    codec_reader_init(&r, payload);
    if (self->scans) {
        take_page(self, &r);
        return;
    }
    for (uint32_t i = 0; i < self->call->row_count; i++) {
        struct command_row row;
        const enum status st = command_read_row_decode(&r, &row);
        ASSERT(st == STATUS_OK);
        take_row(&self->call->rows[i], &row);
    }
}

// --- Commits ---

struct parts {
    uint8_t keys[2 * EXPIRY_ITEMS_MAX + 2 * EXPIRY_ROWS_MAX + 2][SIM_KEY_SIZE];
    uint32_t key_count;
    char operands[EXPIRY_ITEMS_MAX][LOCK_OWNER_DIGITS + 1];
    char values[EXPIRY_ITEMS_MAX][LOCK_OWNER_DIGITS + 1];
    uint8_t large[LARGE_SIZE];
    struct command_span reads[EXPIRY_ROWS_MAX];
    struct command_condition conditions[EXPIRY_ITEMS_MAX];
    struct command_mutation mutations[EXPIRY_ITEMS_MAX + 1];
};

static uint8_t *room(struct parts *parts) {
    return parts->keys[parts->key_count++];
}

// Neighbouring keys of one shard become one span.
static uint32_t set_reads(const struct sim_world *world, uint32_t keys, struct parts *parts) {
    uint32_t count = 0;
    while (keys != 0) {
        const uint32_t first = lowest(keys);
        uint32_t last = first;
        while ((keys >> (last + 1) & 1) != 0 && (last + 1) % SIM_EXPIRY_KEYS != 0) {
            last++;
        }
        parts->reads[count++] = (struct command_span){
            key_of(world, first, room(parts)),
            last > first ? key_behind(world, last, room(parts)) : SLICE_EMPTY};
        keys = keys >> (last + 1) << (last + 1);
    }
    return count;
}

static void set_conditions(const struct sim_world *world, const struct expiry_call *call,
                           struct parts *parts) {
    static const enum command_condition_kind kinds[] = {[EXPIRY_EXISTS] = COMMAND_EXISTS,
                                                        [EXPIRY_ABSENT] = COMMAND_ABSENT,
                                                        [EXPIRY_VALUE] = COMMAND_VALUE_EQUALS,
                                                        [EXPIRY_VERSION] = COMMAND_VERSION_EQUALS,
                                                        [EXPIRY_AT_MOST] =
                                                            COMMAND_TIMESTAMP_AT_MOST,
                                                        [EXPIRY_BEFORE] = COMMAND_COMMIT_BEFORE};
    for (uint32_t i = 0; i < call->condition_count; i++) {
        const struct expiry_condition *it = &call->conditions[i];
        struct command_condition *out = &parts->conditions[i];
        *out =
            (struct command_condition){kinds[it->test], .key = key_of(world, it->key, room(parts))};
        if (it->test == EXPIRY_VALUE) {
            out->value = value_of(it->key, (uint32_t)it->operand, parts->operands[i]);
        }
        if (it->test >= EXPIRY_VERSION) { out->ts.v = it->operand; }
    }
}

static struct command_expiry expiry_of(const struct expiry_row *write) {
    if (write->ttl != 0) {
        return (struct command_expiry){COMMAND_EXPIRES_AFTER,
                                       .ttl_ms = hlc_wall_us((struct hlc_ts){write->ttl}) / 1000};
    }
    return (struct command_expiry){write->end != 0 ? COMMAND_EXPIRES_AT : COMMAND_EXPIRES_NEVER,
                                   .at = {write->end}};
}

void sim_expiry_set_commit(struct sim_expiry_client *self) {
    const struct sim_world *world = self->actor.call.world;
    const struct expiry_call *call = self->call;
    struct parts parts = {0};
    uint32_t count = 0;
    for (; count < call->write_count; count++) {
        const struct expiry_row *write = &call->writes[count];
        struct command_mutation *out = &parts.mutations[count];
        *out = (struct command_mutation){COMMAND_DELETE,
                                         .key = key_of(world, write->key, room(&parts))};
        if (write->value == 0) { continue; }
        out->kind = COMMAND_PUT;
        out->value = value_of(write->key, write->value, parts.values[count]);
        out->expiry = expiry_of(write);
    }
    // No condition compares the value of a guarded key.
    if (call->writes[0].key % SIM_EXPIRY_KEYS == SIM_EXPIRY_GUARDED && sim_debts_any(world) &&
        prng_chance(&self->actor.prng, 1, LARGE_ONE_OF)) {
        memcpy(parts.large, &call->writes[0].value, sizeof(uint32_t));
        parts.mutations[0].value = slice_make(parts.large, LARGE_SIZE);
    }
    if (call->cleared != 0) {
        parts.mutations[count++] = (struct command_mutation){
            COMMAND_DELETE_RANGE, key_of(world, lowest(call->cleared), room(&parts)),
            .value = key_behind(world, highest(call->cleared), room(&parts))};
    }
    set_conditions(world, call, &parts);
    sim_call_set_commit(
        &self->actor.call,
        &(struct command_commit){.txn = sim_actor_id(&self->actor),
                                 .snapshot = {call->snapshot},
                                 .read_count = set_reads(world, call->validated, &parts),
                                 .condition_count = call->condition_count,
                                 .mutation_count = count,
                                 .reads = parts.reads,
                                 .conditions = parts.conditions,
                                 .mutations = parts.mutations});
}

// --- The store ---

struct versions {
    struct expiry_row *rows;
    uint32_t count;
    uint32_t key;
};

static bool add_version(void *ctx, const struct mvcc_version *version) {
    struct versions *self = ctx;
    self->rows = mem_realloc(self->rows, (self->count + 1) * sizeof(*self->rows));
    self->rows[self->count++] =
        (struct expiry_row){self->key, version->kind == MVCC_DELETE ? 0 : number_of(version->value),
                            version->ts.v, .end = version->expires.v};
    return true;
}

struct expiry_row *sim_expiry_versions(struct sim_world *world, uint32_t *out_count) {
    struct versions all = {0};
    for (; all.key < world->plan.shard_count * SIM_EXPIRY_KEYS; all.key++) {
        uint8_t space[SIM_KEY_SIZE];
        struct shard_id shard;
        const struct mvcc_above above = {.start = key_of(world, all.key, space),
                                         .alone = true,
                                         .visit = add_version,
                                         .ctx = &all};
        const enum status st =
            mvcc_above(apply_reader(sim_state_of(world, above.start, &shard)), &above);
        ASSERT(st == STATUS_OK);
    }
    *out_count = all.count;
    return all.rows;
}
