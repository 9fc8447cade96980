// SPDX-License-Identifier: Apache-2.0
// What a transaction has sent, and what its function has seen of the responses.
//
// A node adds each page of a scan to the read set. To drop the rows that the function never reached, the requests are replayed on a second
// stream, at the same snapshot and with exact limits. That stream may commit only if it returns what the function saw.
'use strict';
const { createHash } = require('node:crypto');

const endOf = ({ more, resume }) => `${more} ${resume.toString('hex')}`;

// One request. It keeps only a digest of the rows, so a long scan needs little memory.
class Entry {
  #request;
  #hash = createHash('sha256');
  #count = 0;
  #end; // set once the function has asked for more than the page has

  // A replay takes no locks, because the first stream still holds them. Keys are copied because rows expose them.
  constructor(request) {
    this.#request = request.get ? { get: { keys: request.get.keys.map((key) => Buffer.from(key)) } } : request;
  }

  // The version identifies a stored value. The transaction's own writes have none.
  seeRow({ key, found, version, value }) {
    this.#hash.update(`${key?.toString('hex') ?? found} ${version} ${version === '0' ? value.toString('hex') : ''}\n`);
    this.#count += 1;
  }

  seeEnd(page) {
    this.#end = endOf(page);
  }

  get isPartlyRead() {
    return 'scan' in this.#request && !this.#end && this.#count < this.#request.scan.limit;
  }

  // Returns the request to replay.
  narrowed() {
    return this.isPartlyRead ? { scan: { ...this.#request.scan, limit: Math.max(1, this.#count) } } : this.#request;
  }

  matches(page) {
    if (!page) return 'write' in this.#request;
    const other = new Entry(this.#request);
    for (const row of [...page.rows, ...page.scanned]) other.seeRow(row);
    return other.#hash.digest().equals(this.#hash.copy().digest()) && [undefined, endOf(page)].includes(this.#end);
  }
}

module.exports = { Entry };
