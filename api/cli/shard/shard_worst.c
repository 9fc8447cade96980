// SPDX-License-Identifier: Apache-2.0
// Takes of each figure the largest that any node reports. Shards without a leader come first, then
// those that are short of voters, then the rest by the longest of their delays.
#include "api/cli/shard/shard_worst.h"

#include "api/cli/txn/txn_show.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/gather.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    ENTRY_US = 100,             // so that the lag of an alert weighs as much as its slow commit
    CLOSED_AGE_US_MIN = 500000  // a younger closed timestamp is usual
};

struct row {
    Lightcone__V1__ShardTrouble is;
    uint32_t leader;  // 0 = none
};

static int descending(uint64_t a, uint64_t b) {
    return (a < b) - (a > b);
}

static uint64_t delay_us(const Lightcone__V1__ShardTrouble *is) {
    const uint64_t closed_us = is->closed_age_us >= CLOSED_AGE_US_MIN ? is->closed_age_us : 0;
    return max_u64(max_u64(is->replication_lag, is->apply_lag) * ENTRY_US,
                   max_u64(max_u64(is->lock_age_us, is->slowest_us), closed_us));
}

static int by_shard(const void *a, const void *b) {
    return descending(((const struct row *)b)->is.shard, ((const struct row *)a)->is.shard);
}

static int by_trouble(const void *a, const void *b) {
    const struct row *left = a;
    const struct row *right = b;
    int order = descending(left->leader == 0, right->leader == 0);
    if (order == 0) { order = descending(left->is.voters_short, right->is.voters_short); }
    if (order == 0) { order = descending(delay_us(&left->is), delay_us(&right->is)); }
    return order != 0 ? order : by_shard(a, b);
}

static void merge(struct row *self, const struct row *other) {
    Lightcone__V1__ShardTrouble *is = &self->is;
    if (other->leader != 0) { self->leader = other->leader; }
    is->voters_short = (uint32_t)max_u64(is->voters_short, other->is.voters_short);
    is->replication_lag = max_u64(is->replication_lag, other->is.replication_lag);
    is->apply_lag = max_u64(is->apply_lag, other->is.apply_lag);
    is->closed_age_us = max_u64(is->closed_age_us, other->is.closed_age_us);
    is->lock_age_us = max_u64(is->lock_age_us, other->is.lock_age_us);
    is->slowest_us = max_u64(is->slowest_us, other->is.slowest_us);
}

// Returns the shards with any trouble, the worst first.
static struct row *rank(const struct gather *gather, size_t *out_count) {
    struct row *rows = mem_alloc(sizeof(*rows));
    size_t count = 0;
    for (const struct call_reply *it = gather->answers; it < gather->answers + gather->count;
         it++) {
        const Lightcone__V1__ShardTroublesResponse *said = (const void *)it->response;
        if (said == NULL) { continue; }
        rows = mem_realloc(rows, (count + said->n_shards + 1) * sizeof(*rows));
        for (size_t i = 0; i < said->n_shards; i++) {
            rows[count++] = (struct row){*said->shards[i], said->shards[i]->leads ? it->node : 0};
        }
    }
    qsort(rows, count, sizeof(*rows), by_shard);
    *out_count = 0;
    for (size_t i = 0; i < count;) {
        struct row row = rows[i++];
        for (; i < count && rows[i].is.shard == row.is.shard; i++) {
            merge(&row, &rows[i]);
        }
        if (row.leader == 0 || row.is.voters_short > 0 || delay_us(&row.is) > 0) {
            rows[(*out_count)++] = row;
        }
    }
    qsort(rows, *out_count, sizeof(*rows), by_trouble);
    return rows;
}

static void add_time(struct buf *text, const char *what, uint64_t us) {
    char time[TEXT_SIZE];
    if (us > 0) { text_addf(text, "%s %s; ", what, units_format_duration(us * 1000, time)); }
}

static void add_entries(struct buf *text, const char *what, uint64_t count) {
    if (count > 0) {
        text_addf(text, "%s %" PRIu64 " %s; ", what, count, count == 1 ? "entry" : "entries");
    }
}

static struct slice trouble_text(const struct row *row, struct buf *text) {
    const Lightcone__V1__ShardTrouble *is = &row->is;
    if (row->leader == 0) { text_addf(text, "no leader responds; "); }
    if (is->voters_short > 0) {
        text_addf(text, "%" PRIu32 " voter%s missing; ", is->voters_short,
                  is->voters_short == 1 ? "" : "s");
    }
    add_time(text, "keys locked for", is->lock_age_us);
    add_time(text, "a request took", is->slowest_us);
    add_entries(text, "a follower lags by", is->replication_lag);
    add_entries(text, "a replica has yet to apply", is->apply_lag);
    if (is->closed_age_us >= CLOSED_AGE_US_MIN) {
        add_time(text, "the closed timestamp lags by", is->closed_age_us);
    }
    return slice_make(text->data, text->size - 2);
}

static void describe(struct columns *out, const struct row *row,
                     const struct txn_show_names *names) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    columns_fields(out, &row->is, "id=shard[SHARD]");
    txn_show_keyspace_column(out, names, row->is.keyspace_id);
    columns_number(out, "LEADER|-", "leader", row->leader);
    columns_fields(out, &row->is,
                   "voters_short lock_age_us slowest_us replication_lag apply_lag closed_age_us");
    columns_bytes(out, "PROBLEM", NULL, trouble_text(row, &text));
    buf_deinit(&text);
}

static void show(struct cli *cli, const struct gather *gather, const struct txn_show_names *names) {
    size_t count = 0;
    struct row *rows = rank(gather, &count);
    const size_t limit = args_number(&cli->args, "limit");
    const size_t shown = count < limit ? count : limit;
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < shown; i++) {
        describe(columns_row(out), &rows[i], names);
    }
    json_t *more = json_pack("{s:I,s:o}", "left_out", (json_int_t)(count - shown), "nodes",
                             gather_nodes_json(gather));
    columns_show(out, "shards", more, ">SHARD, KEYSPACE, >LEADER, ~PROBLEM");
    if (cli->format == CLI_TABLE) {
        if (shown < count) { cli_note(cli, "%zu more: raise --limit", count - shown); }
        gather_note_silent(cli, gather);
    }
    mem_free(rows);
}

enum cli_exit shard_worst_run(struct cli *cli) {
    Lightcone__V1__ShardTroublesRequest request = LIGHTCONE__V1__SHARD_TROUBLES_REQUEST__INIT;
    const char *keyspace = args_operand(&cli->args, 0);
    if (keyspace != NULL) { request.keyspace = (char *)keyspace; }
    return txn_show_gathered(cli, CALL_OF(ShardTroubles, &request, NULL), show);
}
