// SPDX-License-Identifier: Apache-2.0
// The program that libFuzzer drives: FUZZ_TARGET names the target. With FUZZ_SEEDS instead it only
// writes the seeds of all targets into that directory.
#include "dataplane/obs/log.h"
#include "tests/fuzz/fuzz.h"

#include <stdio.h>
#include <stdlib.h>

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct fuzz_target *target;

static void ignore_line(void *ctx, enum log_level level, const char *line, size_t size) {
    (void)ctx;
    (void)level;
    (void)line;
    (void)size;
}

// FATAL would end the process before libFuzzer has saved the input.
static void abort_at_stop(void *ctx, const char *reason) {
    (void)ctx;
    (void)reason;
    abort();
}

int LLVMFuzzerInitialize(int *argc, char ***argv) {
    (void)argc;
    (void)argv;
    const char *seeds = getenv("FUZZ_SEEDS");
    if (seeds != NULL) {
        fuzz_write_seeds(seeds);
        exit(EXIT_SUCCESS);
    }
    const char *name = getenv("FUZZ_TARGET");
    target = name == NULL ? NULL : fuzz_find(name);
    if (target == NULL) {
        (void)fprintf(stderr, "FUZZ_TARGET names no target\n");
        exit(2);
    }
    log_set_sink(ignore_line, NULL);
    stop_set_hook(abort_at_stop, NULL);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    target->run(slice_make(data, size));
    return 0;
}
