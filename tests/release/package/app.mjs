// SPDX-License-Identifier: Apache-2.0
// An application in JavaScript, run inside a root. apps.py says what it reads and prints.
import { createInterface } from 'node:readline';
import { connect, LightconeError } from 'lightcone-db';

const [addresses, certs] = process.argv.slice(2);
const databases = {};

async function call(verb, keyspace, ...keys) {
  const db = databases[keyspace] ??= await connect(`lightcone://${addresses}/${keyspace}${certs && `?tls=${certs}`}`, { timeoutMs: 60000 });
  if (verb === 'get') return await db.get(keys[0]) ?? '';
  if (verb === 'scan') {
    const rows = [];
    for await (const row of db.scan(keys[0])) rows.push(row);
    return rows.length;
  }
  if (verb === 'put') await db.put(keys[0], '0');
  else if (verb === 'delete') await db.delete(keys[0]);
  else {
    await db.transact(async (txn) => {
      const number = Number(await txn.get(keys[0]) ?? 0) + 1;
      for (const key of keys) await txn.put(key, String(number));
    });
  }
  return '';
}

for await (const line of createInterface({ input: process.stdin })) {
  try {
    console.log(`OK ${await call(...line.split(' '))}`);
  } catch (error) {
    if (!(error instanceof LightconeError)) throw error;
    console.log(error.status, JSON.stringify(error.message));
  }
}
for (const db of Object.values(databases)) await db.close();
