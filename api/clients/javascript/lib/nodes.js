// SPDX-License-Identifier: Apache-2.0
// The addresses of a cluster, and the connection that calls use at present.
'use strict';
const grpc = require('@grpc/grpc-js');
const { Cancelled } = require('./errors.js');

const OPTIONS = {
  'grpc.max_receive_message_length': 20 << 20,
  'grpc.use_local_subchannel_pool': 1, // A new channel dials at once, whatever befell the one before.
  'grpc.enable_retries': 0,
  'grpc.enable_http_proxy': 0,
};

// All calls share one link. A link that was left is closed when its last call has ended.
class Nodes {
  isClosed = false;
  newest = 0n; // the largest timestamp of a commit or snapshot that was seen
  #addresses;
  #turn = 0;
  #present;
  #links = new Set();

  constructor(addresses) {
    this.#addresses = addresses;
  }

  observe(timestamp) {
    if (BigInt(timestamp) > this.newest) this.newest = BigInt(timestamp);
  }

  // Returns the present link. Its user keeps each gRPC call in `calls` until `release`.
  link() {
    if (this.isClosed) throw new Cancelled('the database is closed');
    if (!this.#present) {
      const address = this.#addresses[this.#turn % this.#addresses.length];
      const client = new grpc.Client(`dns:///${address}`, grpc.credentials.createInsecure(), OPTIONS);
      this.#present = { address, client, calls: new Set(), hasAnswered: false };
      this.#links.add(this.#present);
    }
    return this.#present;
  }

  release(link, call) {
    link.calls.delete(call);
    if (link !== this.#present && link.calls.size === 0 && this.#links.delete(link)) link.client.close();
  }

  // Goes on to the next address, unless another call has done so.
  leave(link) {
    if (!link || link !== this.#present) return;
    this.#present = undefined;
    this.#turn += 1;
    this.release(link);
  }

  close() {
    this.isClosed = true;
    this.#present = undefined;
    for (const link of this.#links) {
      link.calls.forEach((call) => call.cancel());
      link.client.close();
    }
    this.#links.clear();
  }
}

module.exports = { Nodes };
