// SPDX-License-Identifier: Apache-2.0
// Draws the request rate of each key range over time. A shard spans all the rows that it held at the time.
import { h, empty, show } from './dom.js';
import { feed, listener } from './feed.js';
import { count, key, largest, plural, shorten, span } from './format.js';
import { heading } from './panel.js';

const LEVELS = 6;
const COLUMNS_MIN = 30;
const HEIGHT_MAX = 360;
const ROW_HEIGHT_MAX = 22;
const LABEL_HEIGHT = 15;
const NAME_WIDTH = 16; // characters
const KEY_WIDTH = 26;
const INTERVALS_MAX = 180; // that a node keeps

const chosen = document.getElementById('heat-keyspace');
let pointer = null; // { x, y } as shares of the map's size
let laidOut = { data: null };

// Returns one cell per interval and shard, or group of shards. It covers the rows from `row` to before `end`.
function cellsOf({ ranges, intervals }) {
  const cells = [];
  for (let column = 0; column < intervals; column++) {
    let cell = null;
    ranges.forEach((range, row) => {
      if (range.keyspace !== ranges[row - 1]?.keyspace) cell = null;
      if (range.shards[column]) cells.push(cell = { column, row, rate: range.rates[column], shards: range.shards[column] });
      if (cell) cell.end = row + 1;
    });
  }
  return cells;
}

function layOut(data) {
  const cells = cellsOf(data);
  const peak = largest(cells, cell => cell.rate);
  const rowHeight = Math.min(ROW_HEIGHT_MAX, HEIGHT_MAX / data.ranges.length);
  const gap = rowHeight >= 6 ? 1 : 0;
  const paths = Array(LEVELS + 1).fill('');
  for (const { column, row, end, rate } of cells) {
    paths[rate && Math.ceil(LEVELS * rate / peak)] += `M${column},${(row * rowHeight).toFixed(1)}h1V${(end * rowHeight - gap).toFixed(1)}h-1z`;
  }
  const columns = Math.max(COLUMNS_MIN, data.intervals);
  return { data, cells, peak, paths, rowHeight, columns, left: data.intervals - columns, height: rowHeight * data.ranges.length };
}

function labels({ data: { ranges }, rowHeight, height }) {
  const every = Math.ceil(LABEL_HEIGHT / rowHeight);
  const names = [...new Set(ranges.map(it => it.keyspace))];
  const label = (range, row) => {
    const neighbors = [ranges[row - every], ranges[row + every]].filter(it => it?.keyspace === range.keyspace).map(it => key(it, 'start'));
    const isFirst = range.keyspace !== ranges[row - every]?.keyspace;
    return h('text', { y: row * rowHeight + 11 }, isFirst && h('tspan', `${shorten(range.keyspace, NAME_WIDTH, names)} `),
      shorten(key(range, 'start'), KEY_WIDTH, neighbors));
  };
  const texts = ranges.flatMap((range, row) => (row % every === 0 ? [label(range, row)] : []));
  return h('svg.heat-keys', { width: `${largest(texts, it => it.textContent.length) + 2}ch`, height: height + LABEL_HEIGHT }, texts);
}

// A line of zero length is drawn as its cap, which keeps its shape when the map is stretched.
function marks({ data, rowHeight }, kind) {
  const d = data.ranges.flatMap((range, row) => range[kind].map(column => `M${kind === 'merges' ? column + 1 : column},${row * rowHeight}h0`)).join('');
  return d !== '' && [h(`path.mark.${kind}`, { d }), h(`path.mark.inner.${kind}`, { d })];
}

function readout({ data: { ranges, intervals, interval_ms: intervalMs }, cells, columns, left }) {
  const [column, row] = pointer ? [Math.floor(left + pointer.x * columns), Math.floor(pointer.y * ranges.length)] : [];
  const cell = cells.find(it => it.column === column && it.row <= row && row < it.end);
  if (!cell) return 'Point at the map for details.';
  const [range, next] = [ranges[cell.row], ranges[cell.end]];
  const age = (intervals - 1 - column) * intervalMs;
  return [h('b', `${count(cell.rate)} requests/s`), ` · ${age ? `${span(age)} ago` : 'now'} · ${plural(cell.shards, 'shard')} of ${range.keyspace} from `,
    h('code', key(range, 'start') || 'start'), ' to ', h('code', next?.keyspace === range.keyspace ? key(next, 'start') : 'end'),
    range.splits.includes(column) && ' · split off', range.merges.includes(column) && ' · merged'];
}

function picture(data) {
  // The nodes keep the history in memory.
  const node = data.node ? `node ${data.node}` : 'the responding node';
  const missing = data.intervals < INTERVALS_MAX &&
    h('p.caveat.since', `The history begins ${span(data.intervals * data.interval_ms)} ago, when ${node} started.`);
  if (!data.ranges.length) return [empty('No recent requests, splits or merges.'), missing];
  if (laidOut.data !== data) laidOut = layOut(data);
  const { paths, peak, columns, left, height } = laidOut;
  return [h('div.heat', labels(laidOut), h('div',
    h('svg.heat-map', { height, viewBox: `${left} 0 ${columns} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': 'Requests by key range and time' },
      paths.map((d, level) => d !== '' && h(`path.cells.heat${level}`, { d })), marks(laidOut, 'splits'), marks(laidOut, 'merges')),
    h('div.times', h('span', `${span(columns * data.interval_ms)} ago`), h('span', 'now')))),
  h('p.caveat.key-to-bars', h('span', '0 ', paths.map((_, level) => h(`i.swatch.shade.heat${level}`)), ` ${count(peak)} requests/s`),
    h('span', h('i.swatch.splits'), 'split'), h('span', h('i.swatch.merges'), 'merge'), h('span.readout', readout(laidOut))), missing];
}

// Beyond 128 shards, neighbors share a row. So the nodes filter, and one keyspace gets all the rows.
export function drawHeatMap() {
  const names = (feed('keyspaces').data?.keyspaces ?? []).map(it => it.name).sort();
  const keyspace = names.includes(chosen.value) ? chosen.value : '';
  show('heat-keyspace', h('option', { value: '' }, 'All keyspaces'), names.map(value => h('option', { value }, value)));
  if (chosen.value !== keyspace) chosen.value = keyspace;
  chosen.hidden = !names.length;
  const source = keyspace ? feed('keyspace-heat', { keyspace }) : feed('heat');
  show('heat-head', heading('Load by key range', `shard hot --history ${keyspace}`, source));
  show('heat-body', source.data && h(source.stale ? 'div.stale' : 'div', picture(source.data)));
}

function point({ target, clientX, clientY }) {
  const box = target.closest('.heat-map')?.getBoundingClientRect();
  if (box || pointer) listener.changed();
  pointer = box && { x: (clientX - box.left) / box.width, y: (clientY - box.top) / box.height };
}

for (const type of ['pointermove', 'pointerdown']) document.body.addEventListener(type, point);
chosen.addEventListener('change', () => listener.changed());
