// SPDX-License-Identifier: Apache-2.0
// arena.h - owns a command's responses and scratch memory, so that commands free nothing.
// Invariants: an object lives until the arena is released to a mark that was taken before it.
// Ownership:  the dispatcher releases the arena when a command ends, and a wait after each round.
//             Any other loop of unbounded length must release it too.
// Thread:     each thread has its own arena, because sessions are copied and shared between
//             threads. parallel_for moves its workers' objects to the caller. Any other thread must
//             call arena_release(0, NULL) before it exits.
// See:        api/cli/README.md "Calling a node"; tests/unit/api/toolkit/arena_test.c
#pragma once

#include "dataplane/base/bytes.h"

#include <stddef.h>

// Takes ownership of `object`, and returns it.
void *arena_own(void *object, void (*destroy)(void *object));
// Returns zeroed memory.
void *arena_alloc(size_t count, size_t size);

// Returns the bytes as text, escaped as in TEXT_LINE.
const char *arena_escape(struct slice bytes);
const char *arena_format(const char *format, ...) __attribute__((format(printf, 1, 2)));
size_t arena_mark(void);
// Destroys the objects added since `mark`, except `keep`, which may be NULL.
void arena_release(size_t mark, const void *keep);

// As a function's first statement, releases what the function has added when it returns. For code
// that may run any number of times, or on its own thread.
#define ARENA_SCOPE \
    const size_t arena_scope __attribute__((cleanup(arena_leave), unused)) = arena_mark()
static inline void arena_leave(const size_t *mark) {
    arena_release(*mark, NULL);
}

struct arena {
    struct arena_entry *newest;  // private
    size_t count;                // private
};
// Empties this thread's arena, and returns its contents for arena_adopt on another thread.
struct arena arena_steal(void);
void arena_adopt(struct arena other);
