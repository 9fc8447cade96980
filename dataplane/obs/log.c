// SPDX-License-Identifier: Apache-2.0
// A line is built on the stack and leaves by one write(2). Everything outside printable ASCII is
// escaped, UTF-8 too: keys are arbitrary bytes, and U+009B alone starts a terminal escape. There is
// no buffering: the last line before a crash is the one that matters.
//
// One mutex covers the limit, the stamp and the write, so that lines stand in the order of their
// stamps. Its holder never waits for a reader (log_output.c).
//
// A stamp lies above the last one and above the node's clock, and the clock is then told of it. So
// a message that leaves after a line carries at least its stamp, and the receiver's next line lies
// above. Threads without the clock go by what its thread saw in its latest turn.
#include "dataplane/obs/log.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/civil.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log_output.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static const char line_end[] = " truncated=true\n";
enum {
    LINE_END_SIZE = sizeof(line_end) - 1,
    COUNTER_BITS = 12,  // of a timestamp, as in dataplane/hlc
};

_Atomic(enum log_level) log__level = LOG_LEVEL_INFO;  // the lowest that has a destination
static _Atomic(enum log_level) log_output_level = LOG_LEVEL_INFO;

// Set before threads start, read by all.
static log_sink_fn log_sink;
static void *log_sink_ctx;
static log_clock_fn log_clock;
static void *log_clock_ctx;

// Relaxed: counts order nothing.
static atomic_uint_fast64_t log_lines[LOG_LEVEL_COUNT];
static atomic_uint_fast64_t log_lost;
static atomic_uint_fast64_t log_sequenced;

// Relaxed: each stands alone.
static atomic_int_fast64_t log_shift_us;
static atomic_int_fast64_t log_cluster_epoch_us;  // 0 = unknown

// The node's clock, on the thread that has it.
static _Thread_local log_hlc_fn log_hlc;
static _Thread_local void *log_hlc_ctx;
// Relaxed: a thread that logs because of another's work was handed that work by a mailbox, which
// orders these, too.
static atomic_uint_fast64_t log_hlc_seen;  // 0 = there is no such clock yet: the wall counts
static atomic_uint_fast64_t log_stamp;     // of the last line; written under log_mu

static pthread_mutex_t log_mu = PTHREAD_MUTEX_INITIALIZER;
static struct log_output log_output = {.fd = STDERR_FILENO};  // guarded by log_mu
static struct log_limit log_limit;                            // guarded by log_mu
static uint64_t log_lost_untold;  // lost, and told by no line yet; guarded by log_mu
static log_sink_fn log_copy;      // guarded by log_mu
static void *log_copy_ctx;        // guarded by log_mu

static const char *const level_names[] = {"debug", "info", "warn", "error"};
static_assert(sizeof(level_names) / sizeof(level_names[0]) == LOG_LEVEL_COUNT, "a name a level");

enum log_level log_get_level(void) {
    return atomic_load_explicit(&log_output_level, memory_order_relaxed);
}

static void publish_level(void) {
    const bool for_copy = log_copy != NULL && log_get_level() > LOG_LEVEL_INFO;
    atomic_store_explicit(&log__level, for_copy ? LOG_LEVEL_INFO : log_get_level(),
                          memory_order_relaxed);
}

void log_set_level(enum log_level level) {
    ASSERT((unsigned)level < LOG_LEVEL_COUNT);
    (void)pthread_mutex_lock(&log_mu);
    atomic_store_explicit(&log_output_level, level, memory_order_relaxed);
    publish_level();
    (void)pthread_mutex_unlock(&log_mu);
}

void log_set_copy(log_sink_fn copy, void *ctx) {
    (void)pthread_mutex_lock(&log_mu);
    log_copy = copy;
    log_copy_ctx = ctx;
    publish_level();
    (void)pthread_mutex_unlock(&log_mu);
}

const char *log_level_name(enum log_level level) {
    ASSERT((unsigned)level < LOG_LEVEL_COUNT);
    return level_names[level];
}

