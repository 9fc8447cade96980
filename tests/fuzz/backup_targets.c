// SPDX-License-Identifier: Apache-2.0
// What a backup's store returns. Each input is read with and without a key.
#include "api/cli/backup_object.h"
#include "api/cli/s3_xml.h"
#include "api/cli/text.h"
#include "dataplane/base/checksum.h"
#include "dataplane/codec/codec.h"
#include "tests/fuzz/fuzz.h"

static struct backup_store stores[] = {{.key.size = 0}, {.key.size = BACKUP_KEY_SIZE}};

static int add_text(const char *text, size_t size, void *out) {
    text_add(out, slice_make(text, size));
    return 0;
}

static void run_manifest(struct slice in) {
    json_t *object = json_loadb((const char *)in.data, in.size, 0, NULL);
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    (void)json_object_del(object, "crc32c");
    (void)json_dump_callback(object, add_text, &text, JSON_COMPACT | JSON_SORT_KEYS);
    (void)json_object_set_new(object, "crc32c", json_integer(crc32c_extend(0, buf_slice(&text))));
    buf_reset(&text);
    (void)json_dump_callback(object, add_text, &text, 0);
    for (size_t i = 0; i < 2; i++) {
        struct backup_manifest backup = {.store = &stores[i]};
        (void)!backup_manifest_decode(&backup, buf_slice(&text), NULL);
        backup_manifest_deinit(&backup);
    }
    buf_deinit(&text);
    json_decref(object);
}

static void seed_manifest(const struct fuzz_seeds *seeds) {
    struct backup_object object = {.salt = "ab"};
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t i = 0; i < 2; i++) {
        const struct backup_manifest backup = {
            .store = &stores[i],
            .salted = true,
            .objects = &object,
            .object_count = 1,
            .records = {.saved = true, .objects = &object, .object_count = 1}};
        backup_manifest_encode(&backup, &text);
        fuzz_seed_buf(seeds, &text);
    }
    buf_deinit(&text);
}

static void run_block(struct slice body) {
    uint8_t head[BACKUP_BLOCK_HEAD_SIZE];
    struct buf block;
    struct buf rows;
    buf_init(&block, TEXT_BUF_MAX);
    buf_init(&rows, TEXT_BUF_MAX);
    codec_store_u64(head, body.size | (uint64_t)crc32c_extend(0, body) << 32);
    text_add(&block, slice_make(head, sizeof(head)));
    text_add(&block, body);
    for (size_t i = 0; i < 2; i++) {
        struct backup_codec codec = {.compressed = true, .encrypted = i == 1};
        const enum status st = backup_block_decode(&codec, buf_slice(&block), &rows);
        ASSERT(rows.size <= (st == STATUS_OK ? BACKUP_BLOCK_SIZE_MAX : 0));
    }
    buf_deinit(&block);
    buf_deinit(&rows);
}

static void seed_block(const struct fuzz_seeds *seeds) {
    struct buf block;
    buf_init(&block, TEXT_BUF_MAX);
    for (size_t i = 0; i < 2; i++) {
        struct backup_codec codec = {.compressed = true, .encrypted = i == 1};
        backup_block_encode(&codec, SLICE_LITERAL("row row row row row row row row row"), &block);
        fuzz_seed(seeds, slice_make(block.data + BACKUP_BLOCK_HEAD_SIZE,
                                    block.size - BACKUP_BLOCK_HEAD_SIZE));
    }
    buf_deinit(&block);
}

static void run_xml(struct slice in) {
    char code[S3_CODE_SIZE];
    json_t *names = json_object();
    struct buf token;
    buf_init(&token, TEXT_BUF_MAX);
    (void)!s3_xml_listing(in, names, &token);
    s3_xml_error(in, code);
    buf_deinit(&token);
    json_decref(names);
}

static void seed_xml(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL("<Error><Code>SlowDown</Code></Error>"));
    fuzz_seed(seeds, SLICE_LITERAL("<ListBucketResult><Contents><Key>a/&amp;</Key></Contents>"
                                   "<CommonPrefixes><Prefix>a/b/</Prefix></CommonPrefixes>"
                                   "<IsTruncated>false</IsTruncated></ListBucketResult>"));
}

const struct fuzz_target fuzz_backup_targets[] = {
    {"backup_manifest", run_manifest, seed_manifest, false},
    {"backup_block", run_block, seed_block, false},
    {"s3_xml", run_xml, seed_xml, false},
    {NULL, NULL, NULL, false},
};
