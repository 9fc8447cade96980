// SPDX-License-Identifier: Apache-2.0
// A channel keeps the certificates that it was made with, and reconnects automatically. So each
// poll of a channel that is not connected compares the files, and each poll of one that has failed
// may start a probe. The probe has a thread of its own, since neither the client's thread nor its
// mutex may wait for a node.
#include "api/client/link.h"

#include "api/client/client_internal.h"
#include "api/rpc/core_init.h"
#include "api/rpc/keepalive.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <grpc/grpc_security.h>

#include <dirent.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

// --- Counting the bytes that a channel receives, including incomplete messages ---
// gRPC reports only whole messages, so the count comes from the kernel. gRPC also hides its socket,
// but copies the keepalive timeout to TCP_USER_TIMEOUT. Each channel therefore gets a slightly
// different one, which identifies the socket. The peer's address would not: two connections to one
// load balancer can reach a healthy node and a frozen one.

struct lc_meter {
    int keepalive_timeout_ms;  // read-only; the channel must be created with it
    bool has_searched;         // the caller clears it when the connection is lost
    int fd;                    // private
};

enum { TAG_COUNT = 999 };

// Adds less than a second to the timeout.
static void lc_meter_init(struct lc_meter *self, int keepalive_timeout_ms) {
    static atomic_uint channels;
    const int tag = 1 + (int)(channels++ % TAG_COUNT);
    *self = (struct lc_meter){keepalive_timeout_ms + tag, .fd = -1};
}

// Returns -1 unless exactly one socket has the tag.
static int find_socket(const struct lc_meter *self) {
    DIR *fds = opendir("/proc/self/fd");
    if (fds == NULL) { return -1; }
    const int found = rpc_keepalive_next(fds, self->keepalive_timeout_ms);
    const bool is_unique = rpc_keepalive_next(fds, self->keepalive_timeout_ms) < 0;
    (void)closedir(fds);
    return is_unique ? found : -1;
}

// Returns the total of the established connection, or 0 if it is unknown.
static uint64_t lc_meter_read(struct lc_meter *self) {
    if (!self->has_searched) { self->fd = find_socket(self); }
    self->has_searched = true;
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    if (rpc_keepalive_has_tag(self->fd, self->keepalive_timeout_ms)) {
        (void)getsockopt(self->fd, IPPROTO_TCP, TCP_INFO, &info, &size);
    }
    return info.tcpi_bytes_received;
}

// --- The link ---

enum {
    LC_CHANNEL_ARGS_MAX = 20,
    LC_WINDOW_SIZE = 4 << 20,
    LC_KEEPALIVE_MS = 20000,
    LC_KEEPALIVE_TIMEOUT_MS = 10000,
    LC_KEEPALIVE_CHECK_MS = 500,
    LC_RECONNECT_MS_MIN = 20,
    LC_CONNECT_MS = 3000,
    LC_RECONNECT_MS_MAX = 1000,
};
static const uint64_t LC_PROBE_PAUSE_NS = UINT64_C(500000000);
static const uint64_t LC_PREFER_PAUSE_NS = UINT64_C(50000000);  // while a change-over may be due
static const uint64_t LC_PROBE_LOOK_NS = UINT64_C(1000000);
static const uint64_t LC_FINDING_LIFE_NS = UINT64_C(2000000000);
static const uint64_t LC_SLOW_FAILURE_NS = UINT64_C(2500000000);  // nearly LC_CONNECT_MS
static const uint64_t LC_RECOVERY_NS = UINT64_C(2000000000);
static const uint64_t LC_GREETING_LOOK_NS_MAX = UINT64_C(50000000);

struct lc_link {
    struct lc_credentials *credentials;
    _Atomic enum lc_health health;  // written under the mutex, like `node`
    _Atomic uint32_t node;
    pthread_mutex_t mu;  // guards what follows
    char address[LC_ADDRESS_SIZE];
    grpc_channel *channel;
    struct lc_meter meter;
    struct rpc_silence silence;  // how long calls have waited without a sign of life
    void *handles[LC_ROUTE_COUNT];
    struct tls_set *set;   // the latest; NULL without a folder
    uint32_t certificate;  // its number
    bool plain;
    uint64_t dialled_ns;  // since when the channel connects; 0 = it does not
    struct lc_greeting greeting;
    uint64_t recovers_ns;  // until then, the node does not count as serving
    // The probe.
    pthread_t thread;
    int stop_fd;  // -1 = there is no thread to be joined
    bool probing;
    bool silent;  // the node lets connections time out: callers do not wait for the probe
    uint64_t probed_ns;
    struct err refusal;  // what it found; OK = nothing that TLS is to blame for
};

