// SPDX-License-Identifier: Apache-2.0
// What another node sends, and what the raft log holds. Checksums are put right here: a flipped bit
// is no attack on a parser, and a fuzzer would never get behind them.
#include "api/node/join.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/raft/raft.h"
#include "dataplane/replica/replica_snapshot_internal.h"
#include "dataplane/support/support.h"
#include "dataplane/transport/transport_fragment.h"
#include "dataplane/transport/transport_frame.h"
#include "dataplane/transport/transport_input.h"
#include "storage/raftlog/raftlog_internal.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

enum { BUF_MAX = 64 << 20, PIECE_SIZE_MAX = 255 };

static struct codec_writer writer(struct buf *buf) {
    struct codec_writer w;
    buf_init(buf, BUF_MAX);
    codec_writer_init(&w, buf);
    return w;
}

// --- Frames: as they come from a socket, in pieces ---

static void take_frames(struct transport_input *input) {
    for (;;) {
        bool ready = false;
        struct bytes *owner = NULL;
        struct slice payload;
        if (transport_input_next(input, &ready, &owner, &payload) != STATUS_OK || !ready) {
            return;
        }
        if (transport_payload_check(payload) != STATUS_OK) { return; }
        struct codec_reader r;
        codec_reader_init(&r, payload);
        while (codec_remaining(&r) > 0) {
            (void)transport_item_get(&r);
            ASSERT(r.status == STATUS_OK);
        }
    }
}

static void feed(struct transport_input *input, struct slice wire, size_t piece_size) {
    while (wire.size > 0) {
        bool ready = false;
        struct bytes *owner = NULL;
        struct slice payload;
        // A connection with a wrong frame is closed, and nothing more is read.
        if (transport_input_next(input, &ready, &owner, &payload) != STATUS_OK || ready) { return; }
        size_t room = 0;
        uint8_t *to = transport_input_room(input, &room);
        size_t size = piece_size < room ? piece_size : room;
        if (size > wire.size) { size = wire.size; }
        memcpy(to, wire.data, size);
        transport_input_commit(input, size);
        wire = slice_make(wire.data + size, wire.size - size);
        take_frames(input);
    }
}

// First byte: the size of the pieces; second: whether the frame is sealed here.
static void run_frames(struct slice in) {
    if (in.size < 3) { return; }
    const size_t piece_size = 1 + (size_t)in.data[0] * in.data[0];
    struct transport_input input;
    transport_input_init(&input);
    if ((in.data[1] & 2) != 0) { transport_input_trust(&input, TRANSPORT_PAYLOAD_SIZE_MAX); }
    struct slice wire = slice_make(in.data + 2, in.size - 2);
    if ((in.data[1] & 1) != 0) {
        uint8_t *frame = mem_alloc(TRANSPORT_FRAME_HEADER_SIZE + wire.size);
        memcpy(frame + TRANSPORT_FRAME_HEADER_SIZE, wire.data, wire.size);
        transport_frame_seal(frame, TRANSPORT_FRAME_HEADER_SIZE + wire.size);
        feed(&input, slice_make(frame, TRANSPORT_FRAME_HEADER_SIZE + wire.size), piece_size);
        mem_free(frame);
    } else {
        feed(&input, wire, piece_size);
    }
    transport_input_deinit(&input);
}

static void seed_frames(const struct fuzz_seeds *seeds) {
    struct buf buf;
    buf_init(&buf, BUF_MAX);
    for (uint8_t how = 0; how < 4; how++) {
        const uint8_t head[] = {(uint8_t)(1 + 40 * how), how};
        ASSERT(buf_append(&buf, slice_make(head, sizeof(head))) == STATUS_OK);
        for (uint8_t type = 0; type < 5; type++) {
            ASSERT(transport_item_put(&buf, type, SLICE_LITERAL("some body")) == STATUS_OK);
        }
        fuzz_seed_buf(seeds, &buf);
    }
    buf_deinit(&buf);
}

// The input is a series of items, each preceded by its size.
static void run_fragments(struct slice in) {
    struct transport_reassembly reassembly = {0};
    struct codec_reader r;
    codec_reader_init(&r, in);
    struct bytes *payload = NULL;
    while (transport_reassembly_add(&reassembly, codec_get_slice(&r, BUF_MAX), &payload) ==
           STATUS_OK) {
        (void)!transport_payload_check(bytes_slice(payload));
        bytes_unref(payload);
    }
    transport_reassembly_deinit(&reassembly);
}

