// SPDX-License-Identifier: Apache-2.0
// Uses that tsc must take, and some that it must refuse. It is never run.
import { absent, add, connect, consume, delete as remove, emit, put, ConditionFailed, PermissionDenied, UnknownOutcome, type Transaction } from 'lightcone-db';
import { deletePrefix, pack, setCounter, unpack, versionEquals, putJson, Subspace } from 'lightcone-db';
import { temporaryDatabase } from 'lightcone-db/testing';
import { test } from 'node:test';

const db = await connect(undefined, { timeoutMs: 1000, certs: 'certs/app', token: process.env.TOKEN });
const buy = async (txn: Transaction): Promise<'taken' | 'yours'> => (await txn.get('seat') ? 'taken' : 'yours');
const said: 'taken' | 'yours' = await db.transact(buy, { traceparent: process.env.TRACEPARENT });
try {
  const at: bigint = await db.commit([put('a', said), add('n', 1n, { min: 0 }), remove('b'), emit('mails', 'a')], { when: [absent('a')] });
  for await (const [key, value] of db.scan('a', { at })) key.equals(value);
  for await (const page of db.scanPages('a', { at, limit: 5 })) page.map(([key, value]) => key.equals(value));
} catch (error) {
  if (error instanceof UnknownOutcome) await db.settle(error.txnId, error.key);
  else if (error instanceof ConditionFailed) error.key.toString('hex');
  else if (error instanceof PermissionDenied) error.message.trim();
}
for await (const effect of db.consume('mails', { room: 4 })) await db.commit([consume(effect)]).then(() => effect.done());
for await (const { key, value } of db.watch('a')) value?.equals(key);
for await (const [changes, resolved] of db.watch().batches()) changes.every((change) => change.timestamp <= resolved);
for await (const { key, expiresAt } of db.scan()) await db.put(key, '', { expiresAt, timeoutMs: 5 });
const lock = await db.campaign('leader', 'n1', { ttlMs: 5000, signal: AbortSignal.timeout(1000) });
await db.transact((txn) => txn.put('a', String(lock.token + 1n), { ttlMs: 1 }), { when: [lock.condition] });
lock.lost.throwIfAborted();
for await (const leader of db.observe('leader')) leader?.text.trim();
for await (const row of db.scan(['user', 1, { double: 2 }], { after: pack([null]), limit: 10, reverse: true, consistency: 'any' })) {
  await db.commit([deletePrefix(unpack(row.key)), setCounter('n', await db.count())], { when: [versionEquals(row.key, row.version)] });
}
await db.createKeyspace({ shards: 2 }) && await db.createTopic('jobs', { deliveriesMax: 5 });
await db.work('jobs', (job) => db.increment(job.key, 1, { ttlMs: 5 }), { concurrency: 4, signal: lock.lost, onError: (_, job) => job?.id });
for (const [key, value] of await db.mirror('a')) key.equals(value);
for await (const change of db.watch('a', { oldValues: true })) change.expired && change.oldValue?.length;
const users = new Subspace<{ name: string }>('user');
(await db.getJson(users.key(1)))?.name.trim();
(await db.getJson<number>('n'))?.toFixed();
await db.transact((txn) => txn.putJson(users.key(1), { name: 'ann' })).then(() => db.commit([putJson('any', [1])]));
for await (const row of db.scan(users.prefix)) users.decode(row.value).name.trim();
for await (const { key, reason } of db.deadLetters('jobs')) reason && await db.requeueDeadLetters('jobs', key);
{
  await using held = await db.lock('a');
  await using consumer = db.consume('jobs');
  await using watch = db.watchKey(users.key(1));
}

// @ts-expect-error The key determines the type of the value.
await db.putJson(users.key(1), { name: 5 });
// @ts-expect-error A plain key says nothing about its value.
(await db.getJson('a')).name;
// @ts-expect-error Conditions belong to the transaction.
await db.transact((txn) => txn.put('a', 'b', { when: [] }));
// @ts-expect-error A key has one end.
put('a', 'b', { ttlMs: 1, expiresAt: new Date() });
// @ts-expect-error A value is text or bytes.
await db.put('a', 5);
// @ts-expect-error A key may be absent.
(await db.get('a')).length;
// @ts-expect-error A condition is no mutation.
await db.commit([absent('a')]);
// @ts-expect-error A timestamp is a BigInt.
await db.get('a', { at: 5 });
for await (const { writers } of db.history('a', { before: new Date() })) await db.put('a', 'b', { note: writers[0]?.user });
for await (const { writers } of db.watch('a', { writers: true, oldest: true })) await db.transact(() => {}, { note: writers[0]?.note });
test('a', async (t) => { await (await temporaryDatabase(t)).db.put('a', 'b'); });

const people = db.collection<{ name: string }>('people');
await people.createIndex('name', { name: 'string' }, { unique: true });
const [person] = await people.find('name', ['Ann'], { limit: 1, timeoutMs: 5 });
await db.transact((txn) => people.within(txn).put(person.key, { name: person.value.name }, { ttlMs: 5 }));
await people.find('name', [], { after: person.cursor });
await people.createIndex('tags', { tags: 'string[]', id: 'int64' });
const stored = await people.getDocument(1, { maxStalenessMs: 5 });
const renamed: { name: string } = await people.update(1, { name: 'Bob' }, { add: { visits: 1n }, ifVersion: stored!.version, note: 'why' });
await people.insertMany(new Map([[1, renamed]]), { ttlMs: 5 });
console.log(await people.count() + await people.count('name', [], { start: 'A' }), await people.find({ start: ['a', 1], limit: 1 }));
console.log((await people.verify({ repair: true }))[0].repaired, (await people.indexes())[0].ready, (await people.getMany([1]))[0]?.name);
// @ts-expect-error A patch has the collection's type.
await people.update(1, { name: 5 });
// @ts-expect-error The transaction has the snapshot.
await db.transact((txn) => people.within(txn).find('name', [], { consistency: 'any' }));
// @ts-expect-error A document has the collection's type.
await people.put(1, { name: 5 });
// @ts-expect-error The transaction has the timeout.
await db.transact((txn) => people.within(txn).put(1, { name: 'Ann' }, { timeoutMs: 5 }));
