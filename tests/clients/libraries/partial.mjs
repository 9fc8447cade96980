// SPDX-License-Identifier: Apache-2.0
// Prints the results of partial reads as JSON, for partial_test.py.
import assert from 'node:assert/strict';
import { Missing, connect } from 'lightcone-db';

const db = await connect(process.argv[2]);
const options = { shardTimeoutMs: 1000 };
const show = (item) => (item instanceof Missing ? `[${item.start},${item.end})` : String(item?.value ?? '-'));

async function scan(prefix) {
  let text = '';
  for await (const item of db.scanPartial(prefix, options)) text += show(item);
  return text;
}

if (process.argv[3] === 'scan') {
  console.log(JSON.stringify(await scan('')));
} else {
  const [some, none, range] = await Promise.all([db.getPartial(['i', 'a', 'd'], options), db.getPartial(['i'], options), scan('i')]);
  assert.throws(() => none[0]?.value, /could not be read/);
  await assert.rejects(db.transact((txn) => txn.getMany(['a'], { partial: true })), /no option "partial"/);
  console.log(JSON.stringify([some.map(show).join(''), none[0].status, range]));
}
await db.close();
