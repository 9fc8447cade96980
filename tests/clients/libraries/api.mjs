// SPDX-License-Identifier: Apache-2.0
// Ranges, tuples, counters, administration, argument checks and AbortSignal. javascript_test.py runs it.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { getEventListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import test from 'node:test';
import * as lightcone from 'lightcone-db';
import { ConditionFailed, FailedPrecondition, InvalidArgument, JsonNumber, absent, add, emit, pack, put, unpack, versionEquals } from 'lightcone-db';
import { open, outside, startProxy, take, until } from './helpers.mjs';

const db = await open();
const keysOf = async (rows) => (await take(rows)).map((row) => String(row.key)).join(' ');
const fill = (keys) => db.commit(keys.map((key) => put(key, 'v')));
const settle = async (result) => (result?.[Symbol.asyncIterator] ? take(result) : result);

// The positional arguments of each call.
const CALLS = {
  collection: ['c'],
  home: [], addElement: ['k', 'e'], removeElement: ['k', 'e'], elements: [Buffer.alloc(0)],
  getPartial: [['k']], scanPartial: [''], scanPages: ['k'], getJson: ['k'], putJson: ['k', 1], clearRange: ['k', 'l'], clearPrefix: ['k'], watchKey: ['k'],
  backlog: ['mails'], deadLetters: ['mails', 'k'], requeueDeadLetters: ['mails', 'k'], dropDeadLetters: ['mails', 'k'], cancelMessages: ['mails', 'k'],
  get: ['k'], getMany: [['k']], getRow: ['k'], getRows: [['k']], scan: ['k'], count: ['k'], put: ['k', 'v'], delete: ['k'], deleteRange: ['k', 'l'],
  deletePrefix: ['k'], add: ['k', 1], increment: ['k', 1], setCounter: ['k', 1], commit: [[put('k', 'v')]], transact: [assert.fail],
  settle: [randomBytes(16), 'k'], consume: ['mails'], work: ['mails', assert.fail], watch: ['k'], mirror: ['k'], lock: ['k'], campaign: ['k', 'me'],
  leader: ['k'], observe: ['k'], createKeyspace: ['k'], createTopic: ['k'], deleteTopic: ['k'], emit: ['mails', 'k', 'v'], exists: ['k'], absent: ['k'],
  equals: ['k', 'v'], versionEquals: ['k', 0n], timeOf: [0n], pack: [[]], unpack: [pack([])], connect: [undefined],
  history: ['k'], outsideTransaction: [assert.fail],
};
const methodsOf = (object) => Object.getOwnPropertyNames(Object.getPrototypeOf(object)).filter((name) => !['constructor', 'close'].includes(name));

test('scans and counts take bounds, across shards', async () => {
  await fill(['a', 'b', 'i', 'i1', 'i2', 'x']);
  const check = async (reader) => {
    for (const [prefix, options, expected] of [
      ['', { start: 'b', end: 'i2' }, 'b i i1'], ['i', { start: 'i', end: 'j' }, 'i i1 i2'], ['i', { start: 'j' }, ''], ['', { limit: 3 }, 'a b i'],
      ['', { reverse: true, limit: 5 }, 'x i2 i1 i b'], ['i', { after: 'i' }, 'i1 i2'], ['', { after: 'i1', reverse: true, start: 'b' }, 'i b'],
      ['i', { after: 'i', reverse: true }, ''], ['', { after: 'i'.repeat(4096) }, 'x'], ['', { after: Buffer.alloc(4096, 0xff) }, ''],
    ]) {
      assert.equal(await keysOf(reader.scan(prefix, options)), expected);
      assert.equal((await take(reader.scanPages(prefix, options))).flat().map(([key]) => key).join(' '), expected);
    }
    assert.deepEqual([await reader.count(), await reader.count('i', { end: 'i2' }), await reader.count('i', { start: 'j' })], [6, 2, 0]);
  };
  await check(db);
  await db.transact(check);
  await db.deleteRange('b', 'i1');
  assert.equal(await db.transact((txn) => txn.deletePrefix('i').then(() => keysOf(txn.scan()))), 'a x');
});

// Regression: taking the oldest row conflicted with every append.
test('a limited scan conflicts only with the range that it read', async () => {
  await fill(['q/2', 'q/3', 'q/4']);
  for (const [inserted, expected] of [['q/9', ['q/2']], ['q/1', ['q/3', 'q/1']]]) {
    const seen = [];
    await db.transact(async (txn) => {
      if (seen.push(await keysOf(txn.scan('q/', { limit: 1 }))) === 1) await outside(() => fill([inserted]));
      await txn.delete(seen.at(-1));
    });
    assert.deepEqual(seen.slice(0, 2), expected);
  }
});

