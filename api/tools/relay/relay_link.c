// SPDX-License-Identifier: Apache-2.0
// Each direction ends by itself, so what a process sent before it died still arrives, as it would
// from a distant machine. A link closes when both directions have ended.
// LIMIT: no loss, jitter or bandwidth; connecting takes no time, and a refusal is told at once.
#include "api/tools/relay/relay_link.h"

#include "api/toolkit/dev/dev_ports.h"
#include "api/tools/relay/relay.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "dataplane/transport/transport_address.h"
#include "dataplane/transport/transport_frame.h"

#include <string.h>

// --- Finds the wire that a connection comes from, in the hello of a node.
// The checksum is left to the node behind the relay: a damaged hello can only get a wrong delay.
// LIMIT: it reads hellos in plain text only.
// Invariants: it decides within the largest frame that a hello may have, whatever the bytes are.

struct relay_handshake {
    size_t size;
    uint8_t data[TRANSPORT_FRAME_HEADER_SIZE + TRANSPORT_HELLO_PAYLOAD_SIZE_MAX];
};

enum relay_dialer {
    RELAY_DIALER_UNDECIDED,  // more bytes are needed
    RELAY_DIALER_NODE,       // it advertises the port of the wire *out_wire
    RELAY_DIALER_UNKNOWN,    // it sends no hello, or advertises the port of no wire
};

// Returns the port of 127.0.0.1 that the hello in a payload advertises; 0 when there is none.
static uint16_t advertised_port(struct slice payload) {
    struct codec_reader reader;
    struct transport_hello hello;
    struct transport_address address;
    codec_reader_init(&reader, payload);
    const struct transport_item item = transport_item_get(&reader);
    const bool good = reader.status == STATUS_OK && item.type == TRANSPORT_ITEM_HELLO &&
                      transport_hello_get(item.body, &hello) == STATUS_OK &&
                      transport_address_parse(hello.address, &address) == STATUS_OK &&
                      strcmp(address.host, "127.0.0.1") == 0;
    return good ? address.port : 0;
}

// Takes the next bytes that the dialing side has sent.
static enum relay_dialer relay_handshake_add(struct relay_handshake *self, struct slice bytes,
                                             const struct relay_config *config,
                                             uint32_t *out_wire) {
    const size_t room = sizeof(self->data) - self->size;
    const size_t taken = bytes.size < room ? bytes.size : room;
    memcpy(self->data + self->size, bytes.data, taken);
    self->size += taken;
    if (self->size < TRANSPORT_FRAME_HEADER_SIZE) { return RELAY_DIALER_UNDECIDED; }
    uint32_t size = 0;
    if (transport_frame_size(self->data, TRANSPORT_HELLO_PAYLOAD_SIZE_MAX, &size) != STATUS_OK) {
        return RELAY_DIALER_UNKNOWN;
    }
    if (self->size - TRANSPORT_FRAME_HEADER_SIZE < size) { return RELAY_DIALER_UNDECIDED; }
    const uint16_t port =
        advertised_port(slice_make(self->data + TRANSPORT_FRAME_HEADER_SIZE, size));
    for (uint32_t i = 0; i < config->wire_count; i++) {
        if (config->wires[i].port == port) {
            *out_wire = i;
            return RELAY_DIALER_NODE;
        }
    }
    return RELAY_DIALER_UNKNOWN;
}

// --- Links

enum { UNDER_WAY_MAX = 64 << 20, NS_PER_US = 1000 };

// Bytes that came together and leave together. An empty chunk is the end of its direction.
struct chunk {
    uv_write_t write;
    struct chunk *next;
    uint64_t came_ns;
    size_t size;
    char data[];
};

// One direction: what is read from `socket` is written to the socket of `back`.
struct way {
    uv_tcp_t socket;
    uv_shutdown_t shutdown;
    struct relay_link *link;
    struct way *back;
    struct chunk *first;
    struct chunk *last;
    size_t held;  // memory of the chunks that wait or are being written
    bool paused;  // reading waits for room
    bool ended;   // the end is delivered, or the receiver is gone
};

struct relay_link {
    struct relay_link *prev;
    struct relay_link *next;
    struct relay_links *owner;
    const struct relay_wire *wire;
    struct way there;  // from the dialing side to the target
    struct way home;
    uv_connect_t connect;
    uint64_t delay_us;
    uint32_t open_sockets;
    bool knows_delay;
    bool closing;
    struct relay_handshake handshake;
};

static void start_reading(struct way *way);

// --- Ends

static void free_chunk(struct way *way, struct chunk *chunk) {
    way->held -= sizeof(*chunk) + chunk->size;
    mem_free(chunk);
}

static void drop_waiting(struct way *way) {
    while (way->first != NULL) {
        struct chunk *chunk = way->first;
        way->first = chunk->next;
        free_chunk(way, chunk);
    }
}

static void on_closed(uv_handle_t *socket) {
    struct way *way = socket->data;
    struct relay_link *link = way->link;
    drop_waiting(way);
    if (--link->open_sockets > 0) { return; }
    DL_DELETE(link->owner->list, link);
    mem_free(link);
}

static void close_link(struct relay_link *link) {
    if (link->closing) { return; }
    link->closing = true;
    uv_close((uv_handle_t *)&link->there.socket, on_closed);
    uv_close((uv_handle_t *)&link->home.socket, on_closed);
}

static void end_way(struct way *way) {
    if (way->link->closing) { return; }
    way->ended = true;
    (void)uv_read_stop((uv_stream_t *)&way->socket);
    drop_waiting(way);
    if (way->back->ended) { close_link(way->link); }
}

// --- Writing

static void on_shut_down(uv_shutdown_t *request, int status) {
    (void)status;
    end_way(request->data);
}

