// SPDX-License-Identifier: Apache-2.0
// A writer that has lost its turn may still have requests in flight, so every PUT is conditional.
// The README explains why none of them can do harm.
//
// `checkpoint.next` is a JSON object, which changes only by compare-and-swap:
//   checkpoint  the last one that was committed, which may not be published yet
//   file        the newest record file that any writer may have begun to upload
//   follower    the ID of the last follower, and `path`, its name for the ledger
//   writing     whether a writer has the turn
//   nonce       makes each version unique
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/store/store.h"
#include "api/tools/ledger/ledger_internal.h"
#include "dataplane/base/mem.h"

#include <string.h>

#define PROBE          "probe"
#define PROBE_BYTES    SLICE_LITERAL("\n")
#define WRONG_ETAG     "\"00000000000000000000000000000000\""
#define WRITERS_FOLDER "writers"
#define ERASE_FOLDER   "erase"  // `erase` holds its lock, which asks the follower to yield

enum {
    APPEND_SIZE_MAX = 128 << 10,  // an idle ledger fills a file in about 500 seals
    TILES_MAX = 32,
    PUT_ATTEMPTS = 5,
    POLL_MS = 2000,
    YIELD_MS = 15000,  // how long `erase` waits for a writer that uploads no new file
    YIELD_POLL_MS = 250,
};

// How an upload states its condition.
enum conditions {
    CONDITIONS_STANDARD,
    CONDITIONS_UNQUOTED,  // Ceph sends an ETag in quotes, but matches it only without them
    CONDITIONS_NONE,      // Backblaze B2 rejects them
};

struct bucket {
    struct ledger_store store;  // first
    struct store *s3;
    enum ledger_role role;
    char id[STORE_SALT_TEXT_SIZE];
    json_t *state;                     // of `checkpoint.next`
    char version[STORE_VERSION_SIZE];  // likewise; empty if it does not exist
    struct err no_turn;                // OK while this process has the turn
    bool has_claimed;
    bool has_probed;
    enum conditions conditions;
    bool has_mark;  // the service enforces no conditions, so this writer must be the only one
    struct wait poll;
    struct {
        char path[LEDGER_PATH_SIZE];
        struct buf bytes;
    } tiles[TILES_MAX];  // that wait to be uploaded together
    size_t tile_count;
    struct buf text;
};

static struct store_path object(const char *path) {
    return (struct store_path){"", path};
}

// Reads the start of an object. Its version is then in self->s3.
static enum status get(struct bucket *self, const char *path, size_t size, struct buf *out,
                       struct err *err) {
    buf_reset(out);
    const enum status st =
        self->s3->get(self->s3, object(path), (struct store_range){0, size}, out, err);
    return st == STATUS_NOT_FOUND ? err_set(err, st, "%s: no such object", path) : st;
}

static enum status get_version(struct bucket *self, const char *path, char out[STORE_VERSION_SIZE],
                               struct err *err) {
    struct buf byte;
    buf_init(&byte, TEXT_BUF_MAX);
    const enum status st = get(self, path, 1, &byte, err);
    buf_deinit(&byte);
    (void)snprintf(out, STORE_VERSION_SIZE, "%s", st == STATUS_OK ? self->s3->version : "");
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

static enum status put_if(struct bucket *self, const char *path, struct slice bytes,
                          const char *version, struct err *err) {
    char unquoted[STORE_VERSION_SIZE];
    if (self->conditions == CONDITIONS_NONE) {
        return store_put(self->s3, object(path), bytes, err);
    }
    if (self->conditions == CONDITIONS_UNQUOTED && version[0] == '"') {
        (void)snprintf(unquoted, sizeof(unquoted), "%.*s", (int)strcspn(version + 1, "\""),
                       version + 1);
        version = unquoted;
    }
    return self->s3->put_if(self->s3, object(path), bytes, version, err);
}

// --- The state

static enum status load_state(struct bucket *self, struct err *err) {
    const enum status st =
        get(self, LEDGER_NEXT_CHECKPOINT, LEDGER_NOTE_SIZE_MAX, &self->text, err);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) { return st; }
    (void)snprintf(self->version, STORE_VERSION_SIZE, "%s",
                   st == STATUS_OK ? self->s3->version : "");
    json_decref(self->state);
    self->state = json_loadb((const char *)self->text.data, self->text.size, 0, NULL);
    if (self->state == NULL) { self->state = json_object(); }
    self->store.is_claimed = strcmp(json_text_member(self->state, "path"), self->store.path) == 0;
    return STATUS_OK;
}

