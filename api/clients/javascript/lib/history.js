// SPDX-License-Identifier: Apache-2.0
// The versions of a key, and who wrote them.
'use strict';
const { NotSupported } = require('./errors.js');
const { serializable } = require('./json.js');

const writersOf = (writers) => writers.map(({ txnId, user, note }) => ({ txnId, user, note }));

async function* versions(call, key, bound) {
  let before = BigInt(bound) || 2n ** 64n - 1n;
  for (let more = true; more;) {
    call.renew();
    const page = await call.ask('KeyHistory', { keyspace: call.keyspace, key, limit: 1000, before, full: true });
    for (const { kind, value, size, timestamp, expiresAt, writers } of page.versions) {
      // Releases up to 0.3 ignore `before` and `full`.
      if (timestamp >= before || value.length < size) throw new NotSupported('history requires cluster version 12; see `lightcone cluster upgrade`');
      before = timestamp;
      yield serializable({ value: kind === 'VERSION_KIND_DELETE' ? undefined : value, timestamp, expiresAt, writers: writersOf(writers) });
    }
    more = page.more;
  }
}

module.exports = { versions, writersOf };
