// SPDX-License-Identifier: Apache-2.0
// What the decoders of the collection calls accept, and how they name a write for its retries.
#include "api/data/doc.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/mem.h"
#include "tests/lib/test.h"

#include <string.h>

enum { KEYSPACE = 7, STAGING = 8, BUF_MAX = 32 << 20 };

struct fixture {
    struct data data;
    struct data_scratch *scratch;
    struct buf request;
    struct proto_writer w;
    struct data_refusal refusal;
    struct data_doc *doc;
};

static int setup(void **state) {
    struct fixture *f = *state = mem_alloc(sizeof(*f));
    const struct directory_entry entries[] = {{KEYSPACE, SLICE_LITERAL("t")},
                                              {STAGING, SLICE_LITERAL("restoring-t-1")}};
    struct directory *directory = directory_create(entries, 2);
    directory_set_ttl(directory, KEYSPACE, 5000);
    assert_int_equal(pthread_mutex_init(&f->data.mu, NULL), 0);
    directory_holder_init(&f->data.directory);
    directory_holder_take(&f->data.directory, directory);
    f->scratch = data__scratch_take(&f->data);
    buf_init(&f->request, BUF_MAX);
    proto_writer_init(&f->w, &f->request);
    return 0;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    data__doc_destroy(f->doc);
    buf_deinit(&f->request);
    data__scratch_give(&f->data, f->scratch);
    data_destroy(&f->data);  // frees the fixture, which begins with it
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void put_text(struct fixture *f, uint32_t field, const char *text) {
    proto_put_bytes_always(&f->w, field, slice_from_string(text));
}

static void put_key(struct fixture *f, uint32_t field, const char *text) {
    const size_t mark = proto_open(&f->w, field, 0);
    put_text(f, PB_DOC_KEY_TEXT, text);
    proto_close(&f->w, mark);
}

// Returns the mark of the write, which is still open.
static size_t open_write(struct fixture *f, const char *key, const char *json) {
    const size_t mark = proto_open(&f->w, PB_DOC_WRITE_REQUEST_WRITES, 0);
    put_text(f, PB_DOC_MUTATION_COLLECTION, "c");
    put_key(f, PB_DOC_MUTATION_KEY, key);
    put_text(f, PB_DOC_MUTATION_PUT, json);
    return mark;
}

static void put_write(struct fixture *f, const char *key, const char *json) {
    proto_close(&f->w, open_write(f, key, json));
}

// Decodes the request, and overwrites it to show that the call has its own copy.
static enum status decode_from(struct fixture *f, struct data_doc_origin origin) {
    data__doc_destroy(f->doc);
    f->doc = NULL;
    data__refusal_init(&f->refusal);
    const enum status st =
        data__doc_decode(f->scratch, origin, buf_slice(&f->request), &f->doc, &f->refusal);
    memset(f->request.data, 0, f->request.size);
    buf_reset(&f->request);
    return st;
}

static enum status decode(struct fixture *f, enum collection_kind kind) {
    put_text(f, PB_DOC_WRITE_REQUEST_KEYSPACE, "t");
    return decode_from(f, (struct data_doc_origin){.kind = kind});
}

TEST(test_a_write_has_stored_keys_trimmed_json_and_the_default_ttl) {
    struct fixture *f = *state;
    put_write(f, "a", " {\"n\": 1}\n");
    const size_t mark = open_write(f, "b", "{}");
    proto_put_fixed64_always(&f->w, PB_DOC_MUTATION_EXPIRES_AT, 0);
    proto_close(&f->w, mark);
    assert_int_equal(decode(f, COLLECTION_CALL_WRITE), STATUS_OK);
    const struct collection_writes *writes = &f->doc->call.writes;
    assert_true(slice_equal(writes->items[0].key, SLICE_LITERAL("\0\0\0\7\2c\0\2doc\0\2a\0")));
    assert_true(slice_equal(writes->items[0].json, SLICE_LITERAL("{\"n\": 1}")));
    assert_false(writes->items[0].has_expiry);
    assert_true(writes->items[1].has_expiry);
    assert_int_equal(writes->items[1].expiry.kind, COMMAND_EXPIRES_NEVER);
    assert_int_equal(writes->default_ttl_ms, 5000);
    assert_true(writes->is_only_copy);
}

static uint64_t name_of(struct fixture *f, const char *first, const char *second,
                        const char *note) {
    put_write(f, "a", first);
    put_write(f, "a", second);
    put_text(f, PB_DOC_WRITE_REQUEST_TXN_ID, "sixteen bytes id");
    put_text(f, PB_DOC_WRITE_REQUEST_NOTE, note);
    assert_int_equal(decode(f, COLLECTION_CALL_WRITE), STATUS_OK);
    assert_int_equal(command_commit_verify(f->doc->call.writes.envelope), STATUS_OK);
    return command_commit_name(f->doc->call.writes.envelope);
}

TEST(test_the_envelope_depends_on_the_writes_and_their_order_but_not_on_the_note) {
    struct fixture *f = *state;
    const uint64_t name = name_of(f, "{}", "{\"n\":1}", "");
    assert_int_equal(name_of(f, "{}", "{\"n\":1}", "a note"), name);
    assert_int_not_equal(name_of(f, "{\"n\":1}", "{}", ""), name);
    assert_int_not_equal(name_of(f, "{}", "{\"n\":2}", ""), name);
}

TEST(test_a_transaction_validates_its_json_in_steps) {
    struct fixture *f = *state;
    put_write(f, "a", "{}");
    put_write(f, "b", "{}");
    put_write(f, "c", "{\"n\":}");
    const struct data_doc_origin origin = {COLLECTION_CALL_WRITE, .keyspace = KEYSPACE};
    assert_int_equal(decode_from(f, origin), STATUS_OK);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(data__doc_check(f->doc, 1, &f->refusal), STATUS_OK);
        assert_false(data__doc_is_checked(f->doc));
    }
    assert_int_equal(data__doc_check(f->doc, 1, &f->refusal), STATUS_INVALID_ARGUMENT);
    assert_string_equal(f->refusal.field, "writes[2].put");
    assert_string_equal(f->refusal.reason, "INVALID_JSON");
}