static enum status lose_turn(struct bucket *self) {
    return err_set(&self->no_turn, STATUS_UNAVAILABLE,
                   "another `ledger follow` or `ledger erase` has written the ledger meanwhile");
}

static enum status turn_status(const struct bucket *self, struct err *err) {
    const struct err *cause = &self->no_turn;
    return cause->status == STATUS_OK ? STATUS_OK
                                      : err_set(err, cause->status, "%s", cause->message);
}

static enum status confirm(struct ledger_store *store, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    char version[STORE_VERSION_SIZE];
    if (self->no_turn.status != STATUS_OK || self->has_mark) { return turn_status(self, err); }
    enum status st = get_version(self, LEDGER_NEXT_CHECKPOINT, version, &self->no_turn);
    if (st == STATUS_OK && strcmp(version, self->version) != 0) { st = lose_turn(self); }
    self->no_turn.status = st;
    return turn_status(self, err);
}

// Sets a member of the state, and takes ownership of the value. A failure ends the turn.
static enum status save(struct bucket *self, const char *name, json_t *value, struct err *err) {
    char nonce[STORE_SALT_TEXT_SIZE];
    store_salt_make(nonce);
    (void)json_object_set_new(self->state, name, value);
    cli_json_string(self->state, "nonce", nonce);
    if (self->no_turn.status != STATUS_OK) { return turn_status(self, err); }
    buf_reset(&self->text);
    (void)json_text_dump(&self->text, self->state, JSON_COMPACT);
    enum status st =
        put_if(self, LEDGER_NEXT_CHECKPOINT, buf_slice(&self->text), self->version, &self->no_turn);
    if (st == STATUS_CONDITION_FAILED) {  // an attempt whose response was lost may have won
        st = load_state(self, &self->no_turn);
        if (st == STATUS_OK && strcmp(json_text_member(self->state, "nonce"), nonce) != 0) {
            st = lose_turn(self);
        }
    }
    if (st == STATUS_OK) { memcpy(self->version, self->s3->version, STORE_VERSION_SIZE); }
    self->no_turn.status = st;
    return turn_status(self, err);
}

// --- Taking turns

// Of two writers that each leave a mark and then list the marks, at least one sees the other.
// A mark never expires, because its writer may only be frozen. A writer that needs none still
// respects it: the service may have gained conditions, which the marked writer does not send.
static enum status exclude_others(struct bucket *self, struct err *err) {
    const struct store_path mark = {WRITERS_FOLDER, self->id};
    json_t *names = json_object();
    enum status st =
        self->has_mark ? store_put(self->s3, mark, SLICE_LITERAL("\n"), err) : STATUS_OK;
    if (st == STATUS_OK) { st = self->s3->list(self->s3, WRITERS_FOLDER, names, err); }
    (void)json_object_del(names, self->id);
    if (st == STATUS_OK && json_object_size(names) > 0) {
        st = err_set(err, STATUS_FAILED_PRECONDITION,
                     "without conditional uploads to S3, no writer can take over: stop "
                     "the other one or, if it is dead, delete the object " WRITERS_FOLDER "/%.40s",
                     json_object_iter_key(json_object_iter(names)));
    }
    json_decref(names);
    return st;
}

