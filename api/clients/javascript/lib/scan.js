// SPDX-License-Identifier: Apache-2.0
// The rows of a range at one snapshot, whichever nodes fail.
'use strict';
const { pairOf } = require('./row.js');

async function* rows(call, request) {
  call.renew();
  for (;;) {
    const stream = call.open('Scan', request);
    try {
      for (;;) {
        const page = await stream.receive(call.patience());
        request.start = page.resume;
        if (request.at === '0') request.at = page.header.certificate.timestamp;
        call.nodes.observe(request.at);
        for (const row of page.rows) yield pairOf(row);
        if (!page.more) return;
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
