// SPDX-License-Identifier: Apache-2.0
// What a backup's store returns. Each input is read with and without a key.
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/s3_internal.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/checksum.h"
#include "dataplane/codec/codec.h"
#include "tests/fuzz/fuzz.h"

static struct store stores[] = {{.key.size = 0}, {.key.size = STORE_KEY_SIZE}};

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
    uint8_t head[STORE_BLOCK_HEAD_SIZE];
    struct buf block;
    struct buf rows;
    buf_init(&block, TEXT_BUF_MAX);
    buf_init(&rows, TEXT_BUF_MAX);
    codec_store_u64(head, body.size | (uint64_t)crc32c_extend(0, body) << 32);
    text_add(&block, slice_make(head, sizeof(head)));
    text_add(&block, body);
    for (size_t i = 0; i < 2; i++) {
        struct store_codec codec = {.compressed = true, .encrypted = i == 1};
        const enum status st = store_block_decode(&codec, buf_slice(&block), &rows);
        ASSERT(rows.size <= (st == STATUS_OK ? STORE_BLOCK_SIZE_MAX : 0));
    }
    buf_deinit(&block);
    buf_deinit(&rows);
}

static void seed_block(const struct fuzz_seeds *seeds) {
    struct buf block;
    buf_init(&block, TEXT_BUF_MAX);
    for (size_t i = 0; i < 2; i++) {
        struct store_codec codec = {.compressed = true, .encrypted = i == 1};
        store_block_encode(&codec, SLICE_LITERAL("row row row row row row row row row"), &block);
        fuzz_seed(seeds, slice_make(block.data + STORE_BLOCK_HEAD_SIZE,
                                    block.size - STORE_BLOCK_HEAD_SIZE));
    }
    buf_deinit(&block);
}

// A store with one file, whose name is `name`.
struct one_file {
    struct store store;  // first
    const char *name;
    struct slice contents;
};

static enum status get_file(struct store *store, struct store_path path, struct store_range range,
                            struct buf *out, struct err *err) {
    (void)path, (void)range, (void)err;
    return buf_append(out, ((struct one_file *)store)->contents);
}

static enum status list_file(struct store *store, const char *folder, json_t *names,
                             struct err *err) {
    (void)folder, (void)err;
    (void)json_object_set_new_nocheck(names, ((struct one_file *)store)->name, json_false());
    return STATUS_OK;
}

// The input serves as a file name, as a file, and as the entries of an intact block.
static void run_log(struct slice in) {
    struct buf name;
    struct backup_log log;
    struct backup_segment_writer writer;
    buf_init(&name, TEXT_BUF_MAX);
    text_add(&name, in);
    struct one_file file = {{.get = get_file, .list = list_file}, text_string(&name), in};
    (void)!backup_log_open(&log, &(struct backup_manifest){.store = &file.store}, NULL);
    ASSERT(backup_log_reach(&log, 0) <= log.end);
    backup_segment_writer_init(&writer, &log, 0);
    (void)!backup_segment_read(&log, &writer.segment, NULL, NULL, NULL);
    store_block_encode(&writer.codec, in, &writer.part);
    file.contents = buf_slice(&writer.part);
    (void)!backup_segment_read(&log, &writer.segment, NULL, NULL, NULL);
    backup_segment_writer_deinit(&writer);
    backup_log_deinit(&log);
    buf_deinit(&name);
}

static void seed_log(const struct fuzz_seeds *seeds) {
    const struct backup_segment segment = {.to = 2, .salt = "0123456789abcdef0123456789abcdef"};
    char name[BACKUP_LOG_NAME_SIZE];
    fuzz_seed(seeds, slice_from_string(backup_segment_name(&segment, 0, name)));
    fuzz_seed(seeds, SLICE_LITERAL("\0\0\1k\1\1v"));
    fuzz_seed(seeds, SLICE_LITERAL("\4\0\1-\0\0"));
}

static void run_xml(struct slice in) {
    char code[S3_CODE_SIZE];
    json_t *names = json_object();
    struct buf token;
    buf_init(&token, TEXT_BUF_MAX);
    (void)!s3_xml_listing(in, names, &token);
    s3_xml_error(in, code);
    (void)s3_xml_deleted_all(in);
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
    {"backup_log", run_log, seed_log, false},
    {"s3_xml", run_xml, seed_xml, false},
    {NULL, NULL, NULL, false},
};
