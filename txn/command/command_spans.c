// SPDX-License-Identifier: Apache-2.0
// The request itself is never rewritten, because its hash identifies a retry. Trimming rather than
// joining also keeps each piece within its own operation, which a conflict has to name.
#include "txn/command/command_spans.h"

#include "dataplane/base/mem.h"

#include <stdlib.h>

enum { SORT_ON_STACK_MAX = 32 };

static uint64_t class_of(const struct command_piece *piece) {
    return (uint64_t)piece->group << 1 | (piece->span.end.size > 0);
}

static int compare_pieces(const void *left, const void *right) {
    const struct command_piece *a = *(const struct command_piece *const *)left;
    const struct command_piece *b = *(const struct command_piece *const *)right;
    if (class_of(a) != class_of(b)) { return class_of(a) < class_of(b) ? -1 : 1; }
    const int order = slice_compare(a->span.start, b->span.start);
    return order != 0 ? order : (a > b) - (a < b);
}

// `last` is the nearest piece before it in the sorted order that is not redundant.
static void trim(struct command_piece *piece, const struct command_piece *last) {
    if (class_of(piece) != class_of(last)) { return; }
    if (piece->span.end.size == 0) {
        piece->is_redundant = slice_equal(piece->span.start, last->span.start);
    } else if (slice_compare(piece->span.end, last->span.end) <= 0) {
        piece->is_redundant = true;
    } else if (slice_compare(piece->span.start, last->span.end) < 0) {
        piece->span.start = last->span.end;
    }
}

void command_spans_trim(struct command_piece *pieces, uint32_t count) {
    if (count < 2) { return; }
    struct command_piece *on_stack[SORT_ON_STACK_MAX];
    struct command_piece **sorted =
        count <= SORT_ON_STACK_MAX ? on_stack : mem_alloc_array(count, sizeof(void *));
    for (uint32_t i = 0; i < count; i++) {
        sorted[i] = &pieces[i];
    }
    qsort((void *)sorted, count, sizeof(void *), compare_pieces);
    const struct command_piece *last = sorted[0];
    for (uint32_t i = 1; i < count; i++) {
        trim(sorted[i], last);
        if (!sorted[i]->is_redundant) { last = sorted[i]; }
    }
    if (sorted != on_stack) { mem_free((void *)sorted); }
}
