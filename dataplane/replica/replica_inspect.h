// SPDX-License-Identifier: Apache-2.0
// replica_inspect.h - read-only access to a replica's Raft state, for observers.
// Invariants: unlike replica_frontiers, it reads no clock, so it cannot change a simulation.
// Ownership:  the replica owns the result.
// Thread:     confined to the shard loop.
// See:        tests/sim/recording.h
#pragma once

struct raft_core;
struct replica;

const struct raft_core *replica_raft(const struct replica *self);
