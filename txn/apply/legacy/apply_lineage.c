// SPDX-License-Identifier: Apache-2.0
// A lineage is a list of steps, each of which computes an id's value from those of earlier steps.
// Steps are numbered from 1, step 0 has no value, and the last step gives the result.
//
//   SPACE  0 | varint earlier | u64 name                 the space's value, or else the earlier one
//   JOIN   1 | varint left | varint right | u64 timestamp | slice start, boundary, end
//
// Equal steps are stored once. Otherwise each split and merge of a shard would double the list.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/apply/apply_internal.h"

enum { LINEAGE_SIZE_MAX = 1 << 27, STEP_SIZE_MIN = 10 };

struct step {
    bool is_union;
    uint64_t inputs[2];
    uint64_t space;
    struct apply_union merge;
};

struct steps {
    struct codec_reader r;
    uint64_t number;  // of `step`
    struct step step;
};

static struct steps steps_of(struct slice lineage) {
    struct steps self = {0};
    codec_reader_init(&self.r, lineage);
    return self;
}

static bool next_step(struct steps *self) {
    struct codec_reader *r = &self->r;
    if (codec_remaining(r) == 0) { return false; }
    struct step step = {.is_union = codec_get_u8(r) != 0};
    step.inputs[0] = codec_get_varint(r);
    if (step.is_union) {
        step.inputs[1] = codec_get_varint(r);
        step.merge.at.v = codec_get_u64(r);
        for (int i = 0; i < 3; i++) {
            step.merge.bounds[i] = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
        }
    } else {
        step.space = codec_get_u64(r);
    }
    if (r->status != STATUS_OK || step.inputs[0] > self->number || step.inputs[1] > self->number) {
        FATAL("cannot decode the range record of a merged shard");
    }
    self->step = step;
    self->number++;
    return true;
}

// Returns a size for arrays that are indexed by step number.
static size_t numbers_max(const struct bytes *lineage) {
    return lineage->size / STEP_SIZE_MIN + 1;
}

// --- Building ---

static bool is_same(const struct step *a, const struct step *b) {
    return a->is_union == b->is_union && a->inputs[0] == b->inputs[0] &&
           a->inputs[1] == b->inputs[1] && a->space == b->space &&
           hlc_equal(a->merge.at, b->merge.at) &&
           slice_equal(a->merge.bounds[1], b->merge.bounds[1]);
}

static void append_step(struct buf *out, const struct step *step) {
    struct codec_writer w;
    codec_writer_init(&w, out);
    codec_put_u8(&w, step->is_union);
    codec_put_varint(&w, step->inputs[0]);
    if (step->is_union) {
        codec_put_varint(&w, step->inputs[1]);
        codec_put_u64(&w, step->merge.at.v);
        for (int i = 0; i < 3; i++) {
            codec_put_slice(&w, step->merge.bounds[i]);
        }
    } else {
        codec_put_u64(&w, step->space);
    }
    if (w.status != STATUS_OK) { FATAL("out of memory for the range of a shard"); }
}

// These functions return the number of the step that gives their result.
static uint64_t add_step(struct buf *out, const struct step *step) {
    struct steps it = steps_of(buf_slice(out));
    while (next_step(&it)) {
        if (is_same(&it.step, step)) { return it.number; }
    }
    append_step(out, step);
    return it.number + 1;
}

static uint64_t add_lineage(struct buf *out, const struct bytes *lineage) {
    uint64_t *numbers = mem_alloc_array(numbers_max(lineage), sizeof(*numbers));
    uint64_t last = 0;
    for (struct steps it = steps_of(bytes_slice(lineage)); next_step(&it);) {
        it.step.inputs[0] = numbers[it.step.inputs[0]];
        it.step.inputs[1] = numbers[it.step.inputs[1]];
        last = numbers[it.number] = add_step(out, &it.step);
    }
    mem_free(numbers);
    return last;
}

static uint64_t add_shard(struct buf *out, const struct apply_shard *shard) {
    if (shard->lineage != NULL) { return add_lineage(out, shard->lineage); }
    uint64_t last = 0;
    for (uint32_t i = shard->closed_count; i > 0; i--) {
        last = add_step(out, &(struct step){.inputs = {last}, .space = shard->closed[i - 1].name});
    }
    return last;
}

static struct bytes *finish(struct buf *out, const struct step *last) {
    const size_t before = out->size;
    (void)add_step(out, last);
    ASSERT(out->size > before);
    struct bytes *lineage = bytes_copy(buf_slice(out));
    buf_deinit(out);
    return lineage;
}

struct bytes *apply__lineage_join(const struct apply_shard *left, const struct apply_shard *right,
                                  struct hlc_ts at) {
    if (left->closed_count == 0 && right->closed_count == 0) { return NULL; }
    struct step step = {.is_union = true,
                        .merge = {at,
                                  {bytes_slice(left->range_start), bytes_slice(right->range_start),
                                   bytes_slice(right->range_end)}}};
    struct buf out;
    buf_init(&out, LINEAGE_SIZE_MAX);
    step.inputs[0] = add_shard(&out, left);
    step.inputs[1] = add_shard(&out, right);
    return finish(&out, &step);
}

