// SPDX-License-Identifier: Apache-2.0
// Warns, once per process and keyspace, that a default TTL does not apply to counters.
'use strict';

const INTERVAL_MS = 600000; // between lookups, since a keyspace can get a TTL later
const TIMEOUT_MS = 3000;

const nextLookup = new Map();

const skipsDefault = ({ merge, assign, increment }) => merge || assign || (increment && !increment.ttlMs);

// The commit has succeeded, so a failed lookup is not an error.
async function warnIfSkipped(call, committed) {
  if (!committed.some(skipsDefault)) return;
  const target = `${call.nodes.addresses}/${call.keyspace}`;
  if (performance.now() < (nextLookup.get(target) ?? 0) || call.left() <= 0) return;
  nextLookup.set(target, performance.now() + INTERVAL_MS);
  const listing = await call.sequel({ timeoutMs: Math.min(call.left(), TIMEOUT_MS) }).once('KeyspaceList', Buffer.alloc(0)).catch(() => {});
  if (!listing?.keyspaces.some((it) => it.name === call.keyspace && it.ttlMs !== '0' && !it.deletion)) return;
  nextLookup.set(target, Infinity);
  process.emitWarning(`the default TTL of keyspace "${call.keyspace}" does not apply to counters: a counter expires only if the add or increment `
    + 'that creates it has ttlMs, and a set never does', { code: 'LIGHTCONE_COUNTER_TTL' });
}

module.exports = { warnIfSkipped };