// --- Channels

static grpc_channel_credentials *lc_channel_credentials(const struct lc_link *self) {
    if (self->plain) { return grpc_insecure_credentials_create(); }
    const struct tls_set *set = self->set;
    grpc_ssl_pem_key_cert_pair pair = {set->key_pem, set->certificate_pem};
    const bool named = set->certificate_pem != NULL;
    return grpc_ssl_credentials_create_ex(set->ca_pem, named ? &pair : NULL, NULL, NULL);
}

// The token belongs to each call, so renewing it needs no new connection.
static bool lc_sends_token(const struct lc_link *self) {
    return self->credentials->has_token && !self->plain && self->set->certificate_pem == NULL;
}

static size_t lc_arg_int(grpc_arg *args, size_t count, const char *key, int value) {
    ASSERT(count < LC_CHANNEL_ARGS_MAX);
    args[count] = (grpc_arg){.type = GRPC_ARG_INTEGER, .key = (char *)key};
    args[count].value.integer = value;
    return count + 1;
}

// What is switched off is switched off for the reasons that api/rpc/core.c gives; retries, because
// this library knows better when a request may be sent again.
static grpc_channel *lc_channel_create(const struct lc_link *self) {
    grpc_arg args[LC_CHANNEL_ARGS_MAX];
    size_t n = 0;
    n = lc_arg_int(args, n, GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    n = lc_arg_int(args, n, GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, LC_MESSAGE_SIZE_MAX);
    n = lc_arg_int(args, n, GRPC_ARG_ENABLE_RETRIES, 0);
    n = lc_arg_int(args, n, GRPC_ARG_ENABLE_CHANNELZ, 0);
    n = lc_arg_int(args, n, GRPC_ARG_MAX_CHANNEL_TRACE_EVENT_MEMORY_PER_NODE, 0);
    n = lc_arg_int(args, n, GRPC_ARG_ENABLE_CENSUS, 0);
    n = lc_arg_int(args, n, GRPC_ARG_ENABLE_PER_MESSAGE_COMPRESSION, 0);
    n = lc_arg_int(args, n, GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0);
    n = lc_arg_int(args, n, GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    n = lc_arg_int(args, n, GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
    n = lc_arg_int(args, n, GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, LC_WINDOW_SIZE);
    n = lc_arg_int(args, n, GRPC_ARG_KEEPALIVE_TIME_MS, LC_KEEPALIVE_MS);
    n = lc_arg_int(args, n, GRPC_ARG_KEEPALIVE_TIMEOUT_MS, self->meter.keepalive_timeout_ms);
    n = lc_arg_int(args, n, RPC_ARG_PING_TIMEOUT_MS, RPC_PING_TIMEOUT_MS);
    n = lc_arg_int(args, n, GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
    n = lc_arg_int(args, n, GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, LC_RECONNECT_MS_MIN);
    // Despite its name also the time that one attempt to connect gets.
    n = lc_arg_int(args, n, GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, LC_CONNECT_MS);
    n = lc_arg_int(args, n, GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, LC_RECONNECT_MS_MAX);
    // A pod comes back under its name at a new address; the core would look again after 30 s.
    n = lc_arg_int(args, n, GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, LC_RECONNECT_MS_MAX);
    if (!self->plain) {
        ASSERT(n < LC_CHANNEL_ARGS_MAX);
        args[n++] = (grpc_arg){.type = GRPC_ARG_STRING,
                               .key = (char *)GRPC_SSL_TARGET_NAME_OVERRIDE_ARG,
                               .value.string = (char *)TLS_HOST};
    }
    grpc_channel_args channel_args = {n, args};
    grpc_channel_credentials *credentials = lc_channel_credentials(self);
    grpc_channel *channel = grpc_channel_create(self->address, credentials, &channel_args);
    grpc_channel_credentials_release(credentials);
    ASSERT(channel != NULL);
    return channel;
}

static void lc_forget_connection(struct lc_link *self) {
    lc__greeting_reset(&self->greeting);
    self->health = LC_SILENT;
    self->node = 0;
    self->meter.has_searched = false;
}

static void lc_renew(struct lc_link *self) {
    static const char *const paths[LC_ROUTE_COUNT] = {
        [LC_ROUTE_READ] = "/lightcone.v1.Data/Read",
        [LC_ROUTE_COMMIT] = "/lightcone.v1.Data/Commit",
        [LC_ROUTE_TXN_STATUS] = "/lightcone.v1.Data/TxnStatus",
        [LC_ROUTE_DOC_GET] = "/lightcone.v1.Data/DocGet",
        [LC_ROUTE_DOC_WRITE] = "/lightcone.v1.Data/DocWrite",
        [LC_ROUTE_DOC_FIND] = "/lightcone.v1.Data/DocFind",
        [LC_ROUTE_INDEX_LIST] = "/lightcone.v1.Data/IndexList",
        [LC_ROUTE_INDEX_CHANGE] = "/lightcone.v1.Data/IndexChange",
        [LC_ROUTE_INDEX_VERIFY] = "/lightcone.v1.Data/IndexVerify",
        [LC_ROUTE_BATCH] = "/lightcone.v1.Data/Batch",
        [LC_ROUTE_MAP] = "/lightcone.v1.Admin/MapGet",
        [LC_ROUTE_HEALTH] = "/grpc.health.v1.Health/Check",
    };
    lc_forget_connection(self);
    if (self->channel != NULL) { grpc_channel_destroy(self->channel); }
    lc_meter_init(&self->meter, LC_KEEPALIVE_TIMEOUT_MS);
    self->channel = lc_channel_create(self);
    for (uint32_t i = 0; i < LC_ROUTE_COUNT; i++) {
        self->handles[i] = grpc_channel_register_call(self->channel, paths[i], NULL, NULL);
    }
    self->refusal.status = STATUS_OK;
    self->probed_ns = 0;
    self->dialled_ns = 0;
}

// --- The probe

static void lc_take_finding(struct lc_link *self, enum lc_finding finding, const struct err *why) {
    const bool prefer = self->credentials->prefer;
    const bool uses_tls = finding >= LC_FOUND_TLS;
    const bool differs = self->plain ? uses_tls : finding == LC_FOUND_PLAIN;
    if (differs && prefer) {
        self->plain = !self->plain;
        lc_renew(self);
    }
    self->probed_ns = differs && prefer ? 0 : lc__now_ns();
    self->silent = finding == LC_FOUND_SILENT;
    self->refusal = *why;
    if (differs && !prefer) {
        (void)err_set(&self->refusal, STATUS_UNAUTHENTICATED, "%s",
                      uses_tls ? "the node requires TLS: specify a certificate directory with "
                                 "--certs or LIGHTCONE_CERTS"
                               : "the node does not use TLS: omit --certs and LIGHTCONE_CERTS, "
                                 "or use prefer:DIR while migrating to TLS");
    }
}

static void *lc_probe_run(void *arg) {
    struct lc_link *self = arg;
    (void)pthread_mutex_lock(&self->mu);
    struct tls_set *set = self->set != NULL ? tls_set_ref(self->set) : NULL;
    char address[LC_ADDRESS_SIZE];
    memcpy(address, self->address, sizeof(address));
    const struct lc_probe probe = {.address = address, .set = set, .stop_fd = self->stop_fd};
    (void)pthread_mutex_unlock(&self->mu);
    struct err why = {0};
    const enum lc_finding finding = lc__probe(&probe, &why);
    (void)pthread_mutex_lock(&self->mu);
    if (set == self->set && strcmp(address, self->address) == 0) {
        lc_take_finding(self, finding, &why);
    }
    self->probing = false;
    (void)pthread_mutex_unlock(&self->mu);
    tls_set_unref(set);
    return NULL;
}

static void lc_probe_join(struct lc_link *self) {
    if (self->stop_fd < 0) { return; }
    (void)eventfd_write(self->stop_fd, 1);
    (void)pthread_join(self->thread, NULL);
    (void)close(self->stop_fd);
    self->stop_fd = -1;
}

// The thread takes no signals: they are the program's, and OpenSSL's writes may raise SIGPIPE.
static void lc_probe_start(struct lc_link *self) {
    const bool may_change = self->credentials->prefer && self->refusal.status == STATUS_OK;
    const uint64_t pause_ns = may_change ? LC_PREFER_PAUSE_NS : LC_PROBE_PAUSE_NS;
    const uint64_t now_ns = lc__now_ns();
    if (self->probing || (self->probed_ns != 0 && now_ns < self->probed_ns + pause_ns)) { return; }
    if (self->dialled_ns != 0) { self->silent = now_ns - self->dialled_ns > LC_SLOW_FAILURE_NS; }
    self->dialled_ns = 0;
    lc_probe_join(self);
    self->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (self->stop_fd < 0) { return; }
    self->probing = lc__thread_start(&self->thread, lc_probe_run, self) == 0;
    if (!self->probing) {
        (void)close(self->stop_fd);
        self->stop_fd = -1;
    }
}

static void lc_note_health(struct lc_link *self, bool serving) {
    const uint64_t now_ns = lc__now_ns();
    if (!serving) { self->recovers_ns = now_ns + LC_RECOVERY_NS; }
    self->health = now_ns >= self->recovers_ns ? LC_SERVING : LC_NOT_SERVING;
}

// Returns the state of a link whose channel is READY.
static grpc_connectivity_state lc_greet(struct lc_link *self) {
    struct lc_greeting *greeting = &self->greeting;
    if (lc__greeting_poll(greeting, self->channel, self->credentials, lc_sends_token(self))) {
        self->node = greeting->node;
        self->health = LC_SILENT;
        if (greeting->verdict == LC_VERDICT_OURS) { lc_note_health(self, greeting->serving); }
    }
    if (greeting->verdict == LC_VERDICT_PENDING) { return GRPC_CHANNEL_CONNECTING; }
    return greeting->verdict == LC_VERDICT_OURS ? GRPC_CHANNEL_READY
                                                : GRPC_CHANNEL_TRANSIENT_FAILURE;
}

static void lc_take_files(struct lc_link *self) {
    struct tls_set *before = self->set;
    self->set = lc__credentials_set(self->credentials, &self->certificate);
    if (self->set != before && !self->plain) { lc_renew(self); }
    tls_set_unref(before);
}

// A channel that has lost its connection stays idle until a call or a look wakes it. Every call
// passes here, so the next connection is greeted too.
// Returns the state of the channel, which is a new one if the files have changed. Mutex held.
static grpc_connectivity_state lc_poll_channel(struct lc_link *self, bool connect) {
    // A node leaves the connection of a revoked certificate open.
    if (connect && self->certificate != self->credentials->certificate) { lc_take_files(self); }
    grpc_connectivity_state state = grpc_channel_check_connectivity_state(self->channel, 0);
    if (state == GRPC_CHANNEL_READY) {
        self->refusal.status = STATUS_OK;
        self->dialled_ns = self->probed_ns = 0;
        self->silent = false;
        return lc_greet(self);
    }
    lc_forget_connection(self);
    if (!connect) { return state; }
    lc_take_files(self);
    state = grpc_channel_check_connectivity_state(self->channel, 1);
    if (state == GRPC_CHANNEL_IDLE) { self->dialled_ns = lc__now_ns(); }
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) { lc_probe_start(self); }
    return state == GRPC_CHANNEL_READY ? lc_greet(self) : state;
}

// --- Links

struct lc_link *lc__link_create(const char *address, struct lc_credentials *credentials) {
    struct lc_link *self = mem_alloc(sizeof(*self));
    *self = (struct lc_link){
        .credentials = credentials, .mu = PTHREAD_MUTEX_INITIALIZER, .stop_fd = -1};
    self->set = lc__credentials_set(credentials, &self->certificate);
    (void)snprintf(self->address, sizeof(self->address), "%s", address);
    self->plain = self->set == NULL;
    lc_renew(self);
    return self;
}

void lc__link_destroy(struct lc_link *self) {
    lc_probe_join(self);
    lc_forget_connection(self);
    grpc_channel_destroy(self->channel);
    tls_set_unref(self->set);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

void lc__link_move(struct lc_link *self, const char *address) {
    (void)pthread_mutex_lock(&self->mu);
    (void)snprintf(self->address, sizeof(self->address), "%s", address);
    self->plain = self->set == NULL;
    self->silent = false;
    lc_renew(self);
    (void)pthread_mutex_unlock(&self->mu);
}

grpc_connectivity_state lc__link_state(struct lc_link *self, bool connect) {
    (void)pthread_mutex_lock(&self->mu);
    const grpc_connectivity_state state = lc_poll_channel(self, connect);
    (void)pthread_mutex_unlock(&self->mu);
    return state;
}

enum lc_health lc__link_health(const struct lc_link *self) {
    return self->health;
}

void lc__link_checked(struct lc_link *self, bool serving) {
    (void)pthread_mutex_lock(&self->mu);
    if (lc_poll_channel(self, false) == GRPC_CHANNEL_READY) { lc_note_health(self, serving); }
    (void)pthread_mutex_unlock(&self->mu);
}

uint32_t lc__link_node(const struct lc_link *self) {
    return self->node;
}

uint64_t lc__link_received(struct lc_link *self) {
    (void)pthread_mutex_lock(&self->mu);
    const bool is_connected = self->greeting.verdict == LC_VERDICT_OURS;
    const uint64_t size = is_connected ? lc_meter_read(&self->meter) : 0;
    (void)pthread_mutex_unlock(&self->mu);
    return size;
}

// gRPC pings only while a call is open, so silence at other times means nothing.
// LIMIT: a connection that opens while its predecessor drains has no known socket until that one
// closes. Meanwhile, gRPC 1.83 waits RPC_PING_TIMEOUT_MS for it.
void lc__link_await(struct lc_link *self) {
    (void)pthread_mutex_lock(&self->mu);
    if ((lc__now_ns() - self->silence.checked_ns) / 1000000 >= LC_KEEPALIVE_CHECK_MS) {
        struct lc_meter *meter = &self->meter;
        const struct rpc_keepalive rule = {meter->keepalive_timeout_ms,
                                           LC_KEEPALIVE_MS + LC_KEEPALIVE_TIMEOUT_MS,
                                           LC_KEEPALIVE_CHECK_MS + LC_TICK_MS};
        if (!rpc_keepalive_has_tag(meter->fd, rule.tag) &&
            grpc_channel_check_connectivity_state(self->channel, 0) == GRPC_CHANNEL_READY) {
            meter->fd = find_socket(meter);
        }
        rpc_keepalive_check(&rule, meter->fd, &self->silence);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

bool lc__link_is_foreign(struct lc_link *self) {
    (void)pthread_mutex_lock(&self->mu);
    const bool foreign = self->greeting.verdict == LC_VERDICT_FOREIGN;
    (void)pthread_mutex_unlock(&self->mu);
    return foreign;
}

void lc__link_watch(struct lc_link *self, grpc_connectivity_state state, uint64_t until_ns,
                    grpc_completion_queue *cq, void *tag) {
    (void)pthread_mutex_lock(&self->mu);
    // The end of a greeting does not change the channel's state, so it is polled for.
    if (self->greeting.began_ns != 0 && self->greeting.verdict != LC_VERDICT_OURS) {
        const uint64_t now_ns = lc__now_ns();
        const bool pending = self->greeting.verdict == LC_VERDICT_PENDING;
        const uint64_t pause_ns = pending ? (now_ns - self->greeting.began_ns) / 16 + 1 : 1;
        const uint64_t look_ns =
            now_ns + (pause_ns < LC_GREETING_LOOK_NS_MAX ? pause_ns : LC_GREETING_LOOK_NS_MAX);
        state = GRPC_CHANNEL_READY;
        if (look_ns < until_ns) { until_ns = look_ns; }
    }
    grpc_channel_watch_connectivity_state(self->channel, state, lc__timespec(until_ns), cq, tag);
    (void)pthread_mutex_unlock(&self->mu);
}

static enum lc_reach lc_reach(struct lc_link *self, grpc_connectivity_state *out_state) {
    (void)pthread_mutex_lock(&self->mu);
    *out_state = lc_poll_channel(self, true);
    const bool finding_out = self->probing && !self->silent;
    (void)pthread_mutex_unlock(&self->mu);
    if (*out_state == GRPC_CHANNEL_READY) { return LC_READY; }
    return *out_state != GRPC_CHANNEL_TRANSIENT_FAILURE || finding_out ? LC_TRYING : LC_FAILED;
}

enum lc_reach lc__link_wait(struct lc_link *self, uint64_t until_ns) {
    grpc_connectivity_state state = GRPC_CHANNEL_IDLE;
    enum lc_reach reach = lc_reach(self, &state);
    if (reach != LC_TRYING) { return reach; }
    grpc_completion_queue *cq = grpc_completion_queue_create_for_pluck(NULL);
    while (reach == LC_TRYING && lc__now_ns() < until_ns) {
        // The end of a probe need not change the state.
        const bool probing = state == GRPC_CHANNEL_TRANSIENT_FAILURE;
        lc__link_watch(self, state, probing ? lc__now_ns() + LC_PROBE_LOOK_NS : until_ns, cq, cq);
        (void)grpc_completion_queue_pluck(cq, cq, gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
        reach = lc_reach(self, &state);
    }
    grpc_completion_queue_shutdown(cq);
    grpc_completion_queue_destroy(cq);
    return reach;
}

// Mutex held.
static void lc_prepare(const struct lc_link *self, grpc_call *call, struct lc_ending *ending) {
    struct lc_credentials *credentials = self->credentials;
    ending->certificate =
        self->certificate + (lc_sends_token(self) ? lc__credentials_attach_token(credentials, call)
                                                  : credentials->renewals);
    lc__cluster_open(credentials, ending);
}

// Cancels a call unless the connection has been greeted. Does not continue the greeting, which
// could withdraw a verdict that the caller has just waited for. Mutex held.
static void lc_guard(struct lc_link *self, grpc_call *call, uint64_t deadline_ns) {
    const enum lc_verdict verdict = self->greeting.verdict;
    if (verdict == LC_VERDICT_OURS &&
        grpc_channel_check_connectivity_state(self->channel, 0) == GRPC_CHANNEL_READY) {
        return;
    }
    struct err why;
    const bool rejected = lc__greeting_rejects(&self->greeting);
    (void)err_set(&why, STATUS_UNAVAILABLE, "%.80s: %s", self->address,
                  rejected ? self->greeting.refusal.message : "the node cannot be reached");
    const bool late = !rejected && lc__now_ns() >= deadline_ns;
    (void)grpc_call_cancel_with_status(
        call, late ? GRPC_STATUS_DEADLINE_EXCEEDED : GRPC_STATUS_UNAVAILABLE, why.message, NULL);
    (void)lc_poll_channel(self, true);
}

grpc_call *lc__link_call(struct lc_link *self, const char *path, grpc_completion_queue *cq,
                         uint64_t deadline_ns, struct lc_ending *ending) {
    const grpc_slice method = grpc_slice_from_copied_string(path);
    (void)pthread_mutex_lock(&self->mu);
    grpc_call *call = grpc_channel_create_call(self->channel, NULL, 0, cq, method, NULL,
                                               lc__timespec(deadline_ns), NULL);
    lc_prepare(self, call, ending);
    lc_guard(self, call, deadline_ns);
    (void)pthread_mutex_unlock(&self->mu);
    grpc_slice_unref(method);
    return call;
}

grpc_call *lc__link_route(struct lc_link *self, enum lc_route route, grpc_completion_queue *cq,
                          uint64_t deadline_ns, struct lc_ending *ending) {
    (void)pthread_mutex_lock(&self->mu);
    const bool guarded = route == LC_ROUTE_MAP ? self->greeting.verdict == LC_VERDICT_UNSUPPORTED
                                               : route != LC_ROUTE_HEALTH;
    if (!guarded) { (void)lc_poll_channel(self, true); }
    grpc_call *call = grpc_channel_create_registered_call(
        self->channel, NULL, 0, cq, self->handles[route], lc__timespec(deadline_ns), NULL);
    lc_prepare(self, call, ending);
    if (guarded) { lc_guard(self, call, deadline_ns); }
    (void)pthread_mutex_unlock(&self->mu);
    return call;
}

// Once one link is refused the others are tried, too: a caller may keep to one node.
bool lc__links_refusal(struct lc_link *const *links, uint32_t count, struct err *err) {
    uint32_t refused = 0;
    uint32_t unsupported = 0;
    bool rejected = false;
    for (uint32_t i = 0; i < count; i++) {
        struct lc_link *link = links[i];
        (void)pthread_mutex_lock(&link->mu);
        if (lc_poll_channel(link, false) != GRPC_CHANNEL_READY &&
            link->refusal.status != STATUS_OK &&
            lc__now_ns() < link->probed_ns + LC_FINDING_LIFE_NS && refused++ == 0) {
            (void)err_set(err, STATUS_UNAVAILABLE, "%.80s: %s", link->address,
                          link->refusal.message);
        }
        if (lc__greeting_rejects(&link->greeting) && refused == 0 && !rejected) {
            rejected = true;
            (void)err_set(err, STATUS_UNAVAILABLE, "%s%.80s: %s",
                          count > 1 ? "no usable node; " : "", link->address,
                          link->greeting.refusal.message);
        }
        unsupported += link->greeting.verdict == LC_VERDICT_UNSUPPORTED;
        (void)pthread_mutex_unlock(&link->mu);
    }
    for (uint32_t i = 0; refused > 0 && i < count; i++) {
        (void)lc__link_state(links[i], true);
    }
    if (refused > 0 && refused == count) { err->status = STATUS_UNAUTHENTICATED; }
    if (unsupported > 0 && unsupported == count && links[0]->credentials->epoch == 0) {
        err->status = STATUS_NOT_SUPPORTED;
    }
    return refused > 0 || rejected;
}
