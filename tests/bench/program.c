// SPDX-License-Identifier: Apache-2.0
// Arguments are the operator's: what is wrong with one is said in a line, and nothing is run.
#include "tests/bench/program.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static atomic_bool interrupted;

static uint64_t clock_ns(clockid_t clock) {
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * UINT64_C(1000000000) + (uint64_t)now.tv_nsec;
}

uint64_t program_now_ns(void) {
    return clock_ns(CLOCK_MONOTONIC);
}

bool program_number(const char *text, uint32_t low, uint32_t high, uint32_t *out) {
    char *end = NULL;
    const unsigned long value = strtoul(text, &end, 10);
    if (end == text || *end != 0 || value < low || value > high) {
        (void)fprintf(stderr, "%s: %s is not between %" PRIu32 " and %" PRIu32 "\n",
                      program_invocation_short_name, text, low, high);
        return false;
    }
    *out = (uint32_t)value;
    return true;
}

bool program_addresses(char *list, uint32_t max, const char **out, uint32_t *out_count) {
    uint32_t count = 0;
    char *rest = NULL;
    for (char *at = strtok_r(list, ",", &rest); at != NULL; at = strtok_r(NULL, ",", &rest)) {
        if (count == max) { return false; }
        out[count++] = at;
    }
    if (count == 0) { return false; }
    *out_count = count;
    return true;
}

bool program_seconds(const char *text, uint32_t *out_ms) {
    char *end = NULL;
    const double seconds = strtod(text, &end);
    if (*end != 0 || !(seconds >= 0.01 && seconds <= 86400)) {
        (void)fprintf(stderr, "%s: %s is not between 0.01 and 86400\n",
                      program_invocation_short_name, text);
        return false;
    }
    *out_ms = (uint32_t)(seconds * 1000);
    return true;
}

void program_sleep_ms(uint32_t ms) {
    struct timespec time = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};
    (void)nanosleep(&time, NULL);
}

static void interrupt(int number) {
    (void)number;
    atomic_store(&interrupted, true);
}

struct program_window program_measure(atomic_bool *measuring, uint32_t ms) {
    (void)signal(SIGUSR1, interrupt);
    (void)fputs("window: begin\n", stderr);
    const uint64_t cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
    const uint64_t begin_ns = program_now_ns();
    atomic_store(measuring, true);
    while (!atomic_load(&interrupted) && program_now_ns() - begin_ns < ms * UINT64_C(1000000)) {
        program_sleep_ms(20);
    }
    atomic_store(measuring, false);
    const struct program_window window = {
        .seconds = (double)(program_now_ns() - begin_ns) / 1e9,
        .cpu_us = (double)(clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_ns) / 1e3};
    (void)fputs("window: end\n", stderr);
    return window;
}
