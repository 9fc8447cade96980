// SPDX-License-Identifier: Apache-2.0
// The edges of the JSON conversion, and the bounds of both decoders.
#include "api/etcd/core/etcd.pb-c.h"
#include "api/etcd/etcd_codec.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

enum { TEXT_SIZE = 8192 };

// Converts JSON to protobuf and back, or returns the error. Apostrophes stand for quotes.
static const char *round_trip(const ProtobufCMessageDescriptor *type, const char *json) {
    static char text[TEXT_SIZE];
    struct buf requests;
    struct buf out;
    struct proto_writer w;
    struct proto_fields fields;
    struct err err = {0};
    uint64_t size = 0;
    for (size_t i = 0; i <= strlen(json); i++) {
        text[i] = (char)(json[i] == '\'' ? '"' : json[i]);
    }
    buf_init(&requests, TEXT_SIZE);
    buf_init(&out, TEXT_SIZE - 1);
    proto_writer_init(&w, &out);
    if (json_decode_requests(type, slice_from_string(text), false, &requests, &err) == STATUS_OK) {
        assert_true(proto_fields_of(buf_slice(&requests), &fields));
        assert_null(etcd_decode_check(type, fields.bytes[1], &size));
        json_put_response(&w, type, fields.bytes[1]);
    }
    json_put_text(&w, err.message);
    for (size_t i = 0; i < out.size; i++) {
        text[i] = (char)(out.data[i] == '"' ? '\'' : out.data[i]);
    }
    text[out.size] = '\0';
    buf_deinit(&requests);
    buf_deinit(&out);
    return text;
}

// NULL expects a refusal that names the field.
static void expect(const char *field, const char *given, const char *expected) {
    char text[128];
    (void)snprintf(text, sizeof(text), "{'%s':%s}", field, given);
    const char *result = round_trip(&etcdpb__watch_create_request__descriptor, text);
    if (expected == NULL) {
        (void)snprintf(text, sizeof(text), "%s must be", field);
        assert_non_null(strstr(result, text));
    } else {
        (void)snprintf(text, sizeof(text), "{'%s':%s}", field, expected);
        assert_string_equal(result, text);
    }
}

TEST(test_integers_are_exact) {
    expect("watch_id", "9223372036854775807", "'9223372036854775807'");
    expect("watch_id", "'-9223372036854775808'", "'-9223372036854775808'");
    expect("watch_id", "1e3", "'1000'");
    const char *const wrong[] = {
        "'9223372036854775808'", "'18446744073709551617'", "'-'", "' 1'", "0.5", "1e300", "true"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        expect("watch_id", wrong[i], NULL);
    }
}

TEST(test_a_rounded_start_revision_skips_no_event) {
    expect("start_revision", "2.5022176012346e+14", "'250221760123455'");
    expect("start_revision", "2.5e+15", "'2499999999999950'");
    expect("start_revision", "250221760123460", "'250221760123460'");
    expect("start_revision", "250221760123461.0", "'250221760123461'");
    expect("watch_id", "2.5022176012346e+14", NULL);
}

TEST(test_base64_and_enums) {
    expect("key", "'-_8'", "'+/8='");
    expect("key", "'YWJj\\nZA==\\n'", "'YWJjZA=='");
    expect("key", "'Y'", NULL);
    expect("key", "'YQ='", NULL);
    expect("key", "'YQ==YQ=='", NULL);
    expect("filters", "[0,'NODELETE']", "['NOPUT','NODELETE']");
    expect("filters", "['NOTHING']", NULL);
    expect("filters", "[4294967296]", NULL);
}

TEST(test_strings_are_escaped) {
    const char *json = "{'name':'\\'\\\\\\u000a'}";
    assert_string_equal(round_trip(&etcdpb__authenticate_request__descriptor, json), json);
}

TEST(test_transactions_nest_as_deeply_as_in_etcd) {
    for (int depth = 128; depth <= 129; depth++) {
        char json[TEXT_SIZE];
        size_t size = 0;
        for (int i = -depth; i <= depth; i++) {
            const char *end = i == 0 ? "{}" : "}]}";
            size += (size_t)snprintf(json + size, sizeof(json) - size, "%s",
                                     i < 0 ? "{'success':[{'request_txn':" : end);
        }
        assert_string_equal(round_trip(&etcdpb__txn_request__descriptor, json),
                            depth == 128 ? json : ETCD_TOO_DEEP);
    }
}

// Each byte of a packed field takes four when it is unpacked.
TEST(test_packed_elements_count_as_fields) {
    static const uint8_t filters[4 + (1 << 16)] = {5 << 3 | PROTO_BYTES, 0x80, 0x80, 0x04};
    uint64_t size = 0;
    assert_string_equal(etcd_decode_check(&etcdpb__watch_create_request__descriptor,
                                          slice_make(filters, sizeof(filters)), &size),
                        ETCD_TOO_MANY_FIELDS);
}
