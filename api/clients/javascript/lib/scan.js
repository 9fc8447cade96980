// SPDX-License-Identifier: Apache-2.0
// The rows of a range at one snapshot, whichever nodes fail.
'use strict';
const { Missing } = require('./partial.js');
const { pairOf } = require('./row.js');

// Sets `request.at` to the snapshot's timestamp.
async function* rows(call, cursor, request) {
  call.signal?.throwIfAborted();
  call.renew();
  while (!cursor.isDone) {
    const stream = call.open('Scan', { ...request, ...cursor.range, limit: cursor.left === Infinity ? 0 : cursor.left, oneSnapshot: true });
    try {
      while (!cursor.isDone) {
        const page = await stream.receive(call.patience());
        cursor.advance(page.rows.length, page);
        if (request.at === '0') request.at = page.header.certificate?.timestamp ?? '0';
        call.nodes.observe(request.at);
        if (page.partialToken?.length > 0) request.partialToken = page.partialToken;
        if (page.missing) yield new Missing(page.missing);
        for (const row of page.rows) {
          call.signal?.throwIfAborted();
          yield pairOf(row);
        }
        call.renew();
      }
    } catch (error) {
      await call.recover(error);
    } finally {
      stream.close();
    }
  }
}

module.exports = { rows };
