// SPDX-License-Identifier: Apache-2.0
// Each call of the JavaScript package on a sound cluster. calls_test.py runs it, with LIGHTCONE_URL and URLS (the path of urls.json).
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import test from 'node:test';
import * as lightcone from 'lightcone-db';
import { outside } from './helpers.mjs';
import { connect, consume, emit, put } from 'lightcone-db';

const MIB = 1 << 20;
const db = await connect(undefined, { timeoutMs: 120000 });
const bytes = (text) => Buffer.from(text, 'latin1');

async function take(iterable, count = Infinity) {
  const items = [];
  for await (const item of iterable) if (items.push(item) === count) break;
  return items;
}
const texts = async (rows) => (await take(rows)).map((row) => row.map(String));

test('import and require give the same things', () => {
  const required = createRequire(import.meta.url)('lightcone-db');
  for (const name of Object.keys(required)) assert.equal(lightcone[name], required[name], name);
});

test('a bad URL says what is wrong', async () => {
  for (const [url, name, text] of JSON.parse(readFileSync(process.env.URLS))) {
    await assert.rejects(connect(url), (error) => error instanceof lightcone[name] && error.message.includes(text) && !error.message.includes('secret'), url);
  }
});

test('keys and values', async () => {
  const first = await db.put('grüße', 'é');
  assert.ok(await db.put(new Uint8Array([0, 255]), '') > first);
  await db.delete('grüße');
  assert.deepEqual(await db.getMany(['grüße', bytes('\0\xff'), 'never']), [undefined, Buffer.alloc(0), undefined]);
  assert.deepEqual(await db.get('grüße', { at: first }), Buffer.from([0xc3, 0xa9]));
  await db.add('n', 2n ** 62n);
  await db.add('n', -1);
  assert.equal(BigInt(await db.get('n')), 2n ** 62n - 1n);
  await assert.rejects(db.put('k', 5), /TypeError: the value must be a string or bytes, not number/);
  await assert.rejects(db.add('n', 0.5), TypeError);
  await assert.rejects(db.add('n', 2n ** 63n), lightcone.InvalidArgument);
});

test('scans have their prefix and all pages', async () => {
  const keys = ['ba', 'ba\xff', 'ba\xff\xff\x01', 'bb', ...Array.from({ length: 2500 }, (_, i) => `bi${1000 + i}`), '\xff\xff'];
  const before = await db.commit(keys.map((key) => put(bytes(key), bytes(key))));
  for (const prefix of ['b', 'ba', 'ba\xff', '\xff', 'none']) {
    const rows = keys.filter((key) => key.startsWith(prefix)).map((key) => [bytes(key), bytes(key)]);
    assert.deepEqual((await take(db.scan(bytes(prefix)))).map((row) => [...row]), rows);
    assert.deepEqual((await db.transact((txn) => take(txn.scan(bytes(prefix))))).map((row) => [...row]), rows);
    for (const pages of [await take(db.scanPages(bytes(prefix))), await db.transact((txn) => take(txn.scanPages(bytes(prefix))))]) {
      assert.deepEqual([pages.flat(), pages.length], [rows, Math.ceil(rows.length / 1000)]);
    }
  }
  await db.delete('bb');
  assert.deepEqual(await texts(db.scan('bb', { at: before })), [['bb', 'bb']]);
  assert.deepEqual(await take(db.scanPages('bb', { at: before })), [[[bytes('bb'), bytes('bb')]]]);
});

test('errors name their cause', async () => {
  const refused = { name: 'InvalidArgument', status: 'INVALID_ARGUMENT', message: /4097 bytes/, limit: 4096, field: /mutations\[0\].put.key$/ };
  await assert.rejects(db.put('k'.repeat(4097), 'v'), refused);
  await assert.rejects(db.transact((txn) => Promise.all([txn.put('k'.repeat(4097), 'v'), txn.put('a', Buffer.alloc(MIB / 2))])), refused);
  const other = await connect(`${process.env.LIGHTCONE_URL}x`);
  for (const act of [() => other.get('a'), () => take(other.scan()), () => take(other.watch()), () => other.transact((txn) => txn.get('a'))]) {
    await assert.rejects(act, { name: 'NotFound', message: /keyspace/ });
  }
  await assert.rejects(take(db.consume('other')), { name: 'NotFound', message: /topic/ });
});

test('messages up to the limits of a node', async () => {
  const keys = Array.from({ length: 15 }, (_, i) => `d${10 + i}`);
  const values = keys.map(() => randomBytes(MIB));
  await db.commit(keys.map((key, i) => put(key, values[i])));
  assert.ok(Buffer.concat(await db.getMany(keys)).equals(Buffer.concat(values)));
  await db.transact(async (txn) => Promise.all((await txn.getMany(keys)).map((value, i) => txn.put(`x${keys[i]}`, value))));
  assert.ok(Buffer.concat((await take(db.scan('xd'))).map(([, value]) => value)).equals(Buffer.concat(values)));
  for (const length of [16, 18]) await assert.rejects(db.commit(Array.from({ length }, (_, i) => put(`i${i}`, values[0]))), lightcone.InvalidArgument);
});

