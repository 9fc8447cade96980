// SPDX-License-Identifier: Apache-2.0
// subscribe.js - prints each outbox message of a topic at least once, with automatic failover.
// usage: node subscribe.js ADDRESS[,ADDRESS...] KEYSPACE TOPIC
'use strict';
const { connect } = require('lightcone-db');

async function work({ key, position, payload }) {
  console.log(`${key} ${position} ${payload}`);
}

// Processes up to 64 messages concurrently. A key's next message arrives only after the previous one is acknowledged.
async function main([addresses, keyspace, topic]) {
  const db = await connect(`lightcone://${addresses}/${keyspace}`, { timeoutMs: Infinity });
  await db.work(topic, work, { concurrency: 64 });
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
