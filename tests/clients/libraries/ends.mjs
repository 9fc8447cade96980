// SPDX-License-Identifier: Apache-2.0
// Keys that end, in the JavaScript package. ends_test.py runs it, with LIGHTCONE_URL of a keyspace whose default is an hour.
import assert from 'node:assert/strict';
import test from 'node:test';
import { absent, connect, exists, put, timeOf } from 'lightcone-db';

const MS = 1000n << 12n;
const HOUR = 3600000n * MS;
const LATER = new Date('2100-01-02T03:04:05.678Z');
const db = await connect(undefined, { timeoutMs: 120000 });

async function take(iterable, count = Infinity) {
  const items = [];
  for await (const item of iterable) if (items.push(item) === count) break;
  return items;
}

test('each row says when it ends', async () => {
  const watch = db.watch('k');
  await watch.start();
  const ends = [{ ttlMs: 7200000 }, { expiresAt: LATER }, { ttlMs: Infinity }, { expiresAt: 0n }, undefined];
  const keys = ends.map((_, number) => `k${number}`);
  const at = await db.commit(keys.map((key, number) => put(key, 'v', ends[number])));
  const rows = await db.getRows(keys);
  assert.deepEqual(rows.map((row) => timeOf(row.expiresAt)), [timeOf(at + 2n * HOUR), LATER, undefined, undefined, timeOf(at + HOUR)]);
  const changes = (await take(watch, keys.length)).sort((a, b) => a.key.compare(b.key));
  const scanned = await take(db.scan('k'));
  const shared = ({ key, value, expiresAt }) => ({ key, value, expiresAt });
  for (const others of [scanned, changes, ...await db.transact(async (txn) => [await txn.getRows(keys), await take(txn.scan('k'))])]) {
    assert.deepEqual(others.map(shared), rows.map(shared));
  }
  assert.deepEqual([...scanned[0]], [Buffer.from('k0'), Buffer.from('v')]);
  assert.equal(await db.getRow('none'), undefined);
});

test('a key is gone at its end', async () => {
  const { timestamp: at } = await db.transact((txn) => txn.put('a', 'v', { ttlMs: 50 }).then(() => txn));
  const { expiresAt } = await db.getRow('a', { at });
  assert.deepEqual(timeOf(expiresAt), timeOf(at + 50n * MS));
  while (await db.get('a'));
  assert.deepEqual([await db.get('a', { at: expiresAt - 1n }), await db.get('a', { at: expiresAt })], [Buffer.from('v'), undefined]);
  await assert.rejects(db.put('x', 'v', { expiresAt: new Date(0) }), /before 2001/);
  await db.put('x', 'v', { expiresAt: new Date('2020-01-01') });
  assert.equal(await db.get('x'), undefined);
});

test('a transaction takes conditions', async () => {
  assert.equal(await db.transact(() => 5, { when: [absent('z')] }), 5);
  for (const body of [(txn) => txn.get('b'), (txn) => txn.put('b', 'v')]) {
    await assert.rejects(db.transact(body, { when: [absent('i'), exists('z')] }), { name: 'ConditionFailed', key: Buffer.from('z') });
  }
  assert.equal(await db.get('b'), undefined);
});

test('bad arguments are named', async () => {
  for (const ttlMs of [0, -1, NaN, 1e13]) assert.throws(() => put('k', 'v', { ttlMs }), /InvalidArgument: the ttl must be greater than 0/);
  assert.throws(() => put('k', 'v', { ttlMs: 1, expiresAt: 0n }), /not both/);
  assert.throws(() => put('k', 'v', { expiresAt: new Date('soon') }), /invalid date/);
  for (const end of [60, { ttl: 60 }, { ttlMs: '60' }, { expiresAt: Date.now() }]) assert.throws(() => put('k', 'v', end), TypeError);
  await assert.rejects(db.lock('l', { ttlMs: 15 }), /lock TTL/);
  await assert.rejects(db.lock('l', { waitMs: -1 }), /wait must be/);
  await assert.rejects(db.lock(''), /must not be empty/);
  await assert.rejects(db.campaign('l', 'é'.repeat(513)), /1026 bytes/);
  await assert.rejects(db.campaign('l'), TypeError);
  await db.put('data', 'v');
  for (const call of [db.lock, db.leader]) await assert.rejects(call.call(db, 'data'), /"data": the key holds a value that is not a lock/);
});

test('a signal ends a wait, and no lock', async () => {
  const taken = new AbortController();
  const lock = await db.campaign('m', 'a text', { ttlMs: 600000, signal: taken.signal });
  taken.abort();
  await assert.rejects(db.lock('m', { signal: AbortSignal.timeout(100) }), { name: 'TimeoutError' });
  await assert.rejects(take(db.observe('m', { signal: AbortSignal.timeout(100) })), { name: 'TimeoutError' });
  assert.deepEqual(await db.leader('m'), { owner: lock.owner, text: 'a text', expiresAt: (await db.getRow('m')).expiresAt });
  assert.deepEqual([lock.held, await lock.release(), lock.held, lock.lost.aborted, await lock.release()], [true, true, false, false, false]);
});
