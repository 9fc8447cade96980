// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/txn/collection/collection_fixture.h"

#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "txn/collection/collection_key.h"
#include "txn/command/command_fence.h"

#include <stdio.h>
#include <string.h>

enum { TEXT_SIZE = 4096, TIMEOUT_MS = 15000, FIRST_NEW_ID = 1000 };

static void **kept;
static size_t kept_count;
static uint64_t next_id;

// --- Memory and keys

void *keep(size_t size) {
    kept = (void **)mem_realloc((void *)kept, (kept_count + 1) * sizeof(kept[0]));
    kept[kept_count] = mem_alloc(size + 1);
    return kept[kept_count++];
}

static struct slice copy_of(struct slice bytes) {
    void *copy = keep(bytes.size);
    return slice_make(bytes.size > 0 ? memcpy(copy, bytes.data, bytes.size) : copy, bytes.size);
}

struct slice printed(const char *format, ...) {
    char text[TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    const int size = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    assert_in_range(size, 0, sizeof(text) - 1);
    return copy_of(slice_make(text, (size_t)size));
}

struct slice json(const char *text) {
    char *copy = keep(strlen(text));
    for (size_t i = 0; text[i] != 0; i++) {
        copy[i] = text[i];
        if (copy[i] == '\'') { copy[i] = '"'; }
    }
    return slice_from_string(copy);
}

static struct slice join(struct slice first, struct slice second) {
    uint8_t *bytes = keep(first.size + second.size);
    memcpy(bytes, first.data, first.size);
    memcpy(bytes + first.size, second.data, second.size);
    return slice_make(bytes, first.size + second.size);
}

struct slice primary_of(const char *name) {
    return printed("\2%s%c", name, 0);
}

struct slice doc_key(const char *name) {
    return join(KEY("\2c\0\2doc\0"), primary_of(name));
}

struct slice entry_key(uint64_t id, const char *value) {
    const struct slice prefix = join(KEY("\2c\0\2index\0"), printed("\x15%c", (char)id));
    return value != NULL ? join(prefix, primary_of(value)) : prefix;
}

// --- The fleet

int collection_setup_whole(void **state) {
    (void)state;
    mark_reset_all();
    next_id = FIRST_NEW_ID;
    fleet = fleet_create(3);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(
        &w, &(struct catalog_set){2, {{CATALOG_KEY_LEADERS, 0}, {CATALOG_KEY_BALANCE, 0}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    assert_int_equal(fleet_keyspace(fleet, "some", 1), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 1, LOW, 1), STATUS_OK);
    lead(LEFT, 1);
    fleet_run(fleet, SECOND);
    return 0;
}

void split_at(struct slice key, uint64_t shard, uint32_t leader) {
    start_split(key, false);
    fleet_run(fleet, 2 * SECOND);
    lead(shard, leader);
}

int collection_setup(void **state) {
    (void)collection_setup_whole(state);
    split_at(KEY("\2c\0\2i"), RIGHT, 2);
    split_at(KEY("\2c\0\2s"), THIRD, 3);
    fleet_run(fleet, SECOND);
    return 0;
}

int collection_teardown(void **state) {
    (void)teardown(state);
    while (kept_count > 0) {
        mem_free(kept[--kept_count]);
    }
    mem_free((void *)kept);
    kept = NULL;
    return 0;
}

// --- Requests

static struct collection_service *service_of(uint32_t node) {
    fleet->nodes[node].touched = true;
    return node_core_collections(fleet->nodes[node].core);
}

static void take_result(struct request *request, const struct router_result *result) {
    assert_false(request->has_ended);
    request->has_ended = true;
    request->status = result->status;
    request->outcome = copy_of(result->payload);
    (void)collection_reject(&request->why, result->reason != NULL ? result->reason : "",
                            slice_from_string(result->field != NULL ? result->field : ""), "%s",
                            (const char *)copy_of(result->detail).data);
}

static void on_call_done(struct collection_call *call, const struct collection_result *result) {
    struct request *request = (struct request *)(void *)call;
    take_result(request, &result->base);
    if (result->rejection != NULL) { request->why = *result->rejection; }
    request->position = result->position;
    request->timestamp = result->timestamp;
    request->is_done = result->is_done;
    request->index_id = result->index_id;
    request->document_count = result->document_count;
    request->documents = keep(result->document_count * sizeof(request->documents[0]));
    for (uint32_t i = 0; i < result->document_count; i++) {
        const struct collection_document *from = &result->documents[i];
        request->documents[i] =
            (struct collection_document){copy_of(from->primary), copy_of(from->json), from->version,
                                         from->expires, copy_of(from->entry)};
    }
}

struct request *start_call(uint32_t node, const struct collection_call *call) {
    struct request *request = keep(sizeof(*request));
    request->node = node;
    request->call = *call;
    request->call.done = on_call_done;
    if (call->root.size == 0) { request->call.root = ROOT; }
    if (call->deadline_ns == 0) { request->call.deadline_ns = fleet->now_ns + TIMEOUT_MS * MS; }
    collection_start(service_of(node), &request->call);
    return request;
}

static struct slice encode(uint64_t id, struct command_commit commit) {
    codec_store_u64(commit.txn.v, id != 0 ? id : next_id++);
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(&w, &commit);
    assert_int_equal(w.status, STATUS_OK);
    return copy_of(buf_slice(&fleet->payload));
}

struct request *start_writes(uint32_t node, uint64_t id, struct collection_writes writes) {
    struct command_mutation *names = keep(writes.count * sizeof(names[0]));
    for (uint32_t i = 0; i < writes.count; i++) {
        names[i] = collection_write_name(&writes.items[i], i, keep(COLLECTION_WRITE_NAME_SIZE));
    }
    writes.envelope =
        encode(id, (struct command_commit){.mutation_count = writes.count, .mutations = names});
    return start_call(node, &(struct collection_call){COLLECTION_CALL_WRITE, .writes = writes});
}

struct request *start_write(uint32_t node, uint64_t id, struct collection_write write) {
    struct collection_write *item = keep(sizeof(write));
    *item = write;
    return start_writes(node, id, (struct collection_writes){item, .count = 1});
}

static void on_commit_done(struct router_call *call, const struct router_result *result) {
    struct request *request =
        (struct request *)(void *)((char *)call - offsetof(struct request, raw));
    struct codec_reader r;
    struct command_outcome outcome;
    take_result(request, result);
    codec_reader_init(&r, result->payload);
    if (result->status == STATUS_OK || result->status == STATUS_CONDITION_FAILED) {
        assert_int_equal(command_outcome_decode(&r, &outcome), STATUS_OK);
        request->timestamp = outcome.timestamp;
        request->position = outcome.failed_condition;
    }
}

static struct request *prepare_commit(uint64_t id, struct command_commit commit) {
    struct request *request = keep(sizeof(*request));
    struct router_call *call = &request->raw;
    *call = (struct router_call){COMMAND_COMMIT, .payload = encode(id, commit),
                                 .deadline_ns = fleet->now_ns + TIMEOUT_MS * MS,
                                 .done = on_commit_done};
    assert_int_equal(command_commit_span(call->payload, &call->key, &call->key_high), STATUS_OK);
    return request;
}

struct request *start_commit(uint32_t node, uint64_t id, struct command_commit commit) {
    struct request *request = prepare_commit(id, commit);
    request->node = node;
    collection_admit(service_of(node), &request->raw, GATEWAY_RATE_NEW);
    return request;
}

struct request *wait_for(struct request *request) {
    AWAIT(request->has_ended)
    return request;
}

struct request *run_write(struct collection_write write) {
    return wait_for(start_write(1, 0, write));
}

struct request *run_mutation(struct command_mutation mutation) {
    return wait_for(
        start_commit(1, 0, (struct command_commit){.mutation_count = 1, .mutations = &mutation}));
}

void insert(const char *name, struct slice text) {
    expect_end(run_write((struct collection_write){COLLECTION_INSERT, doc_key(name), .json = text}),
               STATUS_OK, "");
}

static void change_index(struct collection_change change) {
    for (const struct request *request = NULL; request == NULL || !request->is_done;) {
        request = wait_for(
            start_call(1, &(struct collection_call){COLLECTION_CALL_CHANGE, .change = change}));
        expect_end(request, STATUS_OK, "");
        change.index_id = request->index_id;
    }
}

void create_index(const char *name, const char *path, const char *type, bool is_unique) {
    const struct collection_field_text field = {slice_from_string(path), slice_from_string(type)};
    change_index(
        (struct collection_change){.definition = {slice_from_string(name), &field, 1, is_unique}});
}

void drop_index(const char *name) {
    change_index((struct collection_change){true, .definition.name = slice_from_string(name)});
}

// A change sets cutoffs ten seconds ahead, and each shard refuses the first `schema_at` it meets.
void warm_up(uint32_t node) {
    fleet_run(fleet, 10 * SECOND);
    for (int i = 0; i < 6; i++) {
        const struct collection_write write = {i % 2 == 0 ? COLLECTION_PUT : COLLECTION_DELETE,
                                               doc_key("warm"), .json = json("{}")};
        expect_end(wait_for(start_write(node, 0, write)), STATUS_OK, "");
        fleet_run(fleet, SECOND);
    }
}

void plant_commit(struct command_commit commit) {
    struct request *request = prepare_commit(0, commit);
    collection_admit_staged(service_of(1), &request->raw, GATEWAY_RATE_NEW);
    expect_end(wait_for(request), STATUS_OK, "");
}

void forget_history(struct slice key) {
    fleet_run(fleet, SECOND);
    const struct command_fence_order order = {COMMAND_FENCE_CREATED,
                                              .at = hlc_from_wall(fleet_true_time_us(fleet))};
    struct codec_writer w = fleet_writer(fleet);
    command_fence_order_encode(&w, &order);
    assert_int_equal(fleet_call(fleet, 1, COMMAND_RETAIN, key), STATUS_OK);
}

void plant(struct command_mutation mutation) {
    plant_commit((struct command_commit){.mutation_count = 1, .mutations = &mutation});
}

// --- Checks

struct command_row stored(struct slice key) {
    struct codec_writer w = fleet_writer(fleet);
    command_read_encode(&w, &(struct command_read){.key_count = 1, .keys = &key});
    assert_int_equal(fleet_call(fleet, 1, COMMAND_READ, key), STATUS_OK);
    struct codec_reader r;
    struct command_row row;
    codec_reader_init(&r, copy_of(buf_slice(&fleet->answer)));
    assert_int_equal(command_read_row_decode(&r, &row), STATUS_OK);
    return row;
}

const char *entries(void) {
    const struct command_scan scan = {.start = KEY("\2c\0\2index\0"),
                                      .end = KEY("\2c\0\2index\0\xff"),
                                      .row_limit = COMMAND_SCAN_ROWS_MAX};
    struct codec_writer w = fleet_writer(fleet);
    command_scan_encode(&w, &scan);
    assert_int_equal(fleet_call(fleet, 1, COMMAND_SCAN, scan.start), STATUS_OK);
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&fleet->answer));
    const char *text = "";
    for (;;) {
        struct command_row row;
        struct slice resume;
        bool has_more = false;
        assert_int_equal(command_scan_row_decode(&r, &row, &has_more, &resume), STATUS_OK);
        assert_false(has_more);
        if (!row.found) { return text; }
        const struct collection_key key = collection_key_classify(row.key);
        text = (const char *)printed("%s%s%d %s -> %s", text, text[0] != 0 ? "; " : "",
                                     (int)key.index_id, collection_show_tuple(key.rest).text,
                                     collection_show_tuple(row.value).text)
                   .data;
    }
}

void expect_document(const char *name, struct slice text) {
    assert_string_equal((const char *)copy_of(stored(doc_key(name)).value).data,
                        (const char *)copy_of(text).data);
}

void expect_end(const struct request *request, enum status st, const char *reason) {
    if (request->status != st || strcmp(request->why.reason, reason) != 0) {
        fail_msg("expected %s %s, got %s %s: %s", status_name(st), reason,
                 status_name(request->status), request->why.reason, request->why.message);
    }
}

uint64_t commit_count(void) {
    uint64_t count = 0;
    for (uint32_t node = 1; node <= 3; node++) {
        const struct gateway_stats stats =
            gateway_stats(node_core_gateway(fleet->nodes[node].core));
        count += stats.one_phase + stats.two_phase;
    }
    return count;
}