test('a transaction sees its writes in the order of the calls, and runs again after a conflict', async () => {
  const seen = [];
  await db.put('t/x', 'old');
  const result = await db.transact(async (txn) => {
    if (seen.push(await txn.get('t/a')) === 1) await outside(() => db.put('t/a', 'theirs'));
    const [before, , after] = await Promise.all([txn.get('t/i'), txn.put('t/i', 'mine'), txn.get('t/i')]);
    assert.deepEqual([before, after], [undefined, bytes('mine')]);
    await txn.delete('t/x');
    await txn.add('t/y', 2);
    return texts(txn.scan('t/'));
  }, { timeoutMs: Infinity });
  const rows = [['t/a', 'theirs'], ['t/i', 'mine'], ['t/y', '2']];
  assert.deepEqual([result, seen, await texts(db.scan('t/'))], [rows, [undefined, bytes('theirs')], rows]);
});

test('a transaction tells its id and timestamp', async () => {
  const { id, timestamp } = await db.transact((txn) => txn.put('stamped', '1').then(() => txn));
  assert.equal(await db.settle(id, 'stamped'), timestamp);
  assert.deepEqual([await db.get('stamped', { at: timestamp - 1n }), await db.get('stamped', { at: timestamp })], [undefined, bytes('1')]);
});

test('a transaction that fails commits nothing', async () => {
  const afterWrite = (act) => db.transact((txn) => txn.put('f', 'never').then(() => act(txn)));
  await assert.rejects(afterWrite(async (txn) => { throw new RangeError(await txn.get('f')); }), /RangeError: never/);
  await assert.rejects(afterWrite((txn) => txn.get('').catch(() => {})), lightcone.InvalidArgument);
  await assert.rejects(afterWrite((txn) => { txn.put('f', 5); }), TypeError);
  await assert.rejects(afterWrite((txn) => txn.add('f/n', -1, { min: 0 })), { name: 'ConditionFailed', message: '"f/n": the counter would go out of bounds' });
  await assert.rejects(afterWrite((txn) => txn.add(['stock', 7], -1, { min: 0 })), { message: "[ 'stock', 7 ]: the counter would go out of bounds" });
  await assert.rejects((await db.transact((txn) => txn)).put('f', 'never'), /has ended/);
  assert.equal(await db.get('f'), undefined);
});

test('many transactions share a hot key', async () => {
  const values = await Promise.all(Array.from({ length: 40 }, () => db.transact(async (txn) => {
    const value = Number(await txn.get('hot') ?? 0);
    await txn.put('hot', String(value + 1));
    return value;
  })));
  assert.deepEqual(values.sort((a, b) => a - b), [...values.keys()]);
});

test('effects come in order until they are done', async () => {
  const notBefore = new Date(Date.now() + 86400000);
  await db.commit([emit('mails', 'a', 'not due', { notBefore }), emit('mails', 'k', '1', { headers: { to: 'ann' } }), emit('mails', 'k', '2')]);
  const seen = [];
  let last;
  for await (last of db.consume('mails')) {
    const turn = seen.push([String(last.payload), last.headers]);
    if (turn === 1) last.later(10);
    if (turn === 2) last.refuse('no');
    if (turn === 3) {
      last.working();
      await db.transact((txn) => txn.consume(last));
    }
    if (turn >= 3) last.done();
    if (turn === 4) break;
  }
  assert.deepEqual(seen, [...Array(3).fill(['1', { to: 'ann' }]), ['2', {}]]);
  await assert.rejects(db.commit([consume(last)]), { name: 'ConditionFailed', message: /already consumed/ });
  await assert.rejects(db.transact((txn) => Promise.all([txn.add('sent', 1, { min: 0 }), txn.consume(last)])), /": the outbox message was already consumed$/);
});

test('a watch shows what follows its start', async () => {
  await db.put('k/old', '0');
  const watch = db.watch('k/');
  const start = await watch.start();
  const [first, , second] = [await db.put('k/a', '1'), await db.put('other', '1'), await db.delete('k/old')];
  const changes = [{ key: bytes('k/a'), value: bytes('1'), timestamp: first }, { key: bytes('k/old'), value: undefined, timestamp: second }];
  assert.deepEqual(await take(watch, 2), changes);
  for await (const [batch, resolved] of db.watch('k/', { after: first }).batches()) {
    if (batch.length === 0) continue;
    assert.deepEqual(batch, changes.slice(1));
    assert.ok(start < first && second <= resolved);
    break;
  }
});

test('closing ends streams and refuses calls', async () => {
  await db.commit([emit('mails', 'k')]);
  const streams = [db.consume('mails'), db.watch('none').batches()];
  await Promise.all(streams.map((stream) => stream.next()));
  const loops = streams.map((stream) => take(stream));
  db.close();
  await Promise.all(loops);
  await assert.rejects(db.put('a', 'b'), { name: 'Cancelled', message: /closed/ });
});
