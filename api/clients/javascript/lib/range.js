// SPDX-License-Identifier: Apache-2.0
// Key ranges: [start, end), where an empty end is unbounded.
'use strict';
const { InvalidArgument } = require('./errors.js');
const { toFlag, toInteger } = require('./options.js');
const { isPacked } = require('./tuple.js');
const { toKey } = require('./values.js');

const KEY_MAX = 4096;
const RANGE = ['start', 'end'];
const SCAN = [...RANGE, 'after', 'limit', 'reverse'];

function prefixEnd(prefix) {
  const end = Buffer.from(prefix.subarray(0, prefix.findLastIndex((byte) => byte !== 0xff) + 1));
  if (end.length > 0) end[end.length - 1] += 1;
  return end;
}

const extend = (key, byte) => (key.length === KEY_MAX ? prefixEnd(key) : Buffer.concat([key, Buffer.of(byte)]));
const laterStart = (a, b) => (a.compare(b) >= 0 ? a : b);
const earlierEnd = (a, b) => (b.length === 0 || (a.length > 0 && a.compare(b) <= 0) ? a : b);
const isEmpty = ({ start, end }) => end.length > 0 && start.compare(end) >= 0;

// Returns the smallest greater key, or an empty one if there is none.
const keyAfter = (key) => extend(key, 0);

function rangeOfKey(key) {
  const start = toKey(key);
  if (start.length === 0) throw new InvalidArgument('the key must not be empty');
  return { start, end: keyAfter(start) };
}

// A bound outside the prefix was probably meant as relative to it.
function checkBound(name, bound, { start, end }) {
  if (bound.length > 0 && (bound.compare(start) < 0 || (end.length > 0 && bound.compare(end) > 0))) {
    throw new InvalidArgument(`${name} is outside the prefix; a bound is a whole key, so it must begin with the prefix`);
  }
}

// Returns the intersection of a prefix and bounds.
function rangeOf(prefix = '', { start = '', end = '' } = {}) {
  const [first, low, high] = [toKey(prefix, 'prefix'), toKey(start, 'start'), toKey(end, 'end')];
  if (high.length > 0 && low.compare(high) > 0) throw new InvalidArgument('start must not be greater than end, even in a reverse scan');
  // After a tuple, 0xff can only continue its last element, as in "a\0b" after "a".
  const last = Array.isArray(prefix) || isPacked(prefix) ? extend(first, 0xff) : prefixEnd(first);
  checkBound('start', low, { start: first, end: last });
  checkBound('end', high, { start: first, end: last });
  return { start: laterStart(first, low), end: earlierEnd(last, high) };
}

// The part of a scan that has not been read yet.
class Cursor {
  constructor(prefix, options) {
    const { after = '', limit = Infinity, reverse } = options;
    const last = toKey(after, '`after` key');
    this.range = { ...rangeOf(prefix, options), reverse: toFlag(reverse, 'reverse') };
    this.left = limit === Infinity ? limit : toInteger(limit, 'limit', 1);
    if (last.length === 0) return;
    checkBound('after', last, rangeOf(prefix));
    const next = keyAfter(last);
    if (reverse) this.range.end = earlierEnd(this.range.end, last);
    else if (next.length > 0) this.range.start = laterStart(this.range.start, next);
    else this.left = 0; // `after` is the greatest possible key.
  }

  get isDone() {
    return this.left <= 0 || isEmpty(this.range);
  }

  advance(count, { more, resume }) {
    this.left = more ? this.left - count : 0;
    this.range[this.range.reverse ? 'end' : 'start'] = resume;
  }
}

module.exports = { RANGE, SCAN, Cursor, isEmpty, keyAfter, rangeOf, rangeOfKey };
