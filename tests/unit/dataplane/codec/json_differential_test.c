// SPDX-License-Identifier: Apache-2.0
// Feeds generated pairs of values to the fuzz target that compares our JSON code with Jansson. Few
// names are used, so that paths, duplicates and patches often meet.
#include "dataplane/base/prng.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/test.h"

enum { PAIRS = 10000 };

#define PICK(prng, texts) (texts)[prng_below(prng, sizeof(texts) / sizeof(*(texts)))]

static const char *const BLANKS[] = {"", "", "", " ", "\n\t"};
static const char *const NAMES[] = {"\"a\"", "\"a\"", "\"b\"",       "\"\\u0061\"", "\"b\"",
                                    "\"é\"", "\"\"",  "\"\\u00E9\"", "\"a.b\"",     "\"a,\""};
static const char *const SCALARS[] = {"null",
                                      "null",
                                      "true",
                                      "false",
                                      "0",
                                      "-0.0",
                                      "17",
                                      "1.5e-7",
                                      "9007199254740993",
                                      "123456789012345678901234567890.5",
                                      "\"\"",
                                      "\"},\\\"]\\\\\"",
                                      "\"a string that is longer than one vector, with ü and 😀\"",
                                      "\"\\ud83d\\ude00\\u0000\\/\\b\""};

static void put(struct buf *out, struct prng *prng, const char *token) {
    assert_int_equal(buf_append(out, slice_from_string(PICK(prng, BLANKS))), STATUS_OK);
    assert_int_equal(buf_append(out, slice_from_string(token)), STATUS_OK);
}

static void generate(struct buf *out, struct prng *prng, uint64_t depth) {
    if (prng_below(prng, 5) < depth + prng_chance(prng, 1, 2)) {
        put(out, prng, PICK(prng, SCALARS));
        return;
    }
    const bool is_object = prng_chance(prng, 5, 6);
    put(out, prng, is_object ? "{" : "[");
    for (uint64_t i = 0, count = prng_below(prng, 5); i < count; i++) {
        put(out, prng, i > 0 ? "," : "");
        if (is_object) {
            put(out, prng, PICK(prng, NAMES));
            put(out, prng, ":");
        }
        generate(out, prng, depth + 1);
    }
    put(out, prng, is_object ? "}" : "]");
}

TEST(test_json_agrees_with_jansson_on_generated_and_damaged_text) {
    static const char DAMAGE[] = "{}[],:\"\\ 0-.eu\x01\x80\xc3\xed";
    struct prng prng;
    struct buf input;
    prng_init(&prng, 1);
    buf_init(&input, 1 << 20);
    for (int i = 0; i < PAIRS; i++) {
        buf_reset(&input);
        generate(&input, &prng, 0);
        assert_int_equal(buf_append(&input, SLICE_LITERAL("\0")), STATUS_OK);
        generate(&input, &prng, 0);
        fuzz_json_targets[0].run(buf_slice(&input));
        input.data[prng_below(&prng, input.size)] = (uint8_t)PICK(&prng, DAMAGE);
        fuzz_json_targets[0].run(buf_slice(&input));
    }
    buf_deinit(&input);
}
