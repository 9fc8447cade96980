// SPDX-License-Identifier: Apache-2.0
// The holder of a lock or leader of an election, and waiting for another one.
'use strict';
const { HEARTBEAT_MS } = require('./call.js');
const { InvalidArgument, named } = require('./errors.js');
const { serializable } = require('./json.js');

const VALUE = /^([0-9a-f]{32})(?: (.*))?$/s;

const leaderOf = (holder) => (holder ? serializable({ owner: holder.owner, text: String(holder.text), expiresAt: holder.expiresAt }) : undefined);

async function read(call, key) {
  call.renew();
  const { header, rows: [row] } = await call.ask('Read', { keyspace: call.keyspace, keys: [key], hlc: call.nodes.newest });
  call.nodes.observe(header.certificate.timestamp);
  if (!row.found) return undefined;
  const [, owner, text = ''] = VALUE.exec(String(row.value)) ?? [];
  if (!owner) throw new InvalidArgument(`${named(key)}: the key holds a value that is not a lock`, { key });
  return leaderOf({ owner, text, expiresAt: row.expiresAt });
}

async function* states(call, key) {
  call.renew();
  for (;;) {
    let stream;
    try {
      stream = await call.open('Observe', () => ({ keyspace: call.keyspace, key, hlc: call.nodes.newest }));
      for (;;) {
        const { header, holder } = await stream.receive(call.attemptMs() + HEARTBEAT_MS);
        call.nodes.observe(header?.certificate?.timestamp ?? 0n);
        yield leaderOf(holder);
        call.renew();
      }
    } catch (error) {
      await call.recover(error);
    } finally {
      stream?.close();
    }
  }
}

async function* observe(call, key) {
  let shown;
  try {
    for await (const leader of states(call, key)) {
      const owner = leader?.owner ?? '';
      if (call.nodes.isClosed) return;
      call.signal?.throwIfAborted();
      if (owner !== shown) yield leader;
      shown = owner;
    }
  } catch (error) {
    if (!call.nodes.isClosed) throw error;
  }
}

module.exports = { leaderOf, read, observe };
