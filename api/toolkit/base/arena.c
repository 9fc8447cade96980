// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/arena.h"

#include "api/toolkit/base/text.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <stdarg.h>
#include <stdio.h>

struct arena_entry {
    struct arena_entry *older;
    void *object;
    void (*destroy)(void *object);
};

static _Thread_local struct arena arena;

static void push(struct arena *self, struct arena_entry *entry) {
    entry->older = self->newest;
    self->newest = entry;
    self->count++;
}

static struct arena_entry *pop(struct arena *self) {
    struct arena_entry *entry = self->newest;
    self->newest = entry->older;
    self->count--;
    return entry;
}

void *arena_own(void *object, void (*destroy)(void *object)) {
    ASSERT(object != NULL);
    struct arena_entry *entry = mem_alloc(sizeof(*entry));
    *entry = (struct arena_entry){.object = object, .destroy = destroy};
    push(&arena, entry);
    return object;
}

void *arena_alloc(size_t count, size_t size) {
    return arena_own(mem_alloc_array(count > 0 ? count : 1, size), mem_free);
}

const char *arena_escape(struct slice bytes) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_escape(&text, bytes, TEXT_LINE);
    (void)text_string(&text);
    return arena_own(text.data, mem_free);
}

const char *arena_format(const char *format, ...) {
    va_list values;
    va_start(values, format);
    const size_t size = (size_t)vsnprintf(NULL, 0, format, values) + 1;
    va_end(values);
    char *text = arena_alloc(1, size);
    va_start(values, format);
    (void)vsnprintf(text, size, format, values);
    va_end(values);
    return text;
}

size_t arena_mark(void) {
    return arena.count;
}

void arena_release(size_t mark, const void *keep) {
    ASSERT(mark <= arena.count);
    struct arena_entry *kept = NULL;
    while (arena.count > mark) {
        struct arena_entry *entry = pop(&arena);
        if (entry->object == keep) {
            kept = entry;
        } else {
            entry->destroy(entry->object);
            mem_free(entry);
        }
    }
    if (kept != NULL) { push(&arena, kept); }
}

struct arena arena_steal(void) {
    const struct arena stolen = arena;
    arena = (struct arena){0};
    return stolen;
}

void arena_adopt(struct arena other) {
    while (other.count > 0) {
        push(&arena, pop(&other));
    }
}