static void on_written(uv_write_t *request, int status) {
    struct way *way = request->data;
    free_chunk(way, (struct chunk *)request);
    if (status != 0) { end_way(way); }
    if (way->paused && way->held < UNDER_WAY_MAX && !way->ended && !way->link->closing) {
        start_reading(way);
    }
}

static void send_chunk(struct way *way, struct chunk *chunk) {
    uv_stream_t *to = (uv_stream_t *)&way->back->socket;
    if (chunk->size == 0) {
        free_chunk(way, chunk);
        way->shutdown.data = way;
        if (uv_shutdown(&way->shutdown, to, on_shut_down) != 0) { end_way(way); }
        return;
    }
    const uv_buf_t bytes = uv_buf_init(chunk->data, (unsigned)chunk->size);
    chunk->write.data = way;
    if (uv_write(&chunk->write, to, &bytes, 1, on_written) != 0) {
        free_chunk(way, chunk);
        end_way(way);
    }
}

static void deliver_way(struct way *way, uint64_t now_ns) {
    const struct relay_link *link = way->link;
    while (way->first != NULL && link->knows_delay && !link->closing) {
        struct chunk *chunk = way->first;
        const uint64_t due_ns = chunk->came_ns + link->delay_us * NS_PER_US;
        if (due_ns > now_ns) {
            link->owner->wake_at(link->owner->ctx, due_ns);
            return;
        }
        way->first = chunk->next;
        send_chunk(way, chunk);
    }
}

static void deliver(struct relay_link *link) {
    const uint64_t now_ns = uv_hrtime();
    deliver_way(&link->there, now_ns);
    deliver_way(&link->home, now_ns);
}

// --- Reading

// Waits for the dialer's hello, unless the target speaks first or either side ends.
static void learn_delay(struct relay_link *link, const struct way *way, struct slice bytes) {
    enum relay_dialer dialer = RELAY_DIALER_UNKNOWN;
    uint32_t from = 0;
    if (way == &link->there && bytes.size > 0) {
        dialer = relay_handshake_add(&link->handshake, bytes, link->owner->config, &from);
    }
    link->knows_delay = dialer != RELAY_DIALER_UNDECIDED;
    if (dialer == RELAY_DIALER_NODE) { link->delay_us = link->wire->from_us[from]; }
}

static void hold(struct way *way, struct slice bytes) {
    struct chunk *chunk = mem_alloc(sizeof(*chunk) + bytes.size);
    *chunk = (struct chunk){.came_ns = uv_hrtime(), .size = bytes.size};
    if (bytes.size > 0) { memcpy(chunk->data, bytes.data, bytes.size); }
    *(way->first != NULL ? &way->last->next : &way->first) = chunk;
    way->last = chunk;
    way->held += sizeof(*chunk) + bytes.size;
}

static void on_allocate(uv_handle_t *socket, size_t wanted, uv_buf_t *out) {
    (void)wanted;
    const struct way *way = socket->data;
    *out = uv_buf_init(way->link->owner->read_buffer, RELAY_READ_SIZE);
}

// Takes an error of the socket for its end.
static void on_read(uv_stream_t *socket, ssize_t size, const uv_buf_t *buffer) {
    struct way *way = socket->data;
    if (size == 0) { return; }
    const struct slice bytes = size > 0 ? slice_make(buffer->base, (size_t)size) : SLICE_EMPTY;
    hold(way, bytes);
    way->paused = size > 0 && way->held >= UNDER_WAY_MAX;
    if (way->paused || size < 0) { (void)uv_read_stop(socket); }
    if (!way->link->knows_delay) { learn_delay(way->link, way, bytes); }
    deliver(way->link);
}

static void start_reading(struct way *way) {
    way->paused = false;
    if (uv_read_start((uv_stream_t *)&way->socket, on_allocate, on_read) != 0) {
        close_link(way->link);
    }
}

// --- Links

static void on_connected(uv_connect_t *request, int status) {
    struct relay_link *link = request->data;
    if (status != 0) { close_link(link); }
    if (!link->closing) { start_reading(&link->there); }
    if (!link->closing) { start_reading(&link->home); }
}

static void init_way(struct relay_link *link, struct way *way, uv_loop_t *loop) {
    // It opens no socket yet, so it cannot fail.
    const int result = uv_tcp_init(loop, &way->socket);
    ASSERT(result == 0);
    (void)uv_tcp_nodelay(&way->socket, 1);
    way->socket.data = way;
    way->link = link;
    way->back = way == &link->there ? &link->home : &link->there;
    link->open_sockets++;
}

void relay_links_accept(struct relay_links *self, uv_stream_t *listener,
                        const struct relay_wire *wire) {
    const struct sockaddr_in target = dev_ports_loopback(wire->target_port);
    struct relay_link *link = mem_alloc(sizeof(*link));
    *link = (struct relay_link){.owner = self,
                                .wire = wire,
                                .connect.data = link,
                                .delay_us = self->config->delay_us,
                                .knows_delay = !wire->reads_hello};
    DL_APPEND(self->list, link);
    init_way(link, &link->there, listener->loop);
    init_way(link, &link->home, listener->loop);
    if (uv_accept(listener, (uv_stream_t *)&link->there.socket) != 0 ||
        uv_tcp_connect(&link->connect, &link->home.socket, (const struct sockaddr *)&target,
                       on_connected) != 0) {
        close_link(link);
    }
}

void relay_links_deliver(struct relay_links *self) {
    for (struct relay_link *link = self->list; link != NULL; link = link->next) {
        deliver(link);
    }
}

void relay_links_close(struct relay_links *self) {
    for (struct relay_link *link = self->list; link != NULL; link = link->next) {
        close_link(link);
    }
}
