// SPDX-License-Identifier: Apache-2.0
// The five transactions of TPC-C in their usual mix. README.md lists the differences, and tpcc.py
// checks the resulting rows.
//
// A key is tpcc/WAREHOUSE/TABLE/DISTRICT/ID. A value is four decimal columns and random padding.
#include "tests/bench/app_load.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { WAREHOUSES = 8, DISTRICTS = 10, LINES_MIN = 5, LINES_MAX = 15, RECENT_LINES = 100 };
enum { COLUMNS = 4, ROW_SIZE = 128 };

enum table {
    WAREHOUSE = 'w',   // amount paid
    DISTRICT = 'd',    // amount paid, payments
    NEXT_ORDER = 'n',  // orders, order lines
    DELIVERED = 'v',   // orders
    CUSTOMER = 'c',    // balance, latest order + 1
    ITEM = 'i',        // price
    STOCK = 's',       // quantity, quantity sold
    ORDER = 'o',       // customer, first line, lines, amount
    LINE = 'l',        // item, supplying warehouse, quantity, amount
    HISTORY = 'h',     // the customer's warehouse, customer, amount
};

struct row {
    int64_t column[COLUMNS];
};

struct home {
    uint32_t warehouse;
    uint32_t district;
    uint32_t customer;
};

// --- Rows ---

static struct kv_key key_of(enum table table, uint32_t warehouse, uint32_t district, int64_t id) {
    struct kv_key key = {0};
    (void)snprintf(key.text, sizeof(key.text), "tpcc/%u/%c/%u/%09u", warehouse, (char)table,
                   district, (uint32_t)id);
    return key;
}

static struct kv_key home_key(enum table table, struct home home, int64_t id) {
    return key_of(table, home.warehouse, home.district, id);
}

static struct row row_at(const struct app_client *client, uint32_t index) {
    struct row row;
    const char *at = client->kv.rows[index].head;
    for (uint32_t i = 0; i < COLUMNS; i++) {
        char *end = NULL;
        row.column[i] = strtoll(at, &end, 10);
        at = end;
    }
    return row;
}

static struct slice encode(struct app_client *client, struct row row, uint8_t out[ROW_SIZE]) {
    random_fill(&client->prng, out, ROW_SIZE);
    (void)snprintf((char *)out, ROW_SIZE, "%" PRId64 " %" PRId64 " %" PRId64 " %" PRId64 " ",
                   row.column[0], row.column[1], row.column[2], row.column[3]);
    return slice_make(out, ROW_SIZE);
}

static void insert(struct app_client *client, struct kv_key key, struct row row) {
    uint8_t value[ROW_SIZE];
    kv_put(&client->kv, key, encode(client, row, value));
}

// Adds to the first two columns of a row that was read.
static void add(struct app_client *client, uint32_t index, int64_t first, int64_t second) {
    uint8_t value[ROW_SIZE];
    struct row row = row_at(client, index);
    row.column[0] += first;
    row.column[1] += second;
    kv_update(&client->kv, index, encode(client, row, value));
}

// --- Inputs ---

static uint32_t below(struct app_client *client, uint32_t bound) {
    return (uint32_t)prng_below(&client->prng, bound);
}

static struct home choose_home(struct app_client *client) {
    struct home home;
    home.warehouse = below(client, WAREHOUSES);
    home.district = below(client, DISTRICTS);
    home.customer = below(client, client->data->key_count / DISTRICTS);
    return home;
}

static uint32_t maybe_remote(struct app_client *client, struct home home, uint32_t percent) {
    if (below(client, 100) >= percent) { return home.warehouse; }
    return (home.warehouse + 1 + below(client, WAREHOUSES - 1)) % WAREHOUSES;
}

// A warehouse has key_count customers, and its own copy of the key_count items.
static void preload(struct app_client *client, uint32_t row) {
    static const enum table counters[] = {DISTRICT, NEXT_ORDER, DELIVERED};
    const uint32_t count = client->data->key_count;
    const uint32_t per_warehouse = 3 * count + 3 * DISTRICTS + 1;
    const uint32_t warehouse = row / per_warehouse;
    const uint32_t part = row % per_warehouse / count;
    const uint32_t id = row % per_warehouse % count;
    const struct row zero = {{0}};
    if (warehouse >= WAREHOUSES) { return; }
    if (part == 0) {
        insert(client, key_of(ITEM, warehouse, 0, id), (struct row){{1 + id % 100}});
    } else if (part == 1) {
        insert(client, key_of(STOCK, warehouse, 0, id), (struct row){{10 + id % 91}});
    } else if (part == 2) {
        insert(client, key_of(CUSTOMER, warehouse, id % DISTRICTS, id / DISTRICTS), zero);
    } else if (id < 3 * DISTRICTS) {
        insert(client, key_of(counters[id / DISTRICTS], warehouse, id % DISTRICTS, 0), zero);
    } else {
        insert(client, key_of(WAREHOUSE, warehouse, 0, 0), zero);
    }
}

// --- Transactions ---

