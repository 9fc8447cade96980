// SPDX-License-Identifier: Apache-2.0
// Traces: which texts are one, and that a commit is the same request with any of them.
#include "dataplane/base/checksum.h"
#include "tests/lib/test.h"
#include "txn/command/command_context.h"

#include <stddef.h>
#include <string.h>

#define ID     "0af7651916cd43dd8448eb211c80319c"
#define PARENT "b7ad6b7169203331"
#define TRACE  "00-" ID "-" PARENT "-01"

static struct command_trace parse(const char *text) {
    return command_trace_parse(slice_from_string(text));
}

TEST(test_command_trace_other_forms_are_none) {
    static const char *const texts[] = {
        "",
        "00",
        "00-" ID "-" PARENT,
        "00-" ID "-" PARENT "-",
        "00-" ID "-" PARENT "-0",
        TRACE "-",
        TRACE "-more",
        TRACE "," TRACE,
        "ff-" ID "-" PARENT "-01",
        "01-" ID "-" PARENT "-01x",
        "00_" ID "-" PARENT "-01",
        "00-" ID "-" PARENT "-0g",
        "00-0AF7651916CD43DD8448EB211C80319C-" PARENT "-01",
        "00-00000000000000000000000000000000-" PARENT "-01",
        "00-" ID "-0000000000000000-01",
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (parse(texts[i]).present) { fail_msg("taken: %s", texts[i]); }
    }
}

// Goal: the header comes out as it came in, and a later version as the one that is known here.
TEST(test_command_trace_becomes_a_header) {
    static const char *const texts[] = {TRACE, "01-" ID "-" PARENT "-01-more"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        const struct command_trace trace = parse(texts[i]);
        struct command_emit emit = {.topic = 1};
        char text[COMMAND_TRACE_TEXT_SIZE];
        assert_true(command_emit_set_trace(&emit, &trace, text));
        assert_true(slice_equal(emit.headers[0].name, SLICE_LITERAL("traceparent")));
        assert_true(slice_equal(emit.headers[0].value, SLICE_LITERAL(TRACE)));
    }
}

TEST(test_command_trace_yields_to_the_headers_of_an_effect) {
    static const uint8_t filler[COMMAND_HEADERS_SIZE_MAX];
    const size_t room = COMMAND_HEADERS_SIZE_MAX - strlen("a" COMMAND_TRACE_HEADER TRACE);
    const struct command_trace trace = parse(TRACE);
    char text[COMMAND_TRACE_TEXT_SIZE];
    struct command_emit emit = {.header_count = 1, .headers = {{SLICE_LITERAL("TraceParent")}}};
    assert_false(command_emit_set_trace(&emit, &trace, text));
    emit.headers[0] = (struct command_header){SLICE_LITERAL("a"), slice_make(filler, room + 1)};
    assert_false(command_emit_set_trace(&emit, &trace, text));
    emit.headers[0].value.size = room;
    assert_true(command_emit_set_trace(&emit, &trace, text));
    emit = (struct command_emit){.header_count = COMMAND_HEADERS_MAX};
    assert_false(command_emit_set_trace(&emit, &trace, text));
}

static void encode(struct buf *out, const char *trace, const struct command_mutation *mutation) {
    const struct command_trace parsed = parse(trace);
    const struct command_commit commit = {.txn = {{1}}, .mutation_count = 1, .mutations = mutation};
    struct codec_writer w;
    buf_init(out, 1 << 10);
    codec_writer_init(&w, out);
    command_trace_encode(&w, &parsed, &commit);
    command_commit_encode(&w, &commit);
    assert_int_equal(command_commit_verify(buf_slice(out)), STATUS_OK);
}

TEST(test_command_trace_is_in_neither_hash) {
    struct command_mutation mutation = {COMMAND_EMIT, SLICE_LITERAL("\0\0\0\1k"),
                                        .value = SLICE_LITERAL("\0\0\1\0\0\0\0\0")};
    struct buf plain;
    struct buf traced;
    encode(&plain, "", &mutation);
    encode(&traced, TRACE, &mutation);
    assert_true(command_trace_of(buf_slice(&traced)).present);
    assert_false(command_trace_of(buf_slice(&plain)).present);
    assert_int_equal(command_commit_name(buf_slice(&traced)),
                     command_commit_name(buf_slice(&plain)));
    assert_int_equal(command_commit_sent_hash(buf_slice(&traced)), hash64(buf_slice(&plain), 0));
    memset(traced.data + 1, 0, COMMAND_TRACE_ID_SIZE);
    assert_int_equal(command_commit_verify(buf_slice(&traced)), STATUS_CORRUPT);
    buf_deinit(&traced);
    buf_deinit(&plain);
    mutation.kind = COMMAND_PUT;  // a commit without effects carries none
    encode(&traced, TRACE, &mutation);
    assert_false(command_trace_of(buf_slice(&traced)).present);
    buf_deinit(&traced);
}