void apply__lineage_push(struct bytes **lineage, uint64_t space) {
    struct buf out;
    buf_init(&out, LINEAGE_SIZE_MAX);
    const struct step step = {.inputs = {add_lineage(&out, *lineage)}, .space = space};
    bytes_unref(*lineage);
    *lineage = finish(&out, &step);
}

struct bytes *apply__lineage_last_merge(const struct bytes *lineage) {
    size_t size = 0;
    for (struct steps it = steps_of(bytes_slice(lineage)); next_step(&it);) {
        if (it.step.is_union) { size = lineage->size - codec_remaining(&it.r); }
    }
    ASSERT(size > 0);
    return bytes_copy(slice_make(bytes_slice(lineage).data, size));
}

// Adds only the steps on which the last one depends.
static void add_needed(struct buf *out, struct step *steps, uint64_t last) {
    uint64_t *numbers = mem_alloc_array(last + 1, sizeof(*numbers));  // 0 = not needed
    numbers[last] = 1;
    for (uint64_t i = last; i > 0; i--) {
        numbers[steps[i].inputs[0]] |= numbers[i];
        numbers[steps[i].inputs[1]] |= numbers[i];
    }
    numbers[0] = 0;
    for (uint64_t i = 1, count = 0; i <= last; i++) {
        if (numbers[i] == 0) { continue; }
        steps[i].inputs[0] = numbers[steps[i].inputs[0]];
        steps[i].inputs[1] = numbers[steps[i].inputs[1]];
        append_step(out, &steps[i]);
        numbers[i] = ++count;
    }
    mem_free(numbers);
}

// Returns the step of the lineage that gives the result of `part`, or 0. Steps mostly keep their
// order, so each search continues behind the previous match.
static uint64_t find_part(const struct step *steps, uint64_t last, const struct bytes *part) {
    uint64_t *numbers = mem_alloc_array(numbers_max(part), sizeof(*numbers));
    uint64_t at = last;
    for (struct steps it = steps_of(bytes_slice(part)); at != 0 && next_step(&it);) {
        it.step.inputs[0] = numbers[it.step.inputs[0]];
        it.step.inputs[1] = numbers[it.step.inputs[1]];
        for (uint64_t i = 0; i < last && numbers[it.number] == 0; i++) {
            at = at % last + 1;
            if (is_same(&steps[at], &it.step)) { numbers[it.number] = at; }
        }
        at = numbers[it.number];
    }
    mem_free(numbers);
    return at;
}

struct bytes *apply__lineage_replace(const struct bytes *lineage, const struct bytes *part,
                                     uint64_t space) {
    struct step *steps = mem_alloc_array(numbers_max(lineage), sizeof(*steps));
    struct steps it = steps_of(bytes_slice(lineage));
    while (next_step(&it)) {
        steps[it.number] = it.step;
    }
    const uint64_t replaced = find_part(steps, it.number, part);
    struct bytes *result = NULL;
    if (replaced != 0) {
        struct buf out;
        buf_init(&out, LINEAGE_SIZE_MAX);
        steps[replaced] = (struct step){.space = space};
        add_needed(&out, steps, it.number);
        result = bytes_copy(buf_slice(&out));
        buf_deinit(&out);
    }
    mem_free(steps);
    return result;
}

// --- Reading ---

uint64_t *apply__lineage_spaces(const struct bytes *lineage, uint32_t *out_count) {
    uint64_t *names = mem_alloc_array(numbers_max(lineage), sizeof(*names));
    *out_count = 0;
    for (struct steps it = steps_of(bytes_slice(lineage)); next_step(&it);) {
        if (!it.step.is_union) { names[(*out_count)++] = it.step.space; }
    }
    return names;
}

uint32_t apply__lineage_merges(const struct bytes *lineage) {
    uint32_t merges = 0;
    for (struct steps it = steps_of(bytes_slice(lineage)); next_step(&it);) {
        merges += it.step.is_union;
    }
    return merges;
}

struct bytes *apply__lineage_evaluate(const struct bytes *lineage, uint8_t kind, uint64_t kept_us,
                                      const struct apply_stored *stored, uint32_t count) {
    if (count == 0) { return NULL; }
    struct bytes **values = mem_alloc_array(numbers_max(lineage), sizeof(struct bytes *));
    struct steps it = steps_of(bytes_slice(lineage));
    while (next_step(&it)) {
        struct bytes *value = values[it.step.inputs[0]];
        if (it.step.is_union) {
            values[it.number] =
                apply__union(&it.step.merge, kind, kept_us, value, values[it.step.inputs[1]]);
            continue;
        }
        for (uint32_t i = 0; i < count; i++) {
            if (stored[i].space == it.step.space) { value = stored[i].value; }
        }
        values[it.number] = bytes_ref(value);
    }
    struct bytes *result = values[it.number];
    for (uint64_t i = 0; i < it.number; i++) {
        bytes_unref(values[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        bytes_unref(stored[i].value);
    }
    mem_free(values);
    return result;
}
