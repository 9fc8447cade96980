// SPDX-License-Identifier: Apache-2.0
// What the conformance suite cannot express for JavaScript. javascript_test.py runs it, with LIGHTCONE_URL.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http2 from 'node:http2';
import test from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Subspace, emit, pack, put, putJson } from 'lightcone-db';
import { open, outside, startProxy, take, until } from './helpers.mjs';

const db = await open();
test.after(() => db.close());

// Regression: the debit committed without its credits.
test('a function that returns with unfinished work rolls back', async () => {
  const credit = async (txn) => txn.put('t/credit', await txn.get('t/a') ?? '');
  const mistakes = [
    (txn) => { credit(txn).catch(() => {}); },
    (txn) => { take(txn.scan('t/')).catch(() => {}); },
    (txn) => { db.collection('users').within(txn).put(1, {}).catch(() => {}); },
    async (txn) => { // Its read has finished, but the write that depends on it has not been made.
      const read = txn.get('t/a');
      read.then(async () => {
        for (let hop = 0; hop < 20; hop += 1) await null;
        txn.put('t/credit', '');
      });
      await read;
    },
  ];
  for (const mistake of mistakes) {
    await assert.rejects(db.transact((txn) => txn.put('t/debit', '') && mistake(txn)), { name: 'FailedPrecondition', message: /rolled back.*await/ });
  }
  assert.equal(await db.count('t/'), 0);
});

test('a transaction cannot be used after its commit', async () => {
  await db.commit([put('u/1', ''), put('u/2', '')]);
  const [txn, rows] = await db.transact(async (it) => {
    const scan = it.scan('u/');
    it.put('u/3', (await scan.next()).value.key);
    return [it, scan];
  });
  for (const use of [txn.put('u/4', ''), rows.next()].map((it) => assert.rejects(it, { name: 'FailedPrecondition', message: /has ended/ }))) await use;
  assert.equal(await db.count('u/'), 3);
});

// Regression: the unhandled rejection ended the process.
test('a branch that outlives a failed attempt may still write', async () => {
  const txn = await db.transact((it) => Promise.reject(Object.assign(new Error(), { it }))).catch(({ it }) => it);
  txn.put('v/1', '');
  await assert.rejects(txn.put('v/2', ''), { name: 'FailedPrecondition' });
  assert.equal(await db.count('v/'), 0);
});

test('close fails each write that it drops', async () => {
  const other = await open();
  await other.get('c/');
  const writes = Promise.allSettled(Array.from({ length: 600 }, (_, n) => other.put(['c', n], '')));
  await other.close();
  const names = (await writes).map(({ reason }) => reason?.name);
  assert.deepEqual(new Set(names), new Set(['UnknownOutcome', 'Cancelled']));
  assert.ok((await db.getMany(names.flatMap((name, n) => (name === 'Cancelled' ? [['c', n]] : [])))).every((value) => value === undefined));
});

// Regression: a hung job took every slot in turn, and nothing was reported.
test('an overdue handler is aborted and loses its slot', async () => {
  await db.createTopic('hung', { visibilityMs: 1000 });
  await db.commit([emit('hung', 'hangs')]);
  const [stop, errors, signals] = [new AbortController(), [], []];
  await db.work('hung', (job) => (String(job.key) === 'hangs' ? new Promise(() => { signals.push(job.signal); }) : stop.abort()), {
    keepaliveMs: 1000,
    signal: stop.signal,
    onError: (error) => errors.push(error) && db.commit([emit('hung', 'sound')]),
  });
  assert.deepEqual([errors[0].name, signals[0].reason], ['DeadlineExceeded', errors[0]]);
});

// Regression: the unfinished job was acknowledged.
test('a handler that returns at its signal is run again', async () => {
  await db.createTopic('obeys', { visibilityMs: 1000 });
  await db.commit([emit('obeys', 'a')]);
  const stop = new AbortController();
  await db.work('obeys', (job) => once(job.signal, 'abort').then(() => stop.abort()), { keepaliveMs: 1000, signal: stop.signal, onError() {} });
  assert.equal((await db.backlog('obeys')).pending, 1);
});

