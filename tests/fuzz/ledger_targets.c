// SPDX-License-Identifier: Apache-2.0
// What an auditor receives. The owner of a ledger can sign anything, so inputs are also signed.
#include "api/tools/ledger/ledger.h"
#include "tests/fuzz/fuzz.h"

#include <ftw.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define RECORD(kind, time, rest) "{\"kind\":\"" kind "\",\"timestamp\":\"" time "\"," rest "}\n"
#define SOURCE                   "\"cluster_id\":\"c\",\"keyspace_id\":1,\"started_at\":\"2\""
#define SNAPSHOT                                     \
    RECORD("start", "2", SOURCE ",\"reason\":\"r\"") \
    RECORD("row", "1", "\"key_base64\":\"/w==\"") RECORD("seal", "2", SOURCE)
#define CHANGES                                         \
    RECORD("put", "3", "\"key\":\"k\",\"value\":\"v\"") \
    RECORD("delete", "4", "\"key\":\"k\"") RECORD("seal", "5", SOURCE)
#define ERASURE(indexes) RECORD("erase", "5", "\"indexes\":[" indexes "],\"reason\":\"r\"")

// The files of SNAPSHOT CHANGES.
static const char *const paths[] = {"records/00000000000000000000.jsonl", "tile/0/000.p/6",
                                    "tile/entries/000.p/6", LEDGER_CHECKPOINT};
enum { RECORDS, HASHES, ENTRIES, CHECKPOINT, FILE_COUNT };

static void must(enum status st) {
    ASSERT(st == STATUS_OK);
}

// Its seed is all zeros, so that a saved corpus stays valid.
static const struct ledger_key *test_key(void) {
    static struct ledger_key key;
    if (key.name[0] == '\0') {
        must(ledger_key_parse(
            SLICE_LITERAL("PRIVATE+KEY+fuzz+be6f6e5b+AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"),
            true, &key, NULL));
    }
    return &key;
}

// --- A ledger of less than one tile, in memory, where syncs are free

struct book {
    char path[LEDGER_PATH_SIZE];
    struct ledger_store *store;
    int dir;
    struct buf files[FILE_COUNT];
    struct buf proof;  // of the key "k", after book_read
};

// A line that is no record serves as its own entry.
static void add_line(struct book *self, struct ledger_tree *tree, struct slice line) {
    char text[LEDGER_ENTRY_SIZE];
    struct ledger_record record;
    const struct slice entry = ledger_record_parse(line, &record) == STATUS_OK
                                   ? ledger_entry_format(record.entry, line, text)
                                   : line;
    const uint8_t size[] = {(uint8_t)(entry.size >> 8), (uint8_t)entry.size};
    ledger_record_deinit(&record);
    text_add(&self->files[ENTRIES], slice_make(size, sizeof(size)));
    text_add(&self->files[ENTRIES], entry);
    tree->edge[0][tree->count] = ledger_hash_leaf(entry);
    text_add(&self->files[HASHES], slice_make(&tree->edge[0][tree->count++], LEDGER_HASH_SIZE));
}

static void book_init(struct book *self, struct slice lines) {
    static const char *const folders[] = {"tile", "tile/0", "tile/0/000.p", "tile/entries",
                                          "tile/entries/000.p"};
    *self = (struct book){.path = "/dev/shm/lightcone-fuzz-XXXXXX"};
    if (mkdtemp(self->path) == NULL) { FATAL("cannot create a directory in /dev/shm"); }
    must(ledger_dir_open(self->path, LEDGER_FOLLOWER, &self->store, NULL));
    self->dir = open(self->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (size_t i = 0; i < sizeof(folders) / sizeof(*folders); i++) {
        (void)mkdirat(self->dir, folders[i], 0700);
    }
    buf_init(&self->proof, TEXT_BUF_MAX);
    for (int i = 0; i < FILE_COUNT; i++) {
        buf_init(&self->files[i], TEXT_BUF_MAX);
    }
    text_add(&self->files[RECORDS], lines);
    struct ledger_tree *tree = ledger_tree_create(NULL);
    for (struct slice line;
         tree->count < LEDGER_TILE_WIDTH - 1 && ledger_take_field(&lines, '\n', &line);) {
        add_line(self, tree, line);
    }
    if (tree->count == 0) { add_line(self, tree, lines); }
    const struct ledger_checkpoint head = ledger_tree_head(tree);
    ledger_checkpoint_sign(&head, test_key(), &self->files[CHECKPOINT]);
    ledger_tree_destroy(tree);
    for (int i = 0; i < FILE_COUNT; i++) {
        char tile[LEDGER_PATH_SIZE];
        (void)ledger_tile_path(ledger_tile_edge(i == HASHES ? 0 : LEDGER_ENTRIES, head.count),
                               tile);
        must(ledger_file_write(self->dir, i == HASHES || i == ENTRIES ? tile : paths[i],
                               buf_slice(&self->files[i]), 0, NULL));
    }
}

static int remove_path(const char *path, const struct stat *status, int kind, struct FTW *place) {
    (void)status, (void)kind, (void)place;
    return remove(path);
}

static void book_deinit(struct book *self) {
    self->store->close(self->store);
    (void)close(self->dir);
    (void)nftw(self->path, remove_path, 8, FTW_DEPTH | FTW_PHYS);  // NOLINT(concurrency-mt-unsafe)
    buf_deinit(&self->proof);
    for (int i = 0; i < FILE_COUNT; i++) {
        buf_deinit(&self->files[i]);
    }
}

static enum status check_proof(struct slice text) {
    struct ledger_proof proof;
    const enum status st = ledger_proof_check(text, test_key(), &proof, NULL);
    ASSERT_IF(st == STATUS_OK, slice_equal(buf_slice(&proof.record.key), SLICE_LITERAL("k")));
    ledger_record_deinit(&proof.record);
    return st;
}

// Proves and verifies. Like the command, it proves without a key.
static enum status book_read(struct book *self) {
    struct ledger_report report = {0};
    struct ledger_tree *tree = ledger_tree_create(self->store);
    buf_reset(&self->proof);
    const bool is_proven =
        ledger_tree_open(tree, LEDGER_CHECKPOINT, NULL, NULL) == STATUS_OK &&
        ledger_prove(tree, SLICE_LITERAL("k"), UINT64_MAX, &self->proof, NULL) == STATUS_OK;
    ledger_tree_destroy(tree);
    tree = ledger_tree_create(self->store);
    enum status st = ledger_tree_open(tree, LEDGER_CHECKPOINT, test_key(), NULL);
    if (st == STATUS_OK && is_proven) { must(check_proof(buf_slice(&self->proof))); }
    if (st == STATUS_OK) { st = ledger_verify(tree, test_key(), &report, NULL); }
    json_decref(report.gaps);
    ledger_tree_destroy(tree);
    return st;
}

// --- Targets

// The input is signed as the records. A valid ledger stays valid through recovery and erasure.
static void run_records(struct slice in) {
    struct book book;
    struct ledger_writer writer;
    book_init(&book, in);
    const bool was_valid = book_read(&book) == STATUS_OK;
    if (ledger_writer_open(&writer, book.store, test_key(), NULL) == STATUS_OK) {
        (void)!ledger_erase(&writer, (struct ledger_erasure){SLICE_LITERAL("k"), "r", false},
                            &(uint64_t){0}, NULL);
    }
    ledger_writer_close(&writer);
    if (was_valid) { must(book_read(&book)); }
    book_deinit(&book);
}

static void seed_records(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL(SNAPSHOT CHANGES SNAPSHOT));
    fuzz_seed(seeds, SLICE_LITERAL(SNAPSHOT CHANGES ERASURE("3,4")));
    fuzz_seed(seeds, SLICE_LITERAL(SNAPSHOT CHANGES ERASURE("2")));  // lists a seal
}

