// SPDX-License-Identifier: Apache-2.0
// Adds up the samples of all nodes, once by shard and once by key.
#include "api/cli/txn/txn_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/gather.h"
#include "api/toolkit/session/session.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

// --- `shard hot --history`: request rates by key range over time.
// Prints a node's load history as JSON, or as a table with one character per time step.
// Invariants: one node's history covers the whole cluster, but only since that node started.

enum { STEPS_MAX = 45, LEVELS = 9, HISTORY_TIMEOUT_MS = 2000 };

static uint64_t peak_of(const Lightcone__V1__HeatRange *range) {
    uint64_t peak = 0;
    for (size_t i = 0; i < range->n_rates; i++) {
        peak = max_u64(peak, range->rates[i]);
    }
    return peak;
}

static bool has_event(const uint32_t *intervals, size_t count, size_t from, size_t to) {
    for (size_t i = 0; i < count; i++) {
        if (intervals[i] >= from && intervals[i] < to) { return true; }
    }
    return false;
}

static char symbol_of(const Lightcone__V1__HeatRange *range, size_t from, size_t to,
                      uint64_t peak) {
    if (has_event(range->merges, range->n_merges, from, to)) { return 'M'; }
    if (has_event(range->splits, range->n_splits, from, to)) { return 'S'; }
    uint64_t rate = 0;
    bool exists = false;
    for (size_t i = from; i < to && i < range->n_rates && i < range->n_shards; i++) {
        rate = max_u64(rate, range->rates[i]);
        exists |= range->shards[i] > 0;
    }
    if (!exists) { return ' '; }
    return ".123456789"[(rate * LEVELS + peak - 1) / peak];
}

static void show_history(struct cli *cli, const Lightcone__V1__HeatHistory *history,
                         uint32_t node) {
    const size_t step = ((size_t)history->intervals + STEPS_MAX - 1) / STEPS_MAX;
    uint64_t peak = 1;
    for (size_t i = 0; i < history->n_ranges; i++) {
        peak = max_u64(peak, peak_of(history->ranges[i]));
    }
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < history->n_ranges; i++) {
        const Lightcone__V1__HeatRange *range = history->ranges[i];
        char line[STEPS_MAX + 1] = {0};
        for (size_t k = 0; k * step < history->intervals; k++) {
            line[k] = symbol_of(range, k * step, (k + 1) * step, peak);
        }
        columns_fields(columns_row(out), range,
                       "keyspace[KEYSPACE] start rates shards splits merges");
        columns_bytes(out, "START:key|-", "start", slice_make(range->start.data, range->start.len));
        key_add_json_text(cli, out->json, "start", slice_make(range->start.data, range->start.len));
        columns_number(out, "PEAK/S:count", NULL, peak_of(range));
        columns_cell(out, "HISTORY", "%s", line);
    }
    json_t *object = json_of(history, "interval_ms intervals");
    if (node != 0) { cli_json_u64(object, "node", node); }
    cli_json_set(object, "ranges", columns_json(out));
    columns_print(out, "~KEYSPACE, ~START, >PEAK/S, HISTORY");
    columns_end(cli, object);
    if (history->n_ranges == 0) {
        cli_note(cli, "no recent requests, splits or merges; the history covers %" PRIu64 " s",
                 (uint64_t)history->intervals * history->interval_ms / 1000);
    } else {
        cli_note(cli, "%zu s per character, oldest first; 1 to 9: load; S: split off; M: merged",
                 step * history->interval_ms / 1000);
    }
}

static const Lightcone__V1__HeatHistory *history_of(const struct call_reply *reply) {
    const Lightcone__V1__ShardHeatResponse *response = reply->response;
    return response != NULL ? response->history : NULL;
}

// A node that was cut off has a long history with a hole, so intervals with requests count first.
static uint64_t coverage_of(const Lightcone__V1__HeatHistory *history) {
    if (history == NULL) { return 0; }
    uint64_t busy_count = 0;
    for (size_t i = 0; i < history->intervals; i++) {
        bool is_busy = false;
        for (size_t k = 0; k < history->n_ranges && !is_busy; k++) {
            is_busy = i < history->ranges[k]->n_rates && history->ranges[k]->rates[i] > 0;
        }
        busy_count += is_busy;
    }
    return (busy_count << 32 | history->intervals) + 1;
}

