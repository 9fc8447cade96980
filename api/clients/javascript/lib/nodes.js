// SPDX-License-Identifier: Apache-2.0
// The connection that calls use at present, and failover to the next.
'use strict';
const grpc = require('@grpc/grpc-js');
const liveness = require('./liveness.js');
const probe = require('./probe.js');
const spreading = require('./spreading.js');
const { Batcher } = require('./batching.js');
const { performance } = require('./clock.js');
const { targetOf } = require('./cluster.js');
const { HOST } = require('./credentials.js');
const { Cancelled } = require('./errors.js');
const { Failback } = require('./failback.js');
const { channelCredentials } = require('./handshake.js');
const { Throttles } = require('./throttle.js');

const SPREAD_CALLS = 1000; // A client that makes fewer adds little load, and opens no second connection.
const OPTIONS = {
  'grpc.max_receive_message_length': 20 << 20,
  'grpc.use_local_subchannel_pool': 1, // A new channel dials at once, whatever befell the one before.
  'grpc.enable_retries': 0,
  'grpc.enable_channelz': 0, // Its statistics cost time for each message.
  'grpc.enable_http_proxy': 0,
};

// Returns a connection to one node; without files a plain one.
function makeLink(address, files, credentials, batchMode) {
  const sockets = new Set();
  const shown = channelCredentials(files?.context, (socket) => sockets.add(socket.once('close', () => sockets.delete(socket))));
  const client = new grpc.Client(targetOf(address), shown, files ? { ...OPTIONS, 'grpc.ssl_target_name_override': HOST } : OPTIONS);
  const state = {
    calls: new Set(),
    batcher: new Batcher(batchMode),
    hasAnswered: false,
    answers: 0,
    progressAt: -Infinity, // when the last response to a request arrived; heartbeats do not count
    sockets, // gRPC may try several addresses of a name
    sampledBytes: 0,
    hasDelivered: false, // a call has ended or received a message since that sample
    refreshedAt: performance.now(), // when the node was last asked for its epoch
    receivingAt: -Infinity, // when a large response was last seen arriving
    watches: new Set(), // While the program does not read one, its data looks like a large response.
    greeting: undefined,
    isGreeted: false,
    isMonitored: false,
    abandoned: '', // why its calls were ended
  };
  const token = credentials?.token(files) ?? '';
  const hasOldToken = (atOnce) => token !== '' && credentials.token(files, atOnce) !== token;
  return { address, files, token, hasOldToken, client, ...state };
}

const isConnected = ({ client }) => client.getChannel().getConnectivityState(false) === grpc.connectivityState.READY;

// All calls share one link. A link that was left is closed when its last call has ended.
class Nodes {
  isClosed = false;
  newest = 0n; // the largest timestamp of a commit or snapshot that was seen
  atClose = new Set(); // functions that `close` calls and waits for
  roundTripsMs = new Map(); // by address
  narrowUntil = -Infinity; // until then, responses are expected to arrive slowly
  homes = new Map(); // by bare name; an entry never changes
  throttles = new Throttles();
  #credentials;
  #batchMode;
  #callsUntilSpread = SPREAD_CALLS;
  #address; // of the present or next link
  #failback = new Failback();
  #original; // of a clone
  #present;
  #links = new Set();

