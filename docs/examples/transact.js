// SPDX-License-Identifier: Apache-2.0
// transact.js - moves an amount between accounts exactly once, despite conflicts, node failures and lost responses.
// usage: node transact.js ADDRESS[,ADDRESS...] KEYSPACE FROM TO AMOUNT
// Accounts are keys whose values are decimal numbers.
'use strict';
const { connect } = require('lightcone-db');

function transfer(db, source, target, amount) {
  return db.transact(async (txn) => {
    const have = BigInt(await txn.get(source) ?? 0);
    if (have < amount) throw new Error(`${source} has ${have} only`);
    await txn.put(source, String(have - amount));
    await txn.put(target, String(BigInt(await txn.get(target) ?? 0) + amount));
    return txn;
  });
}

async function main([addresses, keyspace, source, target, amount]) {
  const committed = await transfer(await connect(`lightcone://${addresses}/${keyspace}`), source, target, BigInt(amount));
  console.log(`transferred by ${committed.id.toString('hex')} at ${committed.timestamp}`);
}

if (require.main === module) {
  main(process.argv.slice(2)).catch((error) => {
    console.error(error.message);
    process.exit(1);
  });
}
module.exports = { transfer };