static void seed_fragments(const struct fuzz_seeds *seeds) {
    struct buf item;
    struct buf buf;
    buf_init(&item, BUF_MAX);
    struct codec_writer w = writer(&buf);
    (void)transport_fragment_put(&item, SLICE_LITERAL("two halves"), 5);
    for (int i = 0; i < 5; i++) {
        codec_put_slice(&w, buf_slice(&item));
    }
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
    buf_deinit(&item);
}

static void run_hello(struct slice in) {
    struct transport_hello hello;
    struct transport_hello again;
    enum transport_refusal refusal;
    struct slice text;
    (void)!transport_refusal_get(in, &refusal, &text, &(struct node_id){0});
    if (transport_hello_get(in, &hello) != STATUS_OK) { return; }
    struct buf buf;
    buf_init(&buf, BUF_MAX);
    ASSERT(transport_hello_put(&buf, &hello) == STATUS_OK);
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&buf));
    ASSERT(transport_hello_get(transport_item_get(&r).body, &again) == STATUS_OK);
    const struct transport_known known = {.boot = hello.boot};
    (void)transport_hello_judge(&again, &hello, &known);
    (void)transport_hello_version(&hello);
    buf_deinit(&buf);
}

static void seed_hello(const struct fuzz_seeds *seeds) {
    struct transport_hello hello = {.cluster = {{1, 2, 3}},
                                    .node = {2},
                                    .boot = 3,
                                    .incarnation = 4,
                                    .instance = 5,
                                    .address = "127.0.0.1:7400"};
    struct buf buf;
    buf_init(&buf, BUF_MAX);
    for (int refused = 0; refused < 2; refused++) {
        ASSERT((refused ? transport_refusal_put(&buf, TRANSPORT_REFUSAL_SELF, (struct node_id){2})
                        : transport_hello_put(&buf, &hello)) == STATUS_OK);
        struct codec_reader r;
        codec_reader_init(&r, buf_slice(&buf));
        fuzz_seed(seeds, transport_item_get(&r).body);
        buf_reset(&buf);
    }
    buf_deinit(&buf);
}

static void run_join(struct slice in) {
    struct catalog_node asker;
    struct join_cluster cluster;
    struct buf buf;
    struct codec_writer w = writer(&buf);
    if (join_request_decode(in, &asker) == STATUS_OK) {
        ASSERT(join_is_request(in));
        join_request_encode(&w, &asker);
        ASSERT(join_request_decode(buf_slice(&buf), &asker) == STATUS_OK);
    }
    buf_reset(&buf);
    if (join_welcome_decode(in, &cluster) == STATUS_OK) {
        ASSERT(!join_is_request(in));
        join_welcome_encode(&w, &cluster);
        ASSERT(join_welcome_decode(buf_slice(&buf), &cluster) == STATUS_OK);
        (void)join_find(&cluster, 1);
    }
    buf_deinit(&buf);
}

static void seed_join(const struct fuzz_seeds *seeds) {
    const struct catalog_node asker = {
        .incarnation = 7, .peer_address = "a:1", .rpc_address = "a:2", .region = "r", .zone = "z"};
    struct join_cluster cluster = {.cluster = {{9}},
                                   .self = {2},
                                   .member_count = 3,
                                   .members = {{{1}, 5, "a:1"}, {{2}, 6, "b:1"}, {{3}, 7, "c:1"}}};
    struct buf buf;
    struct codec_writer w = writer(&buf);
    join_request_encode(&w, &asker);
    fuzz_seed_buf(seeds, &buf);
    cluster.version = cluster.founded_version = CLUSTER_VERSION_MIN;
    join_welcome_encode(&w, &cluster);
    fuzz_seed_buf(seeds, &buf);
    cluster.rebuild = (struct catalog_rebuild){
        1, CATALOG_REBUILD_NODE_LEAP,
        .recovery = {{1}, 1, .epoch = SHARD_RECOVERY_LEAP, .reason = "fire"}};
    join_welcome_encode(&w, &cluster);
    ASSERT(join_welcome_decode(buf_slice(&buf), &cluster) == STATUS_OK);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

// --- Raft and its support ---

// A record as it stands in a log or an append, with its size and checksum put right.
static struct bytes *record_of(struct slice body) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    codec_put_u32(&w, (uint32_t)body.size);
    codec_put_u32(&w, crc32c_extend(0, body));
    codec_put_raw(&w, body);
    ASSERT(w.status == STATUS_OK);
    struct bytes *record = bytes_copy(buf_slice(&buf));
    buf_deinit(&buf);
    return record;
}

