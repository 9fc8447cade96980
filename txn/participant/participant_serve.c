// SPDX-License-Identifier: Apache-2.0
// The replica's side of PEER_REQUEST: executed here or refused with what is known, never sent on.
// One hop keeps a wrong map visible to the gateway that has it, and makes loops impossible.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/participant/participant_internal.h"

// Answers that come sooner say nothing of their waits, so that the usual one stays as small.
enum { TOLD_WAIT_US_MIN = 10000 };

// All attempts of a call have the same index.
static size_t index_of(struct node_id gateway, uint64_t id) {
    enum { NODE_STRIDE = 397 };  // keeps the low places of different gateways apart
    _Static_assert((1 << PARTICIPANT_ID_PLACE_BITS) % PARTICIPANT_SENT_MAX == 0, "only the place");
    return (id + (uint64_t)gateway.v * NODE_STRIDE) % PARTICIPANT_SENT_MAX;
}

// The generation counts too, because the abandoned calls of one place may all still be running.
static size_t bucket_of(struct node_id gateway, uint64_t id) {
    const uint64_t call = id & ~(PARTICIPANT_ID_ATTEMPT_MASK | PARTICIPANT_ID_PROBE);
    return hash64_u64(call + gateway.v) % PARTICIPANT_RUNNING_BUCKETS;
}

static bool probes_running_call(const struct participant *self, struct node_id from, uint64_t id) {
    const struct participant_served *served = self->running[bucket_of(from, id)];
    for (; served != NULL; served = served->next) {
        if (node_id_equal(served->from, from) &&
            ((served->id ^ id) & ~PARTICIPANT_ID_ATTEMPT_MASK) == PARTICIPANT_ID_PROBE) {
            return true;
        }
    }
    return false;
}

// A gateway cannot tell a slow response from a lost one, so it asks again. It accepts the result of
// any attempt, so one in transit is enough.
static void send_large_result(struct participant *self, struct node_id to, uint64_t id) {
    const struct env *env = self->config.env;
    const uint64_t call = id & ~PARTICIPANT_ID_ATTEMPT_MASK;
    struct participant_sent *sent = &self->sent[index_of(to, id)];
    if (node_id_equal(sent->to, to) && sent->call == call &&
        env_now(env) < participant_transit_until_ns(&sent->transit, env, self->config.attempt_ns)) {
        return;
    }
    *sent = (struct participant_sent){
        to, call, participant_transit_send(env, to, PEER_RESPONSE, buf_slice(&self->message))};
}

static void respond(struct participant *self, struct node_id to, uint64_t id,
                    const struct command_response *answer) {
    struct command_response response = *answer;
    response.id = id;
    response.hlc = hlc_peek(self->config.hlc, participant__wall(self));
    struct codec_writer w = codec_rewrite(&self->message);
    command_response_encode(&w, &response);
    // Without memory nothing is sent: to the gateway the answer is lost.
    if (w.status != STATUS_OK) { return; }
    if (self->message.size >= PARTICIPANT_TRANSIT_SIZE_MIN &&
        response.certificate.method != COMMAND_METHOD_NONE) {
        send_large_result(self, to, id);
        return;
    }
    env_send(self->config.env, to, PEER_RESPONSE, buf_slice(&self->message));
}

static void refuse(struct participant *self, struct node_id to, uint64_t id, enum status status,
                   const char *detail) {
    const struct command_response answer = {.status = status, .detail = slice_from_string(detail)};
    respond(self, to, id, &answer);
}

static void served_end(struct participant_served *served) {
    struct participant *self = served->exec.participant;
    struct participant_served **link = &self->running[bucket_of(served->from, served->id)];
    for (; *link != served; link = &(*link)->next) {
        ASSERT(*link != NULL);
    }
    *link = served->next;
    participant_finish(&served->exec);
    fair_pool_release(&self->serving, served->exec.owner, 1);
    served->next = self->served_free;
    self->served_free = served;
    ASSERT(self->stats.served > 0);
    self->stats.served--;
}

static void served_done(struct participant_exec *exec, const struct command_response *response) {
    struct participant_served *served = (struct participant_served *)(void *)exec;
    struct command_response answer = *response;
    if (exec->story != NULL) {
        story_turn(exec->story, participant__now(exec->participant), COMMAND_WAIT_NODE);
        const struct command_waits *waits = &exec->story->waits;
        if (command_waits_us(waits) >= TOLD_WAIT_US_MIN) { answer.waits = *waits; }
    }
    respond(exec->participant, served->from, served->id, &answer);
    served_end(served);
}

static void serve(struct participant *self, struct node_id from,
                  const struct command_request *request) {
    const struct shard_descriptor *shard = shard_map_by_id(self->config.map, request->shard);
    const uint64_t owner =
        participant_owner(request->kind, shard != NULL ? bytes_slice(shard->start) : SLICE_EMPTY,
                          request->privileged);
    if (!fair_pool_take(&self->serving, owner, 1)) {
        self->stats.overloaded++;
        refuse(self, from, request->id, STATUS_OVERLOADED,
               "the node has too many requests in flight");
        return;
    }
    if (self->served_free == NULL) {
        ASSERT(self->served_count < fair_pool_slots(self->config.served_max));
        self->served_free = &self->served[self->served_count++];
    }
    struct participant_served *served = self->served_free;
    self->served_free = served->next;
    self->stats.served++;
    served->exec.participant = self;
    served->exec.owner = owner;
    served->exec.done = served_done;
    served->exec.story = self->config.tells_waits ? &served->story : NULL;
    served->from = from;
    served->id = request->id;
    struct participant_served **head = &self->running[bucket_of(from, request->id)];
    served->next = *head;
    *head = served;
    struct command_response response;
    if (participant_execute(&served->exec, request, &response)) {
        served_done(&served->exec, &response);
    }
}

enum status participant_on_request(struct participant *self, struct node_id from,
                                   struct slice body) {
    struct command_request request;
    const enum status st = command_request_decode(body, &request);
    if (st != STATUS_OK) { return st; }
    if (!participant_windows_accept(&self->windows, from, request.boot, request.sequence)) {
        MARK("participant.duplicate_request");
        self->stats.duplicates++;
        return STATUS_OK;
    }
    // The clock of whoever resolves is above what it decided, so the mutant takes neither.
    const bool deaf = MUTANT(DECIDED_NOT_ADOPTED) && request.kind == COMMAND_RESOLVE;
    const enum participant_belief belief =
        deaf ? PARTICIPANT_FOLLOWED : self->peers.follow(self->peers.ctx, from, request.hlc);
    if (belief != PARTICIPANT_FOLLOWED) {
        const struct command_response answer = {
            .status = belief == PARTICIPANT_UNDECIDED ? STATUS_UNAVAILABLE : STATUS_CLOCK_AHEAD,
            .detail = SLICE_LITERAL("the gateway's clock is too far ahead of the replica's"),
            .waits.us[COMMAND_WAIT_CLOCK] = self->config.tells_waits};
        respond(self, from, request.id, &answer);
        return STATUS_OK;
    }
    // Nobody waits any more: the answer alone would cost more than it is worth.
    if (request.budget_us == 0) { return STATUS_OK; }
    // A response would overtake the result, and the gateway would send the request again.
    if (probes_running_call(self, from, request.id)) { return STATUS_OK; }
    serve(self, from, &request);
    return STATUS_OK;
}
