// SPDX-License-Identifier: Apache-2.0
// The messages that a consumer holds and the answers that it owes. It does no I/O; `now` is in milliseconds.
'use strict';

const UNSTARTED = { laterMs: 1, unstarted: true };
const ABANDONED = { laterMs: 0, reason: 'not acknowledged in time' };

class Leases {
  visibilityMs = 30000;
  unconfirmed = new Map(); // the application's answers that may not have taken effect, by message
  #held = new Map(); // the leases of unanswered messages
  #prefetched = new Set(); // those that the application has not seen
  #outgoing = [];
  #sequence = 0; // of the last answer on this stream
  #taken = 0; // when the application last asked for a message
  #keepaliveMs;

  constructor(keepaliveMs) {
    this.#keepaliveMs = keepaliveMs;
  }

  #send(lease, outcome) {
    const { effect: { key }, position, tries } = lease.delivery;
    this.#outgoing.push({ effect: { key, position }, tries, ...outcome });
    this.#sequence += 1;
  }

  #forget({ name }) {
    this.#prefetched.delete(this.#held.get(name));
    this.#held.delete(name);
  }

  #release(lease, outcome) {
    this.#forget(lease);
    this.#send(lease, outcome);
  }

  #sendReliably(lease, outcome) {
    this.#send(lease, outcome);
    this.unconfirmed.delete(lease.name); // keeps the map in the order of sending
    this.unconfirmed.set(lease.name, { lease, outcome, sequence: this.#sequence });
  }

  // Removes and returns the answers to write to the stream.
  drain(count) {
    return this.#outgoing.splice(0, count);
  }

  connected() {
    this.#outgoing = [];
    this.#sequence = 0;
    for (const { lease, outcome } of [...this.unconfirmed.values()]) this.#sendReliably(lease, outcome);
    this.#held.forEach((lease) => this.#send(lease, { working: true }));
  }

  // The node may now give the prefetched messages to other consumers.
  disconnected() {
    this.#prefetched.forEach((lease) => this.#forget(lease));
  }

  // The node closed the stream cleanly, which confirms all that was written to it.
  completed() {
    this.#confirm(this.#sequence - this.#outgoing.length);
  }

  #confirm(count) {
    for (const [name, answer] of this.unconfirmed) {
      if (answer.sequence > count) break;
      this.unconfirmed.delete(name);
    }
  }

  receive({ effects, visibilityMs, confirmed }, now) {
    this.visibilityMs = visibilityMs || this.visibilityMs;
    for (const delivery of effects) {
      const name = delivery.position + delivery.effect.key.toString('latin1');
      const lease = { name, delivery, received: now, renewed: now, touched: Infinity, isDetached: false, isOverdue: false, isAnswered: false };
      const owed = this.unconfirmed.get(name);
      const held = this.#held.get(name);
      if (owed?.outcome.done || owed?.lease.delivery.tries >= delivery.tries) {
        this.#sendReliably(owed.lease, owed.outcome);
      } else if (held) {
        held.delivery.tries = Math.max(held.delivery.tries, delivery.tries);
      } else {
        this.unconfirmed.delete(name); // An earlier `later` must not be resent for this delivery.
        this.#held.set(name, lease);
        this.#prefetched.add(lease);
      }
    }
    this.#confirm(Number(confirmed));
  }

  // Reports whether the prefetched messages timed out, as after a blocked event loop.
  hasLapsed(now) {
    const [first] = this.#prefetched;
    return first !== undefined && now - first.renewed >= this.visibilityMs;
  }

  get hasRunning() {
    return this.#held.size > this.#prefetched.size;
  }

  take(now) {
    const [lease] = this.#prefetched;
    if (this.#prefetched.delete(lease)) lease.touched = now;
    this.#taken = now;
    return lease;
  }

  // The application has moved on. If it has not answered, it has one visibility timeout left.
  detach(lease, now) {
    Object.assign(lease, { isDetached: true, touched: now });
  }

  answer(lease, outcome, now) {
    const current = this.#held.get(lease.name);
    const isDone = this.unconfirmed.get(lease.name)?.outcome.done;
    if (outcome.working) {
      lease.touched = now;
      if (current === lease) this.#send(lease, outcome);
    } else if (outcome.done || (!lease.isAnswered && (lease.isOverdue || (current ?? lease) === lease) && !isDone)) {
      // A node counts one answer per delivery, so answer the next one.
      if (lease.isOverdue && !outcome.done) lease.delivery.tries = Math.max(lease.delivery.tries + 1, current?.delivery.tries ?? 0);
      lease.isAnswered = true;
      this.#forget(lease);
      this.#sendReliably(lease, outcome);
    }
  }

  // Returns when the message is overdue, unless `working` is called first.
  dueOf({ touched, isDetached }) {
    return touched + Math.max(this.visibilityMs, isDetached ? 0 : this.#keepaliveMs);
  }

  // Extends the visibility timeouts, and gives up messages that are getting nowhere here.
  renew(now) {
    for (const lease of this.#held.values()) {
      if (now >= this.dueOf(lease)) {
        lease.isOverdue = true;
        this.#release(lease, ABANDONED); // Silence would occupy its prefetch slot forever.
      } else if (this.#prefetched.has(lease) && now - Math.max(this.#taken, lease.received) >= this.visibilityMs) {
        this.#release(lease, UNSTARTED);
      } else if (now - lease.renewed >= this.visibilityMs / 4) {
        lease.renewed = now;
        this.#send(lease, { working: true });
      }
    }
  }

  // Hands back the prefetched messages.
  leave() {
    this.#prefetched.forEach((lease) => this.#release(lease, UNSTARTED));
    this.#held.clear();
  }
}

module.exports = { Leases };
