// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/formats/lines.h"

void lines_init(struct lines *self, FILE *file, size_t size_max) {
    self->number = 0;
    input_init(&self->input, file, size_max);
}

void lines_deinit(struct lines *self) {
    input_deinit(&self->input);
}

enum status lines_next(struct lines *self, struct slice *out_line, bool *out_end, struct err *err) {
    struct input *input = &self->input;
    size_t size = 0;
    int byte = EOF;
    while ((byte = input_byte(input, size)) != EOF && byte != input->newline) {
        size++;
    }
    if (size > input->size_max) { input_too_long(input); }
    *out_end = byte == EOF && size == 0;
    *out_line = slice_make(input_view(input).data, size);
    if (!*out_end) { self->number = input->line; }
    input_take(input, byte == EOF ? size : size + 1);
    return input_status(input, err);
}