// Asks every node that the cluster can reach, and shows the most complete history.
static enum cli_exit shard_history_run(struct cli *cli,
                                       const Lightcone__V1__ShardHeatRequest *request) {
    const Lightcone__V1__NodeListResponse *list = ASK(cli, NodeList, NULL, NULL);
    if (list == NULL) { return cli->failure; }
    struct call_reply *replies = arena_alloc(list->n_nodes + 1, sizeof(*replies));
    size_t count = 0;
    for (size_t i = 0; i < list->n_nodes; i++) {
        if (list->nodes[i]->silent_ms == 0) { replies[count++].node = list->nodes[i]->id; }
    }
    count++;  // the connected node, in case the client reaches no advertised address
    const uint32_t timeout_ms = (uint32_t)min_u64(cli->timeout_ms, HISTORY_TIMEOUT_MS);
    call_each(cli->session, CALL_OF(ShardHeat, request, .timeout_ms = timeout_ms), replies, count);
    struct call_reply *best = replies;
    for (struct call_reply *it = replies; it < replies + count; it++) {
        if (coverage_of(history_of(it)) > coverage_of(history_of(best))) { best = it; }
    }
    if (history_of(best) == NULL) {
        return cli_fail_err(cli, &best->err,
                            best->err.status == STATUS_NOT_FOUND ? "lightcone keyspace list"
                                                                 : NULL);
    }
    show_history(cli, history_of(best), best->node);
    return CLI_OK;
}

// --- The command

// With fewer samples a key may be there by chance, and its rate a hundred times too high.
enum { KEY_SAMPLES_MIN = 5 };

struct sum {
    const Lightcone__V1__HeatSample *first;
    uint32_t samples;
    double reads, writes;  // a second
};

struct sums {
    struct sum *items;
    size_t count;
};

static int by_shard(const void *a, const void *b) {
    const uint64_t left = ((const struct sum *)a)->first->shard;
    const uint64_t right = ((const struct sum *)b)->first->shard;
    return (left > right) - (left < right);
}

static int by_key(const void *a, const void *b) {
    const ProtobufCBinaryData left = ((const struct sum *)a)->first->key;
    const ProtobufCBinaryData right = ((const struct sum *)b)->first->key;
    return slice_compare(slice_make(left.data, left.len), slice_make(right.data, right.len));
}

static int by_rate(const void *a, const void *b) {
    const struct sum *left = a;
    const struct sum *right = b;
    const double more = right->reads + right->writes - left->reads - left->writes;
    return more != 0 ? (more > 0) - (more < 0) : by_key(a, b);
}

// Returns one item for each sample. A request counts once for its shard, and once for each key.
static struct sums list_samples(const struct gather *gather, bool of_keys) {
    struct sums all = {0};
    for (size_t i = 0; i < gather->count; i++) {
        const Lightcone__V1__ShardHeatResponse *heat = (const void *)gather->answers[i].response;
        if (heat == NULL) { continue; }
        all.items = mem_realloc(all.items, (all.count + heat->n_samples + 1) * sizeof(*all.items));
        for (size_t k = 0; k < heat->n_samples; k++) {
            const Lightcone__V1__HeatSample *sample = heat->samples[k];
            const double rate = sample->per_second * (of_keys ? sample->key_count : 1);
            // A scan from the start of the keyspace has no key.
            if (rate == 0 || (of_keys && txn_show_user_key(sample->key).size == 0)) { continue; }
            all.items[all.count++] =
                (struct sum){sample, 1, sample->writes ? 0 : rate, sample->writes ? rate : 0};
        }
    }
    return all;
}

static struct sums hottest(const struct gather *gather, bool of_keys, size_t limit) {
    int (*const compare)(const void *, const void *) = of_keys ? by_key : by_shard;
    const struct sums all = list_samples(gather, of_keys);
    struct sums sums = {all.items, 0};
    if (all.count == 0) { return sums; }
    qsort(all.items, all.count, sizeof(*all.items), compare);
    for (size_t i = 0; i < all.count;) {
        struct sum sum = all.items[i++];
        for (; i < all.count && compare(&sum, &all.items[i]) == 0; i++) {
            sum.samples++;
            sum.reads += all.items[i].reads;
            sum.writes += all.items[i].writes;
        }
        if (!of_keys || sum.samples >= KEY_SAMPLES_MIN) { sums.items[sums.count++] = sum; }
    }
    qsort(sums.items, sums.count, sizeof(*sums.items), by_rate);
    if (sums.count > limit) { sums.count = limit; }
    return sums;
}