// The first byte picks a file, and the rest replaces it. Only unsigned additions may go unnoticed.
static void run_files(struct slice in) {
    if (in.size == 0) { return; }
    struct book book;
    const int file = in.data[0] % FILE_COUNT;
    const struct slice contents = slice_make(in.data + 1, in.size - 1);
    book_init(&book, SLICE_LITERAL(SNAPSHOT CHANGES));
    const struct slice original = buf_slice(&book.files[file]);
    must(ledger_file_write(book.dir, paths[file], contents, 0, NULL));
    const bool is_valid = book_read(&book) == STATUS_OK;
    const bool is_intact =
        file == RECORDS ? slice_has_prefix(contents, original) : slice_equal(contents, original);
    ASSERT_IF(is_intact, is_valid);
    ASSERT_IF(is_valid, is_intact || (file == CHECKPOINT && contents.size > original.size));
    book_deinit(&book);
}

static void seed_files(const struct fuzz_seeds *seeds) {
    struct book book;
    struct buf input;
    buf_init(&input, TEXT_BUF_MAX);
    book_init(&book, SLICE_LITERAL(SNAPSHOT CHANGES));
    for (int i = 0; i < FILE_COUNT; i++) {
        text_addf(&input, "%d", i);
        text_add(&input, buf_slice(&book.files[i]));
        fuzz_seed_buf(seeds, &input);
    }
    book_deinit(&book);
    buf_deinit(&input);
}

// The input serves as either key, a checkpoint, an entry, a record and a proof.
static void run_text(struct slice in) {
    struct ledger_key key;
    struct ledger_checkpoint head;
    struct ledger_record record;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (int signing = 0; signing < 2; signing++) {
        if (ledger_key_parse(in, signing, &key, NULL) != STATUS_OK) { continue; }
        ledger_key_format(&key, signing, &text);
        must(ledger_key_parse(buf_slice(&text), signing, &key, NULL));
        buf_reset(&text);
    }
    if (ledger_checkpoint_parse(in, NULL, &head, NULL) == STATUS_OK) {
        ledger_checkpoint_sign(&head, test_key(), &text);
        must(ledger_checkpoint_parse(buf_slice(&text), test_key(), &head, NULL));
    }
    (void)!ledger_entry_parse(in, &record.entry);
    (void)!ledger_record_parse(in, &record);
    (void)check_proof(in);
    ledger_record_deinit(&record);
    buf_deinit(&text);
}

static void seed_text(const struct fuzz_seeds *seeds) {
    char entry[LEDGER_ENTRY_SIZE];
    struct book book;
    book_init(&book, SLICE_LITERAL(SNAPSHOT CHANGES));
    must(book_read(&book));
    must(check_proof(buf_slice(&book.proof)));
    fuzz_seed_buf(seeds, &book.proof);
    fuzz_seed_buf(seeds, &book.files[CHECKPOINT]);
    for (int signing = 0; signing < 2; signing++) {
        ledger_key_format(test_key(), signing, &book.proof);
        fuzz_seed_buf(seeds, &book.proof);
    }
    fuzz_seed(seeds, ledger_entry_format((struct ledger_entry){LEDGER_PUT, 3}, SLICE_EMPTY, entry));
    fuzz_seed(seeds, SLICE_LITERAL(ERASURE("3,4")));
    book_deinit(&book);
}

const struct fuzz_target fuzz_ledger_targets[] = {
    {"ledger_text", run_text, seed_text, false},
    {"ledger_records", run_records, seed_records, true},
    {"ledger_files", run_files, seed_files, true},
    {NULL, NULL, NULL, false},
};
