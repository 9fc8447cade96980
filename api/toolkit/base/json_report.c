// SPDX-License-Identifier: Apache-2.0
// The report is kept as encoded text, because a signal handler can neither allocate nor lock.
#include "api/toolkit/base/json_report.h"

#include "api/toolkit/base/interrupt.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/mem.h"

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;  // held by all but the signal handler
static char warnings[JSON_REPORT_WARNINGS_SIZE_MAX];       // each is followed by a comma
static atomic_size_t warnings_size;                        // grows after the text is in place
static char *_Atomic error_text;  // {"error": ...}, or NULL; whoever swaps it out owns it

// Without a stream, this is async-signal-safe.
static void put(FILE *stream, struct slice text) {
    if (stream != NULL) {
        (void)fwrite(text.data, 1, text.size, stream);
    } else {
        (void)!write(STDERR_FILENO, text.data, text.size);
    }
}

// Warnings alone take one line, which suits a log.
static void put_report(FILE *stream, const char *error) {
    const size_t size = warnings_size;
    if (size == 0 && error == NULL) { return; }
    if (size > 0) {
        put(stream, SLICE_LITERAL("{\"warnings\":["));
        put(stream, slice_make(warnings, size - 1));
        put(stream, slice_from_string(error != NULL ? "]," : "]}"));
    }
    if (error != NULL) { put(stream, slice_from_string(size > 0 ? error + strlen("{") : error)); }
    put(stream, SLICE_LITERAL("\n"));
}

static void print_and_clear(FILE *stream) {
    put_report(stream, error_text);
    warnings_size = 0;
    mem_free(atomic_exchange(&error_text, NULL));
}

void json_report_add_warning(FILE *stream, json_t *warning) {
    const size_t size = json_dumpb(warning, NULL, 0, JSON_ENCODE_ANY);
    ASSERT(size > 0);
    ASSERT(size < sizeof(warnings));
    (void)pthread_mutex_lock(&mutex);
    if (warnings_size + size >= sizeof(warnings)) { print_and_clear(stream); }
    (void)json_dumpb(warning, warnings + warnings_size, size, JSON_ENCODE_ANY);
    warnings[warnings_size + size] = ',';
    warnings_size += size + 1;
    (void)pthread_mutex_unlock(&mutex);
    json_decref(warning);
}

void json_report_add_error(FILE *stream, json_t *error) {
    json_t *object = json_pack("{s:o}", "error", error);
    const size_t size = json_dumpb(object, NULL, 0, JSON_INDENT(2));
    char *text = mem_alloc(size + 1);
    (void)json_dumpb(object, text, size, JSON_INDENT(2));
    json_decref(object);
    (void)pthread_mutex_lock(&mutex);
    if (error_text != NULL) { print_and_clear(stream); }
    error_text = text;
    (void)pthread_mutex_unlock(&mutex);
}

void json_report_print(FILE *stream) {
    (void)pthread_mutex_lock(&mutex);
    print_and_clear(stream);
    (void)pthread_mutex_unlock(&mutex);
}

static void on_signal(void) {
    put_report(NULL, atomic_exchange(&error_text, NULL));
}

void json_report_print_on_signal(void) {
    interrupt_set_cleanup(INTERRUPT_PRINT_REPORT, on_signal);
}
