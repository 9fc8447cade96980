// SPDX-License-Identifier: Apache-2.0
// Prepares a MongoDB replica set for client_load.mjs, and reads it back.
//
// usage: node mongodb_admin.mjs URL initiate | URL fill COLLECTION KEYS VALUE | URL values COLLECTION
import { MongoClient } from 'mongodb';

const [url, operation, name, keyCount, value] = process.argv.slice(2);
const TIMEOUT = { serverSelectionTimeoutMS: 120_000 };

async function initiate() {
  const { hosts, replicaSet } = new MongoClient(url).options;
  const members = await Promise.all(hosts.map((host) => MongoClient.connect(`mongodb://${host}`, { directConnection: true, ...TIMEOUT })));
  await members[0].db('admin').command({ replSetInitiate: { _id: replicaSet, members: hosts.map((host, _id) => ({ _id, host: String(host) })) } });
  await Promise.all(members.map((member) => member.close()));
}

if (operation === 'initiate') {
  await initiate();
} else {
  const client = await MongoClient.connect(url, TIMEOUT);
  const collection = client.db().collection(name);
  if (operation === 'fill') {
    const rows = Array.from({ length: Number(keyCount) }, (_, number) => ({ _id: `key-${String(number).padStart(12, '0')}`, value }));
    await collection.insertMany(rows, { writeConcern: { w: client.options.hosts.length } });
  } else {
    console.log((await collection.find().sort({ _id: 1 }).toArray()).map((row) => row.value).join('\n'));
  }
  await client.close();
}
