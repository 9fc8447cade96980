// SPDX-License-Identifier: Apache-2.0
// JSON text, with Jansson as the oracle, and the schemas and documents of collections. An input is
// up to three texts, separated by zero bytes.
#include "dataplane/base/utf8.h"
#include "dataplane/codec/json_edit.h"
#include "dataplane/codec/json_number.h"
#include "tests/fuzz/fuzz.h"
#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_range.h"

#include <jansson.h>

#include <string.h>

enum { FLAGS = JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL };

static struct slice next_text(struct slice *in) {
    const uint8_t *zero = in->size > 0 ? memchr(in->data, 0, in->size) : NULL;
    const struct slice text = zero != NULL ? slice_make(in->data, (size_t)(zero - in->data)) : *in;
    *in = zero != NULL ? slice_make(zero + 1, in->size - text.size - 1) : SLICE_EMPTY;
    return text;
}

// --- JSON

// Returns NULL unless both parsers accept the text, and fails if they disagree.
static json_t *load(struct slice text) {
    json_error_t error;
    json_t *tree =
        json_loadb(text.size > 0 ? (const char *)text.data : "", text.size, FLAGS, &error);
    struct json_scan scan = {0};
    if (json_scan(&scan, text) != STATUS_OK) {
        ASSERT(tree == NULL);
        ASSERT(scan.offset <= text.size);
    } else if (tree == NULL) {
        // Jansson refuses these, although they are valid.
        const enum json_error_code code = json_error_code(&error);
        ASSERT(code == json_error_numeric_overflow || code == json_error_null_byte_in_key ||
               code == json_error_stack_overflow || strstr(error.text, "invalid Unicode") != NULL);
    }
    return tree;
}

static void check_same(struct slice text, const json_t *expected) {
    json_t *tree = load(text);
    ASSERT(expected == NULL ? text.size == 0 : json_equal(tree, expected));
    json_decref(tree);
}

static void check_scalar(struct slice value, const json_t *tree) {
    struct buf content;
    struct buf quoted;
    buf_init(&content, BYTES_SIZE_MAX);
    buf_init(&quoted, BYTES_SIZE_MAX);
    if (json_is_string(tree)) {
        const struct slice expected = slice_make(json_string_value(tree), json_string_length(tree));
        ASSERT(json_unquote(&content, value) == STATUS_OK);
        ASSERT(slice_equal(buf_slice(&content), expected));
        ASSERT(json_content_is(value, expected));
        ASSERT(json_quote(&quoted, expected) == STATUS_OK);
        check_same(buf_slice(&quoted), tree);
    } else if (json_is_real(tree)) {
        char text[JSON_NUMBER_TEXT_SIZE];
        ASSERT(json_number_to_double(value) == json_real_value(tree));
        check_same(json_number_print(json_real_value(tree), text), tree);
    }
    buf_deinit(&content);
    buf_deinit(&quoted);
}

static void check_lookups(struct slice text, const json_t *tree) {
    static const char *const PATHS[] = {"a", "b", "a.a", "a.b", "b.a.b", "a.b", "é", "a.b.a.b"};
    enum { COUNT = sizeof(PATHS) / sizeof(*PATHS) };
    struct json_lookup lookups[COUNT] = {0};
    for (size_t i = 0; i < COUNT; i++) {
        lookups[i].path = slice_from_string(PATHS[i]);
    }
    struct json_scan scan = {.lookups = lookups, .lookup_count = COUNT};
    ASSERT(json_scan(&scan, text) == STATUS_OK);
    check_scalar(scan.value, tree);
    for (size_t i = 0; i < COUNT; i++) {
        const json_t *found = tree;
        const char *rest = PATHS[i];
        while (*rest != '\0' && !json_is_array(found)) {
            const size_t size = strcspn(rest, ".");
            found = json_object_getn(found, rest, size);
            rest += size + (rest[size] == '.');
        }
        check_same(lookups[i].value, found);
        check_scalar(lookups[i].value, found);
        ASSERT(slice_equal(lookups[i].rest, slice_from_string(rest)));
    }
}

// The algorithm of RFC 7396. Returns a new reference.
static json_t *patched(json_t *target, json_t *patch) {
    if (!json_is_object(patch)) { return json_incref(patch); }
    json_t *result = json_is_object(target) ? json_copy(target) : json_object();
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(patch, name, value) {
        if (json_is_null(value)) {
            (void)json_object_del(result, name);
        } else {
            (void)json_object_set_new(result, name, patched(json_object_get(result, name), value));
        }
    }
    return result;
}

static void check_edits(struct slice a, json_t *tree_a, struct slice b, json_t *tree_b) {
    struct buf out;
    buf_init(&out, BYTES_SIZE_MAX);
    // A blank makes no difference.
    if (json_is_object(tree_a) &&
        json_scan(&(struct json_scan){.depth_max = JSON_EDIT_DEPTH_MAX}, a) == STATUS_OK) {
        ASSERT(buf_append(&out, SLICE_LITERAL("{ ")) == STATUS_OK);
        ASSERT(buf_append(&out, slice_make(a.data + 1, a.size - 1)) == STATUS_OK);
        ASSERT(json_same_value(a, buf_slice(&out)));
        buf_reset(&out);
    }
    // Not the converse, because Jansson rounds numbers.
    ASSERT_IF(json_same_value(a, b), json_equal(tree_a, tree_b));
    if (json_scan(&(struct json_scan){.depth_max = JSON_EDIT_DEPTH_MAX}, b) == STATUS_OK) {
        ASSERT(json_merge_patch(&out, a, b) == STATUS_OK);
        json_t *expected = patched(tree_a, tree_b);
        check_same(buf_slice(&out), expected);
        json_decref(expected);
    }
    buf_reset(&out);
    enum json_add_failure failure;
    if (json_add(&out, a, SLICE_LITERAL("a.b"), b, &failure) == STATUS_OK) {
        const struct slice sum = json_find(json_scan_value(buf_slice(&out)), SLICE_LITERAL("a.b"));
        ASSERT(json_kind_of(sum) == JSON_KIND_NUMBER);
    }
    buf_deinit(&out);
}

