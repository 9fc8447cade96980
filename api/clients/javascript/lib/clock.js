// SPDX-License-Identifier: Apache-2.0
// The real clock and timers, as they were at load time. An application's tests may replace the global ones.
'use strict';
const { performance: real } = require('node:perf_hooks');
const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = require('node:timers');

const performance = { now: real.now.bind(real) };

let fakeClock;

// Jest's and Sinon's fake timers also hold back the callbacks of `process.nextTick`, without which gRPC cannot work. This runs them.
function runFakeTicks() {
  const { clock } = process.nextTick;
  if (!clock || clock === fakeClock) return;
  fakeClock = clock;
  const { nextTick } = clock;
  const runSoon = () => setImmediate(() => clock.runMicrotasks());
  clock.nextTick = (...args) => {
    runSoon();
    nextTick(...args);
  };
  runSoon();
}

module.exports = { clearInterval, clearTimeout, performance, runFakeTicks, setImmediate, setInterval, setTimeout };
