// SPDX-License-Identifier: Apache-2.0
// Each second has a reservoir (Vitter's algorithm R), so a request costs one random number, and
// only those that are drawn are decoded. The generator is this module's own: a draw from env would
// change the simulator's runs.
#include "txn/heat/heat.h"

#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/prng.h"
#include "txn/command/command_txn.h"
#include "txn/heat/heat_followers.h"
#include "txn/heat/heat_internal.h"

#include <stdlib.h>
#include <string.h>

#define SECOND_NS UINT64_C(1000000000)
enum { SLOWEST_MAX = 8, OFTEN_DIVISOR = 4 };

struct slow_shard {
    struct shard_id shard;
    uint64_t took_ns;
};

// What load balancing needs of a sample.
struct use {
    bool needs_leader;
    enum heat_class class;
    struct shard_id partner;  // of a prepare: another participant, drawn at random; 0 = none
};

struct second {
    uint64_t number;  // of the monotonic clock
    uint64_t requests;
    uint64_t busy_ns;
    struct slow_shard slowest[SLOWEST_MAX];
    struct heat_sample samples[HEAT_SAMPLES_A_SECOND];
    struct use uses[HEAT_SAMPLES_A_SECOND];
};

struct heat {
    uint64_t created_ns;
    const struct shard_map *map;
    struct prng prng;
    uint64_t request_cost_ns;
    struct heat_search *searches;
    struct second seconds[HEAT_SECONDS];
};

struct heat *heat_create(uint64_t now_ns, const struct shard_map *map) {
    struct heat *self = mem_alloc(sizeof(*self));
    self->created_ns = now_ns;
    self->map = map;
    prng_init(&self->prng, now_ns);
    return self;
}

void heat_destroy(struct heat *self) {
    mem_free(self);
}

void heat_set_request_cost(struct heat *self, uint64_t cost_ns) {
    self->request_cost_ns = cost_ns;
}

struct heat_search **heat__searches(struct heat *self) {
    return &self->searches;
}

static struct second *second_at(struct heat *self, uint64_t now_ns) {
    const uint64_t number = now_ns / SECOND_NS;
    struct second *second = &self->seconds[number % HEAT_SECONDS];
    if (second->number != number) {
        second->number = number;
        second->requests = 0;
        second->busy_ns = 0;
        memset(second->slowest, 0, sizeof(second->slowest));
    }
    return second;
}

static bool is_recent(const struct second *second, uint64_t now_ns) {
    return now_ns / SECOND_NS - second->number < HEAT_SECONDS;
}

// --- Keys

static void offer_key(struct heat *self, struct heat_sample *sample, struct slice key) {
    if (prng_next(&self->prng) % ++sample->key_count != 0) { return; }
    sample->key_is_cut = key.size > HEAT_KEY_SIZE_MAX;
    sample->key_size = sample->key_is_cut ? HEAT_KEY_SIZE_MAX : (uint32_t)key.size;
    if (key.size > 0) { memcpy(sample->key, key.data, sample->key_size); }
}

static void offer_mutations(struct heat *self, struct heat_sample *sample, struct slice commit) {
    if (command_commit_verify(commit) != STATUS_OK) { return; }
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        offer_key(self, sample, mutation.key);
    }
}

static void offer_reads(struct heat *self, struct heat_sample *sample, struct slice read) {
    struct command_read_reader reader;
    struct slice key;
    if (command_read_open(&reader, read) != STATUS_OK) { return; }
    for (uint32_t i = 0; i < reader.key_count && command_read_next(&reader, &key) == STATUS_OK;
         i++) {
        offer_key(self, sample, key);
    }
}

static struct shard_id draw_partner(struct heat *self, const struct command_prepare_view *prepare) {
    if (prepare->participant_count < 2) { return (struct shard_id){0}; }
    const uint64_t step = 1 + prng_below(&self->prng, prepare->participant_count - 1);
    struct slice rest = prepare->participants;
    struct slice anchor = SLICE_EMPTY;
    for (uint64_t i = 0; i <= (prepare->self + step) % prepare->participant_count; i++) {
        (void)command_anchors_next(&rest, &anchor);
    }
    const struct shard_descriptor *partner = shard_map_find(self->map, anchor);
    return partner != NULL ? partner->id : (struct shard_id){0};
}

