// SPDX-License-Identifier: Apache-2.0
// Finds out that a node is frozen or not serving, while another one would do better.
'use strict';
const { setTimeout: sleep } = require('node:timers/promises');
const grpc = require('@grpc/grpc-js');
const { clearTimeout, performance, setTimeout } = require('./clock.js');
const { accepts } = require('./probe.js');

const REQUEST = Buffer.from('\n\x11lightcone.v1.Data'); // a health check of the service that needs a quorum
const NOT_SERVING = Buffer.of(8, 2);

// Waits are counted in ticks, so a blocked event loop counts as one tick.
const TICK_MS = 100;
const PAUSE_TICKS = 3; // between probes
const SUSPECT_TICKS = 2; // until other nodes are asked, plus ROUND_TRIPS
const GRACE_TICKS = 4; // after another node has answered, plus ROUND_TRIPS
const ROUND_TRIPS = 2;
const ROUND_TRIP_MAX_MS = 5000;
const WITNESS_TICKS = 30; // until the other nodes are dialed again
const SEARCH_TICKS = 8; // to find a node that is serving
const REFRESH_MS = 4500; // between the probes of a single node, from which long streams learn a new epoch
const NARROW_MS = 30000; // for which a slow response is remembered
const NOISE_BYTES = 1024; // per sample; more than health checks and pings need

const same = (bytes) => bytes;
const isServing = (response) => response !== undefined && !NOT_SERVING.equals(response);
const pause = (ticks) => sleep(ticks * TICK_MS, undefined, { ref: false });

// Notices that a large response is arriving: the connection receives data, but no call gets a result.
function sample(nodes, link) {
  const bytes = [...link.sockets].reduce((sum, socket) => sum + socket.bytesRead, 0);
  if (link.hasAnswered && bytes - link.sampledBytes > NOISE_BYTES && !link.hasDelivered) {
    link.receivingAt = performance.now();
    link.answers += 1;
    nodes.narrowUntil = link.receivingAt + NARROW_MS;
  }
  link.sampledBytes = bytes;
  link.hasDelivered = false;
}

class Probe {
  isDone = false;
  response; // undefined while it is pending, or if it failed
  #nodes;
  #call;
  #wake;

  constructor(nodes, link, onDone) {
    const metadata = grpc.Metadata.fromHttp2Headers(nodes.cluster.headers);
    this.#nodes = nodes;
    this.link = link;
    this.#call = link.client.makeUnaryRequest('/grpc.health.v1.Health/Check', same, same, REQUEST, metadata, (error, response) => {
      this.isDone = true;
      this.response = error ? undefined : response;
      this.#wake?.();
      onDone?.();
    }).on('metadata', nodes.cluster.onHeaders);
  }

  // Also gives up when no call uses the link, because a pending probe keeps the process alive.
  async endsWithin(ticks) {
    for (let tick = 0; tick < ticks && !this.isDone; tick += 1) {
      await new Promise((resolve) => {
        this.#wake = resolve;
        pause(1).then(resolve);
      });
      if (!this.isDone) sample(this.#nodes, this.link);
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
  const others = nodes.cluster.alternatives(probe.link.address);
  const asked = [];
  try {
    for (let tick = 0; tick < others.length + WITNESS_TICKS; tick += 1) {
      if (tick < others.length) asked.push(new Probe(nodes, nodes.sibling(probe.link, others[tick])));
      if (await probe.endsWithin(1)) break;
      const witness = asked.find((other) => other.response);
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

async function serves(nodes, link, address, signal) {
  if (!await accepts(address, signal) || signal.aborted) return false;
  let probe;
  await new Promise((resolve) => {
    probe = new Probe(nodes, nodes.sibling(link, address), resolve);
    signal.addEventListener('abort', resolve);
  });
  probe.cancel();
  probe.link.client.close();
  return isServing(probe.response);
}

// Returns one of the addresses that pass a health check within a short time.
async function findServing(nodes, link, addresses) {
  const searches = addresses.map(() => new AbortController());
  const stop = () => searches.forEach((search) => search.abort());
  const timer = setTimeout(stop, SEARCH_TICKS * TICK_MS);
  let found;
  nodes.atClose.add(stop);
  await Promise.all(addresses.map(async (address, i) => {
    if (nodes.isClosed || !await serves(nodes, link, address, searches[i].signal)) return;
    found ??= address;
    stop();
  }));
  nodes.atClose.delete(stop);
  clearTimeout(timer);
  return found;
}

// Probes the node once, and abandons the link if the node is frozen or not serving.
async function check(nodes, link) {
  const roundTripMs = nodes.roundTripsMs.get(link.address) ?? 0;
  const doubledMs = Math.min(2 * roundTripMs + TICK_MS, ROUND_TRIP_MAX_MS);
  const distanceTicks = Math.floor(ROUND_TRIPS * roundTripMs / TICK_MS);
  const isConnected = link.answers > 0; // Otherwise the probe also measures the handshake.
  const began = performance.now();
  const probe = new Probe(nodes, link);
  while (!await probe.endsWithin(SUSPECT_TICKS + distanceTicks)) {
    if (performance.now() - link.receivingAt < SUSPECT_TICKS * TICK_MS) continue;
    const { answers } = link; // The probe may be queued behind other calls.
    const witness = await findWitness(nodes, probe);
    if (witness && !await probe.endsWithin(GRACE_TICKS + distanceTicks) && link.answers === answers) {
      nodes.roundTripsMs.set(link.address, doubledMs); // If the node was only slow, it gets longer next time.
      probe.cancel();
      nodes.abandon(link, witness, 'the node is not responding');
      return;
    }
  }
  if (isConnected && probe.response) nodes.roundTripsMs.set(link.address, Math.min((roundTripMs + performance.now() - began) / 2, doubledMs));
  if (!probe.response || isServing(probe.response)) return;
  const successor = await findServing(nodes, link, nodes.cluster.alternatives(link.address));
  if (successor) nodes.abandon(link, successor, 'the node is not serving');
  else await pause(SEARCH_TICKS);
}

async function refresh(nodes, link) {
  link.refreshedAt = performance.now();
  const probe = new Probe(nodes, link);
  await probe.endsWithin(SEARCH_TICKS);
  probe.cancel();
}

// Records how long a call took. Fast calls cause no probes, so nothing else would lower an estimate that a freeze has raised.
function answered(nodes, link, ms) {
  link.answers += 1;
  if (ms < (nodes.roundTripsMs.get(link.address) ?? 0)) nodes.roundTripsMs.set(link.address, ms);
}

// Checks the node for as long as calls use the link.
async function monitor(nodes, link) {
  link.isMonitored = true;
  await pause(PAUSE_TICKS);
  while (!nodes.isClosed && !link.abandoned && link.calls.size > 0) {
    sample(nodes, link);
    if (nodes.cluster.mayHaveSeveral) await check(nodes, link);
    else if (performance.now() > link.refreshedAt + REFRESH_MS) await refresh(nodes, link);
    await pause(PAUSE_TICKS);
  }
  link.isMonitored = false;
}

module.exports = { REQUEST, answered, findServing, isServing, monitor };
