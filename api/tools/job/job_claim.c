// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/tools/job/job.h"
#include "dataplane/codec/codec.h"
#include "dataplane/shard/shard.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

enum { SAVE_TIMEOUT_MS = 3000, PIN_SIZE = sizeof(uint32_t) + sizeof(uint64_t) };

static struct slice key_of(const struct job_claim *self, const char *prefix) {
    char *key = arena_alloc(1, TEXT_SIZE);
    (void)snprintf(key, TEXT_SIZE, "%s%" PRIu64, prefix, self->id);
    return slice_from_string(key);
}

static enum status open_keyspace(struct session *session, struct err *err) {
    enum status st = lc_keyspace(session->client, SHARD_JOBS_KEYSPACE, &session->keyspace, err);
    if (st != STATUS_NOT_FOUND) { return st; }
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    request.name = (char[]){SHARD_JOBS_KEYSPACE};
    st = CALL_STATUS(session, KeyspaceCreate, &request, err);
    if (st != STATUS_OK && st != STATUS_ALREADY_EXISTS) { return st; }
    return lc_keyspace(session->client, SHARD_JOBS_KEYSPACE, &session->keyspace, err);
}

static struct job_pin decode_pin(const uint8_t *bytes) {
    return (struct job_pin){codec_load_u32(bytes), codec_load_u64(bytes + sizeof(uint32_t))};
}

static void take_rows(struct job_claim *self, struct slice status, struct slice pins) {
    const Lightcone__V1__JobStatus *it =
        call_unpack(&lightcone__v1__job_status__descriptor, status);
    self->position = it != NULL ? it->position : 0;
    self->failing_since = it != NULL ? it->failing_since : 0;
    (void)snprintf(self->problem, sizeof(self->problem), "%s", it != NULL ? it->problem : "");
    self->pin_count = 0;
    for (size_t at = 0; at + PIN_SIZE <= pins.size; at += PIN_SIZE) {
        job_claim_add_pin(self, decode_pin(pins.data + at));
    }
    self->pins_changed = false;
}

static enum status load(struct job_claim *self, struct err *err) {
    const struct slice keys[] = {key_of(self, PROTO_JOB_STATUS), key_of(self, PROTO_JOB_PINS)};
    const struct lc_read read = {self->session.keyspace, keys, .key_count = 2};
    struct lc_reply reply;
    const enum status st = lc_read_wait(self->session.client, &read, 0, &reply);
    if (st == STATUS_OK) {
        take_rows(self, reply.result.rows[0].value, reply.result.rows[1].value);
    }
    return session_end_reply(&reply, st, "keyspace " SHARD_JOBS_KEYSPACE ": ", err);
}

enum status job_claim_take(struct job_claim *self, uint64_t wait_ms, struct err *err) {
    ARENA_SCOPE;
    char host[HOST_NAME_MAX + 1] = "";
    char runner[sizeof(host) + TEXT_SIZE];
    (void)gethostname(host, sizeof(host) - 1);
    (void)snprintf(runner, sizeof(runner), "%s/%d", host, (int)getpid());
    enum status st = open_keyspace(&self->session, err);
    const struct lc_lock_options options = {self->session.keyspace, key_of(self, PROTO_JOB_LOCK),
                                            .wait_ms = wait_ms};
    if (st == STATUS_OK) {
        st = lc_campaign(self->session.client, &options, runner, &self->lock, err);
    }
    if (st == STATUS_PERMISSION_DENIED) { return err_set(err, st, JOB_NEEDS_ROLE); }
    return st == STATUS_OK ? load(self, err) : st;
}

static uint32_t find_pin(const struct job_claim *self, struct job_pin pin) {
    uint32_t at = 0;
    while (at < self->pin_count &&
           (self->pins[at].keyspace != pin.keyspace || self->pins[at].id != pin.id)) {
        at++;
    }
    return at;
}

// A full list drops the pin that was reported longest ago. Its keyspace is usually gone.
void job_claim_add_pin(struct job_claim *self, struct job_pin pin) {
    uint32_t at = find_pin(self, pin);
    self->pins_changed |= at == self->pin_count;
    at %= JOB_PINS_MAX;
    if (at < self->pin_count) {
        memmove(&self->pins[at], &self->pins[at + 1], (--self->pin_count - at) * sizeof(pin));
    }
    self->pins[self->pin_count++] = pin;
}

static enum status commit(const struct job_claim *self, const struct lc_mutation *mutations,
                          uint32_t count, struct err *err) {
    const struct lc_condition held = lc_lock_condition(self->lock);
    const struct lc_commit request = {self->session.keyspace, .conditions = &held,
                                      .condition_count = 1, .mutations = mutations,
                                      .mutation_count = count};
    struct lc_reply reply;
    return session_end_reply(
        &reply, lc_commit_wait(self->session.client, &request, SAVE_TIMEOUT_MS, &reply),
        "keyspace " SHARD_JOBS_KEYSPACE ": ", err);
}

enum status job_claim_save(struct job_claim *self, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__JobStatus status = LIGHTCONE__V1__JOB_STATUS__INIT;
    status.position = self->position;
    status.failing_since = self->failing_since;
    status.problem = self->problem;
    uint8_t *pins = arena_alloc(self->pin_count + 1, PIN_SIZE);
    for (size_t i = 0; i < self->pin_count; i++) {
        codec_store_u32(pins + i * PIN_SIZE, self->pins[i].keyspace);
        codec_store_u64(pins + i * PIN_SIZE + sizeof(uint32_t), self->pins[i].id);
    }
    const struct lc_mutation rows[] = {
        {LC_PUT, key_of(self, PROTO_JOB_STATUS), .value = call_pack(&status.base)},
        {LC_PUT, key_of(self, PROTO_JOB_PINS),
         .value = slice_make(pins, (size_t)self->pin_count * PIN_SIZE)}};
    const enum status st = commit(self, rows, self->pins_changed ? 2 : 1, err);
    if (st == STATUS_OK) { self->pins_changed = false; }
    return st;
}

enum status job_claim_erase(struct job_claim *self, struct err *err) {
    ARENA_SCOPE;
    const struct lc_mutation rows[] = {{LC_DELETE, .key = key_of(self, PROTO_JOB_STATUS)},
                                       {LC_DELETE, .key = key_of(self, PROTO_JOB_PINS)}};
    return commit(self, rows, 2, err);
}

enum status job_claim_forget_shared_pins(struct job_claim *self, struct err *err) {
    ARENA_SCOPE;
    const struct slice own = key_of(self, PROTO_JOB_PINS);
    const struct lc_scan_options options = {self->session.keyspace, SLICE_LITERAL(PROTO_JOB_PINS),
                                            .end = SLICE_LITERAL(PROTO_JOB_PINS "\xff"),
                                            .timeout_ms = self->session.cli->timeout_ms};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    enum status st = lc_scan_open(self->session.client, &options, &scan, err);
    while (st == STATUS_OK && (st = lc_scan_next(scan, &row, err)) == STATUS_OK && row != NULL) {
        if (slice_equal(row->key, own)) { continue; }
        for (size_t offset = 0; offset + PIN_SIZE <= row->value.size; offset += PIN_SIZE) {
            const uint32_t at = find_pin(self, decode_pin(row->value.data + offset));
            if (at < self->pin_count) { self->pins[at] = self->pins[--self->pin_count]; }
        }
    }
    lc_scan_close(scan);
    return st;
}

void job_claim_release(struct job_claim *self) {
    (void)lc_lock_release(self->lock, NULL);
    self->lock = NULL;
}
