// SPDX-License-Identifier: Apache-2.0
// Requests of clients from their protobuf bytes on. What the Data service lets through must be a
// command that every replica takes.
#include "api/data/doc.h"
#include "api/data/scan.h"
#include "api/proto/lightcone.pb-c.h"
#include "api/stream/effect_wire.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "tests/fuzz/fuzz.h"
#include "txn/command/command_txn.h"
#include "txn/interactive/interactive_retry.h"

enum { KEYSPACE = 7, BUF_MAX = 32 << 20 };

struct data *fuzz_data_service(void) {
    static struct data data;
    if (data.config.commit_size_max != 0) { return &data; }
    data.config.commit_size_max = SHARD_COMMIT_SIZE_MAX;
    ASSERT(pthread_mutex_init(&data.mu, NULL) == 0);
    directory_holder_init(&data.directory);
    const struct directory_entry entry = {KEYSPACE, SLICE_LITERAL("t")};
    struct directory *directory = directory_create(&entry, 1);
    directory_set_topics(directory, KEYSPACE, directory_create(&entry, 1));
    directory_set_ttl(directory, KEYSPACE, 1);
    directory_holder_take(&data.directory, directory);
    return &data;
}

static struct slice at(const struct buf *encoded, struct data_span span) {
    ASSERT(span.at + span.size <= encoded->size);
    return slice_make(encoded->data + span.at, span.size);
}

static void decode_unary(struct data_scratch *scratch, struct slice in) {
    struct data_refusal refusal;
    struct data_prepared out = {0};
    struct command_read_reader reader;
    struct slice key;
    data__refusal_init(&refusal);
    if (data__decode_read(scratch, in, &out, &refusal) == STATUS_OK) {
        enum status st = command_read_open(&reader, at(&scratch->encoded, out.payload));
        for (uint32_t i = 0; st == STATUS_OK && i < reader.key_count; i++) {
            st = command_read_next(&reader, &key);
        }
        ASSERT(st == STATUS_OK);
    }
    data__refusal_init(&refusal);
    if (data__decode_commit(scratch, in, true, &out, &refusal) == STATUS_OK) {
        ASSERT(command_commit_verify(at(&scratch->encoded, out.payload)) == STATUS_OK);
    }
    data__refusal_init(&refusal);
    (void)!data__decode_txn_status(scratch, in, &out, &refusal);
}

static void decode_scan(struct data_scratch *scratch, struct slice in) {
    struct data_refusal refusal;
    struct data_scan_request scan;
    struct err err = {0};
    data__refusal_init(&refusal);
    if (data__decode_scan(scratch, in, &scan, &refusal) == STATUS_OK) {
        ASSERT(command_scan_check(&scan.scan, &err) == STATUS_OK);
        (void)!data__cursor_open(&scan, &refusal);
    }
    struct data_prepared count;
    data__refusal_init(&refusal);
    (void)!data__decode_count(scratch, in, &count, &refusal);
}

// The transaction has scanned its whole keyspace twice, in both directions.
static void decode_uses(const struct data_transact_request *request) {
    const struct command_span all = {SLICE_LITERAL("\0\0\0\7\0"), SLICE_LITERAL("\0\0\0\10")};
    struct interactive buffer;
    struct interactive_refusal why;
    struct data_refusal refusal;
    interactive_init(&buffer, SHARD_COMMIT_SIZE_MAX);
    for (int i = 0; i < 2; i++) {
        interactive_note_row(&buffer, SLICE_LITERAL("\0\0\0\7key"));
        ASSERT(interactive_note_scan(&buffer, all, i == 1, &why) == STATUS_OK);
    }
    data__refusal_init(&refusal);
    (void)!data__decode_uses(request->body, 0, &buffer, &refusal);
    interactive_check(&buffer);
    interactive_deinit(&buffer);
}

static void run_data(struct slice in) {
    struct data *data = fuzz_data_service();
    struct data_scratch *scratch = data__scratch_take(data);
    decode_unary(scratch, in);
    buf_reset(&scratch->full_keys);
    decode_scan(scratch, in);
    for (uint32_t keyspace = 0; keyspace <= KEYSPACE; keyspace += KEYSPACE) {
        struct data_refusal refusal;
        struct data_transact_request request;
        data__refusal_init(&refusal);
        buf_reset(&scratch->full_keys);
        if (data__decode_transact(scratch, keyspace, in, &request, &refusal) == STATUS_OK &&
            request.kind == DATA_TRANSACT_COMMIT) {
            decode_uses(&request);
        }
        data__doc_destroy(request.doc);
    }
    data__scratch_give(data, scratch);
}

