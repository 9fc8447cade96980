// SPDX-License-Identifier: Apache-2.0
// completion: u8 format | u8 flags [| u64 request hash | u64 sent hash] [| u64 schema_at]
//             [| varint assumptions] [| u32 rejection]
//
// Assumptions are encoded as ordinary conditions, so routing and locks need not know them.
#include "txn/command/command_completion.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "txn/command/command_internal.h"

enum { COMPLETION_FORMAT = 0x2F };
enum {
    HAS_HASHES = 1,
    HAS_SCHEMA_AT = 2,
    HAS_ASSUMPTIONS = 4,
    MOVES_HOME = 8,
    REJECTS = 16,
    FLAGS_END = 32,
};

// --- The prefix ---

void command_completion_encode(struct codec_writer *w, const struct command_completion *self) {
    const uint8_t flags =
        (uint8_t)((self->has_hashes ? HAS_HASHES : 0) |
                  (self->schema_at.v != 0 ? HAS_SCHEMA_AT : 0) |
                  (self->assumption_count > 0 ? HAS_ASSUMPTIONS : 0) |
                  (self->moves_home ? MOVES_HOME : 0) | (self->rejects ? REJECTS : 0));
    if (flags == 0) { return; }
    codec_put_u8(w, COMPLETION_FORMAT);
    codec_put_u8(w, flags);
    if (self->has_hashes) {
        codec_put_u64(w, self->request_hash);
        codec_put_u64(w, self->sent_hash);
    }
    if (self->schema_at.v != 0) { codec_put_u64(w, self->schema_at.v); }
    if (self->assumption_count > 0) { codec_put_varint(w, self->assumption_count); }
    if (self->rejects) { codec_put_u32(w, self->rejection); }
}

// An invalid completion counts as none, so the commit then fails to open.
size_t command__completion_decode(struct slice bytes, struct command_completion *out) {
    *out = (struct command_completion){0};
    if (bytes.size == 0 || bytes.data[0] != COMPLETION_FORMAT) { return 0; }
    struct codec_reader r;
    codec_reader_init(&r, bytes);
    (void)codec_get_u8(&r);
    const uint8_t flags = command__get_enum(&r, 1, FLAGS_END);
    struct command_completion self = {.has_hashes = (flags & HAS_HASHES) != 0,
                                      .moves_home = (flags & MOVES_HOME) != 0,
                                      .rejects = (flags & REJECTS) != 0};
    if (self.has_hashes) {
        self.request_hash = codec_get_u64(&r);
        self.sent_hash = codec_get_u64(&r);
    }
    if ((flags & HAS_SCHEMA_AT) != 0) { self.schema_at.v = codec_get_u64(&r); }
    const uint64_t count = (flags & HAS_ASSUMPTIONS) != 0 ? codec_get_varint(&r) : 0;
    if (self.rejects) { self.rejection = codec_get_u32(&r); }
    if (r.status != STATUS_OK || count > COMMAND_OPS_MAX || (self.moves_home && count == 0) ||
        ((flags & HAS_ASSUMPTIONS) != 0) != (count > 0) ||
        ((flags & HAS_SCHEMA_AT) != 0) != (self.schema_at.v != 0) ||
        !command_is_valid_failure(self.rejection)) {
        return 0;
    }
    self.assumption_count = (uint32_t)count;
    *out = self;
    return bytes.size - codec_remaining(&r);
}

struct command_completion command_completion_of(struct slice commit) {
    struct command_completion completion = {0};
    if (command__may_have_prefix(commit)) {
        (void)command__completion_decode(command__after_registration(commit), &completion);
    }
    return completion;
}

bool command_has_completion(struct slice commit) {
    if (!command__may_have_prefix(commit)) { return false; }
    const struct slice rest = command__after_registration(commit);
    return rest.size > 0 && rest.data[0] == COMPLETION_FORMAT;
}

