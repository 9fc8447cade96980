// SPDX-License-Identifier: Apache-2.0
// The node must derive the same bytes as the clients of release 0.5. See release_0_5.txt.
#include "dataplane/base/mem.h"
#include "tests/unit/txn/collection/format/format_kit.h"
#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_range.h"

#include <stdio.h>
#include <stdlib.h>

enum { LINE_SIZE_MAX = 1 << 17 };

static struct slice next_column(char **rest) {
    const char *column = strsep(rest, "\t");
    assert_non_null(column);
    return S(column);
}

// Compares a stored key with the hex digits of a user's key.
static void expect_key(struct slice key, struct slice hex, const char *suffix) {
    struct buf expected;
    buf_init(&expected, LINE_SIZE_MAX);
    assert_int_equal(collection_cursor_decode(&expected, ROOT, hex), STATUS_OK);
    assert_int_equal(buf_append(&expected, slice_make(suffix, suffix != NULL)), STATUS_OK);
    expect_bytes(key, buf_slice(&expected));
    buf_deinit(&expected);
}

static void check_document(const struct collection_schema *schema, char *rest) {
    struct collection_source source = {schema, .primary = L("\x15\7"), .text = next_column(&rest)};
    const struct slice reason = next_column(&rest);
    struct collection_entries entries;
    struct collection_rejection why = {.reason = "OK"};
    collection_entries_init(&entries);
    const enum status st = collection_entries_of_new(&entries, &source, &why);
    assert_string_equal(why.reason, (const char *)reason.data);
    if (st != STATUS_OK) {
        assert_int_equal(collection_entries_of_stored(&entries, &source), STATUS_OK);
    }
    for (uint32_t i = 0; i < entries.count; i++) {
        expect_key(entries.items[i].key, next_column(&rest), NULL);
    }
    assert_null(rest);
    collection_entries_deinit(&entries);
}

static void check_find(const struct collection_schema *schema, char *rest) {
    const struct collection_index *index = collection_schema_named(schema, next_column(&rest));
    const struct slice low = next_column(&rest);
    const struct slice high = next_column(&rest);
    struct slice values[4];
    struct collection_query query = {.values = values};
    query.lower.value = next_column(&rest);
    query.upper = (struct collection_bound){next_column(&rest), true};
    while (rest != NULL) {
        values[query.value_count++] = next_column(&rest);
    }
    struct collection_range range;
    collection_range_init(&range);
    assert_int_equal(collection_range_of_index(&range, index, &query, NULL), STATUS_OK);
    // Unlike that release, the node leaves out the position of a backfill.
    const bool is_whole = low.size == 2 * (index->prefix.size - SHARD_KEYSPACE_PREFIX_SIZE);
    expect_key(buf_slice(&range.start), low, is_whole ? "\0" : NULL);
    expect_key(buf_slice(&range.end), high, NULL);
    collection_range_deinit(&range);
}

TEST(test_release_0_5_has_the_same_schemas_entries_and_ranges) {
    FILE *file = fopen("tests/unit/txn/collection/format/release_0_5.txt", "r");
    assert_non_null(file);
    char *line = mem_alloc(LINE_SIZE_MAX);
    struct collection_schema *schema = collection_schema_empty(ROOT);
    size_t documents = 0;
    while (fgets(line, LINE_SIZE_MAX, file) != NULL) {
        char *rest = line;
        line[strcspn(line, "\n")] = '\0';
        const struct slice kind = next_column(&rest);
        if (slice_equal(kind, S("schema"))) {
            struct collection_step step;
            assert_int_equal(collection_schema_check_step(schema, S(rest), &step, NULL), STATUS_OK);
            collection_schema_unref(schema);
            schema = step.after;
        } else if (slice_equal(kind, S("find"))) {
            check_find(schema, rest);
        } else if (line[0] != '#') {
            check_document(schema, rest);
            documents++;
        }
    }
    assert_true(documents >= 300);
    collection_schema_unref(schema);
    mem_free(line);
    (void)fclose(file);
}
