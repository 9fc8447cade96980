// SPDX-License-Identifier: Apache-2.0
// What people write: the configuration, files that the command reads, statements, and single values
// on a line. And the small files of a node, whose checksum is put right here.
#include "api/cli/shell/statement.h"
#include "api/node/config.h"
#include "api/node/identity.h"
#include "api/node/migrate/migrate.h"
#include "api/node/node_mark.h"
#include "api/toolkit/base/args.h"
#include "api/toolkit/base/moment.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/journal.h"
#include "api/toolkit/formats/rows.h"
#include "api/toolkit/formats/secrets.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"
#include "dataplane/obs/log.h"
#include "dataplane/transport/transport_address.h"
#include "tests/fuzz/fuzz.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { BUF_MAX = 64 << 20, PATH_SIZE = 4096 };

static void seed_texts(const struct fuzz_seeds *seeds, const char *const *texts) {
    for (; *texts != NULL; texts++) {
        fuzz_seed(seeds, slice_from_string(*texts));
    }
}

// --- The configuration ---

static void run_config(struct slice in) {
    struct node_config *config = mem_alloc(sizeof(*config));
    struct err err = {0};
    const enum status st = node_config_parse(in, "node.yaml", config, &err);
    if (st == STATUS_OK) {
        ASSERT(node_config_check(config, &err) == STATUS_OK);
    } else {
        ASSERT(err.message[0] != '\0');
    }
    mem_free(config);
}

static void seed_config(const struct fuzz_seeds *seeds) {
    seed_texts(seeds, (const char *const[]){
                          "data_dir: ./n1\nlisten:\n  peer: 127.0.0.1:7410\n  rpc: 127.0.0.1:7411\n"
                          "join:\n  - 127.0.0.1:7410\n  - 127.0.0.1:7420\nregion: eu-north\n",
                          "data_dir: /d\nlatitude: 59.3\nlongitude: -18.1\ninsecure: true\n"
                          "limits: {cache_mb: 16, write_buffer_mb: 4}\ndisk: {slow_ms: 500}\n"
                          "log: {level: debug}\n",
                          "x: &a [1]\ny: *a\n", NULL});
}

// --- Files of a node ---

static int remove_entry(const char *path, const struct stat *info, int kind, struct FTW *walk) {
    (void)info;
    (void)kind;
    (void)walk;
    return remove(path);
}

static void write_file(const char *directory, const char *name, struct slice bytes) {
    char path[PATH_SIZE];
    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    FILE *file = fopen(path, "wb");
    ASSERT(file != NULL);
    ASSERT(bytes.size == 0 || fwrite(bytes.data, bytes.size, 1, file) == 1);
    ASSERT(fclose(file) == 0);
}