enum status log_level_parse(struct slice text, enum log_level *out_level) {
    for (unsigned i = 0; i < LOG_LEVEL_COUNT; i++) {
        if (text.size == strlen(level_names[i]) &&
            strncasecmp((const char *)text.data, level_names[i], text.size) == 0) {
            *out_level = (enum log_level)i;
            return STATUS_OK;
        }
    }
    return STATUS_INVALID_ARGUMENT;
}

void log_set_fd(int fd) {
    ASSERT(fd >= 0);
    log_output = (struct log_output){.fd = fd};
}

// Child processes inherit the variable even if their output is redirected; see systemd.exec(5).
const char *log_journal_prefix(enum log_level level) {
    static const char *const prefixes[LOG_LEVEL_COUNT] = {"<7>", "<6>", "<4>", "<3>"};
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat info;
    if (stream == NULL || fstat(log_output.fd, &info) != 0) { return ""; }
    char own[48];
    (void)snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t)info.st_dev, (uintmax_t)info.st_ino);
    return strcmp(stream, own) == 0 ? prefixes[level] : "";
}

void log_set_sink(log_sink_fn sink, void *ctx) {
    log_sink = sink;
    log_sink_ctx = ctx;
}

void log_set_clock(log_clock_fn clock, void *ctx) {
    log_clock = clock;
    log_clock_ctx = ctx;
    log_limit.count = 0;
    atomic_store_explicit(&log_hlc_seen, 0, memory_order_relaxed);
    atomic_store_explicit(&log_stamp, 0, memory_order_relaxed);
}

void log_shift_clock(int64_t offset_us) {
    atomic_store_explicit(&log_shift_us, offset_us, memory_order_relaxed);
}

void log_set_cluster_epoch(int64_t epoch_us) {
    atomic_store_explicit(&log_cluster_epoch_us, epoch_us, memory_order_relaxed);
}

// Tells the clock of the last stamp, and notes where it stands.
static void ask_hlc(void) {
    if (log_hlc == NULL) { return; }
    const uint64_t stamped = atomic_load_explicit(&log_stamp, memory_order_relaxed);
    atomic_store_explicit(&log_hlc_seen, log_hlc(log_hlc_ctx, stamped), memory_order_relaxed);
}

void log_follow_hlc(log_hlc_fn hlc, void *ctx) {
    log_hlc = hlc;
    log_hlc_ctx = ctx;
    ask_hlc();
}

void log_stamp_above(uint64_t hlc) {
    (void)pthread_mutex_lock(&log_mu);
    if (hlc > atomic_load_explicit(&log_stamp, memory_order_relaxed)) {
        atomic_store_explicit(&log_stamp, hlc, memory_order_relaxed);
    }
    (void)pthread_mutex_unlock(&log_mu);
}

uint64_t log_line_count(enum log_level level) {
    ASSERT((unsigned)level < LOG_LEVEL_COUNT);
    return atomic_load_explicit(&log_lines[level], memory_order_relaxed);
}

uint64_t log_error_count(void) {
    return log_line_count(LOG_LEVEL_ERROR);
}

uint64_t log_lost_count(void) {
    return atomic_load_explicit(&log_lost, memory_order_relaxed);
}

uint64_t log_sequence(void) {
    return atomic_load_explicit(&log_sequenced, memory_order_relaxed);
}

void log_reset_counts(void) {
    for (unsigned i = 0; i < LOG_LEVEL_COUNT; i++) {
        atomic_store_explicit(&log_lines[i], 0, memory_order_relaxed);
    }
    atomic_store_explicit(&log_lost, 0, memory_order_relaxed);
    (void)pthread_mutex_lock(&log_mu);
    log_lost_untold = 0;
    (void)pthread_mutex_unlock(&log_mu);
}

