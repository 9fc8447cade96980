// SPDX-License-Identifier: Apache-2.0
// Each name has a list of series. Histograms are coarse, since each bucket is a line in each
// scrape; the bench uses dataplane/obs/histogram.h.
#include "dataplane/obs/metrics.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

enum metric_type { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };
enum {
    LABELS_MAX = 2,
    LABEL_SIZE = 64,
    LINE_SIZE = 512,
    BUCKET_COUNT = METRIC_BUCKET_COUNT,
    BUCKET_FIRST_NS = 64000,
};

struct family {
    enum metric_type type;
    const char *name;
    const char *help;
    const char *labels[LABELS_MAX];
};

#define METRICS_ROW(type, name, help, ...) {METRIC_##type, #name, help, {__VA_ARGS__}},
static const struct family FAMILIES[] = {METRICS_LIST(METRICS_ROW)};

struct metric {
    struct metric *_Atomic next;  // released when it is linked, acquired by each walk
    char labels[LABELS_MAX][LABEL_SIZE];
    _Atomic int64_t value;  // of a histogram: the sum
    enum metric_name name;  // this and `holders` only if it was acquired
    uint32_t holders;
    uint32_t bucket_count;
    _Atomic uint64_t buckets[];
};

static struct metric *_Atomic series[METRIC_NAME_COUNT];
// Guards the lists of acquired series.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static struct metric *create(const struct family *family, const char *const labels[LABELS_MAX]) {
    const uint32_t bucket_count = family->type == METRIC_HISTOGRAM ? BUCKET_COUNT : 0;
    struct metric *self = mem_alloc(sizeof(*self) + bucket_count * sizeof(self->buckets[0]));
    self->bucket_count = bucket_count;
    for (int i = 0; i < LABELS_MAX; i++) {
        ASSERT((family->labels[i] == NULL) == (labels[i] == NULL));
        if (labels[i] == NULL) { continue; }
        const size_t size = strlen(labels[i]);
        ASSERT(size < LABEL_SIZE);
        ASSERT(strcspn(labels[i], "\"\\\n") == size);
        memcpy(self->labels[i], labels[i], size + 1);
    }
    return self;
}

static bool has_labels(const struct metric *self, const char *const labels[LABELS_MAX]) {
    for (int i = 0; i < LABELS_MAX && labels[i] != NULL; i++) {
        if (strcmp(self->labels[i], labels[i]) != 0) { return false; }
    }
    return true;
}

struct metric *metric_of(enum metric_name name, const char *first, const char *second) {
    ASSERT((unsigned)name < METRIC_NAME_COUNT);
    const char *const labels[LABELS_MAX] = {first, second};
    for (struct metric *_Atomic *link = &series[name];;) {
        struct metric *at = atomic_load(link);
        if (at == NULL) {
            struct metric *made = create(&FAMILIES[name], labels);
            if (atomic_compare_exchange_strong(link, &at, made)) { return made; }
            mem_free(made);
        }
        if (has_labels(at, labels)) { return at; }
        link = &at->next;
    }
}

struct metric *metric_acquire(enum metric_name name, const char *first, const char *second) {
    (void)pthread_mutex_lock(&lock);
    struct metric *self = metric_of(name, first, second);
    self->name = name;
    self->holders++;
    (void)pthread_mutex_unlock(&lock);
    return self;
}

void metric_release(struct metric *self) {
    if (self == NULL) { return; }
    (void)pthread_mutex_lock(&lock);
    ASSERT(self->holders > 0);
    if (--self->holders == 0) {
        struct metric *_Atomic *link = &series[self->name];
        while (atomic_load(link) != self) {
            link = &atomic_load(link)->next;
        }
        atomic_store(link, atomic_load(&self->next));
        mem_free(self);
    }
    (void)pthread_mutex_unlock(&lock);
}

void metric_add(struct metric *self, uint64_t more) {
    atomic_fetch_add_explicit(&self->value, (int64_t)more, memory_order_relaxed);
}

void metric_set(struct metric *self, int64_t value) {
    atomic_store_explicit(&self->value, value, memory_order_relaxed);
}

void metric_observe(struct metric *self, uint64_t ns) {
    ASSERT(self->bucket_count == BUCKET_COUNT);
    // A duration belongs to the first bucket whose end it does not exceed.
    const uint64_t firsts = ns == 0 ? 0 : (ns - 1) / BUCKET_FIRST_NS;
    const int bucket = firsts == 0 ? 0 : 64 - __builtin_clzll(firsts);
    atomic_fetch_add_explicit(&self->buckets[bucket < BUCKET_COUNT ? bucket : BUCKET_COUNT - 1], 1,
                              memory_order_relaxed);
    metric_add(self, ns);
}

