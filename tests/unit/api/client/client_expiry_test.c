// SPDX-License-Identifier: Apache-2.0
// Ends on the wire, judged by the generated code, and in the structs of programs built before them.
#include "api/client/client_internal.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define END UINT64_C(0x8123456789abcdef)

static void expect_sent(struct lc_mutation mutation, Lightcone__V1__PutExpiring__EndCase end,
                        uint64_t amount) {
    struct buf bytes;
    struct proto_writer w;
    buf_init(&bytes, 1024);
    proto_writer_init(&w, &bytes);
    lc__put_mutation(&w, 5, &mutation);
    Lightcone__V1__CommitRequest *sent =
        lightcone__v1__commit_request__unpack(NULL, bytes.size, bytes.data);
    assert_non_null(sent);
    assert_int_equal(sent->mutations[0]->kind_case, LIGHTCONE__V1__MUTATION__KIND_PUT_EXPIRING);
    const Lightcone__V1__PutExpiring *put = sent->mutations[0]->put_expiring;
    assert_true(slice_equal(slice_make(put->key.data, put->key.len), mutation.key));
    assert_true(slice_equal(slice_make(put->value.data, put->value.len), mutation.value));
    assert_int_equal(put->end_case, end);
    assert_true(put->expires_at == amount);  // one union with ttl_ms
    lightcone__v1__commit_request__free_unpacked(sent, NULL);
    buf_deinit(&bytes);
}

// Goal: a zero is sent too: as an end it means never, and as a ttl the node refuses it.
TEST(test_client_puts_name_their_end) {
    static const uint64_t amounts[] = {0, 1, END};
    const struct slice key = SLICE_LITERAL("key");
    const struct slice value = SLICE_LITERAL("value");
    for (size_t i = 0; i < sizeof(amounts) / sizeof(amounts[0]); i++) {
        expect_sent(lc_mutation_put_for(key, value, amounts[i]),
                    LIGHTCONE__V1__PUT_EXPIRING__END_TTL_MS, amounts[i]);
        expect_sent(lc_mutation_put_until(key, value, amounts[i]),
                    LIGHTCONE__V1__PUT_EXPIRING__END_EXPIRES_AT, amounts[i]);
    }
}

// struct lc_row as the first release declares it.
struct released_row {
    bool found;
    struct slice key;
    struct slice value;
    uint64_t version;
    enum lc_merge_type type;
};

// Goal: the rows of a reply have their ends, and a program with the released struct reads them as
// before.
TEST(test_client_rows_keep_their_layout) {
    uint8_t bytes[2][64];
    Lightcone__V1__ReadRow read = LIGHTCONE__V1__READ_ROW__INIT;
    read.version = 5;
    read.expires_at = END;
    Lightcone__V1__ScanRow scan = LIGHTCONE__V1__SCAN_ROW__INIT;
    scan.key = (ProtobufCBinaryData){1, (uint8_t[]){'k'}};
    scan.version = 6;
    scan.type = (Lightcone__V1__MergeType)LC_SET;
    scan.expires_at = END + 1;
    const size_t sizes[] = {lightcone__v1__read_row__pack(&read, bytes[0]),
                            lightcone__v1__scan_row__pack(&scan, bytes[1])};
    struct lc_row rows[2];
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(lc__decode_row(slice_make(bytes[i], sizes[i]), i == 1, &rows[i]),
                         STATUS_OK);
    }
    struct lc_reply reply;
    lc__reply_fill(&reply, &(struct lc_result){.rows = rows, .row_count = 2});
    assert_true(lc_row_expires_at(&reply.result.rows[0]) == END);
    assert_true(lc_row_expires_at(&reply.result.rows[1]) == END + 1);
    struct released_row old[2];
    memcpy(old, reply.result.rows, sizeof(old));
    assert_true(!old[0].found && old[0].version == 5 && old[0].type == 0);
    assert_true(old[1].found && old[1].version == 6 && old[1].type == LC_SET);
    assert_true(slice_equal(old[1].key, SLICE_LITERAL("k")));
    lc_reply_free(&reply);
}
