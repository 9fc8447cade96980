// SPDX-License-Identifier: Apache-2.0
// Builds an index over the documents of goals/documents.py, checks it, or drops it. This also works with the client of release 0.5.
//
// usage: node index_load.mjs URL build|check|drop DOCUMENTS
const [url, operation] = process.argv.slice(2);
const documentCount = Number(process.argv[4]);
const AGES = 89;

const db = await (await import(process.env.CLIENT_PACKAGE ?? 'lightcone-db')).connect(url);
const users = db.collection('users');
await users.get('none'); // connects

const began = performance.now();
if (operation === 'build') {
  if (!await users.createIndex('age', { age: 'integer' })) throw new Error('the index already exists');
} else if (operation === 'check') {
  for (const age of [0, AGES - 1]) {
    const found = await users.find('age', [age]);
    const isRight = found.length === Math.ceil((documentCount - age) / AGES) && found.every((user) => user.value.age === age);
    if (!isRight) throw new Error(`wrong result: ${found.length} documents with the age ${age}`);
  }
} else {
  await users.dropIndex('age');
}
console.log(JSON.stringify({ ops_s: (1000 * documentCount) / (performance.now() - began) }));
await db.close();