static struct columns *describe_sums(struct cli *cli, struct sums sums, bool of_keys,
                                     const struct txn_show_names *names) {
    struct columns *out = columns_create(cli);
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    for (size_t n = 0; n < sums.count; n++) {
        const struct sum *sum = &sums.items[n];
        columns_fields(columns_row(out), sum->first, "shard[SHARD]");
        txn_show_keyspace_column(out, names, sum->first->keyspace_id);
        if (of_keys) {
            key_add_json(cli, out->json, "key", txn_show_user_key(sum->first->key));
            key_add_json_text(cli, out->json, "key", txn_show_user_key(sum->first->key));
            columns_fields(out, sum->first, "key_is_cut");
            buf_reset(&key);
            key_describe(&key, txn_show_user_key(sum->first->key));
            text_add_string(&key, sum->first->key_is_cut ? "..." : "");
            columns_bytes(out, "KEY", NULL, buf_slice(&key));
        }
        cli_json_set(out->json, "reads_per_second", json_real(sum->reads));
        cli_json_set(out->json, "writes_per_second", json_real(sum->writes));
        columns_cell(out, "READS/S", "%.*f", sum->reads > 0 && sum->reads < 10, sum->reads);
        columns_cell(out, "WRITES/S", "%.*f", sum->writes > 0 && sum->writes < 10, sum->writes);
    }
    buf_deinit(&key);
    return out;
}

static const char *advice_for(const char *reason) {
    static const char *const ADVICE[][2] = {
        {"observing", "It will split if the load lasts for ranges.busy_ms and can be divided."},
        {"hot_key", "One key gets most requests, so a split cannot help. "
                    "Spread its writes over several keys, or use follower reads."},
        {"sequential", "The load moves through the keys in order, so a split cannot help. "
                       "Prefix the keys with a hash or a tenant id."},
        {"spanning", "Cross-shard transactions would cost more than a split saves. "
                     "Give keys that are used together a common prefix, or divide an indexed "
                     "collection into several."},
        {"no_spare_node", "No node that may lead it is less busy. "
                          "Add nodes in its leader region, and keep the `balance` setting on."},
        {"changing", "It cannot split during a move or a merge, or while a replica lags."},
        {"disabled", "Load splits need the cluster settings `splits` and `leaders` to be on."},
        {"shard_limit", "The cluster has reached its shard limit. Merge cold shards."},
    };
    for (size_t i = 0; i < sizeof(ADVICE) / sizeof(ADVICE[0]); i++) {
        if (strcmp(ADVICE[i][0], reason) == 0) { return ADVICE[i][1]; }
    }
    return "";
}

static json_t *hot_shard_json(uint32_t node, const Lightcone__V1__HotShard *hot,
                              const struct txn_show_names *names) {
    json_t *object = json_object();
    cli_json_u64(object, "shard", hot->shard);
    cli_json_string(object, "keyspace", txn_show_keyspace(names, hot->keyspace_id));
    cli_json_u64(object, "node", node);
    (void)json_fields(object, hot, "load_percent reason");
    if (hot->key.len > 0) { cli_json_bytes(object, "key", txn_show_user_key(hot->key)); }
    cli_json_string(object, "advice", advice_for(hot->reason));
    return object;
}

static void print_hot_shard(struct cli *cli, uint32_t node, const Lightcone__V1__HotShard *hot) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    if (hot->key.len > 0) {
        text_addf(&key, ", %s key %s", strcmp(hot->reason, "hot_key") == 0 ? "at" : "around",
                  key_quote(txn_show_user_key(hot->key)));
    }
    (void)fprintf(cli->out, "\nShard %" PRIu64 " uses %u%% of node %u's shard loop%s.\n%s\n",
                  hot->shard, hot->load_percent, node, text_string(&key), advice_for(hot->reason));
    buf_deinit(&key);
}

// Appends the hot shards to `array`, or prints them if it is NULL. Returns `array`.
static json_t *show_hot_shards(struct cli *cli, const struct gather *gather,
                               const struct txn_show_names *names, json_t *array) {
    for (size_t i = 0; i < gather->count; i++) {
        const uint32_t node = gather->answers[i].node;
        const Lightcone__V1__ShardHeatResponse *heat = (const void *)gather->answers[i].response;
        for (size_t k = 0; heat != NULL && k < heat->n_hot_shards; k++) {
            if (array == NULL) {
                print_hot_shard(cli, node, heat->hot_shards[k]);
            } else {
                (void)json_array_append_new(array,
                                            hot_shard_json(node, heat->hot_shards[k], names));
            }
        }
    }
    return array;
}

