// SPDX-License-Identifier: Apache-2.0
// Nodes exchange request rates, and convert them to loop time only to compare with a threshold.
// Batching makes a request cheaper on a busier node, so a shard's loop time changes when its leader
// moves, whereas its rate does not.
#include "controlplane/operations/operations_load.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <string.h>

#define RATE_MIN 0.01  // per second; a moving average would never reach zero
enum {
    AVERAGE_SECONDS = 5,  // time constant of the moving averages
    MEASURED_SECONDS_MIN = 2,
    COST_US_MAX = 1000,        // per request; time beyond that is background work
    FRESH_SECONDS = 15,        // outlasts a failover and the new leader's first measurement
    SIGNIFICANT_PERCENT = 10,  // of a hot shard's load
};

static uint32_t rounded(double value) {
    return value < INT32_MAX ? (uint32_t)(value + 0.5) : INT32_MAX;
}

// --- Measuring

void operations_count(struct operations *self, struct shard_id shard, enum heat_class class,
                      double requests) {
    struct operations_shard *known = operations__find_shard(self, shard);
    if (known != NULL) { known->meter.counted[class] += requests; }
}

void operations_count_follower_reads(struct operations *self, struct shard_id shard,
                                     double requests) {
    struct operations_shard *known = operations__find_shard(self, shard);
    if (known != NULL) { known->meter.follower_reads_counted += requests; }
}

// A plain mean at first, so that the average does not have to climb from zero.
static void average_in(struct operations_average *self, double value) {
    self->seconds += self->seconds < AVERAGE_SECONDS;
    self->value += (value - self->value) / self->seconds;
}

static void average_meter(struct operations_meter *meter) {
    double sum = 0;
    for (uint32_t k = 0; k < HEAT_CLASS_COUNT; k++) {
        struct operations_average part = {meter->rates[k], meter->rate.seconds};
        average_in(&part, meter->counted[k]);
        meter->rates[k] = part.value < RATE_MIN ? 0 : part.value;
        sum += meter->counted[k];
    }
    average_in(&meter->rate, sum);
}

void operations_measure(struct operations *self, const struct operations_second *second) {
    average_in(&self->busy, (double)min_u64(second->busy_ns, OPERATIONS_SECOND) / 1000);
    average_in(&self->requests, (double)second->requests);
    self->led_rate = 0;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct operations_meter *meter = &self->shards[i].meter;
        if (self->shards[i].led_here) {
            if ((int64_t)second->start_ns >= meter->since_ns) { average_meter(meter); }
            self->led_rate += meter->rate.value;
        } else {
            meter->follower_reads_counted += meter->counted[HEAT_READ];  // at a closed timestamp
        }
        meter->follower_reads = rounded(meter->follower_reads_counted);
        meter->follower_reads_counted = 0;
        memset(meter->counted, 0, sizeof(meter->counted));
    }
}

void operations__observe_load(const struct operations *self, const struct shard_descriptor *shard,
                              struct operations_shard *known) {
    struct operations_meter *meter = &known->meter;
    if (known->led_here && meter->epoch == shard->epoch && meter->since_ns >= known->led_ns) {
        return;
    }
    meter->epoch = shard->epoch;
    meter->since_ns = self->now_ns;
    meter->rate.seconds = 0;
}

bool operations__is_measured(const struct operations_shard *known) {
    return known->meter.rate.seconds >= MEASURED_SECONDS_MIN;
}

uint32_t operations__rate(const struct operations_shard *known) {
    return rounded(known->meter.rate.value);
}

struct operations_cost operations__cost(const double rates[HEAT_CLASS_COUNT]) {
    const double prepares = rates[HEAT_HOME_PREPARE] + rates[HEAT_OTHER_PREPARE];
    return (struct operations_cost){rates[HEAT_READ] * HEAT_COST_READ +
                                        (rates[HEAT_COMMIT] + prepares) * HEAT_COST_WRITE,
                                    prepares * HEAT_COST_CROSSING};
}

// --- Heartbeats

// A shard keeps its partner down to half of the share of cross-shard commits that earned it one.
bool operations_needs_partner(const struct operations *self, struct shard_id shard) {
    const struct operations_shard *known = operations__shard(self, shard);
    const struct operations_cost cost = operations__cost(known->meter.rates);
    const double crossing = cost.crossing * (known->report.partner.v != 0 ? 2 : 1);
    return (cost.base + crossing) / 2 * 100 > cost.base * HEAT_RELIEF_PERCENT;
}

void operations_note_load_split(struct operations *self, struct shard_id right) {
    self->load_split = right;
}

static bool is_prominent(const struct operations *self, const struct operations_shard *known) {
    return operations__is_measured(known) && operations__rate(known) > 0 &&
           known->meter.rate.value * OPERATIONS_PROMINENT_MAX >= self->led_rate;
}