static void run_log_record(struct slice in) {
    struct bytes *record = record_of(in);
    struct codec_reader r;
    struct log_entry entry;
    codec_reader_init(&r, bytes_slice(record));
    if (log_entry_decode(&r, record, &entry) == STATUS_OK) {
        struct log_entry same = {.index = entry.index};
        (void)!raftlog__entry_decode(bytes_slice(record), entry.index, &same);
        log_entry_unref(&same);
        log_entry_unref(&entry);
    }
    bytes_unref(record);
    struct log_hard_state state;
    struct raftlog_start start;
    struct raftlog_damage damage;
    struct shard_id shard;
    enum raftlog_key_kind kind;
    uint64_t number = 0;
    (void)!raftlog__key_decode(in, &shard, &kind, &number);
    struct buf sealed;
    buf_init(&sealed, BUF_MAX);
    for (uint8_t i = 0; in.size > 0 && i < 5; i++) {
        buf_reset(&sealed);
        const struct slice payload = slice_make(in.data + 1, in.size - 1);
        ASSERT(codec_seal(&sealed, in.data[0], i, payload) == STATUS_OK);
        (void)!raftlog__hard_state_decode(buf_slice(&sealed), &state);
        (void)!raftlog__start_decode(buf_slice(&sealed), &start);
        (void)!raftlog__tombstone_decode(buf_slice(&sealed), &number);
        (void)!raftlog__damage_decode(buf_slice(&sealed), &damage);
    }
    buf_deinit(&sealed);
}

static void seed_log_record(const struct fuzz_seeds *seeds) {
    for (uint8_t kind = 0; kind < LOG_ENTRY_KIND_COUNT; kind++) {
        struct log_entry entry = {.index = 5,
                                  .term = 2,
                                  .shard_epoch = 1,
                                  .timestamp = {77},
                                  .ceiling = {99},
                                  .kind = (enum log_entry_kind)kind,
                                  .payload = SLICE_LITERAL("payload")};
        log_entry_seal(&entry);
        fuzz_seed(seeds, slice_make(entry.record.data + LOG_ENTRY_PREFIX_SIZE,
                                    entry.record.size - LOG_ENTRY_PREFIX_SIZE));
        log_entry_unref(&entry);
    }
}

static void run_raft(struct slice in) {
    static struct log_entry entries[RAFT_APPEND_ENTRIES_MAX];
    struct bytes *owner = bytes_copy(in);
    struct codec_reader r;
    struct raft_message message = {0};
    struct raft_membership membership;
    codec_reader_init(&r, bytes_slice(owner));
    if (raft_message_decode(&r, owner, &message, entries, RAFT_APPEND_ENTRIES_MAX) == STATUS_OK) {
        for (uint32_t i = 0; i < message.entry_count; i++) {
            log_entry_unref(&entries[i]);
        }
    }
    codec_reader_init(&r, in);
    if (raft_membership_decode(&r, &membership) == STATUS_OK) {
        struct buf buf;
        struct codec_writer w = writer(&buf);
        ASSERT(raft_membership_check(&membership));
        raft_membership_encode(&w, &membership);
        codec_reader_init(&r, buf_slice(&buf));
        ASSERT(raft_membership_decode(&r, &membership) == STATUS_OK);
        buf_deinit(&buf);
    }
    bytes_unref(owner);
}

