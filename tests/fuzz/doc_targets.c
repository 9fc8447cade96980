// SPDX-License-Identifier: Apache-2.0
// The requests of the collection calls. txn/collection trusts what their decoders let through.
#include "api/data/doc.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/json_scan.h"
#include "tests/fuzz/fuzz.h"
#include "txn/collection/collection_key.h"

static void check_json(struct slice json) {
    ASSERT(json.size > 0 && json_scan_value(json).size == json.size);
}

static void check_writes(const struct collection_writes *writes) {
    ASSERT(writes->count > 0 && writes->count <= COLLECTION_WRITES_MAX);
    for (uint32_t i = 0; i < writes->count; i++) {
        const struct collection_write *it = &writes->items[i];
        ASSERT(command_key_check(it->key, NULL) == STATUS_OK);
        ASSERT(collection_key_classify(it->key).kind == COLLECTION_KEY_DOCUMENT);
        if (it->json.size > 0 || it->action < COLLECTION_UPDATE) { check_json(it->json); }
        for (uint32_t j = 0; j < it->add_count; j++) {
            check_json(it->adds[j].json);
        }
        for (uint32_t j = 0; j < it->if_field_count; j++) {
            check_json(it->if_fields[j].json);
        }
    }
    ASSERT(command_commit_verify(writes->envelope) == STATUS_OK);
}

// First byte: the kind of call.
static void run_doc(struct slice in) {
    if (in.size == 0) { return; }
    const struct data_doc_origin origin = {
        .kind = (enum collection_kind)(in.data[0] % DATA_DOC_KIND_COUNT)};
    struct data *data = fuzz_data_service();
    struct data_scratch *scratch = data__scratch_take(data);
    struct data_refusal refusal;
    struct data_doc *doc = NULL;
    data__refusal_init(&refusal);
    const enum status st =
        data__doc_decode(scratch, origin, slice_make(in.data + 1, in.size - 1), &doc, &refusal);
    ASSERT(st == refusal.status);
    if (st == STATUS_OK && origin.kind == COLLECTION_CALL_WRITE) {
        check_writes(&doc->call.writes);
    }
    data__doc_destroy(doc);
    data__scratch_give(data, scratch);
}

// Keyspace "t", and collection "c".
#define HEAD "\012\001t\032\001c"

static void seed_doc(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds,
              SLICE_LITERAL("\0" HEAD "\042\003\012\001k\042\002\020\007\042\004\032\002\025\001"));
    // An insert with a TTL; then a patch with an addition and a condition.
    fuzz_seed(seeds,
              SLICE_LITERAL("\1\012\001t\052\015\012\001c\022\002\020\007\032\002{}\070\011"));
    fuzz_seed(seeds,
              SLICE_LITERAL("\1\012\001t\052\042\012\001c\022\002\020\007\052\021\012\007{\"a\":1}"
                            "\022\006\012\001n\022\0011\122\006\012\001n\022\0012"));
    fuzz_seed(seeds, SLICE_LITERAL("\2" HEAD "\042\001i\052\003\"v\"\062\005\012\0011\030\001"));
    fuzz_seed(seeds, SLICE_LITERAL("\3" HEAD "\110\006"));
    fuzz_seed(seeds, SLICE_LITERAL("\4" HEAD "\042\016\012\001i\022\011\012\001a\022\004time"));
    fuzz_seed(seeds, SLICE_LITERAL("\5" HEAD "\042\00200\050\001"));
}

const struct fuzz_target fuzz_doc_targets[] = {{"doc_request", run_doc, seed_doc, false},
                                               {NULL, NULL, NULL, false}};