test('every row of a page that was received conflicts, but nothing beyond it', async () => {
  for (const [written, runs] of [['s/2', 2], ['s/4', 1]]) {
    let count = 0;
    await fill(['s/1', 's/2', 's/3']);
    await db.transact(async (txn) => {
      await txn.scanPages('s/', { limit: 2 }).next();
      await txn.put('s-done', '');
      if ((count += 1) === 1) await outside(() => fill([written]));
    });
    assert.deepEqual([written, count], [written, runs]);
    await db.deletePrefix('s');
  }
});

// Regression: the whole page conflicted.
test('a scan that is left early conflicts only with the range that it read', async () => {
  for (const [count, written, conflicts, options] of [
    [1, 'r/2\0', false], [2, 'r/4', false, { limit: 3 }], [4, 'r/7', false], [1, 'r/5', false, { reverse: true }],
    [1, 'r/1', true], [2, 'r/25', true], [1, 'r-read', true], [5, 'r/7', true], [2, 'r/5', true, { reverse: true }],
  ]) {
    await fill(['r/2', 'r/4', 'r/6']);
    let runs = 0;
    await db.transact(async (txn) => {
      await txn.get('r-locked', { forUpdate: true });
      await txn.add('r-sum', 1);
      await txn.put('r/3', 'own', { ttlMs: 3600000 });
      await txn.getMany(['r-read', 'r/3']);
      for (const row of await take(txn.scan('r/', options), count)) await txn.delete(row.key);
      if ((runs += 1) === 1) await outside(() => fill([written]));
    });
    assert.deepEqual([written, runs > 1, `${await db.get('r-sum')}`], [written, conflicts, '1']);
    await db.deletePrefix('r');
  }
});

test('a message cannot be acknowledged beside a transaction', async () => {
  await db.transact((txn) => txn.emit('mails', 'beside', ''));
  for await (const message of db.consume('mails')) {
    await assert.rejects(db.transact(() => message.done()), { name: 'FailedPrecondition', reason: 'OUTSIDE_TRANSACTION' });
    message.done();
    break;
  }
});

test('a number stays exact wherever it stands in the text', async () => {
  const numbers = [['9007199254740993', 9007199254740993n], ['-1E-999', new JsonNumber('-1E-999')], ['1.5e+999', new JsonNumber('1.5e+999')]];
  for (const [text, n] of numbers) {
    for (const [json, value] of [[text, n], [`[${text}]`, [n]], [`[0,${text}]`, [0, n]], [`{"a":${text}}`, { a: n }], [`{"a":\n\t${text}}`, { a: n }]]) {
      await db.put('exact', json);
      assert.deepEqual(await db.getJson('exact'), value, json);
    }
  }
});

test('JSON keeps numbers exact, and refuses what it would lose', async () => {
  const value = { id: 1300000000000000123n, ratio: new JsonNumber('0.12345678901234567890123'), float: 2 ** 60, text: '"12345678901234567890' };
  await db.putJson('exact', value);
  const read = await db.getJson('exact');
  assert.deepEqual(read, value);
  assert.throws(() => read.ratio + 1, TypeError);
  assert.throws(() => structuredClone(read), { name: 'DataCloneError' });
  await assert.rejects(db.putJson('exact', { ratio: { ...read.ratio } }), TypeError);
  for (const lost of [new Date('31/12/2030'), '\ud83c', { '\ud83c': 1 }, [undefined], () => {}, Symbol('a'), /a/, new Error('a'), new Uint8Array(1)]) {
    await assert.rejects(db.putJson('exact', { lost }), TypeError);
  }
  await db.delete('exact');
});

test('work that outlives its transaction, or runs beside another, is no bypass', async () => {
  let resume;
  let late;
  let runs = 0;
  await db.transact(() => { late = new Promise((resolve) => { resume = resolve; }).then(() => db.put('late', '')); });
  await db.transact(async (txn) => {
    runs += 1;
    await txn.get('late');
    resume();
    await late;
    await txn.put('late-done', '');
  });
  assert.equal(runs, 2);
  await db.deletePrefix('late');
});

test('errors show keys without control characters', async () => {
  for (const [key, message] of [[['order', 17], /^\[ 'order', 17 \]: /], [Buffer.from([0x61, 0, 0xfe]), /^<Buffer 61 00 fe>: /], ['clé', /^"clé": /]]) {
    await assert.rejects(db.put('k', '', { when: [versionEquals(key, await db.delete('k'))] }), { message });
  }
});