  constructor(cluster, credentials, batchMode) {
    this.cluster = cluster;
    [this.#address] = cluster.addresses;
    this.#credentials = credentials;
    this.#batchMode = batchMode;
  }

  // Returns an independent connection that starts at the current address.
  clone() {
    const other = new Nodes(this.cluster, this.#credentials, this.#batchMode);
    other.#callsUntilSpread = Infinity;
    other.#original = this;
    other.#address = this.#address;
    other.roundTripsMs = this.roundTripsMs;
    other.homes = this.homes;
    return other;
  }

  observe(timestamp) {
    if (timestamp > this.newest) this.newest = timestamp;
  }

  checkOpen() {
    if (this.isClosed) throw new Cancelled('the database is closed');
  }

  // Returns the present link. Its user keeps each gRPC call in `calls` until `release`.
  link() {
    this.checkOpen();
    const link = this.#present;
    const files = this.#credentials?.files(!link);
    // A channel that reconnects by itself would keep its certificates, and could reach another cluster without a greeting.
    if (!link || (link.files && link.files !== files) || link.hasOldToken() || (link.isGreeted && !isConnected(link))) this.#dial(files);
    if (!this.#present.isGreeted) this.cluster.refresh();
    if (this.#failback.startsProbe(performance.now())) this.#failBack(this.#present);
    this.#callsUntilSpread -= 1;
    if (this.#callsUntilSpread === 0) this.#spread(this.#present, files);
    if (!this.#present.isMonitored) liveness.monitor(this, this.#present);
    return this.#present;
  }

  // Moves to a link that is already connected, so that no call waits. After a failover, the current node says nothing about what is near.
  async #spread(link, files) {
    const { cluster } = this;
    const isReady = link.isGreeted && cluster.addresses.length > 1 && cluster.earlier(link.address).length === 0;
    const chosen = isReady ? await spreading.choose(this, link, (address) => makeLink(address, files, this.#credentials, this.#batchMode)) : undefined;
    if (!isReady) {
      this.#callsUntilSpread = SPREAD_CALLS;
    } else if (link !== this.#present) {
      chosen?.client.close();
    } else if (chosen) {
      chosen.isGreeted = true;
      [this.#present, this.#address, cluster.preferred] = [chosen, chosen.address, chosen.address];
      this.#links.add(chosen);
      this.release(link);
    }
  }

  async #failBack(link) {
    const serving = await liveness.findServing(this, link, this.cluster.earlier(link.address));
    if (link !== this.#present || !this.#failback.onProbe(serving !== undefined, performance.now())) return;
    [this.#present, this.#address] = [undefined, serving];
    this.release(link);
  }

  // Returns a link to another node, with the same certificates and no token.
  sibling(link, address) {
    return makeLink(address, link.files, undefined, 'never');
  }

  // Replaces the present link, at the present address.
  #dial(files) {
    const old = this.#present;
    this.#present = makeLink(this.#address, files, this.#credentials, this.#batchMode);
    this.#links.add(this.#present);
    if (old) this.release(old);
  }

  // Returns what TLS has to do with the failure of a new link, if anything. Goes on in plain where that is allowed.
  async examine(link, timeoutMs) {
    if (link.hasAnswered || link.abandoned || (this.#credentials && !link.files)) return undefined;
    link.finding ??= probe.examine(link.address, this.#credentials?.files(true), timeoutMs);
    const { cause, isPlain } = await link.finding;
    if (!(isPlain && this.#credentials.allowsPlain)) return cause;
    if (link === this.#present) this.#dial(undefined);
    return undefined;
  }

  release(link, call) {
    link.calls.delete(call);
    if (link !== this.#present && link.calls.size === 0 && this.#links.delete(link)) link.client.close();
  }

  // Goes on to the next address, unless another call has done so.
  leave(link, successor) {
    if (link && link === this.#present) this.#moveOn(link.address, successor);
  }

  #moveOn(address, successor) {
    if (address !== this.#address) return;
    const link = this.#present;
    this.#present = undefined;
    this.#address = successor ?? this.cluster.others(address)[0] ?? address;
    this.#failback.onFailover(performance.now());
    if (link) this.release(link);
  }

  // Ends all calls on the link, as a broken connection would.
  abandon(link, successor, reason) {
    link.abandoned = reason;
    this.leave(link, successor);
    this.#original?.#moveOn(link.address, successor); // If it is idle, it would have to detect the same failure again.
    link.calls.forEach((call) => call.cancel());
    this.release(link);
  }

  async close() {
    this.isClosed = true;
    this.#present = undefined;
    for (const link of this.#links) {
      link.calls.forEach((call) => call.cancel());
      link.client.close();
    }
    this.#links.clear();
    await Promise.all([...this.atClose].map((act) => act()));
  }
}

module.exports = { Nodes };
