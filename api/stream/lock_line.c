// SPDX-License-Identifier: Apache-2.0
// A client waits through a series of calls, each with a new owner and id. If each call joined at
// the end, a client with short calls would never reach the front. So a call that ends without the
// lock leaves its ticket to the next call for that key on the same connection.
//
// With waiters on several nodes, a node loses a race before it gets its turn. Its line pauses until
// the loser is back. Otherwise the second waiter could take every turn that the first has earned.
#include "api/stream/lock_line.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

static uint64_t take_ticket(struct lock_lines *self, uint64_t client, uint64_t now_ns) {
    struct lock_place *best = NULL;
    for (uint64_t age = 1; age <= min_u64(self->places_added, LOCK_PLACES_MAX); age++) {
        struct lock_place *place = &self->places[(self->places_added - age) % LOCK_PLACES_MAX];
        if (place->until_ns <= now_ns) { break; }
        if (place->client != client || place->ticket == 0) { continue; }
        if (best == NULL || place->ticket < best->ticket) { best = place; }
    }
    if (best == NULL) { return ++self->last_ticket; }
    const uint64_t ticket = best->ticket;
    best->ticket = 0;
    return ticket;
}

static struct lock_line *find_or_add(struct lock_lines *self, struct slice key) {
    struct lock_line *line;
    HASH_FIND(hh, self->by_key, key.data, key.size, line);
    if (line != NULL) { return line; }
    line = mem_alloc(sizeof(*line) + key.size);
    memcpy(line->key, key.data, key.size);
    HASH_ADD_KEYPTR(hh, self->by_key, line->key, key.size, line);
    return line;
}

static void insert(struct lock_line *line, struct lock_line_entry *entry) {
    struct lock_line_entry *later = line->entries;
    if (later == NULL || later->prev->ticket < entry->ticket) {
        DL_APPEND(line->entries, entry);
        return;
    }
    while (later->ticket < entry->ticket) {
        later = later->next;
    }
    DL_INSERT(line->entries, later, entry);
}

void lock_line_join(struct lock_lines *self, struct lock_line_entry *entry, struct slice key,
                    struct slice connection, uint64_t now_ns) {
    ASSERT(entry->line == NULL);
    struct lock_line *line = find_or_add(self, key);
    entry->line = line;
    entry->client = hash64(connection, hash64(key, 0));
    entry->ticket = take_ticket(self, entry->client, now_ns);
    if (entry->ticket <= line->awaited_ticket) { line->paused_until_ns = 0; }
    insert(line, entry);
    if (line->entries == entry && entry->next != NULL) { entry->next->wake(entry->next->ctx); }
}

void lock_line_leave(struct lock_lines *self, struct lock_line_entry *entry, enum lock_exit exit,
                     uint64_t now_ns) {
    struct lock_line *line = entry->line;
    if (line == NULL) { return; }
    const bool was_first = line->entries == entry;
    entry->line = NULL;
    DL_DELETE(line->entries, entry);
    if (exit != LOCK_EXIT_DONE) {
        self->places[self->places_added++ % LOCK_PLACES_MAX] =
            (struct lock_place){entry->client, entry->ticket, now_ns + LOCK_PLACE_NS};
    }
    if (was_first && exit == LOCK_EXIT_LOST) {
        line->awaited_ticket = entry->ticket;
        line->paused_until_ns = now_ns + LOCK_PAUSE_NS;
    }
    if (line->entries == NULL) {
        HASH_DEL(self->by_key, line);
        mem_free(line);
    } else if (was_first) {
        line->entries->wake(line->entries->ctx);
    }
}

uint64_t lock_line_turn_ns(const struct lock_line_entry *entry) {
    if (entry->line == NULL) { return 0; }
    return entry->line->entries == entry ? entry->line->paused_until_ns : UINT64_MAX;
}
