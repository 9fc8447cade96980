// SPDX-License-Identifier: Apache-2.0
// Deletes a range of any size. It names each key, so that concurrent writes cannot push a step over a limit.
'use strict';
const outcome = require('./outcome.js');
const { Cursor, keyAfter } = require('./range.js');
const { pages } = require('./scan.js');

const STEP_KEYS = 1000;

async function clear(call, { start, end }) {
  const request = (fields) => ({ keyspace: call.keyspace, hlc: call.nodes.newest, ...fields });
  let total = 0;
  for (let next = start, count = STEP_KEYS; count === STEP_KEYS && next.length > 0 && next.compare(end) < 0; total += count) {
    count = 0;
    for await (const { rows } of pages(call.sequel(), new Cursor('', { start: next, end, limit: STEP_KEYS }), request({ at: '0', keysOnly: true }))) {
      if (rows.length === 0) continue; // Any other page lies within one shard.
      const mutations = Array.from(rows, ({ key }) => ({ delete: { key } }));
      await outcome.commit(call.sequel(), request({ txnId: outcome.newTxnId(), mutations, conditions: [] }), true);
      count += rows.length;
      next = keyAfter(rows.at(-1).key);
    }
  }
  return total;
}

module.exports = { clear };
