// SPDX-License-Identifier: Apache-2.0
// Decides when to return to a node that the URL lists earlier. Calls drive it, so an idle client has no timer and opens no connection.
'use strict';

const INTERVAL_MIN_MS = 3000; // between probes
const INTERVAL_MAX_MS = 300000;
const PROBATION_MS = 60000; // A failover this soon after a return doubles the interval.

class Failback {
  #intervalMs = INTERVAL_MIN_MS;
  #due = Infinity;
  #hasPassed = false;
  #returnedAt;

  onFailover(now) {
    if (this.#returnedAt !== undefined) {
      this.#intervalMs = now - this.#returnedAt < PROBATION_MS ? Math.min(2 * this.#intervalMs, INTERVAL_MAX_MS) : INTERVAL_MIN_MS;
    }
    [this.#due, this.#hasPassed, this.#returnedAt] = [now + this.#intervalMs, false, undefined];
  }

  startsProbe(now) {
    if (now < this.#due) return false;
    this.#due = now + this.#intervalMs;
    return true;
  }

  // Returns whether to move back. That takes two successful probes in a row.
  onProbe(hasPassed, now) {
    const isStable = hasPassed && this.#hasPassed;
    this.#hasPassed = hasPassed && !isStable;
    if (isStable) this.#returnedAt = now;
    return isStable;
  }
}

module.exports = { Failback };
