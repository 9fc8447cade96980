// SPDX-License-Identifier: Apache-2.0
// The table links the commits' own key records, so it allocates and copies nothing. Holders and
// waiters have separate buckets: the first holder of a key decides a lookup, however many wait.
#include "txn/gateway/gateway_keys.h"

#include "dataplane/base/checksum.h"
#include "dataplane/base/tables.h"
#include "txn/command/command_merge.h"

static struct gateway_key *add(struct gateway_key_set *set, struct slice name,
                               enum gateway_key_mode mode) {
    const uint64_t hash = hash64(name, 0);
    for (uint32_t i = 0; i < set->count; i++) {
        struct gateway_key *key = &set->keys[i];
        if (key->hash != hash || !slice_equal(key->name, name)) { continue; }
        if (key->mode != mode) { key->mode = GATEWAY_KEY_EXCLUSIVE; }
        return key;
    }
    set->keys[set->count] =
        (struct gateway_key){.hash = hash, .name = name, .mode = mode, .set = set};
    return &set->keys[set->count++];
}

static enum gateway_key_mode mode_of(const struct command_mutation *mutation, bool is_one_phase) {
    struct command_merge merge;
    if (command_merge_of(mutation, &merge) && command_merge_shares(&merge)) {
        return GATEWAY_KEY_MERGE;
    }
    return is_one_phase ? GATEWAY_KEY_ONE_PHASE_WRITE : GATEWAY_KEY_EXCLUSIVE;
}

void gateway__keys_collect(struct gateway_key_set *set, struct command_commit_reader *reader,
                           bool is_one_phase) {
    set->txn = reader->txn;
    set->snapshot = reader->snapshot;
    for (uint32_t i = 0; i < reader->read_count; i++) {
        struct command_span read;
        if (command_commit_next_read(reader, &read) != STATUS_OK) { return; }
        if (read.end.size == 0) { add(set, read.start, GATEWAY_KEY_READ)->is_read = true; }
    }
    for (uint32_t i = 0; i < reader->condition_count; i++) {
        struct command_condition assumption;
        if (command_commit_next_condition(reader, &assumption) != STATUS_OK) { return; }
    }
    for (uint32_t i = 0; i < reader->mutation_count; i++) {
        struct command_mutation write;
        if (command_commit_next_mutation(reader, &write) != STATUS_OK) { return; }
        if (write.kind == COMMAND_DELETE_RANGE || command_is_of_effect(write.kind)) { continue; }
        if (i == 0) { set->home = write.key; }
        add(set, write.key, mode_of(&write, is_one_phase))->is_put = write.kind == COMMAND_PUT;
    }
}

static size_t bucket_of(const struct gateway_key *key) {
    return key->hash % GATEWAY_KEY_BUCKETS;
}

static void unlink_key(struct gateway_key **head, struct gateway_key *key) {
    DL_DELETE(*head, key);
}

bool gateway__keys_move(struct gateway_keys *self, struct gateway_key_set *set,
                        enum gateway_keys_state state) {
    struct gateway_key **from = set->state == GATEWAY_KEYS_HELD ? self->holders : self->waiters;
    struct gateway_key **to = state == GATEWAY_KEYS_HELD ? self->holders : self->waiters;
    bool has_waiters = false;
    for (uint32_t i = 0; i < set->count; i++) {
        struct gateway_key *key = &set->keys[i];
        const size_t bucket = bucket_of(key);
        if (set->state != GATEWAY_KEYS_IDLE) {
            unlink_key(&from[bucket], key);
            has_waiters = has_waiters || self->waiters[bucket] != NULL;
        }
        if (state != GATEWAY_KEYS_IDLE) { DL_APPEND(to[bucket], key); }
    }
    set->state = state;
    return has_waiters;
}

static bool modes_conflict(const struct gateway_key *a, const struct gateway_key *b) {
    return a->mode != b->mode || a->mode == GATEWAY_KEY_EXCLUSIVE;
}

static const struct gateway_key *find_holder(const struct gateway_keys *self,
                                             const struct gateway_key *key) {
    for (const struct gateway_key *at = self->holders[bucket_of(key)]; at != NULL; at = at->next) {
        if (at->hash == key->hash) { return modes_conflict(at, key) ? at : NULL; }
    }
    return NULL;
}

static const struct gateway_key *find_waiter(const struct gateway_keys *self,
                                             const struct gateway_key *key, uint64_t before_ns) {
    for (const struct gateway_key *at = self->waiters[bucket_of(key)];
         at != NULL && at != key && at->set->arrived_ns < before_ns; at = at->next) {
        if (at->hash == key->hash && modes_conflict(at, key)) { return at; }
    }
    return NULL;
}

bool gateway__keys_conflict(const struct gateway_keys *self, const struct gateway_key_set *set,
                            uint64_t before_ns, struct gateway_key_conflict *out) {
    const struct gateway_key *key = NULL;
    const struct gateway_key *other = NULL;
    for (uint32_t i = 0; other == NULL && i < set->count; i++) {
        key = &set->keys[i];
        other = find_holder(self, key);
    }
    for (uint32_t i = 0; other == NULL && i < set->count; i++) {
        key = &set->keys[i];
        other = find_waiter(self, key, before_ns);
    }
    if (other == NULL) { return false; }
    *out = (struct gateway_key_conflict){key->name, other->set->txn};
    return true;
}

// Only a put is certain to create a version. A hash collision must not count as one.
void gateway__keys_mark_stale(const struct gateway_keys *self, const struct gateway_key_set *set,
                              struct hlc_ts timestamp) {
    for (uint32_t i = 0; i < set->count; i++) {
        const struct gateway_key *key = &set->keys[i];
        if (!key->is_put) { continue; }
        for (struct gateway_key *at = self->waiters[bucket_of(key)]; at != NULL; at = at->next) {
            if (at->is_read && slice_equal(at->name, key->name) &&
                hlc_before(at->set->snapshot, timestamp)) {
                at->set->stale = at;
                at->set->stale_at = timestamp;
            }
        }
    }
}