TEST(test_repeated_fields_are_counted_before_they_are_decoded) {
    struct fixture *f = *state;
    const size_t mark = open_write(f, "a", "{}");
    for (int i = 0; i <= DATA_DOC_OPERANDS_MAX; i++) {
        put_text(f, PB_DOC_MUTATION_IF_FIELDS, "");
    }
    proto_close(&f->w, mark);
    assert_int_equal(decode(f, COLLECTION_CALL_WRITE), STATUS_INVALID_ARGUMENT);
    assert_string_equal(f->refusal.field, "writes[0].if_fields");
    assert_int_equal(f->refusal.limit, DATA_DOC_OPERANDS_MAX);
    put_text(f, PB_DOC_GET_REQUEST_COLLECTION, "c");
    for (int i = 0; i <= COLLECTION_KEYS_MAX; i++) {
        put_text(f, PB_DOC_GET_REQUEST_KEYS, "");
    }
    assert_int_equal(decode(f, COLLECTION_CALL_GET), STATUS_INVALID_ARGUMENT);
    assert_string_equal(f->refusal.field, "keys");
}

TEST(test_a_bound_must_suit_the_index_or_its_absence) {
    struct fixture *f = *state;
    for (int has_index = 0; has_index < 2; has_index++) {
        const size_t mark = proto_open(&f->w, PB_DOC_FIND_REQUEST_UPPER, 0);
        put_key(f, PB_DOC_BOUND_KEY, "k");
        proto_close(&f->w, mark);
        put_text(f, PB_DOC_FIND_REQUEST_COLLECTION, "c");
        put_text(f, PB_DOC_FIND_REQUEST_INDEX, has_index ? "i" : "");
        if (has_index) {
            assert_int_equal(decode(f, COLLECTION_CALL_FIND), STATUS_INVALID_ARGUMENT);
            assert_string_equal(f->refusal.field, "upper");
        } else {
            assert_int_equal(decode(f, COLLECTION_CALL_FIND), STATUS_OK);
            assert_true(slice_equal(f->doc->call.find.query.upper.value, SLICE_LITERAL("\2k\0")));
        }
    }
}

// Its raw writes are unchecked, so no gateway may cache its schemas.
TEST(test_a_keyspace_that_is_being_restored_refuses_collection_calls) {
    struct fixture *f = *state;
    put_text(f, PB_INDEX_LIST_REQUEST_COLLECTION, "c");
    proto_put_uint(&f->w, PB_INDEX_LIST_REQUEST_KEYSPACE_ID, STAGING);
    assert_int_equal(decode_from(f, (struct data_doc_origin){.kind = COLLECTION_CALL_LIST}),
                     STATUS_FAILED_PRECONDITION);
}