// A line being built. Text that does not fit sets `full` and is dropped; room for line_end is kept.
struct line {
    char text[LOG_LINE_SIZE_MAX];
    size_t size;
    size_t prefix_size;  // for the journal
    bool full;
};

static void put(struct line *self, const char *text, size_t size) {
    if (self->full || size > LOG_LINE_SIZE_MAX - LINE_END_SIZE - self->size) {
        self->full = true;
        return;
    }
    memcpy(self->text + self->size, text, size);
    self->size += size;
}

static void put_text(struct line *self, const char *text) {
    put(self, text, strlen(text));
}

static bool is_plain(uint8_t c) {
    return c > ' ' && c < 0x7f && c != '"' && c != '\\' && c != '=';
}

static void put_escaped(struct line *self, uint8_t c) {
    static const char digits[] = "0123456789abcdef";
    if (c == '"' || c == '\\') {
        put(self, (const char[]){'\\', (char)c}, 2);
    } else if (c >= ' ' && c < 0x7f) {
        put(self, (const char[]){(char)c}, 1);
    } else {
        put(self, (const char[]){'\\', 'x', digits[c >> 4], digits[c & 15]}, 4);
    }
}

static void put_string(struct line *self, struct slice value) {
    const size_t shown = value.size < LOG_VALUE_SIZE_MAX ? value.size : LOG_VALUE_SIZE_MAX;
    bool plain = shown > 0 && shown == value.size;
    for (size_t i = 0; i < shown && plain; i++) {
        plain = is_plain(value.data[i]);
    }
    if (plain) {
        put(self, (const char *)value.data, shown);
        return;
    }
    put(self, "\"", 1);
    for (size_t i = 0; i < shown; i++) {
        put_escaped(self, value.data[i]);
    }
    put_text(self, shown < value.size ? "...\"" : "\"");
}

static void put_hex(struct line *self, struct slice value) {
    static const char digits[] = "0123456789abcdef";
    const size_t shown = value.size < LOG_VALUE_SIZE_MAX / 2 ? value.size : LOG_VALUE_SIZE_MAX / 2;
    for (size_t i = 0; i < shown; i++) {
        put(self, (const char[]){digits[value.data[i] >> 4], digits[value.data[i] & 15]}, 2);
    }
    put_text(self, shown < value.size ? "..." : "");
}

static void put_decimal(struct line *self, uint64_t value) {
    char digits[20];
    size_t at = sizeof(digits);
    do {
        digits[--at] = (char)('0' + value % 10);
        value /= 10;
    } while (value > 0);
    put(self, digits + at, sizeof(digits) - at);
}

static void put_value(struct line *self, const struct log_field *field) {
    char number[32];
    number[0] = '\0';
    switch (field->type) {
    case LOG_FIELD_U64:
        put_decimal(self, field->u.u64);
        break;
    case LOG_FIELD_I64:
        put_text(self, field->u.i64 < 0 ? "-" : "");
        put_decimal(self, field->u.i64 < 0 ? -(uint64_t)field->u.i64 : (uint64_t)field->u.i64);
        break;
    case LOG_FIELD_F64:
        (void)snprintf(number, sizeof(number), "%.6g", field->u.f64);
        break;
    case LOG_FIELD_BOOL:
        put_text(self, field->u.boolean ? "true" : "false");
        break;
    case LOG_FIELD_STRING:
        put_string(self,
                   field->u.string != NULL ? slice_from_string(field->u.string) : SLICE_EMPTY);
        break;
    case LOG_FIELD_SLICE:
        put_string(self, field->u.slice);
        break;
    case LOG_FIELD_HEX:
        put_hex(self, field->u.slice);
        break;
    case LOG_FIELD_END:
        ASSERT(false);
    }
    put_text(self, number);
}

// Keys and events are ours; a stray character in one is a bug, not input.
static bool name_is_sound(const char *name) {
    for (const char *at = name; *at != '\0'; at++) {
        if (!((*at >= 'a' && *at <= 'z') || (*at >= '0' && *at <= '9') || *at == '_' ||
              *at == '.')) {
            return false;
        }
    }
    return name[0] != '\0';
}

