// SPDX-License-Identifier: Apache-2.0
// Tells a frozen node from a slow one: it answers no health check, while another node does.
'use strict';
const { setTimeout: sleep } = require('node:timers/promises');

// Waits are counted in ticks, so a blocked event loop counts as one tick.
const TICK_MS = 100;
const PAUSE_TICKS = 3; // between probes
const SUSPECT_TICKS = 2; // until other nodes are asked, plus ROUND_TRIPS
const GRACE_TICKS = 4; // after another node has answered, plus ROUND_TRIPS
const ROUND_TRIPS = 2;
const ROUND_TRIP_MAX_MS = 5000;
const WITNESS_TICKS = 30; // until the other nodes are dialled again

const same = (bytes) => bytes;
const pause = (ticks) => sleep(ticks * TICK_MS, undefined, { ref: false });

class Probe {
  isDone = false;
  isAnswered = false;
  #call;
  #wake;

  constructor(link) {
    this.link = link;
    this.#call = link.client.makeUnaryRequest('/grpc.health.v1.Health/Check', same, same, Buffer.alloc(0), (error) => {
      this.isDone = true;
      this.isAnswered = !error;
      this.#wake?.();
    });
  }

  // Also gives up when no call uses the link, because a pending probe keeps the process alive.
  async endsWithin(ticks) {
    for (let tick = 0; tick < ticks && !this.isDone; tick += 1) {
      await new Promise((resolve) => {
        this.#wake = resolve;
        pause(1).then(resolve);
      });
      if (this.link.calls.size === 0) this.cancel();
    }
    return this.isDone;
  }

  cancel() {
    if (!this.isDone) this.#call.cancel();
    this.isDone = true;
  }
}

// Returns the address of another node that answers while the probe is pending. Asks one more node per tick.
async function findWitness(nodes, probe) {
  const at = nodes.addresses.indexOf(probe.link.address);
  const others = [...nodes.addresses.slice(at + 1), ...nodes.addresses.slice(0, at)];
  const asked = [];
  try {
    for (let tick = 0; tick < others.length + WITNESS_TICKS; tick += 1) {
      if (tick < others.length) asked.push(new Probe(nodes.sibling(probe.link, others[tick])));
      if (await probe.endsWithin(1)) break;
      const witness = asked.find((other) => other.isAnswered);
      if (witness) return witness.link.address;
    }
    return undefined;
  } finally {
    for (const other of asked) {
      other.cancel();
      other.link.client.close();
    }
  }
}

// Probes the node once, and abandons the link if the node is frozen.
async function check(nodes, link) {
  const roundTripMs = nodes.roundTripsMs.get(link.address) ?? 0;
  const doubledMs = Math.min(2 * roundTripMs + TICK_MS, ROUND_TRIP_MAX_MS);
  const distanceTicks = Math.floor(ROUND_TRIPS * roundTripMs / TICK_MS);
  const isConnected = link.answers > 0; // Otherwise the probe also measures the handshake.
  const began = performance.now();
  const probe = new Probe(link);
  while (!await probe.endsWithin(SUSPECT_TICKS + distanceTicks)) {
    const { answers } = link; // The probe may be queued behind other calls.
    const witness = await findWitness(nodes, probe);
    if (witness && !await probe.endsWithin(GRACE_TICKS + distanceTicks) && link.answers === answers) {
      nodes.roundTripsMs.set(link.address, doubledMs); // If the node was only slow, it gets longer next time.
      probe.cancel();
      nodes.abandon(link, witness);
      return;
    }
  }
  if (isConnected && probe.isAnswered) nodes.roundTripsMs.set(link.address, Math.min((roundTripMs + performance.now() - began) / 2, doubledMs));
}

// Records how long a call took. Fast calls cause no probes, so nothing else would lower an estimate that a freeze has raised.
function answered(nodes, link, ms) {
  link.answers += 1;
  if (ms < (nodes.roundTripsMs.get(link.address) ?? 0)) nodes.roundTripsMs.set(link.address, ms);
}

// Checks the node for as long as calls use the link.
async function monitor(nodes, link) {
  if (link.isMonitored || nodes.addresses.length < 2) return;
  link.isMonitored = true;
  await pause(PAUSE_TICKS);
  while (!nodes.isClosed && !link.isFrozen && link.calls.size > 0) {
    await check(nodes, link);
    await pause(PAUSE_TICKS);
  }
  link.isMonitored = false;
}

module.exports = { answered, monitor };