static void seed_message(const struct fuzz_seeds *seeds, const ProtobufCMessage *message) {
    uint8_t *bytes = mem_alloc(protobuf_c_message_get_packed_size(message) + 1);
    fuzz_seed(seeds, slice_make(bytes, protobuf_c_message_pack(message, bytes)));
    mem_free(bytes);
}

static void seed_counters(const struct fuzz_seeds *seeds, Lightcone__V1__CommitRequest commit) {
    Lightcone__V1__Increment increment = LIGHTCONE__V1__INCREMENT__INIT;
    Lightcone__V1__AssignExpiring assign = LIGHTCONE__V1__ASSIGN_EXPIRING__INIT;
    Lightcone__V1__Condition deadline = LIGHTCONE__V1__CONDITION__INIT;
    Lightcone__V1__Mutation mutation = LIGHTCONE__V1__MUTATION__INIT;
    static uint8_t seven[] = "7";
    increment.key = assign.key = assign.value = deadline.key = (ProtobufCBinaryData){1, seven};
    increment.amount = -3;
    increment.ttl_ms = COMMAND_TTL_MS_MAX;
    increment.returns_value = true;
    mutation.kind_case = LIGHTCONE__V1__MUTATION__KIND_INCREMENT;
    mutation.increment = &increment;
    commit.n_mutations = 2;  // the node joins them
    commit.mutations = (Lightcone__V1__Mutation *[]){&mutation, &mutation};
    seed_message(seeds, &commit.base);
    assign.type = LIGHTCONE__V1__MERGE_TYPE__MERGE_TYPE_COUNTER;
    assign.end_case = LIGHTCONE__V1__ASSIGN_EXPIRING__END_EXPIRES_AT;
    deadline.test_case = LIGHTCONE__V1__CONDITION__TEST_COMMIT_BEFORE;
    assign.expires_at = deadline.commit_before = HLC_MAX.v - 1;
    mutation.kind_case = LIGHTCONE__V1__MUTATION__KIND_ASSIGN_EXPIRING;
    mutation.assign_expiring = &assign;
    commit.n_mutations = commit.n_conditions = 1;
    commit.conditions = (Lightcone__V1__Condition *[]){&deadline};
    seed_message(seeds, &commit.base);
}

static void seed_in_order(const struct fuzz_seeds *seeds, Lightcone__V1__CommitRequest commit) {
    static uint8_t bounds[] = "az";
    Lightcone__V1__DeleteRange range = LIGHTCONE__V1__DELETE_RANGE__INIT;
    Lightcone__V1__Mutation clear = LIGHTCONE__V1__MUTATION__INIT;
    range.start = (ProtobufCBinaryData){1, bounds};
    range.end = (ProtobufCBinaryData){1, bounds + 1};
    clear.kind_case = LIGHTCONE__V1__MUTATION__KIND_DELETE_RANGE;
    clear.delete_range = &range;
    Lightcone__V1__Mutation *mutations[] = {commit.mutations[0], &clear, commit.mutations[0]};
    commit.n_mutations = 3;
    commit.mutations = mutations;
    commit.in_order = commit.settle = true;
    seed_message(seeds, &commit.base);
}

