// SPDX-License-Identifier: Apache-2.0
// Warnings: those that nodes attach to responses, and those about arguments that a release accepted.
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

const aboutArgument = (text) => once(text, 'LIGHTCONE_ARGUMENT');

// The stack shows where the mistake is, with `node --trace-warnings`.
const aboutBypass = (text) => once(text, 'LIGHTCONE_BYPASS');

module.exports = { fromNode, aboutArgument, aboutBypass };
