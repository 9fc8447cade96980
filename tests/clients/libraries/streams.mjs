// SPDX-License-Identifier: Apache-2.0
// Consumers, workers, watches and mirrors. javascript_test.py runs it.
import assert from 'node:assert/strict';
import test from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cancelled, ConditionFailed, FailedPrecondition, NotFound, consume, emit, put } from 'lightcone-db';
import { open, startProxy, take, until } from './helpers.mjs';

const db = await open();
const assertGone = (effect) => assert.rejects(db.commit([consume(effect)]), ConditionFailed);

// Creates a topic with one message per letter, whose payload is its index.
async function fill(topic, keys, options) {
  await db.createTopic(topic, options);
  await db.commit([...keys].map((key, i) => emit(topic, key, String(i))));
}

// Regression: messages timed out while they waited in the client, and ran twice.
test('running and prefetched messages stay alive', async () => {
  await fill('slow', 'abcd', { visibilityMs: 2000 });
  const runs = [];
  const stop = new AbortController();
  let rival;
  const consumer = db.consume('slow');
  const record = (effect) => runs.push(String(effect.key));
  const finished = until(() => runs.length >= 4).then(() => sleep(3500));
  for await (const effect of consumer) {
    rival ??= db.work('slow', record, { signal: stop.signal });
    await (record(effect) < 4 ? sleep(1100) : finished);
    effect.done();
    finished.then(() => consumer.close());
  }
  stop.abort();
  await rival;
  assert.deepEqual(runs.sort(), [...'abcd']);
});

test('an abandoned or hung message comes back', async () => {
  await fill('abandoned', 'a', { visibilityMs: 200 });
  const [first, second] = await take(db.consume('abandoned', { room: 1 }), 2);
  assert.equal(first.id, second.id);
  await fill('hung', 'ab', { visibilityMs: 200 });
  const hung = db.consume('hung', { keepaliveMs: 200 });
  await hung.next();
  const keys = new Set();
  for await (const effect of db.consume('hung')) {
    effect.done();
    if (keys.add(String(effect.key)).size === 2) break;
  }
  await hung.close();
});

// Regression: the message that crashed its consumer always came back first.
test('a crash hands back unstarted messages without counting them', async () => {
  await fill('crash', 'abc');
  const [poison] = await take(db.consume('crash'), 1);
  const tries = [];
  for await (const effect of db.consume('crash')) {
    effect.done();
    if (effect.id !== poison.id && tries.push(effect.tries) === 2) break;
  }
  assert.deepEqual(tries, [1, 1]);
});

// Regression: each of these acknowledgments was dropped.
test('an acknowledgment survives a broken stream, the end of the loop and close', async (t) => {
  const proxy = await startProxy(t);
  await fill('acks', 'aaa');
  const seen = [];
  for await (const effect of proxy.db.consume('acks')) {
    if (seen.push(effect) === 2) break;
    proxy.drops = 'requests';
    effect.done();
    await sleep(50);
    proxy.reset();
  }
  seen[1].done();
  await proxy.db.close();
  const other = await open();
  seen.push((await other.consume('acks').next()).value);
  seen[2].done();
  await other.close();
  assert.deepEqual(seen.map((effect) => String(effect.payload)), [...'012']);
  await Promise.all(seen.map(assertGone));
});

test('an acknowledgment that cannot be delivered is reported', async (t) => {
  const proxy = await startProxy(t);
  await fill('cut', 'a');
  const consumer = proxy.db.consume('cut', { timeoutMs: 1000 });
  const { value: effect } = await consumer.next();
  proxy.drops = 'requests';
  effect.done();
  await assert.rejects(consumer.close(), /not confirmed/);
});

test('a worker limits concurrency, and finishes its handlers when stopped', async () => {
  await fill('pool', 'abixy');
  const [stop, running] = [new AbortController(), []];
  await db.work('pool', async (effect) => {
    if (running.push(effect) === 3) setTimeout(() => stop.abort(), 50);
    await until(() => stop.signal.aborted);
    await db.add('handled', 1);
  }, { concurrency: 3, room: 5, signal: stop.signal });
  assert.deepEqual([running.length, `${await db.get('handled')}`], [3, '3']);
  await Promise.all(running.map(assertGone));
  await assert.rejects(db.work('missing', assert.fail), NotFound);
});

