// SPDX-License-Identifier: Apache-2.0
// Every commit passes through here, so adding costs one allocation, and one hash per key. The kind
// of a write seeds its hash: a lookup for prepares does not walk the many commits of a hot counter.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "txn/lock/lock_table.h"
#include "txn/participant/participant_internal.h"

static struct participant_write *add_write(struct participant_proposed *proposed,
                                           struct participant_write **head) {
    struct participant_write *write = &proposed->writes[proposed->count++];
    write->proposed = proposed;
    write->next = *head;
    write->link = head;
    if (write->next != NULL) { write->next->link = &write->next; }
    *head = write;
    return write;
}

static void add_key(struct participant_inflight *self, struct participant_proposed *proposed,
                    const struct command_mutation *mutation,
                    enum participant_write_kind merge_kind) {
    struct command_merge merge;
    const bool shares = mutation->kind == COMMAND_MERGE &&
                        command_merge_decode(mutation->value, &merge) == STATUS_OK &&
                        command_merge_shares(&merge);
    const uint64_t hash = hash64(mutation->key, shares ? merge_kind : PARTICIPANT_OVERWRITE);
    struct participant_write *write =
        add_write(proposed, &self->buckets[hash % PARTICIPANT_INFLIGHT_BUCKETS]);
    write->hash = hash;
    proposed->set_count += lock_changes_set(mutation);
    if (shares) { write->share = lock_escrow_share_of(&merge); }
}

static void cover(struct command_span *span, const struct command_mutation *range) {
    if (span->end.size == 0 || slice_compare(range->key, span->start) < 0) {
        span->start = range->key;
    }
    if (slice_compare(range->value, span->end) > 0) { span->end = range->value; }
}

struct participant_proposed *participant_inflight_add(struct participant_inflight *self,
                                                      struct slice commit,
                                                      const struct command_prepare_view *prepare) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    struct participant_proposed *proposed =
        mem_alloc(sizeof(*proposed) + reader.mutation_count * sizeof(proposed->writes[0]));
    proposed->txn = reader.txn;
    if (prepare != NULL) { proposed->begin = prepare->begin; }
    struct command_span deleted = {SLICE_EMPTY, SLICE_EMPTY};
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (mutation.kind == COMMAND_DELETE_RANGE) {
            cover(&deleted, &mutation);
        } else if (!command_is_of_effect(mutation.kind)) {
            add_key(self, proposed, &mutation,
                    prepare != NULL ? PARTICIPANT_MERGE_OF_PREPARE : PARTICIPANT_MERGE_OF_COMMIT);
        }
    }
    if (deleted.end.size > 0) {
        proposed->range_start = bytes_copy(deleted.start);
        proposed->range_end = bytes_copy(deleted.end);
        add_write(proposed, &self->ranges);
    }
    ASSERT(proposed->count <= reader.mutation_count);
    return proposed;
}

void participant_inflight_remove(struct participant_proposed *proposed) {
    if (proposed == NULL) { return; }
    for (uint32_t i = 0; i < proposed->count; i++) {
        const struct participant_write *write = &proposed->writes[i];
        ASSERT(*write->link == write);
        *write->link = write->next;
        if (write->next != NULL) { write->next->link = write->link; }
    }
    if (proposed->range_start != NULL) {
        bytes_unref(proposed->range_start);
        bytes_unref(proposed->range_end);
    }
    mem_free(proposed);
}

static const struct participant_write *find(const struct participant_write *from, uint64_t hash) {
    while (from != NULL && from->hash != hash) {
        from = from->next;
    }
    return from;
}

const struct participant_write *participant_inflight_first(const struct participant_inflight *self,
                                                           enum participant_write_kind kind,
                                                           struct slice key) {
    const uint64_t hash = hash64(key, kind);
    return find(self->buckets[hash % PARTICIPANT_INFLIGHT_BUCKETS], hash);
}

const struct participant_write *participant_inflight_next(const struct participant_write *write) {
    return find(write->next, write->hash);
}

bool participant_inflight_overwrites(const struct participant_inflight *self, struct slice key) {
    for (const struct participant_write *write = self->ranges; write != NULL; write = write->next) {
        if (slice_compare(bytes_slice(write->proposed->range_start), key) <= 0 &&
            slice_compare(key, bytes_slice(write->proposed->range_end)) < 0) {
            return true;
        }
    }
    return participant_inflight_first(self, PARTICIPANT_OVERWRITE, key) != NULL;
}

bool participant_inflight_writes(const struct participant_inflight *self, struct slice key) {
    if (participant_inflight_overwrites(self, key)) { return !MUTANT(READ_PASSES_PUT); }
    return (participant_inflight_first(self, PARTICIPANT_MERGE_OF_COMMIT, key) != NULL ||
            participant_inflight_first(self, PARTICIPANT_MERGE_OF_PREPARE, key) != NULL) &&
           !MUTANT(READ_PASSES_MERGE);
}
