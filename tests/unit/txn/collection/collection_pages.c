// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/txn/collection/collection_pages.h"

#include "txn/collection/collection_key.h"

#include <string.h>

enum {
    TIMEOUT_MS = 15000,
    PLANTED_MAX = 5000,
    PLANTED_SIZE_MAX = 512 << 10,
    SHOWN_MAX = 50,
    GROUPS = 3
};

static const char *text_of(struct slice bytes) {
    return (const char *)bytes.data;
}

static const char *name_of(struct slice primary) {
    return text_of(printed("%.*s", (int)primary.size - 2, (const char *)primary.data + 1));
}

static struct slice copy_of(struct slice bytes) {
    void *copy = keep(bytes.size);
    return slice_make(bytes.size > 0 ? memcpy(copy, bytes.data, bytes.size) : copy, bytes.size);
}

static void on_done(struct collection_call *call, const struct collection_result *result) {
    struct page *page = (struct page *)(void *)call;
    const struct router_result *base = &result->base;
    page->has_ended = true;
    page->status = base->status;
    (void)collection_reject(&page->why, base->reason != NULL ? base->reason : "",
                            slice_from_string(base->field != NULL ? base->field : ""), "%s",
                            text_of(copy_of(base->detail)));
    page->result = *result;
    page->result.resume = copy_of(result->resume);
    page->text = "";
    for (uint32_t i = 0; i < result->document_count; i++) {
        const struct collection_document *document = &result->documents[i];
        page->size += document->json.size;
        if (i == 0) { page->first_json = copy_of(document->json); }
        if (i >= SHOWN_MAX || document->json.size == 0) { continue; }
        page->text = text_of(printed("%s%s%s", page->text, page->text[0] != 0 ? " " : "",
                                     name_of(document->primary)));
    }
    for (uint32_t i = 0; i < result->problem_count && i < SHOWN_MAX; i++) {
        const struct collection_problem *it = &result->problems[i];
        page->text =
            text_of(printed("%s%s %s %s%s;", page->text, it->kind, text_of(copy_of(it->index)),
                            name_of(it->primary), it->is_repaired ? " repaired" : ""));
    }
}

struct page *start_page(uint32_t node, struct collection_call call) {
    struct page *page = keep(sizeof(*page));
    page->call = call;
    page->call.root = ROOT;
    page->call.done = on_done;
    if (call.deadline_ns == 0) { page->call.deadline_ns = fleet->now_ns + TIMEOUT_MS * MS; }
    fleet->nodes[node].touched = true;
    collection_start(node_core_collections(fleet->nodes[node].core), &page->call);
    return page;
}

struct page *run_page(uint32_t node, struct collection_call call) {
    struct page *page = start_page(node, call);
    AWAIT(page->has_ended)
    return page;
}

struct collection_call find_call(const char *index, const char *value) {
    struct slice *values = keep(sizeof(*values));
    if (value != NULL) { *values = json(value); }
    return (struct collection_call){
        COLLECTION_CALL_FIND,
        .find = {slice_from_string(index), .query = {values, .value_count = value != NULL}}};
}

struct collection_call create_call(const char *name, const char *type, bool is_unique) {
    struct collection_field_text *field = keep(sizeof(*field));
    *field = (struct collection_field_text){slice_from_string(name), slice_from_string(type)};
    return (struct collection_call){COLLECTION_CALL_CHANGE,
                                    .change.definition = {field->path, field, 1, is_unique}};
}

void expect_failure(const struct page *page, enum status st, const char *reason, const char *text) {
    if (page->status != st || strcmp(page->why.reason, reason) != 0 ||
        strstr(page->why.message, text) == NULL) {
        fail_msg("expected %s %s with %s, got %s %s: %s", status_name(st), reason, text,
                 status_name(page->status), page->why.reason, page->why.message);
    }
}

const char *all_pages(uint32_t node, struct collection_call call) {
    for (const char *text = "";;) {
        const struct page *page = run_page(node, call);
        expect_failure(page, STATUS_OK, "", "");
        text = text_of(printed("%s%s", text, page->text));
        if (page->result.resume.size == 0) { return text; }
        text = text_of(printed("%s|", text));
        call.find.query.after = page->result.resume;
        call.level = (struct command_snapshot){COMMAND_AT, .at = page->result.timestamp};
    }
}

const char *verify(bool repairs) {
    struct collection_call call = {COLLECTION_CALL_VERIFY, .verify.repairs = repairs};
    const char *text = "";
    do {
        const struct page *page = run_page(1, call);
        expect_failure(page, STATUS_OK, "", "");
        text = text_of(printed("%s%s", text, page->text));
        call.verify.after = page->result.resume;
    } while (call.verify.after.size > 0);
    return text;
}

void plant_many(uint32_t count, struct command_mutation (*make)(uint32_t number)) {
    struct command_mutation *mutations = keep(PLANTED_MAX * sizeof(*mutations));
    for (uint32_t number = 0; number < count;) {
        struct command_commit commit = {.mutations = mutations};
        for (size_t size = 0;
             number < count && commit.mutation_count < PLANTED_MAX && size < PLANTED_SIZE_MAX;) {
            mutations[commit.mutation_count] = make(number++);
            size += mutations[commit.mutation_count++].value.size;
        }
        plant_commit(commit);
    }
}

void plant_put(struct slice key, struct slice value) {
    plant((struct command_mutation){COMMAND_PUT, key, .value = value});
}

const char *numbered_name(uint32_t number) {
    return text_of(printed("%05u", number));
}

struct command_mutation numbered_document(uint32_t number) {
    return (struct command_mutation){
        COMMAND_PUT, doc_key(numbered_name(number)),
        .value = printed("{\"email\":\"e%u\",\"group\":%u}", number, number % GROUPS)};
}

uint64_t index_key_count(void) {
    const struct command_scan scan = {
        .start = KEY("\2c\0\2index\0"), .end = KEY("\2c\0\2index\0\xff"), .row_limit = 1};
    struct codec_writer w = fleet_writer(fleet);
    command_scan_encode(&w, &scan);
    assert_int_equal(fleet_call(fleet, 1, COMMAND_COUNT_ROWS, scan.start), STATUS_OK);
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&fleet->answer));
    return codec_get_varint(&r);
}

uint64_t request_count(uint32_t node) {
    return router_stats(node_core_router(fleet->nodes[node].core)).calls;
}
