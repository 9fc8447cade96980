// SPDX-License-Identifier: Apache-2.0
// One timer serves all links: it stands at the earliest time at which bytes are due. Links are few
// (two for each pair of nodes), so each expiry looks at all of them.
#include "api/tools/relay/relay.h"

#include "api/toolkit/dev/dev_ports.h"
#include "api/tools/relay/relay_link.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <uv.h>

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum { NS_PER_S = 1000000000 };

struct relay {
    uv_loop_t loop;
    uv_tcp_t listeners[RELAY_WIRES_MAX];
    uv_signal_t signals[2];
    uv_poll_t timer;
    int timer_fd;
    uint64_t timer_ns;  // UINT64_MAX = not set
    struct relay_links links;
};

static void wake_at(void *ctx, uint64_t due_ns) {
    struct relay *self = ctx;
    if (due_ns >= self->timer_ns) { return; }
    self->timer_ns = due_ns;
    const struct itimerspec time = {
        .it_value = {.tv_sec = (time_t)(due_ns / NS_PER_S), .tv_nsec = (long)(due_ns % NS_PER_S)}};
    const int result = timerfd_settime(self->timer_fd, TFD_TIMER_ABSTIME, &time, NULL);
    ASSERT(result == 0);
}

static void on_timer(uv_poll_t *timer, int status, int events) {
    (void)status;
    (void)events;
    struct relay *self = timer->loop->data;
    uint64_t expiries = 0;
    (void)!read(self->timer_fd, &expiries, sizeof(expiries));
    self->timer_ns = UINT64_MAX;
    relay_links_deliver(&self->links);
}

static void on_connection(uv_stream_t *listener, int status) {
    struct relay *self = listener->loop->data;
    if (status == 0) { relay_links_accept(&self->links, listener, listener->data); }
}

static void on_signal(uv_signal_t *handle, int number) {
    (void)number;
    uv_stop(handle->loop);
}

static enum status listen_on(struct relay *self, uint32_t index, struct err *err) {
    const struct relay_wire *wire = &self->links.config->wires[index];
    const struct sockaddr_in address = dev_ports_loopback(wire->port);
    uv_tcp_t *listener = &self->listeners[index];
    int result = uv_tcp_init(&self->loop, listener);
    listener->data = (void *)wire;
    if (result == 0) { result = uv_tcp_bind(listener, (const struct sockaddr *)&address, 0); }
    if (result == 0) { result = uv_listen((uv_stream_t *)listener, SOMAXCONN, on_connection); }
    if (result == 0) { return STATUS_OK; }
    return err_set(err, STATUS_UNAVAILABLE, "port %u of 127.0.0.1: %s", wire->port,
                   uv_strerror(result));
}

static enum status start(struct relay *self, struct err *err) {
    static const int numbers[] = {SIGINT, SIGTERM};
    self->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (self->timer_fd < 0) { return err_set(err, STATUS_IO, "timer: %s", strerror(errno)); }
    int result = uv_poll_init(&self->loop, &self->timer, self->timer_fd);
    if (result == 0) { result = uv_poll_start(&self->timer, UV_READABLE, on_timer); }
    for (size_t i = 0; result == 0 && i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        result = uv_signal_init(&self->loop, &self->signals[i]);
        if (result == 0) { result = uv_signal_start(&self->signals[i], on_signal, numbers[i]); }
    }
    if (result != 0) { return err_set(err, STATUS_IO, "event loop: %s", uv_strerror(result)); }
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < self->links.config->wire_count; i++) {
        st = listen_on(self, i, err);
    }
    return st;
}

static void close_handle(uv_handle_t *handle, void *ctx) {
    (void)ctx;
    if (uv_is_closing(handle) == 0) { uv_close(handle, NULL); }
}

static void finish(struct relay *self) {
    relay_links_close(&self->links);
    uv_walk(&self->loop, close_handle, NULL);
    (void)uv_run(&self->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&self->loop);
    if (self->timer_fd >= 0) { (void)close(self->timer_fd); }
}

enum status relay_run(const struct relay_config *config, struct err *err) {
    ASSERT(config->wire_count <= RELAY_WIRES_MAX);
    struct relay *self = mem_alloc(sizeof(*self));
    *self = (struct relay){.timer_ns = UINT64_MAX,
                           .links = {.config = config, .wake_at = wake_at, .ctx = self}};
    const int result = uv_loop_init(&self->loop);
    if (result != 0) {
        mem_free(self);
        return err_set(err, STATUS_IO, "event loop: %s", uv_strerror(result));
    }
    self->loop.data = self;
    const enum status st = start(self, err);
    if (st == STATUS_OK) {
        config->on_ready(config->ctx);
        (void)uv_run(&self->loop, UV_RUN_DEFAULT);
    }
    finish(self);
    mem_free(self);
    return st;
}