test('too many hung handlers are an error', async () => {
  await db.createTopic('many', { visibilityMs: 1000 });
  await db.commit(Array.from({ length: 101 }, (_, n) => emit('many', [n])));
  const worker = db.work('many', () => new Promise(() => {}), { concurrency: 101, keepaliveMs: 1000, onError() {} });
  await assert.rejects(worker, { name: 'ResourceExhausted', message: /overdue/ });
});

test('JSON values and subspaces', async () => {
  const [users, ann] = [new Subspace('user'), { name: 'Änn', tags: [1, null] }];
  await db.putJson(users.key(1), ann);
  await db.commit([putJson(users.key(2), 2, { ttlMs: 3600000 }), put('text', 'ann')]);
  await db.transact(async (txn) => txn.putJson(users.key(3), await txn.getJson(users.key(2)) + 1));
  assert.deepEqual([`${await db.get(users.key(1))}`, await db.getJson('none')], ['{"name":"Änn","tags":[1,null]}', undefined]);
  assert.deepEqual((await take(db.scan(users.prefix))).map(([key, value]) => [...users.unpack(key), users.decode(value)]), [[1, ann], [2, 2], [3, 3]]);
  await assert.rejects(db.getJson('text'), { name: 'InvalidArgument', message: /"text" is not JSON/ });
  for (const value of [undefined, [NaN], { a: new Set() }, db.get('text')]) await assert.rejects(db.putJson('k', value), TypeError);
  assert.deepEqual(users.subspace('ann').key(1), pack(['user', 'ann', 1]));
  assert.deepEqual([['user', 1], ['user'], ['users'], ['user\0'], 'user'].map((key) => users.contains(key)), [true, true, false, false, false]);
  assert.throws(() => db.scan(users.prefix, { start: [3] }), { name: 'InvalidArgument', message: /outside the prefix/ });
});

test('rows survive spreading and JSON.stringify', async () => {
  const watch = db.watchKey('row');
  await watch.start();
  const version = await db.put('row', '');
  const [row, [scanned], [change]] = [await db.getRow('row'), await take(db.scan('row')), await take(watch, 1)];
  assert.deepEqual([{ ...row }.version, scanned.version], [version, version]);
  const [copy, , changed] = JSON.parse(JSON.stringify([row, scanned, change]));
  assert.deepEqual([copy.version, changed.timestamp, Buffer.from(copy.key)], [`${version}`, `${version}`, row.key]);
});

test('a copy of a document keeps its version', async () => {
  const notes = db.collection('notes');
  await notes.put(1, { n: 1 });
  const [found] = await notes.find();
  const { version } = await notes.getDocument(1);
  assert.deepEqual([{ ...found }, structuredClone(found)], [found, found]);
  assert.equal(JSON.parse(JSON.stringify(found)).version, `${version}`);
  await notes.put(1, { n: 2 }, { ifVersion: { ...found }.version });
  await assert.rejects(notes.put(1, { n: 3 }, { ifVersion: { ...found }.version }), { name: 'ConditionFailed' });
});

test('a missing version does not make a write unconditional', async () => {
  const drafts = db.collection('drafts');
  await drafts.put(1, { n: 1 }, { ttlMs: 600000 });
  const refusal = { name: 'TypeError', message: /leave the option out/ };
  for (const ifVersion of [undefined, null]) {
    await assert.rejects(drafts.put(1, {}, { ifVersion }), refusal);
    await assert.rejects(drafts.update(1, { n: 2 }, { ifVersion }), refusal);
    await assert.rejects(db.transact((txn) => drafts.within(txn).delete(1, { ifVersion })), refusal);
  }
  assert.deepEqual(await drafts.get(1), { n: 1 });
});

test('a bound that would have no effect is refused', () => {
  assert.throws(() => db.scan(['p', 'ann'], { end: [3] }), /outside the prefix/);
});

test('await using closes and releases', async () => {
  const other = await open();
  const [lock, mirror, watch, consumer] = [await other.lock('lock'), await other.mirror('m'), other.watch('m'), other.consume('mails')];
  for (const resource of [lock, mirror, watch, consumer]) await resource[Symbol.asyncDispose]();
  assert.deepEqual([await db.get('lock'), await take(watch), await take(consumer)], [undefined, [], []]);
  assert.throws(() => mirror.size, { name: 'Cancelled' });
  await other[Symbol.asyncDispose]();
  await assert.rejects(other.commit([]), { name: 'Cancelled' });
});