static void seed_data(const struct fuzz_seeds *seeds) {
    static uint8_t id[16] = {1, 2, 3};
    static uint8_t key[] = "key";
    ProtobufCBinaryData keys[] = {{3, key}, {2, key}};
    Lightcone__V1__ReadRequest read = LIGHTCONE__V1__READ_REQUEST__INIT;
    read.keyspace = (char *)"t";
    read.n_keys = 2;
    read.keys = keys;
    seed_message(seeds, &read.base);
    Lightcone__V1__Put put = LIGHTCONE__V1__PUT__INIT;
    Lightcone__V1__Mutation mutation = LIGHTCONE__V1__MUTATION__INIT;
    Lightcone__V1__Mutation *mutations[] = {&mutation};
    Lightcone__V1__CommitRequest commit = LIGHTCONE__V1__COMMIT_REQUEST__INIT;
    put.key = keys[0];
    put.value = keys[1];
    mutation.kind_case = LIGHTCONE__V1__MUTATION__KIND_PUT;
    mutation.put = &put;
    commit.keyspace = (char *)"t";
    commit.txn_id = (ProtobufCBinaryData){sizeof(id), id};
    commit.n_mutations = 1;
    commit.mutations = mutations;
    seed_message(seeds, &commit.base);
    seed_counters(seeds, commit);
    seed_in_order(seeds, commit);
    Lightcone__V1__PutExpiring expiring = LIGHTCONE__V1__PUT_EXPIRING__INIT;
    expiring.key = keys[0];
    expiring.end_case = LIGHTCONE__V1__PUT_EXPIRING__END_TTL_MS;
    expiring.ttl_ms = COMMAND_TTL_MS_MAX;
    mutation.kind_case = LIGHTCONE__V1__MUTATION__KIND_PUT_EXPIRING;
    mutation.put_expiring = &expiring;
    seed_message(seeds, &commit.base);
    expiring.end_case = LIGHTCONE__V1__PUT_EXPIRING__END_EXPIRES_AT;
    expiring.expires_at = HLC_MAX.v - 1;
    seed_message(seeds, &commit.base);
    Lightcone__V1__Effect effect = LIGHTCONE__V1__EFFECT__INIT;
    Lightcone__V1__Effect__HeadersEntry header = LIGHTCONE__V1__EFFECT__HEADERS_ENTRY__INIT;
    Lightcone__V1__Effect__HeadersEntry *headers[] = {&header, &header};
    Lightcone__V1__EffectRef named = LIGHTCONE__V1__EFFECT_REF__INIT;
    named.topic = effect.topic = header.key = header.value = (char *)"t";
    named.key = effect.key = effect.payload = keys[0];
    named.position = (char *)"6636a0c2b5e410000000";
    effect.n_headers = 2;
    effect.headers = headers;
    mutation.kind_case = LIGHTCONE__V1__MUTATION__KIND_EMIT;
    mutation.emit = &effect;
    seed_message(seeds, &commit.base);
    mutation.kind_case = LIGHTCONE__V1__MUTATION__KIND_CONSUME;
    mutation.consume = &named;
    seed_message(seeds, &commit.base);
    Lightcone__V1__ScanRequest scan = LIGHTCONE__V1__SCAN_REQUEST__INIT;
    scan.keyspace = (char *)"t";
    scan.start = keys[0];
    seed_message(seeds, &scan.base);
    Lightcone__V1__TransactGet get = LIGHTCONE__V1__TRANSACT_GET__INIT;
    Lightcone__V1__TransactRequest transact = LIGHTCONE__V1__TRANSACT_REQUEST__INIT;
    get.n_keys = 2;
    get.keys = keys;
    transact.request_case = LIGHTCONE__V1__TRANSACT_REQUEST__REQUEST_GET;
    transact.get = &get;
    seed_message(seeds, &transact.base);
    fuzz_seed(seeds, SLICE_LITERAL("\052\012\022\002\020\001\022\004\010\001\020\001"));  // ScanUse
}

// --- Cursors and retry tokens. The input gets a valid checksum, as a forged one would.

// First byte: the request's direction, and whether it is partial.
static void run_cursor(struct slice in) {
    if (in.size == 0) { return; }
    const struct data_scan_request sent = {.scan = {.start = SLICE_LITERAL("\0\0\0\7b"),
                                                    .end = SLICE_LITERAL("\0\0\0\7y"),
                                                    .row_limit = 1,
                                                    .reverse = (in.data[0] & 1) != 0},
                                           .limit = 100,
                                           .partial_ms = in.data[0] & 2};
    struct data_scan_request request = sent;
    struct data_refusal refusal;
    data__refusal_init(&refusal);
    ASSERT(data__cursor_open(&request, &refusal) == STATUS_OK);
    const struct slice body = slice_make(in.data + 1, in.size - 1);
    struct buf cursor;
    buf_init(&cursor, BUF_MAX);
    struct codec_writer w = codec_rewrite(&cursor);
    codec_put_raw(&w, body);
    codec_put_u64(&w, hash64(body, request.hash));
    request.cursor = buf_slice(&cursor);
    if (data__cursor_open(&request, &refusal) == STATUS_OK) {
        ASSERT(command_scan_check(&request.scan, NULL) == STATUS_OK);
        ASSERT(slice_compare(sent.scan.start, request.scan.start) <= 0);
        ASSERT(request.scan.end.size > 0 && slice_compare(request.scan.end, sent.scan.end) <= 0);
        ASSERT(request.limit <= sent.limit);
    }
    buf_deinit(&cursor);
}

