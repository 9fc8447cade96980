// SPDX-License-Identifier: Apache-2.0
// The versions of a key, and who wrote them.
'use strict';
const { SnapshotTooOld } = require('./errors.js');
const { serializable } = require('./json.js');

const writersOf = (writers) => writers.map(({ txnId, user, note }) => ({ txnId, user, note }));

// A page continues the previous one only if the keyspace of this name still has that page's last version.
async function checkLastVersion(call, key, last) {
  const page = await call.ask('KeyHistory', { keyspace: call.keyspace, key, limit: 1, before: last + 1n });
  if (page.versions[0]?.timestamp >= last) return;
  throw new SnapshotTooOld('the keyspace was replaced, or the rest of the history is no longer retained; read it again');
}

async function* versions(call, key, bound) {
  let before = BigInt(bound) || 2n ** 64n - 1n;
  for (let more = true, isFirst = true; more; isFirst = false) {
    call.renew();
    const page = await call.ask('KeyHistory', { keyspace: call.keyspace, key, limit: 1000, before, full: true });
    if (!isFirst) await checkLastVersion(call, key, before);
    for (const { kind, value, timestamp, expiresAt, writers } of page.versions) {
      before = timestamp;
      yield serializable({ value: kind === 'VERSION_KIND_DELETE' ? undefined : value, timestamp, expiresAt, writers: writersOf(writers) });
    }
    more = page.more;
  }
}

module.exports = { versions, writersOf };
