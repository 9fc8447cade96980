// SPDX-License-Identifier: Apache-2.0
// What the conformance suite cannot express about batching in JavaScript. javascript_test.py runs it, with LIGHTCONE_URL.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http2 from 'node:http2';
import test from 'node:test';
import { inspect } from 'node:util';
import { put } from 'lightcone-db';
import { Cluster } from './node_modules/lightcone-db/lib/cluster.js';
import { codecOf } from './node_modules/lightcone-db/lib/codec.js';
import { open, outside, take } from './helpers.mjs';

process.env.LIGHTCONE_BATCH = 'always';
const db = await open(); // It is never closed: the process must exit anyway.

const HEADERS = { ':status': 200, 'content-type': 'application/grpc' };
const DETAIL = codecOf('ErrorDetail').encode({ status: 'PERMISSION_DENIED', action: 'ACTION_GIVE_UP' });
const DENIED = { 'grpc-status': 7, 'lightcone-error-bin': DETAIL.toString('base64') };
const COMMITTED = { result: 'COMMIT_RESULT_COMMITTED', timestamp: 7n };

function frame(type, message) {
  const data = codecOf(type).encode(message);
  return Buffer.concat([Buffer.of(0, 0, 0, 0, data.length), data]);
}

function respond(stream, data, trailers = { 'grpc-status': 0 }) {
  stream.respond(HEADERS, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers(trailers)).end(data);
}

// Connects to a fake node that accepts every Commit, and passes the first item of each Batch stream to `onBatch`.
async function openFake(t, onBatch) {
  const server = http2.createServer().on('stream', (stream, { ':path': path }) => stream.on('error', () => {}).once('data', (data) => {
    if (path.endsWith('Batch')) onBatch(stream, codecOf('BatchRequest').decode(data.subarray(5)).items[0]);
    else if (path.endsWith('Hello')) respond(stream, frame('HelloResponse', { clusterId: Buffer.alloc(16, 1), serving: true }));
    else respond(stream, frame('CommitResponse', COMMITTED));
  }));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const fake = await open(`lightcone://127.0.0.1:${server.address().port}/none`);
  t.after(() => fake.close().then(() => server.close()));
  return fake;
}

test('a value does not retain the message that it came in', async () => {
  const keys = Array.from({ length: 100 }, (_, n) => `v${n}`);
  await db.commit(keys.map((key, n) => put(key, Buffer.alloc(10 * n))));
  const values = [await Promise.all(keys.map((key) => db.get(key))), await db.getMany(keys), await take(db.scan('v'))].flat(2);
  assert.deepEqual([values.length, values.filter((value) => value.buffer.byteLength > Buffer.poolSize)], [400, []]);
});

test('a scanned row acts as a plain pair with hidden fields', async () => {
  await db.commit([put('pair1', 'a'), put('pair2', 'b', { ttlMs: 3600000 })]);
  const [pairs, rows] = [await take(db.scan('pair')), await db.getRows(['pair1', 'pair2'])];
  const plain = rows.map(({ key, value }) => [key, value]);
  assert.deepEqual([pairs.map((it) => [...it]), pairs.map((it) => it.slice())], [plain, plain]);
  assert.deepEqual([Array.isArray(pairs[0]), Object.keys(pairs[0])], [true, ['0', '1']]);
  assert.equal(new Proxy(pairs[0], {}).version, rows[0].version);
  assert.deepEqual([inspect(pairs), JSON.stringify(pairs)], [inspect(plain), JSON.stringify(plain)]);
  assert.equal(structuredClone(pairs).flat().length, 4);
  for (const name of ['key', 'value', 'expiresAt', 'version', 'others']) assert.deepEqual(pairs.map((it) => it[name]), rows.map((it) => it[name]));
});

