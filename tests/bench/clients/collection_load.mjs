// SPDX-License-Identifier: Apache-2.0
// Inserts or looks up documents with two indexes, through a collection or through pg. Prints the calls per second.
//
// usage: node collection_load.mjs URL insert FIRST END | URL lookup DOCUMENTS CALLS
import { createHash } from 'node:crypto';

const [url, operation] = process.argv.slice(2);
const [low, high] = process.argv.slice(4).map(Number);
const OUTSTANDING = 64;
const POOL_SIZE = 16;

// Keys and emails are spread like random UUIDs.
const hash = (text) => createHash('md5').update(text).digest('hex');
const keyOf = (number) => hash(`key ${number}`).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
const emailOf = (number) => `${hash(`email ${number}`).slice(0, 16)}@example.com`;

async function openLightcone() {
  const db = await (await import('lightcone-db')).connect(url);
  const users = db.collection('users');
  await users.createIndex('email', { email: 'string' }, { unique: true });
  await users.createIndex('city', { city: 'string', age: 'integer' });
  return { put: (key, user) => users.put(key, user), find: async (email) => (await users.find('email', [email]))[0].value, close: () => db.close() };
}

async function openPostgres() {
  const pool = new (await import('pg')).default.Pool({ connectionString: url, max: POOL_SIZE });
  await pool.query(`create table if not exists users (key text primary key, doc jsonb);
    create unique index if not exists email on users ((doc->>'email'));
    create index if not exists city on users ((doc->>'city'), ((doc->>'age')::bigint))`);
  return {
    put: (key, user) => pool.query({ name: 'put', text: 'insert into users values ($1, $2)', values: [key, user] }),
    find: async (email) => (await pool.query({ name: 'find', text: "select * from users where doc->>'email' = $1", values: [email] })).rows[0].doc,
    close: () => pool.end(),
  };
}

const store = await (url.startsWith('lightcone:') ? openLightcone() : openPostgres());

const insert = (number) => store.put(keyOf(number), { number, email: emailOf(number), name: 'Ann Example', city: `city ${number % 997}`, age: number % 89 });

async function lookUp() {
  const number = Math.floor(Math.random() * low);
  if ((await store.find(emailOf(number))).number !== number) throw new Error(`wrong result for document ${number}`);
}

async function run(call, first, end) {
  const [began, cpu] = [performance.now(), process.cpuUsage()];
  let next = first;
  await Promise.all(Array.from({ length: OUTSTANDING }, async () => {
    while (next < end) await call(next++);
  }));
  const { user, system } = process.cpuUsage(cpu);
  return { ops_s: (1000 * (end - first)) / (performance.now() - began), client_cpu_us_per_op: (user + system) / (end - first) };
}

// The first tenth warms up the compiler.
const [call, first] = operation === 'insert' ? [insert, low] : [lookUp, 0];
const warm = first + Math.floor((high - first) / 10);
await run(call, first, warm);
console.log(JSON.stringify(await run(call, warm, high)));
await store.close();