// Finds the form in which a true condition holds. NOT_SUPPORTED: there is none. Writers must agree
// on that, so a failure counts only if no other probe has changed the ETag meanwhile.
static enum status choose_conditions(struct bucket *self, struct err *err) {
    char version[STORE_VERSION_SIZE];
    char later[STORE_VERSION_SIZE];
    for (int attempt = 0; attempt < PUT_ATTEMPTS; attempt++) {
        enum status st = get_version(self, PROBE, version, err);
        self->conditions = CONDITIONS_STANDARD;
        if (st == STATUS_OK) { st = put_if(self, PROBE, PROBE_BYTES, version, err); }
        if (st != STATUS_CONDITION_FAILED) { return st; }
        self->conditions = CONDITIONS_UNQUOTED;
        st = put_if(self, PROBE, PROBE_BYTES, version, err);
        if (st != STATUS_CONDITION_FAILED) { return st; }
        st = get_version(self, PROBE, later, err);
        if (st != STATUS_OK) { return st; }
        if (strcmp(version, later) == 0) { return STATUS_NOT_SUPPORTED; }
    }
    return err_set(err, STATUS_UNAVAILABLE, PROBE ": another program keeps changing the file");
}

// Uploads the probe, and sets *is_applied unless the condition fails.
static enum status try_condition(struct bucket *self, const char *version, bool *is_applied,
                                 struct err *err) {
    const enum status st = put_if(self, PROBE, PROBE_BYTES, version, err);
    *is_applied |= st == STATUS_OK;
    return st == STATUS_CONDITION_FAILED ? STATUS_OK : st;
}

// The first upload makes sure that the object exists, so the last two conditions are false.
static enum status probe(struct bucket *self, struct err *err) {
    bool is_ignored = false;
    self->conditions = CONDITIONS_STANDARD;
    enum status st = try_condition(self, "", &(bool){false}, err);
    if (st == STATUS_OK) { st = choose_conditions(self, err); }
    if (st == STATUS_OK) { st = try_condition(self, "", &is_ignored, err); }
    if (st == STATUS_OK) { st = try_condition(self, WRONG_ETAG, &is_ignored, err); }
    if (st == STATUS_NOT_SUPPORTED) { self->conditions = CONDITIONS_NONE; }
    if (st == STATUS_OK || st == STATUS_NOT_SUPPORTED) {
        self->has_mark |= is_ignored || st == STATUS_NOT_SUPPORTED;
        st = exclude_others(self, err);
    }
    self->has_probed = st == STATUS_OK;
    return st;
}

static enum status find_erase(struct bucket *self, bool *out, struct err *err) {
    char version[STORE_VERSION_SIZE];
    const enum status st = get_version(self, ERASE_FOLDER "/" STORE_LOCK_FILE, version, err);
    *out = version[0] != '\0';
    return st;
}

// The state is read first, so an erasure that begins later makes the compare-and-swap fail.
static enum status await_erase(struct bucket *self, struct err *err) {
    for (;;) {
        bool is_erasing = false;
        enum status st = load_state(self, err);
        if (st == STATUS_OK && self->has_claimed &&
            strcmp(json_text_member(self->state, "follower"), self->id) != 0) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "another `ledger follow` has taken over the ledger");
        }
        if (st == STATUS_OK) { st = find_erase(self, &is_erasing, err); }
        if (st != STATUS_OK || !is_erasing) { return st; }
        st = self->s3->lock(self->s3, ERASE_FOLDER, err);
        if (st == STATUS_FAILED_PRECONDITION) {
            return err_set(err, STATUS_UNAVAILABLE, "`ledger erase` is writing the ledger");
        }
        if (st == STATUS_OK) {
            st = self->s3->remove(self->s3, (struct store_path){ERASE_FOLDER, ""}, err);
        }
        if (st != STATUS_OK) { return st; }
    }
}

