// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/follow/follower.h"

#include "api/toolkit/session/call.h"

#include <stdlib.h>

enum { RETRY_MS = 10000 };

uint64_t follower_fence(void) {
    const char *text = getenv("LIGHTCONE_FENCE");
    return text != NULL ? strtoull(text, NULL, 10) : 0;
}

static ProtobufCBinaryData binary(struct slice bytes) {
    return (ProtobufCBinaryData){bytes.size, (uint8_t *)bytes.data};
}

static Lightcone__V1__Pin pin_of(const struct follower_record *self, uint64_t at,
                                 const char *owner) {
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    pin.id = self->id;
    pin.at = at;
    pin.owner = (char *)owner;
    pin.effects = self->effects;
    return pin;
}

// --- Below cluster version 14

static enum status set_pins(const struct follower_record *self,
                            const struct follower_position *position, retain_visit_fn visit,
                            void *ctx, struct err *err) {
    const struct retain_pin_state held = {self->id, .at_max = position->at,
                                          .until_min = position->until_min};
    if (position->until_min != 0 && !position->resumes &&
        retain_check_pin(self->session, held, err) != STATUS_OK) {
        return err->status;
    }
    Lightcone__V1__Pin pin = pin_of(
        self, position->at, position->pin_owner != NULL ? position->pin_owner : position->owner);
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = self->session->keyspace;
    request.pin = &pin;
    request.ttl_ms = FOLLOWER_TTL_MS;
    request.until_min = position->until_min;
    return retain_walk(self->session, request, visit, ctx, err);
}

// --- The record

static enum status set_record(const struct follower_record *self,
                              const struct follower_position *position, retain_visit_fn visit,
                              void *ctx, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__Follower follower = LIGHTCONE__V1__FOLLOWER__INIT;
    follower.start = binary(self->start);
    follower.end = binary(self->end);
    follower.fence = follower_fence();
    follower.state = binary(position->state);
    Lightcone__V1__Pin pin = pin_of(self, position->at, position->owner);
    pin.follower = &follower;
    Lightcone__V1__FollowerSetRequest request = LIGHTCONE__V1__FOLLOWER_SET_REQUEST__INIT;
    request.keyspace_id = self->session->keyspace;
    request.pin = &pin;
    request.ttl_ms = FOLLOWER_TTL_MS;
    request.claim = !self->is_claimed;
    request.resume = position->resumes;
    request.check = position->checks;
    request.until_min = position->until_min;
    request.process = self->process;
    request.lease_ms = position->lease_ms;
    request.previous = position->previous;
    Lightcone__V1__FollowerSetResponse *response =
        CALL(self->session, FollowerSet, &request, err, .retry_ms = RETRY_MS);
    if (response == NULL || visit == NULL) { return err->status; }
    Lightcone__V1__ShardRetainResponse shard = LIGHTCONE__V1__SHARD_RETAIN_RESPONSE__INIT;
    shard.timestamp = response->timestamp;
    shard.n_pins = response->pin != NULL;
    shard.pins = &response->pin;
    shard.n_fences = response->n_fences;
    shard.fences = response->fences;
    visit(ctx, &shard);
    return STATUS_OK;
}

enum status follower_save(struct follower_record *self, const struct follower_position *position,
                          retain_visit_fn visit, void *ctx, struct err *err) {
    const enum status st = set_record(self, position, visit, ctx, err);
    if (st == STATUS_OK) { self->is_claimed = self->has_record = true; }
    if (st != STATUS_NOT_SUPPORTED) { return st; }
    return self->has_record
               ? err_set(err, STATUS_UNAVAILABLE, "a node has yet to learn of the upgrade")
               : set_pins(self, position, visit, ctx, err);
}

enum status follower_claim(struct follower_record *self, const struct follower_position *position,
                           retain_visit_fn visit, void *ctx, struct err *err) {
    self->is_claimed = false;
    return follower_save(self, position, visit, ctx, err);
}