test('versions and consistency levels', async () => {
  const first = await db.put('v', '1');
  assert.deepEqual([(await db.getRow('v')).version, (await take(db.scan('v')))[0].version], [first, first]);
  const atLeast = await db.put('v', '2', { when: [versionEquals('v', first)] });
  await assert.rejects(db.put('v', '3', { when: [versionEquals('v', first)] }), ConditionFailed);
  for (const options of [{ consistency: 'session' }, { consistency: 'read-index' }, { consistency: 'any', atLeast }, { maxStalenessMs: 5000, atLeast }]) {
    assert.deepEqual([`${await db.get('v', options)}`, `${await take(db.scan('v', options))}`, await db.count('v', options)], ['2', 'v,2', 1]);
  }
  assert.equal(`${await db.transact((txn) => txn.get('v', { forUpdate: true }))}`, '2');
});

test('tuples match the vectors that Python uses', async () => {
  const vectors = JSON.parse(readFileSync(process.env.TUPLES), (_, item) => {
    if (item?.int) return Number.isSafeInteger(Number(item.int)) ? Number(item.int) : BigInt(item.int);
    if (item?.double) return { double: Number(item.double) };
    return item?.bytes === undefined ? item : Buffer.from(item.bytes, 'hex');
  });
  for (const [tuple, hex] of vectors.ascending) assert.equal(pack(tuple).toString('hex'), hex);
  for (const [tuple, hex] of [...vectors.ascending, ...vectors.unpack_only]) assert.deepEqual(unpack(Buffer.from(hex, 'hex')), tuple);
  for (const hex of vectors.invalid) assert.throws(() => unpack(Buffer.from(hex, 'hex')), InvalidArgument);
  for (const tuple of ['a', [undefined], Array(1), [9.5], [2 ** 53], [new Date()], [{}]]) assert.throws(() => pack(tuple), TypeError);
  await fill([['a', 10], ['a', 9], ['a'], ['a\0b'], ['ab']]);
  for (const prefix of [['a'], pack(['a'])]) assert.deepEqual((await take(db.scan(prefix))).map((row) => unpack(row.key)), [['a'], ['a', 9], ['a', 10]]);
});

test('counters return their value and expire', async () => {
  const values = await Promise.all([1, 2, 3].map(() => db.increment('n', 1, { ttlMs: 3600000 })));
  assert.deepEqual(values.sort(), [1n, 2n, 3n]);
  assert.notEqual((await db.getRow('n')).expiresAt, 0n);
  await assert.rejects(db.increment('n', 1, { max: 3 }), ConditionFailed);
  await db.setCounter('n', 2n ** 62n);
  await db.commit([add('n', 1), add('n', 1)]);
  const once = ['n', 1, { txnId: randomBytes(16) }];
  assert.deepEqual([await db.increment(...once), await db.increment(...once)], Array(2).fill(2n ** 62n + 3n));
  await assert.rejects(db.add('n', 1, { ttlMs: 1000 }), FailedPrecondition);
  await assert.rejects(db.transact((txn) => Promise.all([txn.add('n', 1, { max: 0 }), txn.add('m', 1)])), { key: Buffer.from('n') });
  await db.add('brief', 5, { ttlMs: 1 });
  await until(async () => !await db.get('brief'));
  assert.equal(await db.increment('brief'), 1n);
});

test('creating a keyspace or topic is idempotent', async () => {
  const other = await open(`${process.env.LIGHTCONE_URL}-new`);
  const twice = async (act) => (await Promise.all([act(), act()])).sort();
  assert.deepEqual(await twice(() => other.createKeyspace({ splits: ['m'], ttlMs: 3600000 })), [false, true]);
  assert.deepEqual(await twice(() => other.createTopic('jobs', { refusalsMax: 0 })), [false, true]);
  await assert.rejects(db.createKeyspace(other.keyspace, { ttlMs: Infinity }), /exists with ttlMs 3600000/);
  await other.commit([put('k', 'v'), emit('jobs', 'k')]);
  assert.notEqual((await other.getRow('k')).expiresAt, 0n);
});

