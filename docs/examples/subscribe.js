// SPDX-License-Identifier: Apache-2.0
// subscribe.js - prints the effects of a topic, at least once each, and goes on at the next address when a node fails.
// usage: node subscribe.js ADDRESS[,ADDRESS...] KEYSPACE TOPIC
'use strict';
const { connect } = require('lightcone-db');

async function work({ key, position, payload }) {
  console.log(`${key} ${position} ${payload}`);
}

// Works on all deliveries at once: `room` bounds them, and no effect of a key comes before the last one is answered.
async function main([addresses, keyspace, topic]) {
  const db = await connect(`lightcone://${addresses}/${keyspace}`, { timeoutMs: Infinity });
  for await (const effect of db.consume(topic, { room: 64 })) work(effect).then(() => effect.done(), () => effect.later());
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
