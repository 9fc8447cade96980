// SPDX-License-Identifier: Apache-2.0
// Waiting that an AbortSignal can interrupt.
'use strict';
const { clearTimeout, setTimeout } = require('./clock.js');

const subscribers = new WeakMap(); // by signal

// Calls `act` when the signal aborts, or now if it already has. Returns a function that unsubscribes.
// All subscribers share one listener, because Node.js warns of a leak above ten.
function onAbort(signal, act) {
  if (signal?.aborted) act();
  if (!signal || signal.aborted) return () => {};
  if (!subscribers.has(signal)) {
    const acts = new Set();
    subscribers.set(signal, { acts, listener: () => acts.forEach((each) => each()) });
  }
  const { acts, listener } = subscribers.get(signal);
  if (acts.size === 0) signal.addEventListener('abort', listener);
  acts.add(act);
  return () => {
    if (acts.delete(act) && acts.size === 0) signal.removeEventListener('abort', listener);
  };
}

// A condition variable.
class Notifier {
  #waiters = new Set();

  notify() {
    this.#waiters.forEach((wake) => wake());
  }

  // Resolves on `notify`, when the signal aborts, or after `ms`.
  async wait(signal, ms = Infinity) {
    let wake;
    const woken = new Promise((resolve) => { wake = resolve; });
    const timer = ms === Infinity ? undefined : setTimeout(wake, Math.min(Math.ceil(ms), 2 ** 31 - 1));
    const unsubscribe = onAbort(signal, wake);
    this.#waiters.add(wake);
    await woken;
    this.#waiters.delete(wake);
    clearTimeout(timer);
    unsubscribe();
  }
}

// Resolves early if the signal aborts.
const sleep = (ms, signal) => new Notifier().wait(signal, ms);

module.exports = { Notifier, onAbort, sleep };