// A field enters whole or not at all.
static void put_field(struct line *self, const struct log_field *field) {
    ASSERT(name_is_sound(field->key));
    const size_t size_before = self->size;
    put(self, " ", 1);
    put_text(self, field->key);
    put(self, "=", 1);
    put_value(self, field);
    if (self->full) { self->size = size_before; }
}

static int64_t clock_us(clockid_t clock) {
    struct timespec now = {0};
    (void)clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

// A clock before 1970 or after 2112 must not stop the log.
static uint64_t now_us(void) {
    if (log_clock != NULL) { return min_u64(log_clock(log_clock_ctx), CIVIL_US_MAX); }
    const int64_t us =
        clock_us(CLOCK_REALTIME) + atomic_load_explicit(&log_shift_us, memory_order_relaxed);
    return us < 0 ? 0 : min_u64((uint64_t)us, CIVIL_US_MAX);
}

// Measured for each line, so it is right even before the node has noticed a clock step.
static void put_skew(struct line *self, uint64_t wall_us) {
    const int64_t epoch_us = atomic_load_explicit(&log_cluster_epoch_us, memory_order_relaxed);
    if (epoch_us == 0) { return; }
    const int64_t skew_ms = ((int64_t)wall_us - epoch_us - clock_us(CLOCK_BOOTTIME)) / 1000;
    if (llabs(skew_ms) >= LOG_SKEW_MS_MIN) { put_field(self, &LOG_I64("skew_ms", skew_ms)); }
}

static uint64_t next_stamp(uint64_t wall_us) {
    const uint64_t seen = atomic_load_explicit(&log_hlc_seen, memory_order_relaxed);
    const uint64_t last = atomic_load_explicit(&log_stamp, memory_order_relaxed);
    const uint64_t present = seen != 0 ? seen : wall_us << COUNTER_BITS;
    const uint64_t below = present > last ? present : last;
    const uint64_t stamp = below < UINT64_MAX ? below + 1 : below;
    atomic_store_explicit(&log_stamp, stamp, memory_order_relaxed);
    return stamp;
}

static void put_head(struct line *self, uint64_t us, enum log_level level, const char *event) {
    char when[CIVIL_TEXT_SIZE];
    put_text(self, "ts=");
    put_text(self, civil_format(us, when));
    put_field(self, &LOG_U64("hlc", next_stamp(us)));
    put_text(self, " level=");
    put_text(self, level_names[level]);
    put_text(self, " event=");
    put_text(self, event);
}

static void put_line(struct line *out, enum log_level level, const char *event,
                     const struct log_field *fields) {
    const uint64_t wall_us = now_us();
    put_head(out, wall_us, level, event);
    for (const struct log_field *at = fields; at->type != LOG_FIELD_END; at++) {
        put_field(out, at);
    }
    put_skew(out, wall_us);
    const char *end = out->full ? line_end : "\n";
    memcpy(out->text + out->size, end, strlen(end));
    out->size += strlen(end);
    ASSERT(out->size <= LOG_LINE_SIZE_MAX);
}

static void build_line(struct line *out, enum log_level level, const char *event,
                       const struct log_field *fields) {
    out->size = 0;
    out->full = false;
    if (log_sink == NULL) { put_text(out, log_journal_prefix(level)); }
    out->prefix_size = out->size;
    put_line(out, level, event, fields);
}

size_t log_format(enum log_level level, const char *event, const struct log_field *fields,
                  char out[LOG_LINE_SIZE_MAX]) {
    struct line line = {0};
    put_line(&line, level, event, fields);
    memcpy(out, line.text, line.size);
    return line.size;
}

// Where the reader slept, the first line that gets through is one that says how many did not.
static bool tell_lost(void) {
    if (log_lost_untold == 0) { return true; }
    struct line line;
    build_line(&line, LOG_LEVEL_WARN, "log.lines_lost",
               (const struct log_field[]){LOG_U64("count", log_lost_untold), LOG__END});
    if (!log_output_write(&log_output, line.text, line.size)) { return false; }
    log_lost_untold = 0;
    return true;
}

// The audit must be whole, and bounds its floods by itself.
static bool is_audit(const char *event) {
    return strncmp(event, "audit.", strlen("audit.")) == 0;
}

// A partition affects many peers at once, but each at most once a second.
static bool is_unlimited(const char *event) {
    return is_audit(event) || strncmp(event, "peer.", strlen("peer.")) == 0;
}

static bool is_output(enum log_level level, const char *event) {
    return level >= log_get_level() || is_audit(event);
}

static void copy_line(enum log_level level, const struct line *line) {
    atomic_fetch_add_explicit(&log_sequenced, 1, memory_order_relaxed);
    if (log_copy == NULL) { return; }
    log_copy(log_copy_ctx, level, line->text + line->prefix_size, line->size - line->prefix_size);
}

// Returns false when the line is lost.
static bool write_line(enum log_level level, const char *event, const struct log_field *fields) {
    const bool has_room = tell_lost();
    struct line line;
    build_line(&line, level, event, fields);
    if (level >= LOG_LEVEL_INFO && !is_audit(event)) { copy_line(level, &line); }
    if (!is_output(level, event) || (stop_is_fatal() && !is_audit(event))) { return true; }
    if (has_room && log_output_write(&log_output, line.text, line.size)) { return true; }
    atomic_fetch_add_explicit(&log_lost, 1, memory_order_relaxed);
    log_lost_untold++;
    return false;
}

static void tell_suppressed(enum log_level level, const char *event, uint64_t suppressed) {
    (void)write_line(level, event,
                     (const struct log_field[]){LOG_U64("suppressed", suppressed), LOG__END});
}

// The time that the limit goes by. A step of the wall clock does not move it.
static uint64_t steady_us(void) {
    return log_clock != NULL ? log_clock(log_clock_ctx) : (uint64_t)clock_us(CLOCK_MONOTONIC);
}

static bool try_write(enum log_level level, const char *event, const struct log_field *fields) {
    ASSERT((unsigned)level < LOG_LEVEL_COUNT);
    ASSERT(name_is_sound(event));
    if (is_output(level, event)) {
        atomic_fetch_add_explicit(&log_lines[level], 1, memory_order_relaxed);
    } else if (!log_is_enabled(level)) {
        return true;
    }
    const int errno_before = errno;  // logging must not disturb the error being logged
    // The clock is asked outside the mutex: reading it may log.
    ask_hlc();
    struct line line;
    bool is_written = true;
    (void)pthread_mutex_lock(&log_mu);
    if (log_sink != NULL) {
        build_line(&line, level, event, fields);
    } else {
        const uint64_t now = steady_us();
        log_limit_expire(&log_limit, now, tell_suppressed);
        if (is_unlimited(event) || log_limit_admit(&log_limit, now, level, event)) {
            is_written = write_line(level, event, fields);
        }
    }
    (void)pthread_mutex_unlock(&log_mu);
    ask_hlc();
    if (log_sink != NULL) { log_sink(log_sink_ctx, level, line.text, line.size); }
    errno = errno_before;
    return is_written;
}

void log_write(enum log_level level, const char *event, const struct log_field *fields) {
    (void)try_write(level, event, fields);
}

bool log_write_audit(const char *event, const struct log_field *fields) {
    ASSERT(is_audit(event));
    return try_write(LOG_LEVEL_INFO, event, fields);
}

void log_flush(bool all) {
    (void)pthread_mutex_lock(&log_mu);
    log_limit_expire(&log_limit, all ? UINT64_MAX : steady_us(), tell_suppressed);
    if (log_output_finish(&log_output)) { (void)tell_lost(); }
    (void)pthread_mutex_unlock(&log_mu);
}
