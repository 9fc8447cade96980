// SPDX-License-Identifier: Apache-2.0
// The messages that a consumer holds and the answers that it owes. It does no I/O; `now` is in milliseconds.
'use strict';

const UNSTARTED = { laterMs: 1, unstarted: true };
const ABANDONED = { laterMs: 0, reason: 'not acknowledged in time' };
const ASSUMED_APPLIED_MS = 15000; // A node that does not confirm answers is finished with each after 10 s.
const ASSUMED_RECEIVED_MS = 1000;

class Leases {
  visibilityMs = 30000;
  unconfirmed = new Map(); // the application's answers that may not have taken effect, by message
  #held = new Map(); // the leases of unanswered messages
  #prefetched = new Set(); // those that the application has not seen
  #outgoing = [];
  #sequence = 0; // of the last answer on this stream
  #confirms = false;
  #heard = 0; // when the last response arrived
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

  #sendReliably(lease, outcome, now) {
    this.#send(lease, outcome);
    this.unconfirmed.delete(lease.name); // keeps the map in the order of sending
    this.unconfirmed.set(lease.name, { lease, outcome, sequence: this.#sequence, sent: now });
  }

  // Removes and returns the answers to write to the stream.
  drain(count) {
    return this.#outgoing.splice(0, count);
  }

  connected(now) {
    this.#outgoing = [];
    this.#sequence = 0;
    for (const { lease, outcome, sent } of [...this.unconfirmed.values()]) {
      // Release 0.2 would apply a repeated `later` to the next delivery.
      if (!this.#confirms && !outcome.done && this.#heard - sent > ASSUMED_RECEIVED_MS) this.unconfirmed.delete(lease.name);
      else this.#sendReliably(lease, outcome, now);
    }
    this.#held.forEach((lease) => this.#send(lease, { working: true }));
  }

  // The node may now give the prefetched messages to other consumers.
  disconnected() {
    this.#prefetched.forEach((lease) => this.#forget(lease));
  }

  // The node closed the stream cleanly, which confirms all that was written to it.
  completed() {
    this.#confirm(({ sequence }) => sequence <= this.#sequence - this.#outgoing.length);
  }

  #confirm(isApplied) {
    for (const [name, answer] of this.unconfirmed) {
      if (!isApplied(answer)) break;
      this.unconfirmed.delete(name);
    }
  }

  receive({ effects, visibilityMs, confirms, confirmed }, now) {
    this.visibilityMs = visibilityMs || this.visibilityMs;
    this.#confirms = confirms;
    this.#heard = now;
    for (const delivery of effects) {
      const name = delivery.position + delivery.effect.key.toString('latin1');
      const lease = { name, delivery, received: now, renewed: now, touched: Infinity, isDetached: false, isOverdue: false, isAnswered: false };
      const owed = this.unconfirmed.get(name);
      const held = this.#held.get(name);
      if (owed?.outcome.done || (confirms && owed?.lease.delivery.tries >= delivery.tries)) {
        this.#sendReliably(owed.lease, owed.outcome, now);
      } else if (held) {
        held.delivery.tries = Math.max(held.delivery.tries, delivery.tries);
      } else {
        this.unconfirmed.delete(name); // An earlier `later` must not be resent for this delivery.
        this.#held.set(name, lease);
        this.#prefetched.add(lease);
      }
    }
    this.#confirm(({ sequence, sent }) => (confirms ? sequence <= Number(confirmed) : now - sent > ASSUMED_APPLIED_MS));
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
      this.#sendReliably(lease, outcome, now);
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
    // Release 0.2 would redeliver the others without backoff, so one that crashes its consumer would starve the rest.
    if (!this.#confirms) this.#held.forEach((lease) => this.#release(lease, { laterMs: 0 }));
    this.#held.clear();
  }
}

module.exports = { Leases };