static void run_json(struct slice in) {
    const struct slice a = next_text(&in);
    const struct slice b = next_text(&in);
    json_t *tree_a = load(a);
    json_t *tree_b = load(b);
    if (tree_a != NULL) { check_lookups(a, tree_a); }
    if (tree_a != NULL && tree_b != NULL) {
        check_edits(json_scan_value(a), tree_a, json_scan_value(b), tree_b);
    }
    json_decref(tree_a);
    json_decref(tree_b);
}

static void seed_json(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL("{\"a\":{\"b\":-1.5e3,\"a\":[1,{}]},\"\\u0062\":\"é\\n\"}\0"
                                   "{\"a\":{\"a\":null,\"c\":{\"d\":null}},\"b\":[true,false]}"));
    fuzz_seed(seeds, SLICE_LITERAL(" {\"a\":1, \"a\" : {\"b\":7}, \"é\":\"\\ud83d\\ude00\"}\0"
                                   "0.25"));
}

// --- Collections

#define ROOT SLICE_LITERAL("\0\0\0\1\2c\0")

static void check_document(const struct collection_schema *schema, struct slice text) {
    struct collection_source source = {schema, .primary = SLICE_LITERAL("\x15\x07"), .text = text};
    struct collection_entries entries;
    struct collection_entries scratch;
    struct collection_rejection why;
    collection_entries_init(&entries);
    collection_entries_init(&scratch);
    if (collection_entries_of_new(&entries, &source, &why) == STATUS_INVALID_ARGUMENT) {
        ASSERT(utf8_is_valid(slice_from_string(why.message)));
    }
    for (uint32_t i = 0; i < entries.count && i < 100; i++) {
        const struct slice key = entries.items[i].key;
        source.index = entries.items[i].index;
        ASSERT(collection_key_classify(key).index_id == source.index->id);
        ASSERT(collection_entries_match(&scratch, &source, key, key, NULL) == STATUS_OK);
    }
    collection_entries_deinit(&entries);
    collection_entries_deinit(&scratch);
}

static void check_value(const struct collection_schema *schema, struct slice text) {
    const struct collection_query queries[] = {
        {.values = &text, .value_count = 1}, {.upper = {text}}, {.after = text}};
    struct collection_range range;
    struct collection_rejection why;
    collection_range_init(&range);
    for (uint32_t i = 0; i < 3 * schema->index_count; i++) {
        if (collection_range_of_index(&range, &schema->indexes[i / 3], &queries[i % 3], &why) ==
            STATUS_OK) {
            ASSERT(range.start.size <= SHARD_KEY_SIZE_MAX);
            ASSERT(range.end.size <= SHARD_KEY_SIZE_MAX);
        }
    }
    collection_range_deinit(&range);
}

static void run_collection(struct slice in) {
    ASSERT(utf8_is_valid(slice_from_string(collection_show_tuple(in).text)));
    ASSERT(collection_key_classify(in).root.size <= in.size);
    struct collection_schema *schema = NULL;
    if (collection_schema_parse(ROOT, next_text(&in), &schema) != STATUS_OK) { return; }
    const struct slice document = next_text(&in);
    check_document(schema, document);
    check_value(schema, next_text(&in));
    struct collection_schema *raised = collection_schema_raise(schema);
    struct collection_step step;
    ASSERT(collection_schema_check_step(schema, raised->text, &step, NULL) == STATUS_OK);
    collection_schema_unref(step.after);
    if (collection_schema_check_step(schema, document, &step, NULL) == STATUS_OK) {
        collection_schema_unref(step.after);
    }
    collection_schema_unref(raised);
    collection_schema_unref(schema);
}

static void seed_collection(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds,
              SLICE_LITERAL("{\"format\":2,\"next\":4,\"dropped\":[2],\"indexes\":[{\"id\":1,"
                            "\"name\":\"t\",\"fields\":[[\"t\",\"time\"],[\"a.b\",\"int64[]\"]],"
                            "\"unique\":true,\"ready\":true,\"loose_times\":true},{\"id\":3,"
                            "\"name\":\"n\",\"fields\":[[\"n\",\"number\"],[\"s\",\"string\"]],"
                            "\"unique\":false,\"ready\":false}]}\0"
                            "{\"t\":\"2026-01-02 03:04:05.6+01\",\"a\":[{\"b\":[1,2]},{}],"
                            "\"n\":1e300,\"s\":\"\\u0000\"}\0\"2026-01-02T03:04:05Z\""));
    fuzz_seed(seeds, SLICE_LITERAL("\2ab\0\5\x15\1\0\xff\0\x21\xc0\1\2\3\4\5\6\7"));
}

const struct fuzz_target fuzz_json_targets[] = {
    {"json", run_json, seed_json, false},
    {"collection", run_collection, seed_collection, false},
    {NULL, NULL, NULL, false},
};