// Waiting is a courtesy, which saves the follower's work and gets recent deletes sealed.
static enum status await_follower(struct bucket *self, struct err *err) {
    enum status st = self->s3->lock(self->s3, ERASE_FOLDER, err);
    if (st == STATUS_FAILED_PRECONDITION) {
        return err_set(err, st, "another `ledger erase` is running: try again when it is done");
    }
    struct wait deadline = wait_start(YIELD_MS, 0);
    json_int_t file = 0;
    while (st == STATUS_OK && (st = load_state(self, err)) == STATUS_OK &&
           json_is_true(json_object_get(self->state, "writing")) && !wait_is_over(&deadline)) {
        const json_int_t newest = json_integer_value(json_object_get(self->state, "file"));
        if (newest != file) { deadline = wait_start(YIELD_MS, 0); }
        file = newest;
        wait_pause(YIELD_POLL_MS);
    }
    return st;
}

// The state distinguishes an unfinished first snapshot from a copy that lacks its checkpoint.
static enum status check_unused(struct bucket *self, struct err *err) {
    json_t *names = json_object();
    enum status st = self->s3->list(self->s3, "", names, err);
    if (st == STATUS_OK && json_object_get(names, LEDGER_CHECKPOINT) == NULL &&
        json_object_get(names, LEDGER_RECORDS) != NULL) {
        st = err_set(err, STATUS_CORRUPT, LEDGER_CHECKPOINT_MISSING);
    }
    json_decref(names);
    return st;
}

static enum status acquire(struct ledger_store *store, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    enum status st = self->has_probed ? STATUS_OK : probe(self, err);
    if (st == STATUS_OK && self->role == LEDGER_ERASER) {
        st = self->s3->keeps_versions(self->s3, &store->keeps_versions, err);
    }
    if (st != STATUS_OK) { return st; }
    st = self->role == LEDGER_FOLLOWER ? await_erase(self, err) : await_follower(self, err);
    if (st == STATUS_OK && self->version[0] == '\0') { st = check_unused(self, err); }
    if (st != STATUS_OK) { return st; }
    self->no_turn.status = STATUS_OK;
    self->poll = wait_start(POLL_MS, 0);
    return save(self, "writing", json_true(), err);
}

static void release(struct ledger_store *store) {
    struct bucket *self = (struct bucket *)store;
    (void)save(self, "writing", json_false(), NULL);
    (void)lose_turn(self);
    self->tile_count = 0;
}

static bool is_wanted(struct ledger_store *store) {
    struct bucket *self = (struct bucket *)store;
    bool is_erasing = false;
    if (!wait_is_over(&self->poll)) { return false; }
    if (confirm(store, NULL) == STATUS_OK) { (void)find_erase(self, &is_erasing, NULL); }
    self->poll = wait_start(POLL_MS, 0);
    return is_erasing || self->no_turn.status != STATUS_OK;
}

static enum status claim(struct ledger_store *store, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    if (self->has_claimed) { return STATUS_OK; }
    cli_json_string(self->state, "path", store->path);
    const enum status st = save(self, "follower", json_string(self->id), err);
    self->has_claimed = st == STATUS_OK;
    return st;
}

// --- Files

static enum status read_file(struct ledger_store *store, const char *path, struct buf *out,
                             struct err *err) {
    struct bucket *self = (struct bucket *)store;
    if (strcmp(path, LEDGER_NEXT_CHECKPOINT) == 0) {
        buf_reset(out);
        return buf_append(out, slice_from_string(json_text_member(self->state, "checkpoint")));
    }
    for (size_t i = 0; i < self->tile_count; i++) {
        if (strcmp(path, self->tiles[i].path) != 0) { continue; }
        buf_reset(out);
        return buf_append(out, buf_slice(&self->tiles[i].bytes));
    }
    // A longer file is cut short, and then fails its check.
    return get(self, path, out->size_max, out, err);
}

static void prefetch(struct ledger_store *store, const char *path) {
    (void)store_prefetch(((struct bucket *)store)->s3, object(path),
                         (struct store_range){0, LEDGER_TILE_SIZE_MAX});
}

