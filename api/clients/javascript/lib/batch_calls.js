// SPDX-License-Identifier: Apache-2.0
// Reads, commits, collection calls, scans and transactions as items of a Batch stream. They behave like their counterparts in `wire`.
'use strict';
const warn = require('./warn.js');
const { onAbort } = require('./abort.js');
const { newItem } = require('./batch_stream.js');
const { performance } = require('./clock.js');
const { fromDetail } = require('./errors.js');
const { waiting } = require('./wire.js');

const UNARY = { Read: 'read', Commit: 'commit', DocGet: 'docGet', DocWrite: 'docWrite', DocFind: 'docFind' }; // fields of BatchItem
const STEP_REQUESTS = 64; // A node answers no more per item.
const STEP_BYTES = 1 << 20; // Only a single request can be larger.
const MARGIN_MIN_MS = 2;
const MARGIN_MAX_MS = 500;

// Leaves time for the node's verdict to arrive, as the node does for a call of its own.
const withMargin = (ms) => Math.ceil(ms - Math.min(Math.max(ms / 10, MARGIN_MIN_MS), MARGIN_MAX_MS, ms / 2));

function unary(stream, method, request, options) {
  return stream.ask(newItem(UNARY[method], request, withMargin(options.timeoutMs)), request.length, options, responseOf);
}

function responseOf(reply, kind, link) {
  if (reply.error) throw kind === 'read' || kind === 'commit' ? fromDetail(reply.error, link) : rejection(link, reply.error);
  if (kind !== 'commit') warn.fromNode(reply[kind]);
  return reply[kind];
}

// Behind a proxy, the stream may have reached a node that accepts only reads and commits as items.
function rejection(link, detail) {
  if (detail.status !== 'INVALID_ARGUMENT' || detail.field !== 'request') return fromDetail(detail, link);
  link.batcher.stop();
  return fromDetail({ ...detail, status: 'UNAVAILABLE', action: 'ACTION_SAME_NODE' }, link);
}

class FirstPage {
  isSinglePage = true;
  #stream;
  #request;
  #options;

  constructor(stream, link, request, options) {
    this.link = link;
    this.#stream = stream;
    this.#request = request;
    this.#options = options;
    stream.hold(request.length);
  }

  async receive(attemptMs, limitMs, deadline = Infinity) {
    const item = newItem('scan', this.#request, 0);
    let reply;
    try {
      reply = await this.#stream.ask(item, item.scan.length, waiting(attemptMs, limitMs, deadline, this.#options.signal));
    } finally {
      this.#options.slot.leave(reply?.scan !== undefined);
      this.close();
    }
    if (reply.error) throw rejection(this.link, reply.error);
    return reply.scan;
  }

  close() {
    this.#options.slot.leave();
    this.#stream?.release(this.#request.length);
    this.#stream = undefined;
  }
}

class Steps {
  #stream;
  #throttle;
  #options;
  #deadline;
  #id; // 0 once the transaction has left the stream
  #slot; // held until the first reply
  #unsubscribe;
  #requests = []; // those without a response
  #responses = [];
  #hasResponded = false; // to the last item
  #hasCommitted = false;

  constructor(stream, link, throttle, options) {
    this.link = link;
    this.#stream = stream;
    this.#throttle = throttle;
    this.#options = options;
    this.#deadline = performance.now() + options.timeoutMs;
    this.#slot = options.slot;
    this.#id = stream.hold(options.size);
    this.#unsubscribe = onAbort(options.signal, () => this.#leave());
  }

  // Throws if the stream has ended, so that a commit is not in doubt.
  write(request) {
    if (this.#stream.explain) throw this.#stream.explain();
    this.#requests.push(request);
  }

  // Returns the next response, or a promise of it.
  receive(attemptMs, limitMs) {
    return this.#responses.shift() ?? this.#exchange(attemptMs, limitMs);
  }

  async #exchange(attemptMs, limitMs) {
    const { timeoutMs, signal } = this.#options;
    const requests = [];
    let size = 0;
    for (const request of this.#requests) {
      if (requests.length === STEP_REQUESTS || (size > 0 && size + request.length > STEP_BYTES)) break;
      requests.push(request);
      size += request.length + 2;
    }
    const item = newItem('transact', { id: this.#id, requests }, this.#slot && timeoutMs < Infinity ? Math.ceil(timeoutMs) : 0);
    const slot = this.#slot ?? this.#throttle.skipQueue();
    this.#slot = undefined;
    this.#hasResponded = false;
    try {
      const { error, transact } = await this.#stream.ask(item, size, waiting(attemptMs, limitMs, this.#deadline, signal));
      if (error) throw rejection(this.link, error);
      this.#hasResponded = true;
      this.#responses = transact.responses;
    } finally {
      slot.leave(this.#hasResponded);
    }
    this.#requests = this.#requests.slice(this.#responses.length);
    this.#hasCommitted = this.#responses.at(-1).committed !== undefined;
    return this.#responses.shift();
  }

  #leave() {
    if (this.#id === 0) return;
    if (!this.#hasCommitted) this.#stream.abandon(this.#id);
    this.#id = 0;
    this.#stream.release(this.#options.size);
  }

  close() {
    this.#unsubscribe();
    this.#slot?.leave();
    this.#options.place.leave(this.#hasResponded);
    this.#leave();
  }
}

module.exports = { FirstPage, Steps, unary };
