// SPDX-License-Identifier: Apache-2.0
// Closed-loop load through the JavaScript client, pg or mongodb. goals/languages.py describes the arguments.
//
// usage: node client_load.mjs URL OPERATION KEYS OUTSTANDING WARMUP SECONDS [CALLS]
const [url, operation] = process.argv.slice(2);
const [keyCount, outstanding, warmup, seconds, callsMax = Infinity] = process.argv.slice(4).map(Number);
const table = process.env.TABLE; // of PostgreSQL or MongoDB
const SCAN_ROWS = 100;
const POOL_SIZE = 16;
const SERIALIZATION_FAILURE = '40001';

const keys = Array.from({ length: keyCount }, (_, number) => `key-${String(number).padStart(12, '0')}`);
const below = (count) => Math.floor(Math.random() * count);

// Returns a function that draws numbers below `count` by Zipf's law, with the exponent 0.99.
function zipf(count) {
  let sum = 0;
  const sums = Array.from({ length: count }, (_, rank) => (sum += (rank + 1) ** -0.99));
  return () => {
    const target = Math.random() * sum;
    let [low, high] = [0, count - 1];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (sums[middle] < target) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}

function expect(found, expected) {
  if (found !== expected) throw new Error(`wrong result: ${found}, expected ${expected}`);
}

async function openLightcone() {
  const { connect } = await import(process.env.CLIENT_PACKAGE ?? 'lightcone-db');
  const { groups: { addresses, keyspace } } = /^lightcone:\/\/(?<addresses>.*)\/(?<keyspace>.*)$/.exec(url);
  const urls = operation === 'lock_spread' ? addresses.split(',').map((address) => `lightcone://${address}/${keyspace}`) : [url];
  const clients = await Promise.all(urls.map((each) => connect(each)));
  const [db] = clients;
  return {
    lock: (worker) => clients[worker % clients.length].lock('lock'),
    get: (key) => db.get(key),
    put: (key, value) => db.put(key, value),
    async scan(start) {
      const rows = [];
      for await (const row of db.scan('', { start, limit: SCAN_ROWS })) rows.push(row);
      return rows;
    },
    async scanPages(start) {
      const rows = [];
      for await (const page of db.scanPages('', { start, limit: SCAN_ROWS })) rows.push(...page);
      return rows;
    },
    keyOf: (row) => row[0],
    transact: (body) => db.transact(body),
    close: () => Promise.all(clients.map((client) => client.close())),
  };
}

async function openPostgres() {
  const { default: pg } = await import('pg');
  const pool = new pg.Pool({ connectionString: url, max: POOL_SIZE });
  const statements = {
    get: `select value from ${table} where key = $1`,
    put: `update ${table} set value = $2 where key = $1`,
    scan: `select * from ${table} where key >= $1 order by key limit ${SCAN_ROWS}`,
  };
  const prepared = (client, name, ...values) => client.query({ name, text: statements[name], values });
  const callsOf = (client) => ({
    get: async (key) => (await prepared(client, 'get', key)).rows[0].value,
    put: async (key, value) => expect((await prepared(client, 'put', key, value)).rowCount, 1),
    scan: async (start) => (await prepared(client, 'scan', start)).rows,
  });
  async function transact(body) {
    const client = await pool.connect();
    for (;;) {
      try {
        await client.query('begin isolation level serializable');
        await body(callsOf(client));
        await client.query('commit');
        return client.release();
      } catch (error) {
        if (error.code !== SERIALIZATION_FAILURE) throw error;
        await client.query('rollback');
      }
    }
  }
  const calls = callsOf(pool);
  return { ...calls, scanPages: calls.scan, keyOf: (row) => row.key, transact, close: () => pool.end() };
}

async function openMongo() {
  const { MongoClient } = await import('mongodb');
  const writeConcern = { w: 'majority', journal: true };
  const client = await MongoClient.connect(url, { readConcern: { level: 'majority' }, writeConcern, minPoolSize: outstanding });
  const collection = client.db().collection(table);
  let serial = 0;
  const callsOf = (options) => ({
    get: async (key) => (await collection.findOne({ _id: key }, options)).value,
    // MongoDB would skip a write that changes nothing.
    put: async (key, value) => expect((await collection.updateOne({ _id: key }, { $set: { value, serial: serial++ } }, options)).matchedCount, 1),
  });
  const transact = (body) => client.withSession((session) => (
    session.withTransaction(() => body(callsOf({ session })), { readConcern: { level: 'snapshot' }, writeConcern })));
  return { ...callsOf({}), transact, close: () => client.close() };
}

const store = await { lightcone: openLightcone, postgresql: openPostgres, mongodb: openMongo }[url.split(':')[0]]();

async function scan(read) {
  const first = below(keyCount - SCAN_ROWS + 1);
  const rows = await read(keys[first]);
  expect(rows.length, SCAN_ROWS);
  expect(String(store.keyOf(rows.at(-1))), keys[first + SCAN_ROWS - 1]);
}

function transfer(choose) {
  const from = choose();
  let to = choose();
  while (to === from) to = choose();
  return store.transact(async (txn) => {
    // In key order, because a deadlock costs PostgreSQL a second.
    for (const number of [Math.min(from, to), Math.max(from, to)]) {
      const balance = Number(await txn.get(keys[number]));
      await txn.put(keys[number], String(balance + (number === to ? 1 : -1)));
    }
  });
}

let isLocked = false;
let lastToken = 0n;

async function lock(worker) {
  const held = await store.lock(worker);
  expect(isLocked, false);
  expect(held.token > lastToken, true);
  [isLocked, lastToken] = [true, held.token];
  await new Promise(setImmediate); // lets a second holder appear
  isLocked = false;
  expect(await held.release(), true);
}

const hotAccount = zipf(keyCount);
const call = {
  get: async () => expect(String(await store.get(keys[below(keyCount)])), 'v'),
  put: () => store.put(keys[below(keyCount)], 'v'),
  scan: () => scan(store.scan),
  scan_pages: () => scan(store.scanPages),
  transfer: () => transfer(() => below(keyCount)),
  hot_transfer: () => transfer(hotAccount),
  lock,
  lock_spread: lock,
}[operation];

// The window opens and closes at a completion, while all workers are busy. Waiting for the last retries of a contended load
// would understate its rate.
let window;
let result;
const opensAt = performance.now() + 1000 * warmup;

function count() {
  const now = performance.now();
  if (result || now < opensAt) return;
  if (!window) {
    window = { began: now, cpu: process.cpuUsage(), ops: 0 };
  } else if (++window.ops >= callsMax || now - window.began >= 1000 * seconds) {
    const { user, system } = process.cpuUsage(window.cpu);
    result = { ops: window.ops, ops_s: (1000 * window.ops) / (now - window.began), client_cpu_us_per_op: (user + system) / window.ops };
  }
}

await Promise.all(Array.from({ length: outstanding }, async (_, worker) => {
  while (!result) {
    await call(worker);
    count();
  }
}));
console.log(JSON.stringify(result));
await store.close();
