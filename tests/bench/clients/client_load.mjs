// SPDX-License-Identifier: Apache-2.0
// Closed-loop load through the JavaScript client, or through pg. goals/languages.py describes the arguments.
//
// usage: node client_load.mjs URL OPERATION KEYS OUTSTANDING WARMUP SECONDS
const [url, operation] = process.argv.slice(2);
const [keyCount, outstanding, warmup, seconds] = process.argv.slice(4).map(Number);
const SCAN_ROWS = 100;
const POOL_SIZE = 16;
const SERIALIZATION_FAILURE = '40001';

const keys = Array.from({ length: keyCount }, (_, number) => `key-${String(number).padStart(12, '0')}`);
const below = (count) => Math.floor(Math.random() * count);

function expect(found, expected) {
  if (found !== expected) throw new Error(`wrong result: ${found}, expected ${expected}`);
}

async function openLightcone() {
  const { connect } = await import('lightcone-db');
  const db = await connect(url);
  return {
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
    close: () => db.close(),
  };
}

async function openPostgres() {
  const { default: pg } = await import('pg');
  const pool = new pg.Pool({ connectionString: url, max: POOL_SIZE });
  const table = operation === 'transfer' ? 'accounts' : 'items';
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

const store = await (url.startsWith('lightcone:') ? openLightcone() : openPostgres());

async function scan(read) {
  const first = below(keyCount - SCAN_ROWS + 1);
  const rows = await read(keys[first]);
  expect(rows.length, SCAN_ROWS);
  expect(String(store.keyOf(rows.at(-1))), keys[first + SCAN_ROWS - 1]);
}

const call = {
  get: async () => expect(String(await store.get(keys[below(keyCount)])), 'v'),
  put: () => store.put(keys[below(keyCount)], 'v'),
  scan: () => scan(store.scan),
  scan_pages: () => scan(store.scanPages),
  transfer() {
    const from = below(keyCount);
    const to = (from + 1 + below(keyCount - 1)) % keyCount;
    return store.transact(async (txn) => {
      // In key order, because a deadlock costs PostgreSQL a second.
      for (const number of [Math.min(from, to), Math.max(from, to)]) {
        const balance = Number(await txn.get(keys[number]));
        await txn.put(keys[number], String(balance + (number === to ? 1 : -1)));
      }
    });
  },
}[operation];

async function run(duration) {
  const began = performance.now();
  const cpu = process.cpuUsage();
  let ops = 0;
  async function work() {
    do {
      await call();
      ops++;
    } while (performance.now() - began < 1000 * duration);
  }
  await Promise.all(Array.from({ length: outstanding }, work));
  const { user, system } = process.cpuUsage(cpu);
  return { ops, ops_s: (1000 * ops) / (performance.now() - began), client_cpu_us_per_op: (user + system) / ops };
}

await run(warmup);
console.log(JSON.stringify(await run(seconds)));
await store.close();