// A writer also sees the file that its predecessor may still be uploading, and so discards it.
static enum status list_records(struct ledger_store *store, json_t *names, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    char path[LEDGER_PATH_SIZE];
    const json_int_t file = json_integer_value(json_object_get(self->state, "file"));
    cli_json_bool(names, ledger_records_path((uint64_t)file, path) + sizeof(LEDGER_RECORDS), false);
    return self->s3->list(self->s3, LEDGER_RECORDS, names, err);
}

// The turn is confirmed after the version is read, so that version is not a successor's.
static enum status replace(struct ledger_store *store, const char *path, struct slice bytes,
                           struct err *err) {
    struct bucket *self = (struct bucket *)store;
    for (int attempt = 0; attempt < PUT_ATTEMPTS; attempt++) {
        char version[STORE_VERSION_SIZE];
        enum status st = turn_status(self, err);
        if (st == STATUS_OK) { st = get_version(self, path, version, err); }
        if (st == STATUS_OK) { st = confirm(store, err); }
        if (st == STATUS_OK) { st = put_if(self, path, bytes, version, err); }
        if (st != STATUS_CONDITION_FAILED) { return st; }
    }
    return err_set(err, STATUS_UNAVAILABLE, "%s: another program keeps changing the file", path);
}

static enum status append(struct ledger_store *store, uint64_t file, size_t offset,
                          struct slice lines, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    char path[LEDGER_PATH_SIZE];
    (void)ledger_records_path(file, path);
    enum status st = offset > 0 ? get(self, path, offset, &self->text, err)
                                : save(self, "file", json_integer((json_int_t)file), err);
    if (st != STATUS_OK) { return st; }
    if (offset == 0) { return replace(store, path, lines, err); }
    if (self->text.size != offset) {
        return err_set(err, STATUS_CORRUPT, "%s: another program has changed the file", path);
    }
    text_add(&self->text, lines);
    return replace(store, path, buf_slice(&self->text), err);
}

// A DELETE would let a late upload through, and could itself arrive after the name is reused.
static enum status discard(struct ledger_store *store, const char *path, struct err *err) {
    char nonce[STORE_SALT_TEXT_SIZE];
    char line[2 * STORE_SALT_TEXT_SIZE];
    store_salt_make(nonce);
    (void)snprintf(line, sizeof(line), "{\"unused\":\"%s\"}\n", nonce);
    return replace(store, path, slice_from_string(line), err);
}

static enum status start_upload(struct bucket *self, const char *path, struct slice bytes,
                                struct err *err) {
    struct store *s3 = self->s3;
    if (self->conditions != CONDITIONS_NONE) {
        s3->upload_new(s3, object(path), bytes);
        return STATUS_OK;
    }
    enum status st = s3->begin(s3, object(path), err);
    if (st == STATUS_OK) { st = s3->append(s3, bytes, err); }
    if (st == STATUS_OK) {
        s3->upload(s3);
    } else {
        s3->abort(s3);
    }
    return st;
}

// Tiles are usually new. Only those that an earlier writer left need to be replaced one by one.
static enum status upload_tiles(struct ledger_store *store, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    struct store *s3 = self->s3;
    const size_t count = self->tile_count;
    size_t pending = 0;
    self->tile_count = 0;
    enum status st = STATUS_OK;
    for (size_t i = 0; i < count && st == STATUS_OK; i++) {
        st = start_upload(self, self->tiles[i].path, buf_slice(&self->tiles[i].bytes), err);
    }
    if (st == STATUS_OK) { st = s3->await_uploads(s3, &pending, err); }
    s3->cancel_uploads(s3);
    if (st != STATUS_CONDITION_FAILED) { return st; }
    st = STATUS_OK;
    for (size_t i = count - pending; i < count && st == STATUS_OK; i++) {
        st = replace(store, self->tiles[i].path, buf_slice(&self->tiles[i].bytes), err);
    }
    return st;
}

