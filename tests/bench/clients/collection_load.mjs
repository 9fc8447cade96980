// SPDX-License-Identifier: Apache-2.0
// Uses documents with two indexes, through a collection or through pg. Prints the calls per second, and fails on a wrong result.
// Only a collection has delete, get and count.
//
// usage: node collection_load.mjs URL insert|delete FIRST END | URL get|lookup|page|count|update DOCUMENTS SECONDS
import { createHash } from 'node:crypto';

const [url, operation] = process.argv.slice(2);
const [first, second] = process.argv.slice(4).map(Number);
const OUTSTANDING = 64;
const POOL_SIZE = 16;
const PAGE = 100;
const CITIES = 100;
const CITY_SIZE = 1000;

// Keys and emails are spread like random UUIDs, so a city's documents are scattered in key order.
const hash = (text) => createHash('md5').update(text).digest('hex');
const keyOf = (number) => hash(`key ${number}`).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
const emailOf = (number) => `${hash(`email ${number}`).slice(0, 16)}@example.com`;
// Each city gets 1,000 documents, and the cities take turns, so that PostgreSQL's heap does not keep one together either.
const cityOf = (number) => `city ${Math.floor(number / (CITIES * CITY_SIZE))} ${number % CITIES}`;
const randomBelow = (end) => Math.floor(Math.random() * end);

async function openLightcone() {
  const db = await (await import('lightcone-db')).connect(url);
  const users = db.collection('users');
  await users.createIndex('email', { email: 'string' }, { unique: true });
  await users.createIndex('city', { city: 'string', age: 'integer' });
  return {
    insert: (key, user) => users.insert(key, user),
    delete: (key) => users.delete(key),
    get: (key) => users.get(key),
    count: (city) => users.count('city', [city]),
    update: (key, patch) => users.update(key, patch),
    find: async (email) => (await users.find('email', [email]))[0].value,
    page: async (city, age) => (await users.find('city', [city], { start: age, limit: PAGE })).map((found) => found.value),
    close: () => db.close(),
  };
}

async function openPostgres() {
  const pool = new (await import('pg')).default.Pool({ connectionString: url, max: POOL_SIZE });
  await pool.query(`create table if not exists users (key text primary key, doc jsonb);
    create unique index if not exists email on users ((doc->>'email'));
    create index if not exists city on users ((doc->>'city'), ((doc->>'age')::bigint))`);
  const query = async (name, text, ...values) => (await pool.query({ name, text, values })).rows;
  return {
    insert: (key, user) => query('insert', 'insert into users values ($1, $2)', key, user),
    update: async (key, patch) => (await query('update', 'update users set doc = doc || $2 where key = $1 returning doc', key, patch))[0].doc,
    find: async (email) => (await query('find', "select * from users where doc->>'email' = $1", email))[0].doc,
    page: async (city, age) => (await query('page', `select * from users where doc->>'city' = $1 and (doc->>'age')::bigint >= $2
      order by (doc->>'age')::bigint limit ${PAGE}`, city, age)).map((row) => row.doc),
    close: () => pool.end(),
  };
}

const store = await (url.startsWith('lightcone:') ? openLightcone() : openPostgres());

const check = (isRight, number) => {
  if (!isRight) throw new Error(`wrong result of ${operation} for document ${number}`);
};

const citySize = Math.min(CITY_SIZE, Math.floor(first / CITIES));

const calls = {
  insert: (number) => store.insert(keyOf(number), { number, email: emailOf(number), name: 'Ann Example', city: cityOf(number), age: number % 89 }),
  delete: async (number) => check(await store.delete(keyOf(number)), number),
  async get() {
    const number = randomBelow(first);
    check((await store.get(keyOf(number))).number === number, number);
  },
  async count() {
    const number = randomBelow(first);
    check(await store.count(cityOf(number)) === citySize, number);
  },
  async lookup() {
    const number = randomBelow(first);
    check((await store.find(emailOf(number))).number === number, number);
  },
  async page() {
    const [number, age] = [randomBelow(first), first < CITIES * CITY_SIZE ? 0 : randomBelow(70)];
    const users = await store.page(cityOf(number), age);
    check(users.length === Math.min(PAGE, citySize) && users.every((user, at) => user.city === cityOf(number) && user.age >= (users[at - 1]?.age ?? age)), number);
  },
  // No index has this field. Both sides return the new document.
  async update(serial) {
    const [number, name] = [randomBelow(first), `Ann ${serial}`];
    const user = await store.update(keyOf(number), { name });
    check(user.number === number && user.name === name, number);
  },
};

const isOnceEach = operation === 'insert' || operation === 'delete';
let next = isOnceEach ? first : 0;

async function run(end, seconds) {
  const [began, cpu, start] = [performance.now(), process.cpuUsage(), next];
  await Promise.all(Array.from({ length: OUTSTANDING }, async () => {
    while (next < end && performance.now() < began + 1000 * seconds) await calls[operation](next++);
  }));
  const { user, system } = process.cpuUsage(cpu);
  return { ops_s: (1000 * (next - start)) / (performance.now() - began), client_cpu_us_per_op: (user + system) / (next - start) };
}

// The first run warms up the compiler.
await (isOnceEach ? run(first + Math.floor((second - first) / 10), Infinity) : run(Infinity, second / 4));
const result = await (isOnceEach ? run(second, Infinity) : run(Infinity, second));
console.log(JSON.stringify({ ...result, calls: next - (isOnceEach ? first : 0) }));
await store.close();