bool operations_is_prominent(const struct operations *self, struct shard_id shard) {
    return is_prominent(self, operations__shard(self, shard));
}

uint32_t operations_prominent(const struct operations *self,
                              struct shard_id out[OPERATIONS_PROMINENT_MAX]) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->shard_count && count < OPERATIONS_PROMINENT_MAX; i++) {
        if (is_prominent(self, &self->shards[i])) { out[count++] = self->shards[i].id; }
    }
    return count;
}

// A second's sample cannot name more shards than fit.
static void report_follower_reads(const struct operations *self, struct operations_heartbeat *out) {
    out->follower_read_count = 0;
    for (uint32_t i = 0; i < self->shard_count && out->follower_read_count < HEAT_SAMPLES_A_SECOND;
         i++) {
        const struct operations_shard *known = &self->shards[i];
        if (known->meter.follower_reads == 0) { continue; }
        out->follower_reads[out->follower_read_count++] =
            (struct operations_follower_reads){known->id, known->meter.follower_reads};
    }
}

void operations_report_load(const struct operations *self, struct operations_heartbeat *heartbeat) {
    heartbeat->has_load = true;
    heartbeat->load_split = self->load_split;
    heartbeat->load = (struct operations_load){.busy = rounded(self->busy.value),
                                               .requests = rounded(self->requests.value),
                                               .led_rate = rounded(self->led_rate)};
    for (uint32_t i = 0; i < heartbeat->size_count; i++) {
        struct operations_size *item = &heartbeat->sizes[i];
        const struct operations_shard *known = operations__shard(self, item->shard);
        item->rate = operations__rate(known);
        memcpy(item->rates, known->meter.rates, sizeof(item->rates));
        if (!operations__is_measured(known) || known->meter.epoch != item->epoch) {
            item->epoch = 0;
        }
    }
    heartbeat->has_moves = operations__has_load_moves(self);
    if (!heartbeat->has_moves) { return; }
    operations__report_moves(self, heartbeat);
    report_follower_reads(self, heartbeat);
}

// A node's loop also works as a gateway and follower for shards led elsewhere. If it serves few
// requests itself, its own cost per request is far too high, so the cluster's mean caps it.
static double cost_us(const struct operations *self, const struct operations_load *load) {
    double busy = 0;
    double requests = 0;
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (!operations__is_alive(self, self->nodes[i].id)) { continue; }
        busy += self->nodes[i].load.busy;
        requests += self->nodes[i].load.requests;
    }
    double cost = COST_US_MAX;
    if (load->busy < cost * load->requests) { cost = (double)load->busy / load->requests; }
    if (busy < cost * requests) { cost = busy / requests; }
    return cost;
}

// Shards are reported in turn, and one turn may be lost.
static bool is_fresh(const struct operations *self, const struct operations_report *report) {
    const int64_t turn_seconds =
        self->shard_count / (OPERATIONS_SIZES_MAX - OPERATIONS_PROMINENT_MAX);
    return self->now_ns - report->at_ns < (FRESH_SECONDS + 2 * turn_seconds) * OPERATIONS_SECOND;
}

static void hear_shard(const struct operations *self, const struct operations_node *node,
                       const struct operations_size *item, struct operations_shard *known) {
    const uint32_t load = rounded(item->rate * node->cost_us);
    if (load < operations_hot_load(self)) {
        known->hot_ns = 0;
    } else if (known->hot_ns == 0 || !is_fresh(self, &known->report)) {
        known->hot_ns = node->reported_ns;
    }
    if (item->epoch != known->report.epoch) { known->measured_ns = node->reported_ns; }
    known->report = (struct operations_report){item->epoch, node->reported_ns, item->size, load,
                                               .partner = item->partner};
    memcpy(known->report.rates, item->rates, sizeof(item->rates));
    // A new leader uses this until it has measured the rate itself.
    if (known->meter.rate.seconds == 0) { known->meter.rate.value = item->rate; }
}

void operations__hear_load(struct operations *self, struct operations_node *node,
                           const struct operations_heartbeat *heartbeat) {
    if (!heartbeat->has_load) { return; }
    node->load = heartbeat->load;
    node->cost_us = cost_us(self, &node->load);
    struct operations_shard *right = operations__find_shard(self, heartbeat->load_split);
    if (right != NULL) { right->affinity.split_by_load = true; }
    for (uint32_t i = 0; i < heartbeat->size_count; i++) {
        const struct operations_size *item = &heartbeat->sizes[i];
        struct operations_shard *known = operations__find_shard(self, item->shard);
        if (known == NULL || item->epoch == 0 || item->epoch < known->report.epoch) { continue; }
        hear_shard(self, node, item, known);
        known->report.obstacle = heartbeat->has_moves ? item->obstacle : OPERATIONS_NOT_HOT;
        known->awaits_load_split = heartbeat->has_moves && item->awaits_split;
    }
    for (uint32_t i = 0; i < heartbeat->follower_read_count; i++) {
        const struct operations_follower_reads *item = &heartbeat->follower_reads[i];
        struct operations_shard *known = operations__find_shard(self, item->shard);
        if (known != NULL) { known->follower_reads += item->requests; }
    }
}

