// SPDX-License-Identifier: Apache-2.0
// One Batch stream. It sends the items of an event loop turn as one message, matches replies to them, and times them out with one timer.
// The queues of `throttle` bound what it holds.
'use strict';
const { status } = require('@grpc/grpc-js');
const liveness = require('./liveness.js');
const wire = require('./wire.js');
const { onAbort } = require('./abort.js');
const { clearTimeout, performance, setImmediate, setTimeout } = require('./clock.js');
const { codecOf } = require('./codec.js');
const { Cancelled, ResourceExhausted, Unavailable, onSameNode } = require('./errors.js');

const BYTES_MAX = 512 << 10; // By default, nginx cuts a stream at 1 MB.
const ITEM_BYTES = 24; // around each request
const HOLD_BYTES = 2048; // set aside for the later items of each hold
const PENDING_MAX = 2048; // A node stops reading at 4,096, which would also hold up the item that releases a lock.
const MESSAGE_BYTES = 256 << 10; // Only a single item can be larger.
const MESSAGE_ITEMS = 1024;
const REPLY_MAX = 20 << 20;
const AGE_MAX_MS = 60000;
const IDLE_MS = 100; // Also the longest gap in a streak of calls. It delays an exit, because grpc-js cannot unref a stream.
const LINGER_MS = 250; // for the node to confirm a half-close

const REQUEST = codecOf('BatchRequest');
const REPLY = codecOf('BatchReply');

// All items have one shape, which V8 encodes faster.
// `kind` names the field that has the request, and the one that the reply must have.
function newItem(kind, request, timeoutMs) {
  const item = {
    kind, tag: 0, timeoutMs, acceptsParts: kind !== 'commit', read: undefined, commit: undefined, scan: undefined, transact: undefined,
    docGet: undefined, docWrite: undefined, docFind: undefined,
  };
  item[kind] = request;
  return item;
}

class BatchStream {
  explain; // once the stream has ended, returns the error for a call that needed it
  #nodes;
  #link;
  #call;
  #retireAt = performance.now() + AGE_MAX_MS;
  #bytes = 0;
  #lastId = 0; // of items and transactions
  #pending = new Map(); // by tag
  #heldBytes = 0;
  #unsent = [];
  #unsentBytes = 0;
  #parts = [];
  #partBytes = 0;
  #hasHeaders = false;
  #hasOrphans = false; // the node may be working on items that nobody waits for
  #alarm;
  #alarmAt = Infinity;
  #idleTimer = setTimeout(() => this.#isIdle && this.cancel(), IDLE_MS).unref();

