// SPDX-License-Identifier: Apache-2.0
// Uses a database while the timers of the library in the first argument are mocked, and never advance.
import assert from 'node:assert/strict';
import { mock } from 'node:test';
import FakeTimers from '@sinonjs/fake-timers';
import { connect, LightconeError } from 'lightcone-db';
import { temporaryDatabase } from 'lightcone-db/testing';

const now = Date.parse(process.argv[3]);
if (process.argv[2] === 'sinon') FakeTimers.install({ now, toFake: Object.keys(FakeTimers.timers) }); // as in Jest
else mock.timers.enable({ now });

const { db, url, close } = await temporaryDatabase();
await db.put('n', '0');
const count = () => db.transact(async (txn) => txn.put('n', String(Number(await txn.get('n')) + 1)));
await Promise.all(Array.from({ length: 20 }, count));
assert.equal(String(await db.get('n')), '20');
await Promise.all(Array.from({ length: 200 }, (_, i) => db.put(`k${i}`, 'v')));
assert.equal(await db.count('k'), 200);

const lock = await db.lock('lock', { ttlMs: 5000 });
await assert.rejects(db.lock('lock', { waitMs: 100 }), { name: 'LockBusy' });
await lock.release();

const other = await connect(url);
await other.get('n');
await close();
await assert.rejects(other.get('n', { timeoutMs: 300 }), LightconeError);
await other.close();
console.log('done');