static void new_order(struct app_client *client) {
    const struct home home = choose_home(client);
    const uint32_t count = LINES_MIN + below(client, LINES_MAX - LINES_MIN + 1);
    uint32_t items[LINES_MAX];
    uint32_t suppliers[LINES_MAX];
    random_distinct(&client->prng, client->data->key_count, count, items);
    for (uint32_t i = 0; i < count; i++) {
        suppliers[i] = maybe_remote(client, home, 1);
    }
    if (client->step == 0) {
        kv_get(&client->kv, home_key(NEXT_ORDER, home, 0));
        kv_get(&client->kv, home_key(CUSTOMER, home, home.customer));
        for (uint32_t i = 0; i < count; i++) {
            kv_get(&client->kv, key_of(ITEM, home.warehouse, 0, items[i]));
            kv_get(&client->kv, key_of(STOCK, suppliers[i], 0, items[i]));
        }
    } else if (client->step == 1) {
        const int64_t order = row_at(client, 0).column[0];
        const int64_t line = row_at(client, 0).column[1];
        int64_t total = 0;
        for (uint32_t i = 0; i < count; i++) {
            const int64_t quantity = 1 + below(client, 10);
            const int64_t amount = quantity * row_at(client, 2 + 2 * i).column[0];
            const int64_t restocked = row_at(client, 3 + 2 * i).column[0] < quantity + 10 ? 91 : 0;
            add(client, 3 + 2 * i, restocked - quantity, quantity);
            insert(client, home_key(LINE, home, line + i),
                   (struct row){{items[i], suppliers[i], quantity, amount}});
            total += amount;
        }
        add(client, 0, 1, count);
        add(client, 1, 0, order + 1 - row_at(client, 1).column[1]);
        insert(client, home_key(ORDER, home, order),
               (struct row){{home.customer, line, count, total}});
    }
}

static void payment(struct app_client *client) {
    const struct home home = choose_home(client);
    const uint32_t warehouse = maybe_remote(client, home, 15);
    const int64_t amount = 1 + below(client, 5000);
    if (client->step == 0) {
        kv_get(&client->kv, key_of(WAREHOUSE, home.warehouse, 0, 0));
        kv_get(&client->kv, home_key(DISTRICT, home, 0));
        kv_get(&client->kv, key_of(CUSTOMER, warehouse, home.district, home.customer));
    } else if (client->step == 1) {
        add(client, 0, amount, 0);
        add(client, 1, amount, 1);
        add(client, 2, -amount, 0);
        insert(client, home_key(HISTORY, home, row_at(client, 1).column[1]),
               (struct row){{warehouse, home.customer, amount}});
    }
}

static void scan_lines(struct app_client *client, struct home home, int64_t first, int64_t count) {
    if (count == 0) { return; }
    kv_scan(&client->kv, home_key(LINE, home, first), home_key(LINE, home, first + count),
            (uint32_t)count);
}

static void order_status(struct app_client *client) {
    const struct home home = choose_home(client);
    if (client->step == 0) {
        kv_get(&client->kv, home_key(CUSTOMER, home, home.customer));
    } else if (client->step == 1 && row_at(client, 0).column[1] > 0) {
        kv_get(&client->kv, home_key(ORDER, home, row_at(client, 0).column[1] - 1));
    } else if (client->step == 2) {
        const struct row order = row_at(client, 1);
        scan_lines(client, home, order.column[1], order.column[2]);
    }
}

// Delivers the oldest open order of each district, and charges its customer.
static void delivery(struct app_client *client) {
    const uint32_t warehouse = below(client, WAREHOUSES);
    uint32_t districts[DISTRICTS];
    uint32_t count = 0;
    for (uint32_t district = 0; district < DISTRICTS; district++) {
        if (client->step == 0) {
            kv_get(&client->kv, key_of(DELIVERED, warehouse, district, 0));
            kv_get(&client->kv, key_of(NEXT_ORDER, warehouse, district, 0));
        } else if (row_at(client, 2 * district).column[0] <
                   row_at(client, 2 * district + 1).column[0]) {
            districts[count++] = district;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t delivered = 2 * districts[i];
        const uint32_t order = 2 * DISTRICTS + i;
        const uint32_t customer = order + count;
        if (client->step == 1) {
            kv_get(&client->kv,
                   key_of(ORDER, warehouse, districts[i], row_at(client, delivered).column[0]));
        } else if (client->step == 2) {
            kv_get(&client->kv,
                   key_of(CUSTOMER, warehouse, districts[i], row_at(client, order).column[0]));
        } else if (client->step == 3) {
            add(client, delivered, 1, 0);
            add(client, customer, row_at(client, order).column[3], 0);
        }
    }
}

static void stock_level(struct app_client *client) {
    const struct home home = choose_home(client);
    if (client->step == 0) {
        kv_get(&client->kv, home_key(NEXT_ORDER, home, 0));
    } else if (client->step == 1) {
        const int64_t lines = row_at(client, 0).column[1];
        const int64_t count = lines < RECENT_LINES ? lines : RECENT_LINES;
        scan_lines(client, home, lines - count, count);
    } else if (client->step == 2) {
        for (uint32_t i = 1; i < client->kv.row_count; i++) {
            kv_get(&client->kv, key_of(STOCK, home.warehouse, 0, row_at(client, i).column[0]));
        }
    }
}

const struct app_workload app_tpcc = {
    .name = "tpcc",
    .preload = preload,
    .mix = {{"new_order", 45, new_order},
            {"payment", 43, payment},
            {"order_status", 4, order_status},
            {"delivery", 4, delivery},
            {"stock_level", 4, stock_level}},
};