// Returns the finished and running moves of these shards; none if the node does not answer.
static json_t *list_moves(struct cli *cli, struct sums shards) {
    json_t *moves = json_array();
    struct err err;
    const Lightcone__V1__OpListResponse *list =
        shards.count > 0 ? CALL(cli->session, OpList, NULL, &err, .direct = true) : NULL;
    for (size_t i = 0; list != NULL && i < list->n_operations; i++) {
        const Lightcone__V1__Operation *operation = list->operations[i];
        const bool is_move =
            strcmp(operation->cause, "moved") == 0 || strcmp(operation->cause, "moving") == 0;
        for (size_t k = 0; is_move && k < shards.count; k++) {
            if (shards.items[k].first->shard != operation->id) { continue; }
            json_t *move = json_object();
            cli_json_u64(move, "shard", operation->id);
            cli_json_string(move, "why", operation->why);
            (void)json_array_append_new(moves, move);
        }
    }
    return moves;
}

static void print_moves(struct cli *cli, const json_t *moves) {
    for (size_t i = 0; i < json_array_size(moves); i++) {
        const json_t *move = json_array_get(moves, i);
        (void)fprintf(cli->out, "%sShard %" JSON_INTEGER_FORMAT ": %s.\n", i == 0 ? "\n" : "",
                      json_integer_value(json_object_get(move, "shard")),
                      json_string_value(json_object_get(move, "why")));
    }
}

static void show(struct cli *cli, const struct gather *gather, const struct txn_show_names *names) {
    const size_t limit = args_number(&cli->args, "limit");
    const struct sums shards = hottest(gather, false, limit);
    const struct sums keys = hottest(gather, true, limit);
    static const char layout[] = ">SHARD, ~KEYSPACE, >READS/S, >WRITES/S, ?~KEY";
    struct columns *shard_rows = describe_sums(cli, shards, false, names);
    struct columns *key_rows = describe_sums(cli, keys, true, names);
    json_t *moves = list_moves(cli, shards);
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:o,s:o,s:o,s:O,s:o}", "shards", columns_json(shard_rows),
                                      "keys", columns_json(key_rows), "hot_shards",
                                      show_hot_shards(cli, gather, names, json_array()), "moves",
                                      moves, "nodes", gather_nodes_json(gather)));
    } else {
        columns_print(shard_rows, layout);
        if (keys.count > 0) {
            columns_print_below(key_rows, layout);
        } else {
            cli_note(cli, shards.count > 0 ? "no hot keys" : "no requests in the last ten seconds");
        }
        (void)show_hot_shards(cli, gather, names, NULL);
        print_moves(cli, moves);
        gather_note_silent(cli, gather);
    }
    json_decref(moves);
    mem_free(shards.items);
    mem_free(keys.items);
}

static enum cli_exit run(struct cli *cli) {
    Lightcone__V1__ShardHeatRequest request = LIGHTCONE__V1__SHARD_HEAT_REQUEST__INIT;
    const char *keyspace = args_operand(&cli->args, 0);
    if (keyspace != NULL) { request.keyspace = (char *)keyspace; }
    request.history = args_flag(&cli->args, "history");
    if (request.history) { return shard_history_run(cli, &request); }
    return txn_show_gathered(cli, CALL_OF(ShardHeat, &request, NULL), show);
}

static const struct args_option options[] = {
    {.name = "limit",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of shards and of keys to show",
     .fallback = "10",
     .number_min = 1,
     .number_max = 100000},
    {.name = "history",
     .kind = ARGS_FLAG,
     .help = "show the load by key range over the last 30 minutes, with splits and merges"},
};

const struct cli_command commands_shard_hot = {
    .noun = "shard",
    .verb = "hot",
    .operands = "[KEYSPACE]",
    .summary = "show the busiest shards and keys",
    .details =
        "Covers the last ten seconds. Rates are estimated from a sample of 256 requests per second "
        "on each node. A key is shown if it appears in at least five samples. A scan is attributed "
        "to its first key. For a shard above ranges.busy_percent, the command explains why it "
        "has not split and what to do. It also shows why a listed shard is moving, or has moved by "
        "load in the last ten minutes.",
    .examples = "  lightcone shard hot\n"
                "  lightcone shard hot users --limit 3 --format json\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .operand_max = 1,
    .run = run,
};
