// SPDX-License-Identifier: Apache-2.0
// The holder of a lock or leader of an election, and waiting for another one.
'use strict';
const { onAbort } = require('./abort.js');
const { InvalidArgument, LightconeError } = require('./errors.js');

const VALUE = /^([0-9a-f]{32})(?: (.*))?$/s;
const PAUSE_MIN_MS = 20;
const PAUSE_MAX_MS = 2000; // The cluster's clock may jump ahead, and end the key sooner.

async function read(call, key) {
  call.renew();
  const { header, rows: [row] } = await call.ask('Read', { keyspace: call.keyspace, keys: [key], hlc: String(call.nodes.newest) });
  call.nodes.observe(header.certificate.timestamp);
  if (!row.found) return { header };
  const [, owner, text = ''] = VALUE.exec(String(row.value)) ?? [];
  if (!owner) throw new InvalidArgument(`"${key}": the key holds a value that is not a lock`, { key });
  return { header, leader: { owner, text, expiresAt: BigInt(row.expiresAt) } };
}

// Returns at the first change of the key, or when the node is frozen. The watch is only a hint: the next read meets what is wrong.
async function changed(stream) {
  try {
    while ((await stream.receive(2 * PAUSE_MAX_MS)).changes.length === 0);
    return true;
  } catch (error) {
    if (!(error instanceof LightconeError)) throw error;
    return stream.link.isFrozen;
  }
}

// Waits until the key may differ from what `read` has told, for at most `limitMs`.
async function pause(call, key, { leader, header }, limitMs = Infinity) {
  if (call.nodes.isClosed || call.signal?.aborted) return;
  const after = header.certificate.timestamp;
  const leftMs = leader?.expiresAt ? Math.min(...[after, header.hlc].map((now) => Number((leader.expiresAt - BigInt(now)) >> 12n) / 1000)) : Infinity;
  const stream = call.open('Watch', { keyspace: call.keyspace, start: key, end: Buffer.concat([key, Buffer.alloc(1)]), after });
  let wake;
  let timer;
  let unsubscribe;
  await new Promise((resolve, reject) => {
    wake = resolve;
    timer = setTimeout(wake, Math.max(1, Math.ceil(Math.min(Math.max(leftMs, PAUSE_MIN_MS), PAUSE_MAX_MS, limitMs))));
    call.nodes.atClose.add(wake);
    unsubscribe = onAbort(call.signal, wake);
    changed(stream).then((isChanged) => isChanged && wake(), reject);
  }).finally(() => {
    clearTimeout(timer);
    call.nodes.atClose.delete(wake);
    unsubscribe();
    stream.close();
  });
}

async function* observe(call, key) {
  for (let shown; !call.nodes.isClosed;) {
    let state;
    try {
      state = await read(call, key);
    } catch (error) {
      if (call.nodes.isClosed) return;
      throw error;
    }
    const owner = state.leader?.owner ?? '';
    if (owner !== shown) {
      shown = owner;
      yield state.leader && { ...state.leader };
    }
    await pause(call, key, state);
  }
}

module.exports = { read, pause, observe };