// Until both halves are measured, their nodes would otherwise look more or less busy than they are.
void operations__inherit_load(struct operations *self, const struct shard_descriptor *right) {
    const struct shard_descriptor *before =
        catalog_shard_before(self->catalog, bytes_slice(right->start));
    struct operations_shard *left =
        before != NULL ? operations__find_shard(self, before->id) : NULL;
    struct operations_shard *known = operations__find_shard(self, right->id);
    if (left == NULL) { return; }
    for (uint32_t k = 0; k < HEAT_CLASS_COUNT; k++) {
        if (left->report.epoch < right->epoch) { left->report.rates[k] /= 2; }
        known->report.rates[k] = left->report.rates[k];
    }
    known->report.at_ns = left->report.at_ns;
    known->affinity.reporter = left->affinity.reporter;
    known->hot_ns = left->hot_ns;
}

// --- Queries

bool operations__has_load_moves(const struct operations *self) {
    return catalog_cluster_version(self->catalog) >= CLUSTER_VERSION_LOAD_MOVES;
}

const char *operations_obstacle_name(enum operations_obstacle obstacle) {
    static const char *const names[OPERATIONS_OBSTACLE_COUNT] = {
        "",         "observing",     "changing", "hot_key",    "sequential",
        "spanning", "no_spare_node", "disabled", "shard_limit"};
    ASSERT(obstacle < OPERATIONS_OBSTACLE_COUNT);
    return names[obstacle];
}

struct operations_rates operations__rates(const struct operations *self,
                                          const struct operations_shard *known) {
    if (!is_fresh(self, &known->report)) { return (struct operations_rates){{0}}; }
    const double *rates = known->report.rates;
    const double writes = rates[HEAT_COMMIT] + rates[HEAT_HOME_PREPARE] + rates[HEAT_OTHER_PREPARE];
    return (struct operations_rates){
        {[OPERATIONS_LED] = rates[HEAT_READ] + writes, [OPERATIONS_APPLIED] = writes}};
}

uint32_t operations__busy(const struct operations *self, struct node_id node,
                          struct operations_rates rates) {
    const double most = (rates.of[OPERATIONS_LED] + rates.of[OPERATIONS_APPLIED]) * COST_US_MAX;
    return (uint32_t)min_u64(operations__node(self, node)->load.busy, rounded(most));
}

uint32_t operations_busy_percent(const struct operations *self, struct node_id node) {
    const uint32_t busy = operations__node(self, node)->load.busy;
    return (uint32_t)min_u64((busy + OPERATIONS_LOAD_PER_PERCENT / 2) / OPERATIONS_LOAD_PER_PERCENT,
                             100);
}

// Rates do not show a slower machine, or the work of a gateway.
bool operations__is_busier(const struct operations *self, struct node_id to, struct node_id from) {
    return operations_busy_percent(self, to) >= OPERATIONS_SATURATED_PERCENT &&
           operations__node(self, to)->load.busy >= operations__node(self, from)->load.busy;
}

struct operations_usage operations_usage_of(const struct operations *self,
                                            const struct shard_descriptor *shard) {
    const struct operations_shard *known = operations__shard(self, shard->id);
    const bool fresh = is_fresh(self, &known->report);
    const bool is_hot = known->hot_ns != 0 && known->hot_ns < self->now_ns;
    const double crossing = fresh ? known->report.rates[HEAT_HOME_PREPARE] : 0;
    return (struct operations_usage){
        .known = fresh && known->report.epoch == shard->epoch,
        .size = known->report.size,
        .load = known->report.load,
        .hot_ns = is_hot ? (uint64_t)(self->now_ns - known->hot_ns) : 0,
        .rate = operations__rate(known),
        .commits = fresh ? known->report.rates[HEAT_COMMIT] + crossing : 0,
        .crossing = crossing};
}

uint64_t operations_current_size(const struct operations *self,
                                 const struct shard_descriptor *shard) {
    const struct operations_report *report = &operations__shard(self, shard->id)->report;
    return report->epoch == shard->epoch ? report->size : 0;
}

uint32_t operations_hot_load(const struct operations *self) {
    return (uint32_t)catalog_setting(self->catalog, CATALOG_KEY_RANGES_BUSY_PERCENT) *
           OPERATIONS_LOAD_PER_PERCENT;
}

bool operations__is_significant(const struct operations *self, double load) {
    return load * 100 >= operations_hot_load(self) * SIGNIFICANT_PERCENT;
}
