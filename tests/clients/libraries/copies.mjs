// SPDX-License-Identifier: Apache-2.0
// Two copies of the package, as a bundler makes them, share one connection.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as first from 'lightcone-db';
import second from './copy/index.js';
import { open, take } from './helpers.mjs';

const db = await open();

test('errors', async () => {
  class Own extends second.ConditionFailed {}
  const error = await db.put('k', '', { when: [second.exists('k')] }).catch((it) => it);
  assert.notEqual(first.ConditionFailed, second.ConditionFailed);
  const kinds = [second.ConditionFailed, second.LightconeError, second.Duplicate, second.NotFound, Own];
  assert.deepEqual(kinds.map((kind) => error instanceof kind), [true, true, false, false, false]);
  assert.deepEqual([new Own(''), null, 'text'].map((it) => it instanceof Own && it instanceof first.ConditionFailed), [true, false, false]);
});

test('packed keys and other values', async () => {
  await db.commit([second.put(['a'], ''), second.put(['a\0b'], '')]);
  assert.equal((await take(db.scan(second.pack(['a'])))).length, 1);
  await db.putJson('n', new second.JsonNumber('1e999'));
  assert.equal(String(await db.get('n')), '1e999');
  assert.ok(new first.Subspace('a') instanceof second.Subspace && new first.Missing({}) instanceof second.Missing);
});

test('transactions', async (t) => {
  const other = await second.connect(undefined, { timeoutMs: 120000 });
  t.after(() => other.close());
  await db.transact(async (txn) => {
    await assert.rejects(other.put('k', ''), { reason: 'OUTSIDE_TRANSACTION' });
    await second.outsideTransaction(() => db.put('outside', ''));
    await other.collection('users').within(txn).put(1, { name: 'Ann' });
  });
  assert.deepEqual(await db.collection('users').get(1), { name: 'Ann' });
});

test('close', () => db.close());
