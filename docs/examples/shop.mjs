// SPDX-License-Identifier: Apache-2.0
// Sells a seat once, and queues an email. Needs LIGHTCONE_URL=lightcone://HOST:PORT/shop, and the topic `mails` in that keyspace.
import { connect } from 'lightcone-db';

const db = await connect();

console.log(await db.transact(async (txn) => { // Runs again after a conflict.
  if (await txn.get('seat/12') !== undefined) return 'taken';
  await txn.put('seat/12', 'ann');
  await txn.emit('mails', 'seat/12', 'ann has it');
  return 'yours';
}));
for await (const [key, value] of db.scan('seat/')) console.log(`${key}: ${value}`);