test('a worker retries a failing message up to the delivery limit', async () => {
  await fill('poison', 'aa', { deliveriesMax: 2 });
  const [stop, errors] = [new AbortController(), []];
  const onError = (error, effect) => errors.push([error.message, effect.tries]);
  await db.work('poison', ({ payload }) => (`${payload}` === '0' ? assert.fail('bad') : stop.abort()), { signal: stop.signal, onError });
  assert.deepEqual(errors, [['bad', 1], ['bad', 2]]);
  await assert.rejects(db.deleteTopic('poison'), FailedPrecondition);
  assert.deepEqual([await db.deleteTopic('poison', { force: true }), await db.deleteTopic('poison')], [true, false]);
});

test('a handler that returns a generator fails', async () => {
  await fill('lazy', 'a');
  const [stop, errors] = [new AbortController(), []];
  await db.work('lazy', () => stop.abort() ?? (async function* job() {})(), { signal: stop.signal, onError: (error) => errors.push(error.name) });
  assert.deepEqual([errors, (await db.backlog('lazy')).pending], [['TypeError'], 1]);
});

test('a worker reports outages and outlasts them', async (t) => {
  const proxy = await startProxy(t);
  await fill('outage', 'a');
  const events = [];
  const stop = new AbortController();
  const handler = ({ key }) => {
    if (events.push(String(key)) > 1) stop.abort();
    else proxy.drops = 'responses';
  };
  const onError = (error, effect) => {
    events.push(effect ?? error.name);
    proxy.reset();
    return db.commit([emit('outage', 'b')]);
  };
  await proxy.db.work('outage', handler, { timeoutMs: 3000, signal: stop.signal, onError });
  assert.deepEqual(events, ['a', 'DeadlineExceeded', 'b']);
});

// Regression: the running message was released, so another consumer ran it too.
test('closing a consumer lets its loop finish the current message', async () => {
  await fill('closing', 'a');
  const [consumer, stop, repeats] = [db.consume('closing'), new AbortController(), []];
  let rival;
  for await (const effect of consumer) {
    await consumer.close();
    rival = db.work('closing', ({ id }) => repeats.push(id), { signal: stop.signal });
    await sleep(2000);
    effect.done();
  }
  stop.abort();
  await rival;
  assert.deepEqual(repeats, []);
});

test('closing an idle stream ends its loop', async () => {
  for (const stream of [db.consume('mails'), db.watch('none')]) {
    const loop = take(stream);
    await sleep(50);
    await stream.close();
    assert.deepEqual(await loop, []);
  }
});

test('a watch delivers old values and expiries', async () => {
  const after = await db.put('w/b', 'old');
  await db.commit([put('w/a', 'outside'), put('w/b', 'new', { ttlMs: 20 })]);
  const [written, expired] = await take(db.watch('w/', { start: 'w/b', after, oldValues: true, expirations: true }), 2);
  assert.deepEqual([`${written.oldValue}`, written.expired], ['old', false]);
  assert.deepEqual([`${expired.oldValue}`, expired.expired, expired.value, expired.timestamp], ['new', true, undefined, written.expiresAt]);
  const last = await db.put('w/c', 'v');
  assert.equal((await take(db.watch('w/', { after: written.timestamp, expirations: false }), 1))[0].timestamp, last);
});

test('a mirror follows writes and expiries, and is never silently stale', async (t) => {
  const proxy = await startProxy(t);
  await db.commit([put('m/b', '1'), put('m/c', '')]);
  const mirror = await proxy.db.mirror('m/', { timeoutMs: 3000 });
  const waitFor = (timestamp) => mirror.waitFor(timestamp, { timeoutMs: 120000 });
  assert.deepEqual([`${mirror.get('m/b')}`, `${mirror.get('m/c')}`, mirror.size], ['1', '', 2]);
  await waitFor(await db.commit([put('m/a', '2'), put('m/brief', '', { ttlMs: 20 })]));
  await until(() => !mirror.has('m/brief'));
  proxy.drops = 'responses';
  const deleted = await db.delete('m/b');
  await assert.rejects(until(() => !mirror.has('m/b')), { name: 'DeadlineExceeded' });
  proxy.reset();
  await waitFor(deleted);
  assert.deepEqual([...mirror].map(String), ['m/a,2', 'm/c,']);
  await mirror.close();
  assert.throws(() => mirror.get('m/a'), Cancelled);
});
