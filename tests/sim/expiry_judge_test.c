// SPDX-License-Identifier: Apache-2.0
// The judge of expiry, judged: each rule by a history that keeps it and by one that just breaks it.
// In all of them the first call takes key 0 as a lock at 100, until 200.
#include "tests/sim/expiry_judge.h"

#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { ITEMS_MAX = 8 };
static struct expiry_call calls[ITEMS_MAX];
static struct expiry_row versions[ITEMS_MAX];
static struct expiry_history history;

// Calls follow each other in real time.
static struct expiry_call *add_call(uint64_t at) {
    const uint64_t now_ns = 10 * (uint64_t)++history.call_count;
    struct expiry_call *call = &calls[history.call_count - 1];
    *call = (struct expiry_call){EXPIRY_SERVED, now_ns, now_ns + 1, .at = at};
    return call;
}

static struct expiry_call *add_put(uint64_t at, uint32_t key, uint64_t ttl) {
    struct expiry_call *call = add_call(at);
    call->writes[call->write_count++] = (struct expiry_row){key, history.call_count, .ttl = ttl};
    versions[history.version_count++] =
        (struct expiry_row){key, history.call_count, at, .end = ttl != 0 ? at + ttl : 0};
    return call;
}

static struct expiry_call *add_read(uint64_t at, bool found) {
    struct expiry_call *call = add_call(at);
    call->rows[call->row_count++] = found ? versions[0] : (struct expiry_row){0};
    return call;
}

static struct expiry_call *require(struct expiry_call *call, enum expiry_test test,
                                   uint64_t operand) {
    call->conditions[call->condition_count++] = (struct expiry_condition){test, 0, operand};
    return call;
}

static void begin(void) {
    history = (struct expiry_history){.calls = calls, .versions = versions};
    require(add_put(100, 0, 100), EXPIRY_ABSENT, 0)->takes = true;
}

// Judges the history, and begins the next. An empty fault stands for none.
static void expect(const char *fault) {
    assert_int_equal(expiry_judge(&history), fault[0] == 0);
    assert_non_null(strstr(history.failure, fault));
    begin();
}

TEST(test_reads_show_a_key_until_its_end) {
    begin();
    add_read(99, false);
    add_read(199, true);
    add_read(200, false)->rows[0].ts = 200;
    expect("");
    add_read(200, true);
    expect("past its end");
    add_read(199, false);
    expect("before its end");
    add_read(150, true)->rows[0].end = 0;
    expect("another version");
    add_read(200, false)->rows[0].ts = 100;
    expect("another version");
}

TEST(test_strong_reads_never_bring_a_key_back) {
    begin();
    add_read(200, false);
    add_read(150, true);
    expect("");
    add_read(200, false);
    add_read(150, true)->strong = true;
    expect("seen ended");
    require(add_put(200, 1, 0), EXPIRY_ABSENT, 0);
    add_read(150, true)->strong = true;
    expect("seen ended");
    for (uint64_t clocks = 199; clocks <= 200; clocks++) {
        struct expiry_call *read = add_read(150, true);
        read->strong = true;
        read->clocks = clocks;
        expect(clocks == 200 ? "every clock" : "");
    }
}

TEST(test_conditions_and_reads_hold_at_the_commit) {
    static const struct expiry_condition until_end[] = {{EXPIRY_EXISTS, 0, 0},
                                                        {EXPIRY_VALUE, 0, 1},
                                                        {EXPIRY_VERSION, 0, 100},
                                                        {EXPIRY_AT_MOST, 0, 150},
                                                        {EXPIRY_BEFORE, 0, 200}};
    begin();
    for (uint64_t at = 199; at <= 200; at++) {
        for (size_t i = 0; i < sizeof(until_end) / sizeof(until_end[0]); i++) {
            require(add_put(at, 1, 0), until_end[i].test, until_end[i].operand);
            expect(at == 200 ? "did not hold" : "");
        }
        struct expiry_call *call = add_put(at, 1, 0);
        call->snapshot = 150;
        call->validated = 1;
        expect(at == 200 ? "had changed" : "");
        add_put(at, 1, 0)->cleared = 1;
        expect(at == 200 ? "" : "left a key");
        require(add_call(at), EXPIRY_ABSENT, 0)->told = EXPIRY_CONDITION_FAILED;
        expect(at == 200 ? "failed that held" : "");
    }
}

TEST(test_an_unknown_commit_is_judged_where_it_lies) {
    begin();
    for (uint64_t at = 199; at <= 200; at++) {
        struct expiry_call *call = require(add_put(at, 1, 0), EXPIRY_EXISTS, 0);
        call->told = EXPIRY_UNKNOWN;
        call->at = 0;
        expect(at == 200 ? "did not hold" : "");
    }
}

TEST(test_versions_are_what_commits_asked_for) {
    begin();
    versions[0].end++;
    expect("no commit asked");
    calls[0].told = EXPIRY_REFUSED;
    expect("no commit asked");
    history.version_count = 0;
    expect("is missing");
    for (uint64_t end = 100; end <= 101; end++) {
        calls[0].writes[0] = (struct expiry_row){0, 1, .end = end};
        versions[0] = (struct expiry_row){.ts = 100};
        expect(end == 100 ? "" : "no commit asked");
    }
}

TEST(test_tokens_grow_and_fence) {
    begin();
    add_put(150, 1, 0)->token = 100;
    add_put(200, 0, 100)->takes = true;
    expect("");
    add_put(200, 0, 100)->takes = true;
    add_put(250, 1, 0)->token = 100;
    expect("former owner");
    add_put(50, 0, 10)->takes = true;
    expect("does not grow");
}