int64_t metric_value(const struct metric *self) {
    if (self->bucket_count == 0) { return atomic_load(&self->value); }
    uint64_t count = 0;
    for (uint32_t i = 0; i < self->bucket_count; i++) {
        count += atomic_load(&self->buckets[i]);
    }
    return (int64_t)count;
}

static bool has_prefix(const struct metric *self, const char *prefix) {
    return strncmp(self->labels[0], prefix, strlen(prefix)) == 0;
}

uint64_t metrics_sum(enum metric_name name, const char *prefix, const char *second) {
    uint64_t sum = 0;
    for (struct metric *at = atomic_load(&series[name]); at != NULL; at = atomic_load(&at->next)) {
        if (has_prefix(at, prefix) && strcmp(at->labels[1], second) == 0) {
            sum += (uint64_t)metric_value(at);
        }
    }
    return sum;
}

void metrics_sum_buckets(enum metric_name name, const char *prefix,
                         uint64_t out[METRIC_BUCKET_COUNT]) {
    memset(out, 0, BUCKET_COUNT * sizeof(*out));
    for (struct metric *at = atomic_load(&series[name]); at != NULL; at = atomic_load(&at->next)) {
        if (!has_prefix(at, prefix)) { continue; }
        for (uint32_t i = 0; i < at->bucket_count; i++) {
            out[i] += atomic_load(&at->buckets[i]);
        }
    }
}

// --- Export

// The text of one family; the status is sticky.
struct writer {
    struct buf *out;
    enum status status;
    const struct family *family;
    const char *prefix;
};

__attribute__((format(printf, 2, 3))) static void put(struct writer *self, const char *format,
                                                      ...) {
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    const int size = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    ASSERT(size > 0 && size < LINE_SIZE);
    if (self->status == STATUS_OK) {
        self->status = buf_append(self->out, slice_make(line, (size_t)size));
    }
}

// Writes a line up to its value. `bound` is the end of a bucket, or NULL.
static void put_name(struct writer *self, const struct metric *metric, const char *suffix,
                     const char *bound) {
    char before = '{';
    put(self, "%s%s%s", self->prefix, self->family->name, suffix);
    for (int i = 0; i < LABELS_MAX && self->family->labels[i] != NULL; i++) {
        put(self, "%c%s=\"%s\"", before, self->family->labels[i], metric->labels[i]);
        before = ',';
    }
    if (bound != NULL) { put(self, "%cle=\"%s\"", before, bound); }
    put(self, before == ',' || bound != NULL ? "} " : " ");
}

static void put_value(struct writer *self, const struct metric *metric, const char *suffix) {
    const int64_t value = atomic_load(&metric->value);
    put_name(self, metric, suffix, NULL);
    if (strstr(self->family->name, "_seconds") != NULL) {
        put(self, "%.6f\n", (double)value / 1e9);
    } else {
        put(self, "%" PRId64 "\n", value);
    }
}

static void put_histogram(struct writer *self, const struct metric *metric) {
    uint64_t below = 0;
    for (uint32_t i = 0; i < BUCKET_COUNT; i++) {
        char bound[16] = "+Inf";
        if (i + 1 < BUCKET_COUNT) {
            (void)snprintf(bound, sizeof(bound), "%.6f",
                           (double)((uint64_t)BUCKET_FIRST_NS << i) / 1e9);
        }
        below += atomic_load(&metric->buckets[i]);
        put_name(self, metric, "_bucket", bound);
        put(self, "%" PRIu64 "\n", below);
    }
    put_value(self, metric, "_sum");
    put_name(self, metric, "_count", NULL);
    put(self, "%" PRIu64 "\n", below);
}

static void put_family(struct writer *self, enum metric_name name) {
    static const char *const types[] = {"counter", "gauge", "histogram"};
    const struct family *family = &FAMILIES[name];
    const bool from_start = family->labels[0] == NULL && family->type != METRIC_GAUGE;
    const struct metric *at = from_start ? metric_of(name, NULL, NULL) : atomic_load(&series[name]);
    if (at == NULL) { return; }
    self->family = family;
    self->prefix = strstr(family->name, "process_") == family->name ? "" : "lightcone_";
    put(self, "# HELP %s%s %s\n", self->prefix, family->name, family->help);
    put(self, "# TYPE %s%s %s\n", self->prefix, family->name, types[family->type]);
    for (; at != NULL; at = atomic_load(&at->next)) {
        if (family->type == METRIC_HISTOGRAM) {
            put_histogram(self, at);
        } else {
            put_value(self, at, "");
        }
    }
}

enum status metrics_write_text(struct buf *out) {
    struct writer writer = {.out = out};
    for (int name = 0; name < METRIC_NAME_COUNT; name++) {
        (void)pthread_mutex_lock(&lock);
        put_family(&writer, (enum metric_name)name);
        (void)pthread_mutex_unlock(&lock);
    }
    return writer.status;
}
