// SPDX-License-Identifier: Apache-2.0
// Writes numbers, times and keys as people read them.

export const count = n => String(Math.round(n)).replace(/\B(?=(\d{3})+$)/g, '\u202f');
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
export const rate = n => (n > 0 && n < 10 ? n.toFixed(1) : count(n));
export const ms = us => `${(us / 1000).toFixed(Math.abs(us) < 10000 ? 2 : 1)} ms`;
export const sum = (items, of) => items.reduce((total, item) => total + (of(item) ?? 0), 0);
export const largest = (items, of) => items.reduce((most, item) => Math.max(most, of(item) ?? 0), 0);
export const some = ids => ids.slice(0, 8).join(', ') + (ids.length > 8 ? ', …' : '');

// The words that the page shows for values in the command's JSON output.
const DISPLAY_NAMES = new Map([
  ['(catalogue)', '(catalog)'], ['hollow', 'awaiting snapshot'], ['outrun', 'behind the truncated log'], ['sick', 'unhealthy'], ['whole', 'healthy'],
]);
export const displayName = value => DISPLAY_NAMES.get(value) ?? value;

export function median(values) {
  const sorted = [...values].sort((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

export function span(milliseconds) {
  const s = Math.max(0, Math.floor(milliseconds / 1000));
  if (s < 120) return `${s} s`;
  if (s < 7200) return `${Math.floor(s / 60)} min`;
  return s < 172800 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} d`;
}

export function duration(us) {
  if (us < 1e6) return us < 1e4 ? `${(us / 1000).toFixed(1)} ms` : `${Math.round(us / 1000)} ms`;
  return us < 1e7 ? `${(us / 1e6).toFixed(1)} s` : span(us / 1000);
}

export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${'KMGT'[power - 1]}iB` : `${bytes} B`;
}

const utf8 = new TextEncoder();
const hex = byte => `\\x${byte.toString(16).padStart(2, '0')}`;

// Escapes as the command does: control characters, and those that turn the direction of writing, would mislead.
export const plain = text => text.replace(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, found => [...utf8.encode(found)].map(hex).join(''));

// Returns a key as the command has written it. The command is also the only one to read keys.
export const key = (object, name) => object[`${name}_text`] ?? '';

const HEAD = 6; // characters that a shortened text keeps of its start
const CONTEXT = 6; // and at least of what follows a difference

// Shortens a text to `width` characters. It keeps the place where the text differs from the most similar of its neighbors.
export function shorten(text, width, neighbors = []) {
  const characters = [...text];
  if (characters.length <= width) return text;
  const difference = largest(neighbors.filter(it => it && it !== text).map(it => [...it]), other => {
    const at = characters.findIndex((character, i) => character !== other[i]);
    return at < 0 ? characters.length : at;
  });
  const piece = (from, to) => characters.slice(from, to).join('');
  const end = difference + CONTEXT;
  if (end < width) return `${piece(0, width - 1)}…`;
  if (end + 1 >= characters.length) return `${piece(0, HEAD)}…${piece(HEAD + 1 - width)}`;
  return `${piece(0, HEAD)}…${piece(end - (width - HEAD - 2), end)}…`;
}
