// SPDX-License-Identifier: Apache-2.0
// The rows of a range at one snapshot, whichever nodes fail.
'use strict';
const { performance } = require('./clock.js');
const { Missing } = require('./partial.js');
const { pairOf } = require('./row.js');

const SLOW_PAGE_MS = 300; // Health checks give up no sooner.
const GROW_WITHIN_MS = 1000;
const SMALL_PAGE_ROWS = 32; // also the ratio between page sizes

// Sets `request.at` to the snapshot's timestamp.
async function* pages(call, cursor, request) {
  const first = Object.assign({ limit: cursor.left === Infinity ? 0 : cursor.left, oneSnapshot: true, endsAtLimit: true }, request, cursor.range);
  let token;
  // The node's cursor keeps the scan in its keyspace after a rename.
  const resume = () => Object.assign(first, { cursor: token, pageRows: request.pageRows, partialToken: request.partialToken });
  call.signal?.throwIfAborted();
  call.renew();
  while (!cursor.isDone) {
    let stream;
    let slowAt;
    try {
      stream = await call.open('Scan', resume);
      for (let count = 1, since = performance.now(); !cursor.isDone; count++) {
        slowAt = performance.now() + SLOW_PAGE_MS;
        const deadline = stream.link.watches.size > 0 ? performance.now() + call.limit() : Infinity;
        const page = await stream.receive(call.attemptMs(), call.limit(), deadline);
        call.mayBatch = false; // Later pages need the flow control of a stream of their own.
        token = page.cursor;
        cursor.advance(page.rows.length, page);
        if (request.at === '0') request.at = page.header.certificate?.timestamp || '0';
        call.nodes.observe(BigInt(request.at));
        if (page.partialToken?.length > 0) request.partialToken = page.partialToken;
        yield page;
        call.renew();
        if (stream.isSinglePage) break;
        if (request.pageRows && count % SMALL_PAGE_ROWS === 0) {
          if (performance.now() - since < GROW_WITHIN_MS) {
            request.pageRows = request.pageRows === 1 ? SMALL_PAGE_ROWS : 0;
            break;
          }
          since = performance.now();
        }
      }
    } catch (error) {
      // The page may never arrive whole: a proxy or a busy node may not wait for it.
      if (performance.now() > slowAt && request.pageRows !== 1) {
        request.pageRows = request.pageRows === SMALL_PAGE_ROWS ? 1 : SMALL_PAGE_ROWS;
        if (stream.link.receivingAt > slowAt && stream.link.watches.size === 0) call.renew(); // Other calls' responses can hide this evidence.
      }
      await call.recover(error);
    } finally {
      stream?.close();
    }
  }
}

// An async generator with a shortcut: within a page, `next` does not resume it, which would cost three times as much.
class Rows {
  #generator;
  #signal;
  #page = [];
  #index = 0;
  #requests = 0; // that the generator is working on; the shortcut must not overtake them

  constructor(call, cursor, request) {
    this.#signal = call.signal;
    this.#generator = this.#generate(pages(call, cursor, request));
  }

  async* #generate(source) {
    try {
      for await (const page of source) {
        if (page.missing) yield new Missing(page.missing);
        for (this.#page = page.rows, this.#index = 0; this.#index < this.#page.length;) {
          this.#signal?.throwIfAborted();
          yield pairOf(this.#page.at(this.#index++));
        }
      }
    } finally {
      this.#page = [];
    }
  }

  async #resume(method, argument) {
    this.#requests += 1;
    try {
      return await this.#generator[method](argument);
    } finally {
      this.#requests -= 1;
    }
  }

  next() {
    if (this.#requests > 0 || this.#index >= this.#page.length || this.#signal?.aborted) return this.#resume('next');
    return Promise.resolve({ value: pairOf(this.#page.at(this.#index++)), done: false });
  }

  return(value) {
    return this.#resume('return', value);
  }

  throw(error) {
    return this.#resume('throw', error);
  }
}
Object.setPrototypeOf(Rows.prototype, Object.getPrototypeOf(pages.prototype));

const rows = (call, cursor, request) => new Rows(call, cursor, request);

async function* pairPages(call, cursor, request) {
  for await (const page of pages(call, cursor, request)) {
    call.signal?.throwIfAborted();
    if (page.rows.length > 0) yield page.rows.pairs();
  }
}

module.exports = { pages, pairPages, rows };