// A payload that does not decode leaves the sample without a key.
static void describe(struct heat *self, struct heat_sample *sample, struct use *use,
                     enum command_kind kind, struct slice payload) {
    struct command_prepare_view prepare;
    struct command_scan scan;
    if (kind == COMMAND_COMMIT) {
        use->class = HEAT_COMMIT;
        offer_mutations(self, sample, payload);
    } else if (kind == COMMAND_READ) {
        offer_reads(self, sample, payload);
    } else if (kind == COMMAND_PREPARE) {
        if (command_prepare_decode(payload, &prepare) != STATUS_OK) { return; }
        use->class = prepare.self == 0 ? HEAT_HOME_PREPARE : HEAT_OTHER_PREPARE;
        use->partner = draw_partner(self, &prepare);
        offer_mutations(self, sample, prepare.part);
    } else if (command_scan_decode(payload, &scan) == STATUS_OK) {
        offer_key(self, sample, scan.start);
    }
}

// --- Notes

// Any replica may serve a read at a timestamp, but only the leader can while the timestamp is
// recent. That is how a transaction reads a keyspace of one shard, and how a scan continues.
bool heat__needs_leader(enum command_kind kind, struct slice payload) {
    struct command_snapshot snapshot;
    return kind == COMMAND_COMMIT || kind == COMMAND_PREPARE ||
           (command_snapshot_peek(payload, &snapshot) == STATUS_OK &&
            (command_consistency_is_strong(snapshot.consistency) ||
             snapshot.consistency == COMMAND_AT));
}

void heat_note(struct heat *self, uint64_t now_ns, struct shard_id shard, enum command_kind kind,
               struct slice payload) {
    const bool writes = kind == COMMAND_COMMIT || kind == COMMAND_PREPARE;
    if (!writes && kind != COMMAND_READ && kind != COMMAND_SCAN && kind != COMMAND_COUNT_ROWS) {
        return;
    }
    if (self->searches != NULL) { heat__search_note(self->searches, shard, kind, payload); }
    struct second *second = second_at(self, now_ns);
    uint64_t place = second->requests++;
    if (place >= HEAT_SAMPLES_A_SECOND) { place = prng_next(&self->prng) % second->requests; }
    if (place >= HEAT_SAMPLES_A_SECOND) { return; }
    second->samples[place] = (struct heat_sample){.shard = shard, .writes = writes};
    second->uses[place] = (struct use){heat__needs_leader(kind, payload), .class = HEAT_READ};
    describe(self, &second->samples[place], &second->uses[place], kind, payload);
}

void heat_note_busy(struct heat *self, uint64_t now_ns, uint64_t busy_ns) {
    second_at(self, now_ns)->busy_ns += busy_ns;
}

void heat_note_time(struct heat *self, uint64_t now_ns, struct shard_id shard, uint64_t took_ns) {
    struct slow_shard *slowest = second_at(self, now_ns)->slowest;
    struct slow_shard *place = &slowest[0];  // the shard's own, or else the fastest
    for (uint32_t i = 1; i < SLOWEST_MAX && !shard_id_equal(place->shard, shard); i++) {
        if (shard_id_equal(slowest[i].shard, shard) || slowest[i].took_ns < place->took_ns) {
            place = &slowest[i];
        }
    }
    if (took_ns > place->took_ns) { *place = (struct slow_shard){shard, took_ns}; }
}

// --- Questions

static uint64_t sample_count(const struct second *second) {
    return min_u64(second->requests, HEAT_SAMPLES_A_SECOND);
}

