// SPDX-License-Identifier: Apache-2.0
// Picks a nearby node at random, so that busy clients with the same URL do not all use the first one.
'use strict';
const { randomInt } = require('node:crypto');
const wire = require('./wire.js');
const { clearTimeout, performance, setTimeout } = require('./clock.js');
const { accepts } = require('./probe.js');

const CANDIDATES_MAX = 8;
const SEARCH_MS = 1500;
const ROUNDS = 3; // The first includes the handshake.
const SLOWER_MAX = 2; // times the current round trip, plus SLACK_MS
const SLACK_MS = 2;

// Returns the node's greeting with its shortest round trip, or undefined.
async function measure(nodes, link, signal) {
  let best;
  for (let round = 0; round < ROUNDS; round += 1) {
    const began = performance.now();
    const hello = !signal.aborted && await wire.unary(nodes, link, 'Hello', Buffer.alloc(0), { timeoutMs: SEARCH_MS, signal }).catch(() => {});
    if (!hello) return undefined;
    best = { ...hello, ms: Math.min(best?.ms ?? Infinity, performance.now() - began) };
  }
  return best;
}

// Returns the addresses that precede the current one in a random order. Taking the first that qualifies gives each the same chance.
function draw({ addresses }, current) {
  const rest = [...addresses];
  const drawn = [];
  while (rest.length > 0 && drawn.length < CANDIDATES_MAX) {
    const [address] = rest.splice(randomInt(rest.length), 1);
    if (address === current) break;
    drawn.push(address);
  }
  return drawn;
}

const isPeer = (own, other) => other.serving && other.clusterId.equals(own.clusterId) && other.region === own.region && other.ms <= SLOWER_MAX * own.ms + SLACK_MS;

// Returns a link from `dial(address)` whose node has answered, or undefined to stay.
async function choose(nodes, current, dial) {
  const links = draw(nodes.cluster, current.address).map(dial);
  if (links.length === 0) return undefined;
  const search = new AbortController();
  const stop = () => search.abort();
  const timer = setTimeout(stop, SEARCH_MS);
  nodes.atClose.add(stop);
  const results = links.map(async (link) => await accepts(link.address, search.signal) && measure(nodes, link, search.signal));
  const own = await measure(nodes, current, search.signal);
  let chosen;
  for (let i = 0; own && !chosen && i < links.length; i += 1) {
    const other = await results[i];
    if (other && isPeer(own, other)) chosen = links[i];
  }
  stop();
  clearTimeout(timer);
  nodes.atClose.delete(stop);
  links.filter((link) => link !== chosen).forEach((link) => link.client.close());
  return chosen;
}

module.exports = { choose };
