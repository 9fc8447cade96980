// SPDX-License-Identifier: Apache-2.0
// The first call on a connection. It checks that the node belongs to the right cluster, and that no other node would serve better.
'use strict';
const liveness = require('./liveness.js');
const wire = require('./wire.js');
const { Notifier } = require('./abort.js');
const { Cancelled, DeadlineExceeded, NotSupported, Unavailable } = require('./errors.js');

const NO_CHANGES = wire.encode('MapGet', { sinceVersion: String(2n ** 63n) });

// Releases up to 0.3 have no Hello.
async function askReleasedNode(nodes, link, options) {
  link.isLegacy = true;
  const { clusterId } = await wire.unary(nodes, link, 'MapGet', NO_CHANGES, options).catch((error) => {
    if (nodes.cluster.id || !error.fromNode) throw error;
    return { clusterId: '' }; // There is nothing to compare it with, and the caller's request gets its own error.
  });
  return { clusterId, serving: nodes.cluster.addresses.length === 1 || liveness.isServing(await wire.unary(nodes, link, 'Check', liveness.REQUEST, options)) };
}

async function introduce(nodes, link, options) {
  const { cluster } = nodes;
  const { address } = link;
  const { clusterId, serving } = await wire.unary(nodes, link, 'Hello', Buffer.alloc(0), options).catch((error) => {
    if (!(error instanceof NotSupported)) throw error;
    return askReleasedNode(nodes, link, options);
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