// Regression: transact(fn, { txnId }) paid twice, and txn.put(key, value, { when }) overwrote.
test('every call rejects unknown options and surplus arguments', async () => {
  const check = async (object, names) => {
    for (const name of names) {
      for (const [rest, message] of [[[{ typo: 1 }], /no option "typo"/], [[5], /unexpected number/], [[{}, {}], /too many/], [[AbortSignal.abort()], /AbortSignal/]]) {
        await assert.rejects(async () => object[name](...CALLS[name], ...rest), { name: 'TypeError', message }, name);
      }
    }
  };
  await check(db, methodsOf(db));
  await check(lightcone, Object.keys(lightcone.default).filter((name) => /^[a-z]/.test(name)));
  await db.transact((txn) => check(txn, methodsOf(txn)));
  for (const act of [
    () => db.transact(() => {}, { txnId: randomBytes(16) }), () => db.transact((txn) => { txn.put('k', 'v', { when: [] }); }), () => db.transact(function* body() {}),
    () => db.commit([put('k', 'v')], { ttlMs: 1 }), () => db.commit(put('k', 'v')), () => db.commit([absent('k')]), () => db.put('k', 'v', absent('k')),
    () => db.put('k', 'v', { when: absent('k') }), () => db.put('k', 'v', { when: [put('k', 'v')] }), () => db.scan({ limit: 1 }), () => db.deletePrefix(),
    () => db.scan('', { reverse: 'false' }), () => db.get('k', { signal: new AbortController() }), () => versionEquals('k', undefined),
    () => emit('mails', 'k', '', { headers: new Map() }), () => emit('mails', 'k', '', { headers: { n: undefined } }), () => emit('mails', 'k', '', { notBefore: 5 }),
  ]) await assert.rejects(async () => act(), TypeError, String(act));
  for (const act of [
    () => db.get('k', { at: BigInt(Date.now()) }), () => emit('mails', 'k', '', { notBefore: new Date(Date.now() / 1000) }), () => db.scan('', { limit: 0 }),
    () => db.scan('', { start: 'b', end: 'a', reverse: true }), () => db.deletePrefix(''), () => db.deleteRange('a', ''), () => db.put('\ud800', 'v'),
    () => db.get('k', { consistency: 'eventual' }), () => db.get('k', { consistency: 'strong', maxStalenessMs: 5 }), () => db.get('k', { timeoutMs: 0.5 }),
    () => add('k', 1, { min: 1, max: 0 }), () => db.consume('mails', { room: 0.5 }), () => db.work('mails', () => {}, { concurrency: 0 }),
    () => db.createTopic('k', { visibilityMs: 30 }), () => db.watch('a', { start: 'b' }),
  ]) await assert.rejects(async () => act(), InvalidArgument, String(act));
  await db.commit(['k'].map(lightcone.delete), { when: ['k'].map(absent) });
});

// Regression: the argument checks rejected these programs of release 0.2.
test('numeric headers and bound listeners work', async () => {
  assert.deepEqual(emit('mails', 'k', '', { headers: { n: 1, id: 2n, ok: true } }), emit('mails', 'k', '', { headers: { n: '1', id: '2', ok: 'true' } }));
  assert.equal(await (await db.lock('k')).release('SIGTERM', 15), true);
  await db.watch().close(new Event('abort'));
});

test('a signal aborts every call, before it starts or while it waits', async (t) => {
  const proxy = await startProxy(t);
  proxy.drops = 'requests';
  const controller = new AbortController();
  const { signal } = controller;
  const reason = new lightcone.DeadlineExceeded('retryable, like the reason of Lock.lost');
  const run = (target) => Promise.all(methodsOf(db).filter((name) => name !== 'collection').map((name) => { // That one sends nothing.
    const result = settle(target[name](...(name === 'transact' ? [(txn) => txn.put('k', 'v')] : CALLS[name]), { signal, timeoutMs: Infinity }));
    return name === 'work' ? result : assert.rejects(result, (error) => error === reason, name);
  }));
  setTimeout(() => controller.abort(reason), 50);
  await run(proxy.db);
  await run(db);
  assert.deepEqual([await db.get('k'), getEventListeners(signal, 'abort')], [undefined, []]);
});

test('an aborted commit reports its unknown outcome', async (t) => {
  for (const key of ['commit', 'transact']) {
    const proxy = await startProxy(t);
    const controller = new AbortController();
    const write = async (target, options) => {
      await target.get(key);
      proxy.drops = 'responses';
      await target.put(key, 'v', options);
    };
    const options = { signal: controller.signal };
    const failure = (key === 'commit' ? write(proxy.db, options) : proxy.db.transact(write, options)).catch((error) => error);
    await until(() => db.get(key));
    controller.abort('enough');
    const error = await failure;
    assert.deepEqual([error.name, error.cause], ['UnknownOutcome', 'enough']);
    assert.equal(await db.settle(error.txnId, error.key), (await db.getRow(key)).version);
  }
});

test('aborting a transaction rolls it back', async () => {
  const controller = new AbortController();
  const body = (txn) => txn.put('k', 'v').then(() => txn.get('k')).then(() => controller.abort());
  await assert.rejects(db.transact(body, { signal: controller.signal }), { name: 'AbortError' });
  assert.equal(await db.get('k'), undefined);
});

test('concurrent reads may exceed one response', async () => {
  await db.put('large', Buffer.alloc(1 << 20));
  const values = await db.transact((txn) => Promise.all(Array.from({ length: 18 }, () => txn.get('large'))));
  assert.deepEqual(values.map((value) => value.length), Array(18).fill(1 << 20));
});

test('transaction IDs start with the time', async () => {
  const before = Date.now();
  const time = (await db.transact((txn) => txn.id)).readUIntBE(0, 6);
  assert.ok(before <= time && time <= Date.now());
});
