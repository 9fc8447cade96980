// SPDX-License-Identifier: Apache-2.0
// Deletes a range of any size. It names each key, so that concurrent writes cannot push a step over a limit.
'use strict';
const outcome = require('./outcome.js');
const { Cursor, keyAfter } = require('./range.js');
const { pages } = require('./scan.js');

const STEP_KEYS = 1000;

async function clear(call, { start, end }) {
  const request = (fields) => ({ keyspace: call.keyspace, hlc: call.nodes.newest, ...fields });
  async function remove(mutations) {
    try {
      await outcome.commit(call.sequel(), request({ txnId: outcome.newTxnId(), mutations, conditions: [] }), true);
    } catch (error) { // The node adds the index entries of documents, which may not fit in one commit.
      if (error?.reason !== 'TOO_MANY_ENTRIES' || mutations.length === 1) throw error;
      await remove(mutations.slice(0, mutations.length >> 1));
      await remove(mutations.slice(mutations.length >> 1));
    }
  }
  let total = 0;
  for (let next = start, count = STEP_KEYS; count === STEP_KEYS && next.length > 0 && next.compare(end) < 0; total += count) {
    count = 0;
    for await (const { rows } of pages(call.sequel(), new Cursor('', { start: next, end, limit: STEP_KEYS }), request({ at: '0', keysOnly: true }))) {
      if (rows.length === 0) continue; // Any other page lies within one shard.
      await remove(Array.from(rows, ({ key }) => ({ delete: { key } })));
      count += rows.length;
      next = keyAfter(rows.at(-1).key);
    }
  }
  return total;
}

module.exports = { clear };
