// SPDX-License-Identifier: Apache-2.0
// Runs one job on an active-active keyspace and prints its result as JSON, for homes_test.py.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { InvalidArgument, addElement, connect, elements, emit } from 'lightcone-db';

const [url, job] = process.argv.slice(2);

async function withNewClient(use, suffix = '') {
  const db = await connect(url + suffix);
  return use(db).finally(() => db.close());
}

async function conflicting(items) {
  for await (const item of items) if (item.others.length > 0) return item;
  return undefined;
}

const jobs = {
  add: (db) => db.add('n', 1).then(() => db.home()),
  transact: (db) => db.transact((txn) => txn.add('n', 1)).then(() => db.home()),
  race: (db) => Promise.all([db.home(), db.home()]),
  unknown: (db) => db.add('n', 1, { timeoutMs: 3000 }).catch((error) => error.keyspace),

  sell: (db) => Promise.all([db.add('seats', -6, { min: 0 }), db.transact((txn) => txn.add('seats', -6, { min: 0 }))]
    .map((sale) => sale.catch((error) => String(error.stockElsewhere)))),

  async reads() {
    assert.equal(await withNewClient(async (db) => String((await db.mirror('k')).get('k'))), 'new');
    const rows = await Promise.all([
      (db) => db.getRow('k'),
      (db) => conflicting(db.scan()),
      async (db) => (await db.getPartial(['k']))[0],
      (db) => db.transact((txn) => txn.getRow('k')),
      (db) => db.transact((txn) => conflicting(txn.scan())),
      (db) => conflicting(db.watch('k', { after: 1n })),
    ].map((read) => withNewClient(read)));
    return rows.map((row) => row.others.map((it) => [String(it.value), it.type, it.home, String(it.timestamp)]));
  },

  history: async (db) => String((await db.history('k').next()).value.value),

  async refusals(used) {
    const token = await used.put('k', 'v');
    for (const call of [(db) => db.add('n', 1, { txnId: randomBytes(16) }), (db) => db.settle(randomBytes(16), 'k'),
      (db) => db.get('k', { atLeast: token }), (db) => db.watch('', { after: token }).start()]) {
      await assert.rejects(call(used), /full name/);
      await assert.rejects(withNewClient(call), /full name/);
      await withNewClient(call, '@us');
    }
    for (const call of [(db) => db.lock('l'), (db) => db.campaign('l', 'me'), (db) => db.leader('l'), async (db) => db.observe('l').next()]) {
      await assert.rejects(call(used), /its own owner/);
      await assert.rejects(withNewClient(call, '@us'), /its own owner/);
    }
    await assert.rejects(withNewClient((db) => db.collection('c').createIndex('i', { a: 'string' })), /cannot have indexes/);
    used.keyspace = await used.home();
    return String(await used.get('n', { atLeast: token }));
  },

  async jobs(db) {
    await db.createTopic('jobs');
    await withNewClient((producer) => producer.commit([emit('jobs', 'k', 'job')]));
    for await (const message of db.consume('jobs')) {
      await db.commit([addElement('set', message.payload)]);
      await message.done();
      break;
    }
    await db.transact((txn) => txn.removeElement('set', 'gone'));
    for (const bytes of [[9, 1], [0], [128], [1, 2, 1, 1]]) assert.throws(() => elements(Buffer.from(bytes)), InvalidArgument);
    assert.deepEqual(elements(undefined), []);
    return elements(await db.get('set')).map(String);
  },
};

console.log(JSON.stringify(await withNewClient(jobs[job])));
