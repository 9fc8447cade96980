// SPDX-License-Identifier: Apache-2.0
// Writes numbers, times and keys as people read them.

export const count = n => String(Math.round(n)).replace(/\B(?=(\d{3})+$)/g, '\u202f');
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
export const rate = n => (n > 0 && n < 10 ? n.toFixed(1) : count(n));
export const ms = us => `${(us / 1000).toFixed(Math.abs(us) < 10000 ? 2 : 1)} ms`;
export const sum = (items, of) => items.reduce((total, item) => total + (of(item) ?? 0), 0);
export const largest = (items, of) => items.reduce((most, item) => Math.max(most, of(item) ?? 0), 0);
export const some = ids => ids.slice(0, 8).join(', ') + (ids.length > 8 ? ', …' : '');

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

// Returns a key's bytes, one character each, so that strings compare as keys do. The member is text, or `name_base64`.
export function keyBytes(object, name) {
  const encoded = object[`${name}_base64`];
  return encoded === undefined ? String.fromCharCode(...utf8.encode(object[name] ?? '')) : atob(encoded);
}

function escaped(object, name) {
  if (object[`${name}_base64`] === undefined) return plain((object[name] ?? '').replaceAll('\\', '\\\\'));
  return keyBytes(object, name).replace(/[^ -~]|\\/g, found => (found === '\\' ? '\\\\' : hex(found.charCodeAt(0))));
}

// Like key_describe, shows a tuple unless its bytes are readable text or start with a zero.
export function key(object, name) {
  const tuple = object[`${name}_tuple`];
  const isText = object[`${name}_base64`] === undefined && [...object[name] ?? ''].every(character => character >= ' ');
  return tuple && tuple[0] !== null && !isText ? plain(JSON.stringify(tuple)) : escaped(object, name);
}

const fromHex = digits => digits.replace(/../g, pair => String.fromCharCode(parseInt(pair, 16)));

function packElement(item) {
  const terminated = bytes => `${bytes.replaceAll('\0', '\0\xff')}\0`;
  if (typeof item === 'string') return `\x02${terminated(keyBytes({ item }, 'item'))}`;
  if (item.bytes !== undefined) return `\x01${terminated(fromHex(item.bytes))}`;
  if (item.uuid !== undefined) return `\x30${fromHex(item.uuid.replaceAll('-', ''))}`;
  if (typeof item === 'boolean') return item ? '\x27' : '\x26';
  const number = BigInt(item.int ?? item);
  const width = number ? Math.ceil((number < 0 ? -number : number).toString(16).length / 2) : 0;
  const body = number < 0 ? (1n << BigInt(8 * width)) - 1n + number : number;
  return String.fromCharCode(0x14 + (number < 0 ? -width : width)) + (width ? fromHex(body.toString(16).padStart(2 * width, '0')) : '');
}

// Returns the bytes of a key that was typed with escapes, or as a flat tuple without nulls or floats.
export function parseKey(text) {
  try {
    if (text.startsWith('[')) return JSON.parse(text).map(packElement).join('');
  } catch { /* It is a text key. */ }
  return text.split(/(\\x[0-9a-f]{2}|\\\\)/i).map((part, i) =>
    (i % 2 ? (part === '\\\\' ? '\\' : fromHex(part.slice(2))) : keyBytes({ part }, 'part'))).join('');
}
