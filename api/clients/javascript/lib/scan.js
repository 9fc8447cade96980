// SPDX-License-Identifier: Apache-2.0
// The rows of a range at one snapshot, whichever nodes fail.
'use strict';
const { Missing } = require('./partial.js');
const { pairOf } = require('./row.js');

// Sets `request.at` to the snapshot's timestamp.
async function* pages(call, cursor, request) {
  let sent;
  let token;
  let isResumed;
  // The node's cursor keeps the scan in its keyspace after a rename. Releases up to 0.3 need the remaining range instead.
  function resume() {
    isResumed = token?.length > 0;
    if (isResumed) return { ...sent, cursor: token, partialToken: request.partialToken };
    sent = { ...request, ...cursor.range, limit: cursor.left === Infinity ? 0 : cursor.left, oneSnapshot: true };
    return sent;
  }
  call.signal?.throwIfAborted();
  call.renew();
  while (!cursor.isDone) {
    let stream;
    try {
      stream = await call.open('Scan', resume);
      while (!cursor.isDone) {
        const page = await stream.receive(call.patience(), call.limit());
        token = page.cursor;
        if (isResumed && token.length === 0) break; // The node has ignored it. Behind a proxy, the greeting cannot tell.
        cursor.advance(page.rows.length, page);
        if (request.at === '0') request.at = page.header.certificate?.timestamp ?? '0';
        call.nodes.observe(request.at);
        if (page.partialToken?.length > 0) request.partialToken = page.partialToken;
        yield page;
        call.renew();
      }
    } catch (error) {
      await call.recover(error);
    } finally {
      stream?.close();
    }
  }
}

async function* rows(call, cursor, request) {
  for await (const page of pages(call, cursor, request)) {
    if (page.missing) yield new Missing(page.missing);
    for (const row of page.rows) {
      call.signal?.throwIfAborted();
      yield pairOf(row);
    }
  }
}

module.exports = { pages, rows };