uint32_t command_completion_position(const struct command_completion *self,
                                     uint32_t condition_count, uint32_t position) {
    if (self->rejects) { return self->rejection; }
    return position >= condition_count ? position - self->assumption_count : position;
}

// --- Requests ---

// An encoded commit, taken apart.
struct request {
    struct slice prefix;
    struct slice bare;
    struct command_commit head;  // without its arrays
    struct slice checks;         // encoded reads and conditions
    struct slice mutations;      // encoded
    struct slice home;           // as gateway_split.h defines it
};

static struct slice rest_of(const struct command_commit_reader *reader, struct slice bare) {
    const size_t size = codec_remaining(&reader->reader);
    return slice_make(bare.data + bare.size - size, size);
}

static struct request open_request(struct slice encoded) {
    ASSERT(!command_has_completion(encoded));
    struct request self = {.bare = command_commit_bare(encoded)};
    self.prefix = slice_make(encoded.data, encoded.size - self.bare.size);
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, self.bare);
    self.head = (struct command_commit){.txn = reader.txn,
                                        .snapshot = reader.snapshot,
                                        .read_count = reader.read_count,
                                        .condition_count = reader.condition_count,
                                        .mutation_count = reader.mutation_count,
                                        .restore = reader.restore};
    self.checks = rest_of(&reader, self.bare);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        struct command_span read = {0};
        st = command_commit_next_read(&reader, &read);
        if (i == 0) { self.home = read.start; }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        struct command_condition condition = {0};
        st = command_commit_next_condition(&reader, &condition);
        if (i == 0) { self.home = condition.key; }
    }
    ASSERT(st == STATUS_OK);
    self.mutations = rest_of(&reader, self.bare);
    self.checks.size -= self.mutations.size;
    struct command_mutation mutation;
    for (uint32_t i = 0; command_commit_each(&reader, &mutation); i++) {
        const bool writes = !command_is_of_effect(mutation.kind);
        if (i == 0 || writes) { self.home = mutation.key; }
        if (writes) { break; }
    }
    return self;
}

static void supply_hashes(struct command_completion *out, const struct request *request) {
    const struct command_commit *head = &request->head;
    const bool is_named = head->read_count + head->condition_count + head->mutation_count > 1;
    out->has_hashes = !MUTANT(REQUEST_HASH_NOT_SUPPLIED);
    out->request_hash = command_commit_name(request->bare);
    out->sent_hash = is_named ? out->request_hash : command_commit_sent_hash(request->bare);
}

enum { FIRST_KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 1 };

// A range may begin at the keyspace's prefix, which is not a key.
static struct slice home_key(const struct request *request, uint8_t first[FIRST_KEY_SIZE]) {
    ASSERT(request->home.data != NULL);
    if (request->home.size >= FIRST_KEY_SIZE) { return request->home; }
    shard_keyspace_prefix(shard_keyspace_of(request->home), first);
    first[SHARD_KEYSPACE_PREFIX_SIZE] = 0;
    return slice_make(first, FIRST_KEY_SIZE);
}

// --- Attempts ---

static bool keeps_home(const struct command_attempt *self, const struct request *request) {
    const struct command_commit *commit = self->commit;
    if (commit == NULL) { return request->head.mutation_count > 0 || self->assumption_count == 0; }
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        if (!command_is_of_effect(commit->mutations[i].kind)) {
            return slice_equal(commit->mutations[i].key, request->home);
        }
    }
    return false;
}

static enum status check(const struct command_attempt *self, const struct command_commit *commit,
                         uint32_t assumption_count, struct err *err) {
    const uint64_t count =
        (uint64_t)commit->read_count + commit->condition_count + commit->mutation_count;
    if (count + assumption_count > COMMAND_OPS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "with its index entries and their checks, the commit has %llu operations; "
                       "the limit is %d",
                       (unsigned long long)count + assumption_count, COMMAND_OPS_MAX);
    }
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < self->assumption_count; i++) {
        st = command__condition_check(&self->assumptions[i], commit->condition_count + i, err);
    }
    const bool is_new = self->commit != NULL && count > 0;
    return st == STATUS_OK && is_new ? command_commit_check(commit, err) : st;
}

