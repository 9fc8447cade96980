// SPDX-License-Identifier: Apache-2.0
// Sets the round trips that nodes measure beside the time that light in fibre needs along the great circle.
import { h, badge, bar, empty, swatch, table } from './dom.js';
import { feed } from './feed.js';
import { count, largest, median, ms, plain } from './format.js';
import { panel } from './panel.js';

// As in dataplane/hlc/hlc_skew.c.
const EARTH_RADIUS_KM = 6371;
const LIGHT_KM_PER_US = 0.2;

// Returns null when a node has no coordinates.
function kilometres(a, b) {
  if ([a, b].some(node => !node.latitude && !node.longitude)) return null;
  const radians = degrees => degrees * Math.PI / 180;
  const haversine = degrees => Math.sin(radians(degrees) / 2) ** 2;
  const half = haversine(b.latitude - a.latitude) +
    Math.cos(radians(a.latitude)) * Math.cos(radians(b.latitude)) * haversine(b.longitude - a.longitude);
  return 2 * EARTH_RADIUS_KM * Math.asin(Math.sqrt(Math.min(1, half)));
}

// Returns the medians over all pairs of a node of one region and another node of the other.
function link(from, to, clocks) {
  const trips = [];
  const distances = [];
  for (const a of from.nodes) {
    for (const b of to.nodes.filter(node => node !== a)) {
      distances.push(kilometres(a, b));
      for (const [x, y] of [[a, b], [b, a]]) {
        const peer = clocks.get(x.id)?.peers?.find(it => it.node === y.id);
        if (peer?.measured && x.alive && y.alive) trips.push(peer.round_trip_us);
      }
    }
  }
  const km = distances.includes(null) ? null : median(distances);
  const isLocal = [...from.nodes, ...to.nodes].every(node => /^(127\.|localhost:|\[::1\])/.test(node.peer_address));
  return { from, to, km, isLocal, light: km === null ? null : 2 * km / LIGHT_KM_PER_US, trip: trips.length ? median(trips) : null };
}

// The regions of a development cluster have coordinates, but no distance unless `dev up --distance` simulates it.
function row({ from, to, km, isLocal, light, trip }, longest) {
  const ratio = light && trip ? trip / light : null;
  const tooFast = isLocal ? h('span.dim', 'same machine') : badge('warn', 'below minimum');
  return h('tr', { 'data-link': `${from.name} ${to.name}` },
    h('td', from === to ? [h('span.dim', 'within '), from.name] : [from.name, h('span.dim', ' ↔ '), to.name]),
    h('td.number.dim', km ? `${count(km)} km` : '–'),
    h('td.number.light', light === null ? h('span.dim', 'no coordinates') : ms(light)),
    h('td.number.strong.trip', trip === null ? h('span.dim', 'none') : ms(trip)),
    h('td.chart', bar(['rest', trip / longest], ['main', light / longest])),
    h('td.number', ratio === null ? '' : ratio < 1 ? tooFast : `${ratio.toFixed(ratio < 10 ? 2 : 0)}×`));
}

export function drawRegions() {
  panel('regions', 'Regions', 'node skew', feed('clocks'), data => {
    const nodes = (feed('nodes').data?.nodes ?? []).filter(node => node.state !== 'decommissioned');
    const clocks = new Map(data.nodes.map(clock => [clock.node, clock]));
    const regions = [...new Set(nodes.map(node => node.region))].sort()
      .map(name => ({ name: plain(name) || '(unnamed)', nodes: nodes.filter(node => node.region === name) }));
    const links = regions.flatMap((from, i) => regions.slice(from.nodes.length > 1 ? i : i + 1).map(to => link(from, to, clocks)))
      .sort((a, b) => a.light - b.light);
    const longest = largest(links, it => Math.max(it.light, it.trip));
    return [
      h('ul.regions', regions.map(region => h('li', h('b', region.name),
        region.nodes.map(node => h(node.alive ? 'span' : 'span.away', swatch(node.alive && node.id), node.id))))),
      links.length ? table(['Round trip', '>Distance', '>Minimum', '>Measured', '', '>Ratio'], links.map(it => row(it, longest)))
        : empty('Measuring latency requires at least two nodes.'),
      links.length > 0 && h('p.caveat.key-to-bars', h('span', h('i.swatch.main'), 'minimum: speed of light in fiber'),
        h('span', h('i.swatch.rest'), 'routing and queuing overhead')),
    ];
  });
}