// Version, kind and payload of an envelope; the same bytes as they are when there is no payload.
static void run_files(struct slice in) {
    const char *base = getenv("TEST_TMPDIR");
    char directory[PATH_SIZE];
    struct buf sealed;
    buf_init(&sealed, BUF_MAX);
    (void)snprintf(directory, sizeof(directory), "%s/fuzz-XXXXXX", base != NULL ? base : "/tmp");
    ASSERT(mkdtemp(directory) != NULL);
    if (in.size > 2) {
        const struct slice payload = slice_make(in.data + 2, in.size - 2);
        ASSERT(codec_seal(&sealed, in.data[0], in.data[1], payload) == STATUS_OK);
        in = buf_slice(&sealed);
    }
    write_file(directory, "identity", in);
    write_file(directory, NODE_MARK_FILE, in);
    struct identity *identity = NULL;
    struct join_cluster cluster;
    struct node_mark mark;
    struct err err = {0};
    if (node_mark_open(&mark, directory, &err) == STATUS_OK) { node_mark_close(&mark); }
    struct migrate_plan plan;
    const bool is_migrated = migrate_directory(directory, &plan, &err) == STATUS_OK;
    if (identity_open(directory, &identity, &err) == STATUS_OK) {
        ASSERT(is_migrated);
        (void)identity_cluster(identity, &cluster);
        identity_close(identity);
    }
    (void)nftw(directory, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
    buf_deinit(&sealed);
}

static void seed_files(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w;
    buf_init(&buf, BUF_MAX);
    codec_writer_init(&w, &buf);
    for (uint8_t founded = 0; founded < 2; founded++) {
        codec_put_u8(&w, 1);
        codec_put_u8(&w, 1);
        codec_put_u64(&w, 77);  // incarnation
        codec_put_u32(&w, 3);   // boot
        codec_put_u8(&w, founded);
        if (founded == 1) {
            codec_put_raw(&w, SLICE_LITERAL("0123456789abcdef"));
            codec_put_u32(&w, 1);
            codec_put_varint(&w, 1);
            codec_put_u32(&w, 1);
            codec_put_u64(&w, 77);
            codec_put_slice(&w, SLICE_LITERAL("127.0.0.1:7400"));
        }
        fuzz_seed_buf(seeds, &buf);
    }
    buf_deinit(&buf);
}

// --- Rows that the command reads: first byte = the format ---

static void run_rows(struct slice in) {
    if (in.size < 2) { return; }
    FILE *file = fmemopen((void *)(uintptr_t)(in.data + 1), in.size - 1, "rb");
    struct rows rows;
    struct rows_row row;
    struct err err = {0};
    bool end = false;
    ASSERT(file != NULL);
    rows_init(&rows, file, (enum rows_format)(in.data[0] % ROWS_FORMAT_COUNT));
    while (rows_next(&rows, &row, &end, &err) == STATUS_OK && !end) {
        ASSERT(row.key.size <= ROWS_KEY_SIZE_MAX && row.value.size <= ROWS_VALUE_SIZE_MAX);
        struct buf line;
        buf_init(&line, BUF_MAX);
        rows_write_jsonl(&line, &row);
        buf_deinit(&line);
    }
    rows_deinit(&rows);
    (void)fclose(file);
    struct buf key;
    struct buf value;
    buf_init(&key, JOURNAL_KEY_SIZE_MAX);
    buf_init(&value, JOURNAL_VALUE_SIZE_MAX);
    (void)!journal_parse(slice_make(in.data + 1, in.size - 1), &key, &value);
    buf_deinit(&key);
    buf_deinit(&value);
}

static void seed_rows(const struct fuzz_seeds *seeds) {
    seed_texts(seeds,
               (const char *const[]){
                   "0{\"key\": \"a\", \"value\": \"1\"}\n{\"key_base64\": \"YQ==\", "
                   "\"value_base64\": \"AAE=\"}\n",
                   "1{\"value\": {\"x\": 1}, \"key\": \"\\u00e4\"}\n",
                   "2Package: p\nVersion: 1.0\nDescription: d\n more\n\nPackage: q\n"
                   "Version: 2\n",
                   "0sep=;\r\nid;a;\r\n1;\"x\"\"\ny\";\r\n", "0key\tv\tw\n1\t\"a\tb\"\t\n",
                   "0key,value,type,expires_at,lightcone_base64\n'=a,'+A==,,never,value\n",
                   "0| id | v |\n|---|---|\n| 1.0 | x |\n",
                   "0[{\"id\": 1, \"a\": [null]}, {\"id\": \"b\"}]", "06b6579 76616c7565\n", NULL});
}

// --- Statements ---

static void run_statement(struct slice in) {
    struct statement statement;
    struct err err = {0};
    if (statement_parse(&statement, in, &err) == STATUS_OK) {
        for (uint32_t i = 0; i < statement.word_count; i++) {
            ASSERT(statement.words[i].data[statement.words[i].size] == 0);
        }
        (void)statement_is_data(statement.kind);
    }
    statement_free(&statement);
}

static void seed_statement(const struct fuzz_seeds *seeds) {
    seed_texts(seeds, (const char *const[]){"get a b", "put 'a b' \"c \\x00 d\"", "incr n -5",
                                            "scan a c limit 10", "assert a b", "delete-range a b",
                                            "put a\\ b c # remark", "keyspace list --quiet", NULL});
}

// --- Single values, all parsers on one text ---

static void run_value(struct slice in) {
    char *text = fuzz_text(in);
    struct transport_address address;
    struct hlc_ts ts;
    struct err err = {0};
    struct buf out;
    struct buf back;
    uint64_t number = 0;
    int64_t signed_number = 0;
    enum log_level level;
    enum rows_format format;
    char formatted[HLC_TEXT_SIZE];
    buf_init(&out, BUF_MAX);
    buf_init(&back, BUF_MAX);
    (void)!transport_address_parse(text, &address);
    if (hlc_parse(in, &ts) == STATUS_OK) {
        struct hlc_ts again;
        ASSERT(hlc_parse(slice_from_string(hlc_format(ts, formatted)), &again) == STATUS_OK);
        ASSERT(again.v == ts.v);
    }
    for (enum units_unit unit = UNITS_US; unit <= UNITS_TIB; unit++) {
        (void)!units_parse(text, (struct units_range){.unit = unit, .max = UINT64_MAX}, &number,
                           &err);
    }
    (void)!moment_parse(text, UINT64_C(1) << 50, &number, &err);
    (void)!text_parse_i64(text, &signed_number);
    (void)!args_parse_number(text, &number);
    (void)!log_level_parse(in, &level);
    (void)!rows_parse_format(text, &format);
    (void)!text_unhex(&out, text);
    buf_reset(&out);
    (void)!text_unbase64(&out, in);
    buf_reset(&out);
    (void)!text_unescape(&out, text, &err);
    buf_reset(&out);
    (void)text_columns(in);
    // A key as it is shown is a key as it is written.
    text_escape(&out, in, TEXT_LINE);
    ASSERT(buf_append(&out, slice_make("", 1)) == STATUS_OK);
    ASSERT(text_unescape(&back, (const char *)out.data, &err) == STATUS_OK);
    ASSERT(slice_equal(buf_slice(&back), in));
    buf_deinit(&out);
    buf_deinit(&back);
    mem_free(text);
}

static void seed_value(const struct fuzz_seeds *seeds) {
    seed_texts(seeds, (const char *const[]){
                          "127.0.0.1:7400", "[::1]:7400", "2026-11-20T12:00:00.123456Z+7",
                          "7353040896505344", "5s", "100ms", "-12", "0x10", "a\\x00b\\n", "YWJj",
                          "616263", "debug", "jsonl", "\xc3\xa4\xe2\x82\xac", NULL});
}

// --- Files with secrets ---

static const char *check_line(void *ctx, char *line) {
    (void)ctx;
    ASSERT(line[0] != '\0' && strpbrk(line, "\r\n") == NULL);
    return NULL;
}

static void run_secrets(struct slice in) {
    char path[PATH_SIZE];
    FILE *file = tmpfile();
    ASSERT(file != NULL && write(fileno(file), in.data, in.size) == (ssize_t)in.size);
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(file));
    (void)!secrets_read(path, check_line, NULL, NULL);
    (void)fclose(file);
}

static void seed_secrets(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL("\xEF\xBB\xBF# old\r\n whsec_YWJj\n"));
    fuzz_seed(seeds, SLICE_LITERAL("\xFF\xFEk\0=\0v\0\r\0"));
}

const struct fuzz_target fuzz_text_targets[] = {
    {"config", run_config, seed_config, false},
    {"files", run_files, seed_files, false},
    {"rows", run_rows, seed_rows, false},
    {"statement", run_statement, seed_statement, false},
    {"value", run_value, seed_value, false},
    {"secrets", run_secrets, seed_secrets, false},
    {NULL, NULL, NULL, false},
};
