// SPDX-License-Identifier: Apache-2.0
// Reads and scans that return what is reachable.
'use strict';
const { brand } = require('./copies.js');
const { toInteger } = require('./options.js');
const { rowsOf } = require('./row.js');

const PARTIAL = ['shardTimeoutMs'];

class Missing {
  constructor({ start, end, shard, status, message }) {
    Object.assign(this, { start, end, shard: Number(shard), status, message });
  }

  // Otherwise `row?.value` would be undefined, as for a key that does not exist.
  get value() {
    throw new TypeError(`the key could not be read; check for \`instanceof Missing\` first (${this.message})`);
  }
}
brand(Missing, 'Missing');

// Returns the request fields, and lets the call wait for several rounds of requests to shards.
function partialOf(call, { shardTimeoutMs = 3000 }) {
  call.expectSlowResponse();
  return { partial: true, shardTimeoutMs: Math.min(toInteger(shardTimeoutMs, 'shardTimeoutMs', 1, 5000), Math.ceil(call.timeoutMs / 3)) };
}

function partialRows(keys, { rows, missing }) {
  const ranges = missing.map((range) => new Missing(range));
  const rangeOf = (key) => ranges.find(({ start, end }) => start.compare(key) <= 0 && end.compare(key) > 0);
  return rowsOf(keys, rows).map((row, i) => (rows[i].missing ? rangeOf(keys[i]) : row));
}

module.exports = { PARTIAL, Missing, partialOf, partialRows };
