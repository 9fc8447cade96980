// SPDX-License-Identifier: Apache-2.0
// The warnings that nodes attach to responses.
'use strict';

const TEXTS_MAX = 1000;
const TEXT_MAX = 1024;

const emitted = new Set();

// Emits each distinct text once per process.
function once(text, code) {
  if (emitted.has(text)) return;
  if (emitted.size >= TEXTS_MAX) emitted.clear();
  emitted.add(text);
  process.emitWarning(text, { code });
}

// Releases gave the warning about a commit of counters or sets a code of its own.
function fromNode({ header }, mutations = []) {
  if (!header?.warning) return;
  const hasCounters = mutations.some(({ merge, assign, increment }) => merge || assign || increment);
  once(header.warning.slice(0, TEXT_MAX), hasCounters ? 'LIGHTCONE_COUNTER_TTL' : 'LIGHTCONE_NODE');
}

module.exports = { fromNode };