static enum status write_tile(struct ledger_store *store, const char *path, struct slice bytes,
                              struct err *err) {
    struct bucket *self = (struct bucket *)store;
    (void)snprintf(self->tiles[self->tile_count].path, LEDGER_PATH_SIZE, "%s", path);
    buf_reset(&self->tiles[self->tile_count].bytes);
    text_add(&self->tiles[self->tile_count].bytes, bytes);
    return ++self->tile_count == TILES_MAX ? upload_tiles(store, err) : STATUS_OK;
}

static bool is_any(const void *ctx, const char *name) {
    (void)ctx, (void)name;
    return true;
}

// Tiles beyond the checkpoint stay until they are replaced, since their names will be reused.
static enum status clean_tiles(struct ledger_store *store, const char *folder, uint64_t count,
                               struct err *err) {
    struct store *s3 = ((struct bucket *)store)->s3;
    (void)count;
    if (strcmp(folder, LEDGER_TILES) == 0) { return STATUS_OK; }
    json_t *names = json_object();
    enum status st = s3->list(s3, folder, names, err);
    if (st == STATUS_OK) {
        st = store_remove_if(s3, folder, names, (struct store_filter){is_any, NULL}, err);
    }
    json_decref(names);
    return st;
}

static enum status commit(struct ledger_store *store, struct slice note, struct err *err) {
    return save((struct bucket *)store, "checkpoint",
                json_stringn((const char *)note.data, note.size), err);
}

static enum status publish(struct ledger_store *store, struct slice note, struct err *err) {
    return replace(store, LEDGER_CHECKPOINT, note, err);
}

// --- The store

static void close_bucket(struct ledger_store *store) {
    struct bucket *self = (struct bucket *)store;
    if (self->has_mark) {
        (void)self->s3->remove(self->s3, (struct store_path){WRITERS_FOLDER, self->id},
                               &(struct err){0});
    }
    self->s3->close(self->s3);
    for (size_t i = 0; i < TILES_MAX; i++) {
        buf_deinit(&self->tiles[i].bytes);
    }
    buf_deinit(&self->text);
    json_decref(self->state);
    mem_free(self);
}

static const struct ledger_store operations = {.read = read_file,
                                               .prefetch = prefetch,
                                               .list_records = list_records,
                                               .acquire = acquire,
                                               .release = release,
                                               .confirm = confirm,
                                               .is_wanted = is_wanted,
                                               .claim = claim,
                                               .write_tile = write_tile,
                                               .append = append,
                                               .sync = upload_tiles,
                                               .commit = commit,
                                               .publish = publish,
                                               .replace = replace,
                                               .truncate = replace,
                                               .discard = discard,
                                               .clean_tiles = clean_tiles,
                                               .close = close_bucket,
                                               .is_bucket = true,
                                               .append_size_max = APPEND_SIZE_MAX};

enum status ledger_bucket_open(const char *url, const char *config, enum ledger_role role,
                               struct ledger_store **out, struct err *err) {
    struct store *s3 = NULL;
    enum status st = store_s3(url + strlen(LEDGER_S3), config, &s3, err);
    if (st != STATUS_OK) { return st; }
    struct bucket *self = mem_alloc(sizeof(*self));
    *self = (struct bucket){operations, s3, role, .state = json_object()};
    size_t size = strlen(url);
    while (url[size - 1] == '/') {
        size--;
    }
    // A replica at another endpoint may have the same URL.
    (void)snprintf(self->store.path, sizeof(self->store.path), "%.*s at %s", (int)size, url,
                   s3->endpoint);
    store_salt_make(self->id);
    (void)lose_turn(self);
    buf_init(&self->text, TEXT_BUF_MAX);
    for (size_t i = 0; i < TILES_MAX; i++) {
        buf_init(&self->tiles[i].bytes, TEXT_BUF_MAX);
    }
    if (role == LEDGER_ERASER) { st = get(self, LEDGER_CHECKPOINT, 1, &self->text, err); }
    if (role == LEDGER_ERASER && st == STATUS_OK) { st = load_state(self, err); }
    *out = &self->store;
    return st;
}