static void seed_cursor(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL("\0\1\7\0\0\0snapshot\5\5\0\0\0\7k\0"));
    fuzz_seed(seeds, SLICE_LITERAL("\3\1\7\0\0\0snapshot\5\5\0\0\0\7k\1\1"));
}

static void run_retry(struct slice in) {
    struct interactive_retry retry;
    struct buf token;
    buf_init(&token, BUF_MAX);
    struct codec_writer w = codec_rewrite(&token);
    codec_put_raw(&w, in);
    codec_put_u32(&w, crc32c_extend(0, in));
    if (interactive_retry_decode(buf_slice(&token), KEYSPACE, &retry) == STATUS_OK) {
        for (uint32_t i = 0; i < retry.key_count; i++) {
            ASSERT(command_key_check(bytes_slice(retry.keys[i]), NULL) == STATUS_OK);
        }
        w = codec_rewrite(&token);
        interactive_retry_encode(&w, &retry);
        interactive_retry_deinit(&retry);
        ASSERT(interactive_retry_decode(buf_slice(&token), KEYSPACE, &retry) == STATUS_OK);
        interactive_retry_deinit(&retry);
    }
    buf_deinit(&token);
}

static void seed_retry(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL("begin ts\4\2\1k\3key"));
}

// First byte: which method of Admin. A message that was unpacked packs.
static void run_admin(struct slice in) {
    const ProtobufCServiceDescriptor *admin = &lightcone__v1__admin__descriptor;
    if (in.size == 0) { return; }
    const ProtobufCMessageDescriptor *type = admin->methods[in.data[0] % admin->n_methods].input;
    ProtobufCMessage *message = protobuf_c_message_unpack(type, NULL, in.size - 1, in.data + 1);
    if (message == NULL) { return; }
    uint8_t *bytes = mem_alloc(protobuf_c_message_get_packed_size(message) + 1);
    (void)protobuf_c_message_pack(message, bytes);
    mem_free(bytes);
    protobuf_c_message_free_unpacked(message, NULL);
}

static void seed_admin(const struct fuzz_seeds *seeds) {
    Lightcone__V1__KeyspaceCreateRequest create = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    static uint8_t key[] = "key";
    ProtobufCBinaryData splits[] = {{3, key}};
    create.name = (char *)"t";
    create.n_splits = 1;
    create.splits = splits;
    uint8_t bytes[64];
    for (uint8_t method = 0; method < 16; method++) {
        bytes[0] = method;
        const size_t size = protobuf_c_message_pack(&create.base, bytes + 1);
        fuzz_seed(seeds, slice_make(bytes, size + 1));
    }
}

// An answer that a gateway takes is one that a leader takes: else it would spoil those beside it.
static void run_answer(struct slice in) {
    uint8_t key[SHARD_KEY_SIZE_MAX] = {0, 0, 0, 1};
    struct command_act act;
    struct codec_writer w;
    struct buf acts;
    if (effect_wire_answer(in, "t", key, &act, NULL) != STATUS_OK) { return; }
    act.effect.topic = 1;
    buf_init(&acts, COMMAND_PAYLOAD_SIZE_MAX);
    codec_writer_init(&w, &acts);
    command_act_encode(&w, &act);
    ASSERT(command_acts_verify(buf_slice(&acts)) == STATUS_OK);
    buf_deinit(&acts);
}

static void seed_answer(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL("\012\031\022\001k\032\0246636a0c2b5e410000000\042\002no"));
    // later_ms, unstarted and tries
    fuzz_seed(seeds, SLICE_LITERAL(
                         "\012\031\022\001k\032\0246636a0c2b5e410000000\030\011\070\001\100\003"));
}

const struct fuzz_target fuzz_request_targets[] = {
    {"data", run_data, seed_data, false},          {"cursor", run_cursor, seed_cursor, false},
    {"retry_token", run_retry, seed_retry, false}, {"admin", run_admin, seed_admin, false},
    {"answer", run_answer, seed_answer, false},    {NULL, NULL, NULL, false},
};