static void seed_raft(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    struct log_entry entry = {.index = 5, .term = 2, .payload = SLICE_LITERAL("payload")};
    log_entry_seal(&entry);
    for (int type = 0; type < RAFT_MESSAGE_TYPE_COUNT; type++) {
        const bool append = type == RAFT_APPEND_REQUEST;
        raft_message_encode(&w, &(struct raft_message){.type = (enum raft_message_type)type,
                                                       .from_incarnation = 1,
                                                       .to_incarnation = 1,
                                                       .term = 2,
                                                       .sequence = 9,
                                                       .index = 4,
                                                       .index_term = 2,
                                                       .entry_count = append ? 1 : 0,
                                                       .entries = append ? &entry : NULL});
        fuzz_seed_buf(seeds, &buf);
    }
    log_entry_unref(&entry);
    const struct raft_membership membership = {
        .config_epoch = 1,
        .count = 2,
        .members = {{{1}, 1, RAFT_VOTER, false}, {{2}, 1, RAFT_LEARNER, false}}};
    raft_membership_encode(&w, &membership);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

static void run_support(struct slice in) {
    struct codec_reader r;
    struct support_request request;
    struct support_reply reply;
    codec_reader_init(&r, in);
    (void)!support_request_decode(&r, &request);
    codec_reader_init(&r, in);
    (void)!support_reply_decode(&r, &reply);
}

static void seed_support(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    support_request_encode(&w, &(struct support_request){1, 2, 3, 4});
    fuzz_seed_buf(seeds, &buf);
    support_reply_encode(&w, &(struct support_reply){1, 2, 3, 4, 5, 6, 7});
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

// --- Messages of a snapshot ---

static void run_snapshot_message(struct slice in) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    codec_put_raw(&w, in);
    codec_put_u32(&w, crc32c_extend(0, in));
    struct replica_snapshot_message message;
    struct replica_snapshot_reply reply;
    struct replica_snapshot_header header;
    struct buf again;
    buf_init(&again, BUF_MAX);
    if (replica__snapshot_decode(buf_slice(&buf), &message) == STATUS_OK) {
        replica__snapshot_encode(&again, &message);
        ASSERT(replica__snapshot_decode(buf_slice(&again), &message) == STATUS_OK);
    }
    buf_reset(&again);
    if (replica__snapshot_reply_decode(buf_slice(&buf), &reply) == STATUS_OK) {
        replica__snapshot_reply_encode(&again, &reply);
        ASSERT(replica__snapshot_reply_decode(buf_slice(&again), &reply) == STATUS_OK);
    }
    (void)!replica__base_decode(buf_slice(&buf), &header);
    buf_deinit(&again);
    buf_deinit(&buf);
}

static void seed_without_checksum(const struct fuzz_seeds *seeds, struct buf *buf) {
    fuzz_seed(seeds, slice_make(buf->data, buf->size - 4));
    buf_reset(buf);
}

static void seed_snapshot_message(const struct fuzz_seeds *seeds) {
    struct buf membership;
    struct codec_writer w = writer(&membership);
    raft_membership_encode(&w, &(struct raft_membership){.config_epoch = 1,
                                                         .count = 1,
                                                         .members = {{{1}, 1, RAFT_VOTER, false}}});
    struct replica_snapshot_message message = {.shard = {16},
                                               .from_incarnation = 1,
                                               .to_incarnation = 1,
                                               .id = 5,
                                               .header = {.term = 2,
                                                          .index = 9,
                                                          .index_term = 2,
                                                          .ceiling = {50},
                                                          .committed = {40},
                                                          .timestamp = {30},
                                                          .closed = {20},
                                                          .shard_epoch = 1,
                                                          .membership = buf_slice(&membership)},
                                               .number = 1,
                                               .payload = SLICE_LITERAL("chunk")};
    struct buf buf;
    buf_init(&buf, BUF_MAX);
    for (int kind = 0; kind < 3; kind++) {
        message.kind = (enum replica_snapshot_kind)kind;
        replica__snapshot_encode(&buf, &message);
        seed_without_checksum(seeds, &buf);
    }
    replica__snapshot_reply_encode(
        &buf, &(struct replica_snapshot_reply){{16}, 1, 1, 5, REPLICA_SNAPSHOT_TAKE, 2, 9, 8192});
    seed_without_checksum(seeds, &buf);
    replica__base_encode(&buf, &message.header);
    seed_without_checksum(seeds, &buf);
    buf_deinit(&buf);
    buf_deinit(&membership);
}

const struct fuzz_target fuzz_wire_targets[] = {
    {"frames", run_frames, seed_frames, false},
    {"fragments", run_fragments, seed_fragments, false},
    {"hello", run_hello, seed_hello, false},
    {"join", run_join, seed_join, false},
    {"log_record", run_log_record, seed_log_record, false},
    {"raft", run_raft, seed_raft, false},
    {"support", run_support, seed_support, false},
    {"snapshot_message", run_snapshot_message, seed_snapshot_message, false},
    {NULL, NULL, NULL, false},
};
