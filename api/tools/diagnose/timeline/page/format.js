// SPDX-License-Identifier: Apache-2.0
// Formats times, durations and counts.

const SECOND = 1e6;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const isUtc = data.clock === 'utc';

const formatCount = count => count.toLocaleString('en-US');
const isoTime = time => new Date(Math.floor(time / 1000)).toISOString();
const formatDate = time => isoTime(time).slice(0, 10);
const truncate = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);

function formatTime(time, digits = isUtc ? 3 : 6) {
  if (!isUtc) return `${(time / SECOND).toFixed(digits)} s`;
  const fraction = String(Math.floor(time) % SECOND).padStart(6, '0').slice(0, digits);
  return isoTime(time).slice(11, 19) + (digits ? `.${fraction}` : '');
}

const formatMoment = (time, digits) => (isUtc ? `${formatDate(time)} ${formatTime(time, digits)} UTC` : formatTime(time));

function formatDuration(span) {
  const units = [[DAY, 'd'], [HOUR, 'h'], [MINUTE, 'min'], [SECOND, 's'], [1000, 'ms']];
  const [size, unit] = units.find(([size]) => span >= (size > SECOND ? 2 * size : size)) ?? [1, 'µs'];
  return `${Number((span / size).toPrecision(3))} ${unit}`;
}

function formatLength(item) {
  if (item.instant) return '';
  if (item.outcome) return item.lost ? 'lost' : 'in flight';
  return (item.open ? '≥ ' : '') + formatDuration(item.to - item.from);
}
