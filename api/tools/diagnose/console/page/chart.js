// SPDX-License-Identifier: Apache-2.0
// Draws lines over time, with a scale and the latest value of each.
import { h } from './dom.js';
import { largest, span } from './format.js';

export const WINDOW_MS_MAX = 600000;
const WINDOW_MS_STEP = 60000;
const GAP_MS = 30000; // points that are further apart are not joined

// Returns the next of 1, 2, 4, 10, 20, 40, ...
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 4, 10].find(factor => factor * power >= value);
}

// A point is { at, [name]: value or null }, and a line is [name, classes]. The scale reaches at least `minTop`.
export function chart(points, lines, format, minTop) {
  const now = Date.now();
  const window = Math.min(WINDOW_MS_MAX, WINDOW_MS_STEP * (1 + Math.floor((now - points[0].at) / WINDOW_MS_STEP)));
  const top = roundUp(Math.max(minTop, ...lines.map(([name]) => largest(points, point => point[name]))));
  const trace = name => points.map((point, i) => {
    if (point[name] === null) return '';
    const place = `${(100 - 100 * (now - point.at) / window).toFixed(2)},${(100 - 100 * point[name] / top).toFixed(1)}`;
    return i > 0 && points[i - 1][name] !== null && point.at - points[i - 1].at < GAP_MS ? `L${place}` : `M${place}h0`;
  }).join('');
  const last = points.at(-1);
  const latest = name => (last[name] === null || now - last.at > GAP_MS ? '–' : format(last[name]));
  return [h('div.plot',
    h('div.scale', [format(top), format(top / 2), 0].map(text => h('span', text))),
    h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true' }, h('path.grid', { d: 'M0,0H100M0,50H100M0,100H100' }),
      lines.map(([name, classes]) => h(`path.${classes}`, { d: trace(name) }))),
    h('div.times', h('span', `${span(window)} ago`), h('span', 'now'))),
  h('p.caveat.key-to-bars', lines.map(([name, classes]) => h('span', h(`i.stroke.${classes}`), `${name} `, h('b', latest(name)))))];
}