// `last` is an assumption that follows the caller's, or NULL.
static void encode_attempt(struct codec_writer *w, const struct command_attempt *self,
                           const struct request *request, struct command_commit commit,
                           const struct command_condition *last) {
    struct command_commit head = commit;
    head.condition_count += self->assumption_count + (last != NULL);
    command__head_encode(w, &head);
    if (self->commit != NULL) {
        command__checks_encode(w, &commit);
    } else {
        codec_put_raw(w, request->checks);
    }
    command__checks_encode(w, &(struct command_commit){.conditions = self->assumptions,
                                                       .condition_count = self->assumption_count});
    command__checks_encode(
        w, &(struct command_commit){.conditions = last, .condition_count = last != NULL});
    if (self->commit != NULL) {
        command__mutations_encode(w, &commit);
    } else {
        codec_put_raw(w, request->mutations);
    }
}

enum status command_complete(struct codec_writer *w, struct slice request,
                             const struct command_attempt *attempt, struct err *err) {
    const struct request sent = open_request(request);
    struct command_commit commit = attempt->commit != NULL ? *attempt->commit : sent.head;
    commit.txn = sent.head.txn;
    commit.restore = sent.head.restore;
    // One assumption both limits the timestamp and keeps the request's home in the commit.
    uint8_t first[FIRST_KEY_SIZE];
    const bool has_limit = attempt->commit_before.v != 0 && !MUTANT(CHANGE_PASSES_CUTOFF);
    const struct command_condition last = {.kind = has_limit ? COMMAND_COMMIT_BEFORE
                                                             : COMMAND_TIMESTAMP_AT_MOST,
                                           .key = home_key(&sent, first),
                                           .ts = has_limit ? attempt->commit_before : HLC_MAX};
    struct command_completion completion = {.schema_at = attempt->schema_at,
                                            .moves_home = !keeps_home(attempt, &sent)};
    const bool has_last = has_limit || completion.moves_home;
    completion.assumption_count = attempt->assumption_count + has_last;
    const enum status st = check(attempt, &commit, completion.assumption_count, err);
    if (st != STATUS_OK) { return st; }
    if (attempt->commit != NULL || completion.assumption_count > 0) {
        supply_hashes(&completion, &sent);
    }
    codec_put_raw(w, sent.prefix);
    command_completion_encode(w, &completion);
    const size_t start = w->buf->size;
    encode_attempt(w, attempt, &sent, commit, has_last ? &last : NULL);
    if (w->status != STATUS_OK) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "out of memory completing the commit");
    }
    if (w->buf->size - start > SHARD_COMMIT_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "with its index entries and their checks, the commit has %zu bytes; the "
                       "limit is %d",
                       w->buf->size - start, SHARD_COMMIT_SIZE_MAX);
    }
    return STATUS_OK;
}

void command_reject(struct codec_writer *w, struct slice request, uint32_t failed_condition) {
    ASSERT(command_is_valid_failure(failed_condition));
    const struct request sent = open_request(request);
    uint8_t first[FIRST_KEY_SIZE];
    const struct command_condition never = {COMMAND_COMMIT_BEFORE, home_key(&sent, first),
                                            .ts = {1}};
    struct command_completion completion = {.rejects = true, .rejection = failed_condition};
    supply_hashes(&completion, &sent);
    codec_put_raw(w, sent.prefix);
    command_completion_encode(w, &completion);
    command_commit_encode(w, &(struct command_commit){.txn = sent.head.txn,
                                                      .condition_count = 1,
                                                      .conditions = &never,
                                                      .restore = sent.head.restore});
}
