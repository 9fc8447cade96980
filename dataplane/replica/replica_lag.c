// SPDX-License-Identifier: Apache-2.0
// A peer is awaited once its lag has failed to shrink for three rounds. Writes then get 4/5 of the
// rate at which it catches up.
//
// That rate is a mean over several rounds, because a slow disk acknowledges seconds of entries at
// once. Only rounds in which the peer was backlogged count. The others merely reflect the writes,
// so a peer with a high latency would drive the limit down in a spiral.
//
// A peer that would need a limit below the minimum rate is not awaited at all: the writers would
// pay, and it would still fall behind. A limit hides the demand that the minimum is based on, so it
// is lifted once a minute. The peer loses less in those three rounds than it has gained since the
// last time.
//
// A peer that the shard can do without costs the writers at most a sixth of their rate, although it
// then catches up more slowly. Once that has set it back by several seconds of writes, it is
// treated like any other, because a move must finish.
#include "dataplane/replica/replica_lag.h"

#include "dataplane/base/minmax.h"

enum {
    MARGIN_PARTS = 5,    // 1/N of the peer's rate goes to reducing its lag
    MIN_RATE_PARTS = 4,  // writers keep 1/N of their unthrottled rate
    GENTLE_MARGIN_PARTS = 10,
    GENTLE_COST_PARTS = 6,   // of the writers' rate; the peer's own cost adds to it
    GENTLE_GAIN_PARTS = 20,  // of the peer's rate; any less would take too long
    GENTLE_SETBACK_ROUNDS = 5,
    DECAY_PARTS = 8,
    LOSING_ROUNDS = 3,
    RELEASE_ROUNDS = 3,
    HOPELESS_ROUNDS = 10,
};

static uint64_t without_part(uint64_t rate, uint64_t parts) {
    return rate - rate / parts;
}

void replica_lag_begin(struct replica_lag_shard *shard, uint64_t write_rate) {
    if (shard->limit == 0) {
        // Writers that were told to wait take a while to return, so one round may be too low.
        shard->free_rate = max_u64(write_rate, without_part(shard->free_rate, DECAY_PARTS));
    }
    shard->limited_rounds = shard->limit == 0 ? 0 : shard->limited_rounds + 1;
    shard->write_rate = write_rate;
    shard->limit = 0;
}

static void add_sample(struct replica_lag_peer *peer, uint64_t rate) {
    peer->samples[peer->sample_count++ % REPLICA_LAG_SAMPLES] = rate;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < REPLICA_LAG_SAMPLES; i++) {
        sum += peer->samples[i];
    }
    peer->rate = sum / min_u64(peer->sample_count, REPLICA_LAG_SAMPLES);
}

// Returns the write rate at which the peer gains enough.
static uint64_t wanted_rate(const struct replica_lag_shard *shard, struct replica_lag_peer *peer,
                            struct replica_lag_sample sample) {
    if (!sample.is_optional || peer->setback > GENTLE_SETBACK_ROUNDS * shard->free_rate) {
        return without_part(peer->rate, MARGIN_PARTS);
    }
    const uint64_t least = without_part(shard->free_rate, GENTLE_COST_PARTS);
    const uint64_t bearable = without_part(peer->rate, GENTLE_GAIN_PARTS);
    if (sample.is_backlogged && least > bearable) { peer->setback += least - bearable; }
    return max_u64(without_part(peer->rate, GENTLE_MARGIN_PARTS), least);
}

bool replica_lag_update(struct replica_lag_shard *shard, struct replica_lag_peer *peer,
                        struct replica_lag_sample sample) {
    if (sample.is_backlogged) { add_sample(peer, sample.rate); }
    const uint64_t wanted = wanted_rate(shard, peer, sample);
    const uint64_t min_rate = shard->free_rate / MIN_RATE_PARTS + 1;
    const bool is_too_slow =
        sample.is_backlogged && without_part(peer->rate, MARGIN_PARTS) < min_rate;
    const bool is_losing = sample.is_backlogged && shard->write_rate > wanted;
    peer->too_slow_rounds = is_too_slow ? peer->too_slow_rounds + 1 : 0;
    peer->too_slow_total = sample.is_backlogged ? peer->too_slow_total + is_too_slow : 0;
    peer->losing_rounds = is_losing ? peer->losing_rounds + 1 : 0;
    if (shard->limited_rounds >= REPLICA_LAG_ROUNDS_MAX ||
        peer->too_slow_rounds >= RELEASE_ROUNDS) {
        peer->is_awaited = false;
        peer->losing_rounds = 0;
    }
    peer->is_awaited |= peer->losing_rounds >= LOSING_ROUNDS && !is_too_slow;
    const uint64_t limit = max_u64(wanted, min_rate);
    if (!peer->is_awaited || (shard->limit != 0 && shard->limit <= limit)) { return false; }
    shard->limit = limit;
    return true;
}

bool replica_lag_is_hopeless(const struct replica_lag_peer *peer) {
    return peer->too_slow_rounds > 0 && peer->too_slow_total >= HOPELESS_ROUNDS;
}