test('pages have plain pairs, whichever other fields the rows have', async () => {
  const stop = new AbortController();
  await db.commit([put('page1', ''), put('page2', 'b'.repeat(300), { ttlMs: 3600000 }), put('page3', 'c')]);
  const [page] = await take(db.scanPages('page'));
  assert.deepEqual(page, (await take(db.scan('page'))).map((row) => [...row]));
  assert.deepEqual(Reflect.ownKeys(page[1]), ['0', '1', 'length']);
  const aborted = db.scanPages('', { signal: stop.signal });
  stop.abort(new RangeError());
  await assert.rejects(aborted.next(), RangeError);
});

test('a scan behaves as an async generator', async () => {
  await db.commit([...'12345'].map((n) => put(`g${n}`, n)));
  const stop = new AbortController();
  const [whole, ended, failed, aborted] = [db.scan('g'), db.scan('g'), db.scan('g'), db.scan('g', { signal: stop.signal })];
  const show = async (...steps) => (await Promise.allSettled(steps)).map(({ value, reason }) => reason ?? (value.done ? '.' : value.value[1])).join('');
  assert.equal(await show(...Array.from({ length: 6 }, () => whole.next())), '12345.');
  assert.equal(await show(await ended.next(), ended.next(), ended.return(), ended.next()) + await show(ended.next()), '12...');
  assert.equal(await show(await failed.next(), failed.throw('!'), failed.next()), '1!.');
  await aborted.next();
  stop.abort('!');
  assert.equal(await show(aborted.next(), aborted.next()), '!.');
});

test('an abort releases the locks of an idle transaction, and spares the rest of its stream', async () => {
  const stop = new AbortController();
  let attempts = 0;
  await db.transact(async (other) => {
    attempts += 1;
    await other.get('other');
    await assert.rejects(outside(() => db.transact(async (txn) => {
      await txn.get('locked', { forUpdate: true });
      const write = outside(() => db.put('unsent', '', { signal: stop.signal }));
      stop.abort();
      await assert.rejects(write);
      await other.get('locked', { forUpdate: true });
      other.put('locked', 'free');
    }, { signal: stop.signal })), { name: 'AbortError' });
  });
  assert.deepEqual([attempts, ...await db.getMany(['locked', 'unsent'])], [1, Buffer.from('free'), undefined]);
});

test('the error of a stream is final for a commit only if nothing preceded it', async (t) => {
  const refusing = await openFake(t, (stream) => stream.respond({ ...HEADERS, ...DENIED }, { endStream: true }));
  await assert.rejects(refusing.put('k', ''), { name: 'PermissionDenied' });
  const faults = [
    (stream) => respond(stream, frame('BatchResponse', {}), DENIED),
    (stream, { tag }) => respond(stream, frame('BatchResponse', { replies: [{ tag, read: {} }] })),
    (stream) => stream.respond({ ':status': 413 }, { endStream: true }),
  ];
  for (const fault of faults) assert.equal(await (await openFake(t, fault)).put('k', ''), 7n);
});

test('a proxy without Batch gets separate calls', async (t) => {
  let streams = 0;
  const fake = await openFake(t, (stream) => {
    streams += 1;
    stream.respond({ ...HEADERS, 'grpc-status': 12 }, { endStream: true });
  });
  assert.deepEqual([await fake.put('k', ''), await fake.put('k', ''), streams], [7n, 7n, 1]);
});

test('an idle stream closes even if the node ignores its half-close', async (t) => {
  let closed;
  const fake = await openFake(t, (stream, { tag }) => {
    closed = new Promise((resolve) => { stream.on('close', resolve); });
    stream.respond(HEADERS);
    stream.write(frame('BatchResponse', { replies: [{ tag, commit: { ...COMMITTED, timestamp: 8n } }] }));
  });
  assert.equal(await fake.put('k', ''), 8n);
  await closed;
});

test('the node that spreading chose is the one to return to', () => {
  const [a, b, c] = [1, 2, 3].map((port) => `127.0.0.1:${port}`);
  const cluster = Object.assign(new Cluster([a, b, c]), { preferred: b });
  assert.deepEqual([a, b, c].map((address) => cluster.earlier(address)), [[b], [], [b, a]]);
});
