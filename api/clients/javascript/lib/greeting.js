// SPDX-License-Identifier: Apache-2.0
// The first call on a connection. It checks that the node is supported and in the right cluster, and that no other would serve better.
'use strict';
const liveness = require('./liveness.js');
const wire = require('./wire.js');
const { Notifier } = require('./abort.js');
const { Cancelled, DeadlineExceeded, NotSupported, Unavailable, onNextNode } = require('./errors.js');

const EMPTY = Buffer.alloc(0);
const CLUSTER_VERSION_MIN = 13;
const STARTUP_TIMEOUT_MS = 1000; // A node that is not serving may be stuck in its startup.
const RELEASE_REMEDY = "but this client needs 0.5 or later; upgrade the cluster, or use a client of the node's release";

// The refusal is final once all addresses have it, unless the client has seen a supported node.
function unsupported({ cluster }, { address }, message) {
  cluster.unsupported.add(address);
  const error = new NotSupported(message, { address });
  return !cluster.hasEpoch && cluster.addresses.every((it) => cluster.unsupported.has(it)) ? error : onNextNode(error);
}

// A node of 0.5 that is not serving may have an incomplete catalog, and thus too low a version. Later releases enforce it themselves.
async function checkRelease(nodes, link, isServing, options) {
  const timeoutMs = Math.min(options.timeoutMs, isServing ? Infinity : STARTUP_TIMEOUT_MS);
  const { version, clusterVersion } = await wire.unary(nodes, link, 'ClusterStatus', EMPTY, { ...options, timeoutMs }).catch((error) => {
    if (error instanceof Cancelled) throw error;
    return {}; // The caller's request gets its own error.
  });
  if (version === '0.4') throw unsupported(nodes, link, `the node runs release 0.4, ${RELEASE_REMEDY}`);
  if (version === '0.5' && isServing && clusterVersion < CLUSTER_VERSION_MIN) {
    throw unsupported(nodes, link, `the node runs release 0.5 at cluster version ${clusterVersion}, but this client needs version `
      + `${CLUSTER_VERSION_MIN}; run \`lightcone cluster upgrade\` with the CLI of 0.5`);
  }
}

async function introduce(nodes, link, options) {
  const { cluster } = nodes;
  const { address } = link;
  const { clusterId, serving } = await wire.unary(nodes, link, 'Hello', EMPTY, options).catch((error) => {
    if (!(error instanceof NotSupported)) throw error;
    throw unsupported(nodes, link, `the server is not a Lightcone node, or runs release 0.3 or earlier, ${RELEASE_REMEDY}`);
  });
  const id = clusterId.toString('hex');
  cluster.id ||= id;
  if (id && id !== cluster.id) {
    cluster.foreign.add(address);
    throw new Unavailable(`the node belongs to cluster ${id}, but this client first reached another cluster, ${cluster.id}; `
      + 'check the addresses, or connect again', { address, reason: 'WRONG_CLUSTER' });
  }
  cluster.foreign.delete(address);
  const successor = !serving && await liveness.findServing(nodes, link, cluster.alternatives(address));
  if (successor) {
    nodes.leave(link, successor);
    throw new Unavailable('the node is not serving', { address });
  }
  if (!cluster.hasEpoch) await checkRelease(nodes, link, serving, options); // An epoch proves that the cluster is recent enough.
  cluster.unsupported.delete(address);
  link.isGreeted = id !== ''; // A node that has not joined a cluster is asked again.
}

function start(nodes, link, timeoutMs) {
  const greeting = { waiters: 0, isOver: false, error: undefined, over: new Notifier(), unwanted: new AbortController() };
  introduce(nodes, link, { timeoutMs, signal: greeting.unwanted.signal }).catch((error) => { greeting.error = error; }).finally(() => {
    greeting.isOver = true;
    greeting.over.notify();
  });
  return greeting;
}

// Concurrent callers share one greeting, and its failure. It is canceled when all of them have given up.
async function greet(nodes, link, timeoutMs, signal) {
  if (!link.greeting || link.greeting.isOver || link.greeting.unwanted.signal.aborted) link.greeting = start(nodes, link, timeoutMs);
  const { greeting } = link;
  greeting.waiters += 1;
  await greeting.over.wait(signal, greeting.waiters === 1 ? Infinity : timeoutMs);
  greeting.waiters -= 1;
  if (greeting.waiters === 0 && !greeting.isOver) greeting.unwanted.abort();
  if (signal?.aborted) throw new Cancelled('the call was aborted', { address: link.address });
  if (!greeting.isOver) throw new DeadlineExceeded('the node did not respond in time', { address: link.address });
  if (greeting.error) throw greeting.error;
}

module.exports = { greet };