void heat_each(const struct heat *self, uint64_t now_ns,
               void (*visit)(void *ctx, const struct heat_sample *sample, double per_second),
               void *ctx) {
    uint64_t span_ns = (HEAT_SECONDS - 1) * SECOND_NS + now_ns % SECOND_NS;
    if (span_ns > now_ns - self->created_ns) { span_ns = now_ns - self->created_ns + 1; }
    for (uint32_t i = 0; i < HEAT_SECONDS; i++) {
        const struct second *second = &self->seconds[i];
        if (!is_recent(second, now_ns)) { continue; }
        const uint64_t count = sample_count(second);
        for (uint64_t k = 0; k < count; k++) {
            visit(ctx, &second->samples[k],
                  (double)second->requests / (double)count * 1e9 / (double)span_ns);
        }
    }
}

struct heat_totals heat_of_second(const struct heat *self, uint64_t number,
                                  void (*count)(void *ctx, struct shard_id shard,
                                                enum heat_class class, double requests),
                                  void *ctx) {
    const struct second *second = &self->seconds[number % HEAT_SECONDS];
    if (second->number != number) { return (struct heat_totals){0}; }
    const uint64_t samples = sample_count(second);
    for (uint64_t i = 0; i < samples; i++) {
        if (!second->uses[i].needs_leader) { continue; }
        count(ctx, second->samples[i].shard, second->uses[i].class,
              (double)second->requests / (double)samples);
    }
    return (struct heat_totals){second->requests,
                                second->busy_ns + second->requests * self->request_cost_ns};
}

void heat_follower_reads(const struct heat *self, uint64_t number,
                         void (*count)(void *ctx, struct shard_id shard, double requests),
                         void *ctx) {
    const struct second *second = &self->seconds[number % HEAT_SECONDS];
    const uint64_t samples = second->number == number ? sample_count(second) : 0;
    for (uint64_t i = 0; i < samples; i++) {
        if (second->uses[i].needs_leader) { continue; }
        count(ctx, second->samples[i].shard, (double)second->requests / (double)samples);
    }
}

static int compare_ids(const void *a, const void *b) {
    const uint64_t *ids[] = {a, b};
    return (*ids[0] > *ids[1]) - (*ids[0] < *ids[1]);
}

// Among equally frequent partners the most frequent one changes by chance, but the lowest does not.
struct shard_id heat_partner(const struct heat *self, uint64_t now_ns, struct shard_id shard) {
    uint64_t ids[HEAT_SECONDS * HEAT_SAMPLES_A_SECOND];
    uint32_t count = 0;
    for (uint32_t i = 0; i < HEAT_SECONDS; i++) {
        const struct second *second = &self->seconds[i];
        const uint64_t samples = is_recent(second, now_ns) ? sample_count(second) : 0;
        for (uint64_t k = 0; k < samples; k++) {
            if (second->uses[k].partner.v != 0 && shard_id_equal(second->samples[k].shard, shard)) {
                ids[count++] = second->uses[k].partner.v;
            }
        }
    }
    qsort(ids, count, sizeof(ids[0]), compare_ids);
    uint64_t partner = 0;
    uint64_t most = 0;
    for (uint32_t i = count, run = 0; i > 0; i--) {
        run = i < count && ids[i] == ids[i - 1] ? run + 1 : 1;
        most = max_u64(most, run);
        if ((uint64_t)run * OFTEN_DIVISOR >= most) { partner = ids[i - 1]; }
    }
    return (struct shard_id){partner};
}

uint64_t heat_slowest_ns(const struct heat *self, uint64_t now_ns, struct shard_id shard) {
    uint64_t longest_ns = 0;
    for (uint32_t i = 0; i < HEAT_SECONDS; i++) {
        for (uint32_t k = 0; k < SLOWEST_MAX && is_recent(&self->seconds[i], now_ns); k++) {
            const struct slow_shard *slow = &self->seconds[i].slowest[k];
            if (shard_id_equal(slow->shard, shard) && slow->took_ns > longest_ns) {
                longest_ns = slow->took_ns;
            }
        }
    }
    return longest_ns;
}