  constructor(nodes, link) {
    let error;
    this.#nodes = nodes;
    this.#link = link;
    this.#call = wire.duplex(nodes, link, 'Batch', { timeoutMs: Infinity })
      .on('metadata', () => { this.#hasHeaders = true; })
      .on('data', ({ replies }) => this.#receive(replies))
      .on('error', (it) => { error = it; })
      .on('end', () => this.#end(error ?? new Error('it closed the stream')));
    link.calls.add(this);
  }

  get #isIdle() {
    return this.#pending.size === 0 && this.#heldBytes === 0;
  }

  // Returns whether a new call may start here.
  admits(size, now) {
    const hasRoom = this.#bytes + size + this.#heldBytes <= BYTES_MAX && this.#pending.size < PENDING_MAX;
    return hasRoom && now < this.#retireAt;
  }

  // Closes the stream as soon as nothing waits on it.
  retire() {
    this.#retireAt = -Infinity;
    this.#closeIfIdle();
  }

  // Resolves to the item's BatchReply, or to `convert(reply, kind, link)`, which may throw. Gives up as `wire.dueOf` says.
  ask(item, size, { began, timeoutMs, silenceMs, deadline, signal }, convert = (reply) => reply) {
    return new Promise((resolve, reject) => {
      if (this.explain) throw this.explain();
      this.#add(item, size);
      const waiter = { item, convert, resolve, reject, began, timeoutMs, silenceMs, deadline, overdueAt: Infinity, unsubscribe: undefined };
      this.#pending.set(item.tag, waiter);
      this.#wakeAt(wire.dueOf(this.#link, waiter), began);
      if (signal) waiter.unsubscribe = onAbort(signal, () => this.#giveUp(waiter, new Cancelled('the call was aborted', { address: this.#link.address })));
    });
  }

  // Keeps the stream open until `release`, for a call that will start with `size` bytes. Returns an id for a transaction.
  hold(size) {
    this.#heldBytes += size + HOLD_BYTES;
    this.#lastId += 1;
    return this.#lastId;
  }

  release(size) {
    this.#heldBytes -= size + HOLD_BYTES;
    this.#closeIfIdle();
  }

  abandon(id) {
    if (!this.explain) this.#add(newItem('transact', { id, requests: [] }, 0), 0);
  }

  // Fails whatever still waits. Either way of closing also ends the open transactions.
  cancel() {
    if (this.explain) return;
    if (this.#pending.size > 0 || this.#hasOrphans) {
      this.#call.cancel();
    } else { // The node counts no error for a half-close.
      const timer = setTimeout(() => this.#call.cancel(), LINGER_MS).unref();
      this.#call.on('status', () => clearTimeout(timer)).end();
    }
    this.#end(new Error('the stream was canceled'));
  }

  #add(item, size) {
    if (this.#unsentBytes + size > MESSAGE_BYTES || this.#unsent.length >= MESSAGE_ITEMS) this.#flush();
    this.#lastId += 1;
    item.tag = this.#lastId;
    this.#bytes += size + ITEM_BYTES;
    this.#unsentBytes += size;
    if (this.#unsent.push(item) === 1) setImmediate(() => this.#flush());
  }

  #flush() {
    if (this.#unsent.length > 0) this.#call.write(REQUEST.encode({ items: this.#unsent }));
    this.#unsent = [];
    this.#unsentBytes = 0;
  }

  #receive(replies) {
    const now = performance.now();
    try {
      for (const reply of replies) {
        if (reply.part) this.#addPart(reply, now);
        else this.#deliver(reply, now);
      }
    } catch (error) {
      this.#call.cancel();
      this.#end(error);
    }
    this.#closeIfIdle();
  }

  #addPart({ part, moreParts }, now) {
    this.#link.progressAt = now;
    this.#link.answers += 1;
    this.#parts.push(part);
    this.#partBytes += part.length;
    if (this.#partBytes > REPLY_MAX) throw new RangeError(`a reply is larger than ${REPLY_MAX} bytes`);
    if (moreParts) return;
    this.#partBytes = 0;
    const parts = this.#parts.splice(0);
    this.#deliver(REPLY.decode(parts.length === 1 ? part : Buffer.concat(parts)), now);
  }

  #deliver(reply, now) {
    this.#link.hasDelivered = true;
    const waiter = this.#pending.get(Number(reply.tag));
    if (!waiter) return;
    if (!reply.error) {
      if (!reply[waiter.item.kind] || reply.transact?.responses.length === 0) throw new TypeError('a reply does not match its request');
      this.#link.progressAt = now;
      liveness.answered(this.#nodes, this.#link, now - waiter.began);
    }
    this.#remove(waiter);
    try {
      waiter.resolve(waiter.convert(reply, waiter.item.kind, this.#link));
    } catch (error) {
      waiter.reject(error);
    }
  }

  #remove(waiter) {
    this.#pending.delete(waiter.item.tag);
    waiter.unsubscribe?.();
    return waiter;
  }

  #wakeAt(due, now) {
    if (due >= this.#alarmAt) return;
    clearTimeout(this.#alarm);
    this.#alarmAt = due;
    this.#alarm = setTimeout(() => this.#expire(), Math.max(1, Math.ceil(due - now)));
  }

  #expire() {
    const now = performance.now();
    let next = Infinity;
    for (const waiter of this.#pending.values()) {
      const due = wire.dueOf(this.#link, waiter);
      waiter.overdueAt = due > now ? Infinity : Math.min(waiter.overdueAt, now + wire.GRACE_MS);
      if (waiter.overdueAt <= now) this.#giveUp(waiter, wire.silence(this.#link));
      else next = Math.min(next, due > now ? due : waiter.overdueAt);
    }
    this.#alarmAt = Infinity;
    this.#wakeAt(next, now);
  }

  // Retires the stream: it may be stuck, and only canceling it stops the node's work on the item.
  #giveUp(waiter, error) {
    this.#unsent = this.#unsent.filter((item) => item !== waiter.item);
    this.#hasOrphans = true;
    this.#remove(waiter).reject(error);
    this.retire();
  }

  #closeIfIdle() {
    if (!this.#isIdle || this.explain) return;
    if (this.#retireAt === -Infinity) this.cancel();
    else this.#idleTimer.refresh();
  }

  // An error of the stream does not prove that a commit was not applied, unless the node sent nothing else.
  // grpc-js can discard the replies that arrive just before an error, and a proxy may have passed on some messages before its 413.
  #failure(error) {
    const failure = wire.translate(this.#nodes, this.#link, 'Batch', error);
    if (error.code === status.UNIMPLEMENTED && failure instanceof Unavailable) return onSameNode(failure); // A new link would batch again.
    if (!(failure.fromNode ? this.#hasHeaders : failure instanceof ResourceExhausted)) return failure;
    return new Unavailable(`the stream has ended: ${error.details}`, { address: this.#link.address });
  }

  #end(error) {
    if (this.explain) return;
    if (error.code === status.UNIMPLEMENTED) this.#link.batcher.stop();
    this.explain = () => this.#failure(error);
    this.#retireAt = -Infinity;
    this.#unsent = [];
    this.#parts = [];
    clearTimeout(this.#alarm);
    clearTimeout(this.#idleTimer);
    for (const waiter of this.#pending.values()) this.#remove(waiter).reject(this.explain());
    this.#nodes.release(this.#link, this);
  }
}

module.exports = { IDLE_MS, BatchStream, newItem };