test('dead letters can be requeued and dropped', async () => {
  await db.createTopic('dead', { refusalsMax: 1 });
  await db.commit(['a', 'ab', 'x'].map((key) => emit('dead', key, key)));
  let count = 0;
  for await (const effect of db.consume('dead')) {
    effect.refuse('bad');
    if ((count += 1) === 3) break;
  }
  await until(async () => (await db.backlog('dead')).dead === 3);
  assert.deepEqual((await take(db.deadLetters('dead', 'a'))).map(({ payload }) => `${payload}`), ['a']);
  assert.deepEqual([await db.requeueDeadLetters('dead', 'a'), await db.dropDeadLetters('dead', { timeoutMs: 120000 })], [1, 2]);
  assert.equal((await db.backlog('dead')).pending, 1);
});

test('a queued call honors its own timeout and signal', async (t) => {
  const proxy = await startProxy(t);
  await proxy.db.get('q');
  proxy.drops = 'responses';
  const reads = Promise.all(Array.from({ length: 1500 }, () => proxy.db.get('q')));
  await assert.rejects(proxy.db.put('q', '', { timeoutMs: 100 }), { name: 'DeadlineExceeded', message: /queue/ });
  const transactions = Promise.all(Array.from({ length: 600 }, () => proxy.db.transact((txn) => txn.get('q'))));
  await setImmediate();
  await assert.rejects(proxy.db.transact((txn) => txn.put('q', ''), { timeoutMs: 100 }), { message: /queue/ });
  await assert.rejects(take(proxy.db.scan('q', { timeoutMs: 100 })), { message: /queue/ });
  await assert.rejects(proxy.db.put('q', '', { signal: AbortSignal.timeout(10) }), { name: 'TimeoutError' });
  const locks = Promise.allSettled(Array.from({ length: 600 }, (_, n) => proxy.db.lock(['lock', n], { waitMs: 0 }).then((it) => it.release())));
  await assert.rejects(proxy.db.lock('q', { waitMs: 0, timeoutMs: 100 }), { message: /queue/ });
  proxy.reset();
  await Promise.all([reads, transactions, locks]);
  assert.equal(await db.get('q'), undefined);
});

// Regression: calls that waited for one key filled the window, and stopped all others.
test('stalled calls do not hold up the rest', async () => {
  for (const [count, size] of [[300, 1], [10, 1000000]]) {
    let writes;
    await db.transact(async (txn) => {
      await txn.get('hot', { forUpdate: true });
      let ended = 0;
      writes = Promise.all(Array.from({ length: count }, () => outside(() => db.put('hot', Buffer.alloc(size))).finally(() => { ended += 1; })));
      assert.deepEqual([await outside(() => db.get('cold')), ended], [undefined, 0]);
    });
    await writes;
  }
});

// Regression: the function that held a key queued behind the transactions that were waiting for that key.
test('calls do not queue behind transactions', async (t) => {
  const proxy = await startProxy(t);
  await proxy.db.get('q');
  proxy.drops = 'responses';
  const transactions = Promise.allSettled(Array.from({ length: 600 }, () => proxy.db.transact((txn) => txn.get('q'))));
  await setImmediate();
  await assert.rejects(proxy.db.transact((txn) => txn.get('q'), { timeoutMs: 100 }), { message: /queue/ });
  await assert.rejects(proxy.db.get('q', { timeoutMs: 100 }), ({ message }) => !message.includes('queue'));
  await proxy.db.close();
  await transactions;
});

// Regression: open transactions used up the connection's 4,096 streams, so their functions' calls never got through.
test('a burst of transactions leaves room for the calls of their functions', async () => {
  await Promise.all(Array.from({ length: 4400 }, () => db.transact(async (txn) => [await txn.get('n'), await outside(() => db.get('n'))])));
});

// Regression: it was resent until the timeout, and then reported as an unreachable node.
test("a proxy's 413 is final", async (t) => {
  const paths = [];
  const server = http2.createServer((request, response) => paths.push(request.url) && response.writeHead(413).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const other = await open(`lightcone://127.0.0.1:${server.address().port}/none`);
  t.after(() => other.close().then(() => server.close()));
  await assert.rejects(other.put('a', ''), { name: 'ResourceExhausted', message: /413/ });
  assert.equal(paths.length, 1);
});
