// SPDX-License-Identifier: Apache-2.0
// Shows each node with its load, disk and clock.
import { h, badge, bar, swatch, table } from './dom.js';
import { feed } from './feed.js';
import { count, duration, largest, median, ms, plain, span } from './format.js';
import { panel } from './panel.js';

const STATES = { live: 'good', suspect: 'bad', dead: 'bad', decommissioned: 'unknown' };
const SATURATED_PERCENT = 80; // as for load balancing
const CLOCKS = { synced: 'good', quarantined: 'bad' };

// Returns the source of `node show`; null for a node that is down.
export const detailsOf = node => (node.alive ? feed(`node/${node.id}`) : null);

// Returns how far a clock is ahead of the median of those that its node measures, its own among them.
function offsetOf(clock) {
  const offsets = clock.peers.filter(peer => peer.measured).map(peer => peer.offset_us);
  if (!offsets.length) return '–';
  const ahead = -median([0, ...offsets]);
  return `${Math.abs(ahead) < 5 ? '' : ahead < 0 ? '−' : '+'}${ms(Math.abs(ahead))}`;
}

function clockCells(node) {
  const source = feed('clocks');
  const clock = source.data?.nodes.find(it => it.node === node.id);
  const cell = (name, ...content) => h(source.stale ? `${name}.stale` : name, ...content);
  if (!clock || clock.error) return h('td.dim', { colspan: 3, title: clock?.error }, clock || source.error ? 'no response' : '…');
  return [cell('td', { title: clock.reason }, badge(CLOCKS[clock.state] ?? 'warn', clock.state)),
    cell('td.number.offset', offsetOf(clock)), cell('td.number.dim', clock.error_us ? ms(clock.error_us) : '–')];
}

// The share of its time in which the shard loop works, from the node's heartbeats.
function loopCells({ loop_busy_percent: percent }) {
  if (percent === undefined) return h('td.dim', { colspan: 2 }, '–');
  return [h('td.number.loop', percent >= SATURATED_PERCENT ? badge('warn', `${percent} %`) : `${percent} %`),
    h('td.chart', bar(['rest', 1], ['main', percent / 100]))];
}

function loadCells(node, source, most) {
  if (!source) return h('td.dim', { colspan: 6 }, node.silent_ms ? `last seen ${span(node.silent_ms)} ago` : '–');
  const shown = source.data;
  if (!shown) return h('td.dim', { colspan: 6, title: source.error?.message }, source.error ? 'no response' : '…');
  const cell = (name, ...content) => h(source.stale ? `${name}.stale` : name, { title: `${span(source.age)} old` }, ...content);
  return [cell('td.number', count(shown.leader_count), h('span.dim', ` of ${count(shown.replica_count)}`)),
    cell('td.chart', bar(['rest', shown.replica_count / most], ['main', shown.leader_count / most])),
    cell('td', badge(shown.disk_state === 'ok' ? 'good' : 'bad', shown.disk_state)), cell('td.number', duration(shown.disk_last_sync_us)),
    cell('td.number', span(shown.uptime_ms)), cell('td.dim', plain(shown.version))];
}

export function drawNodes() {
  panel('nodes', 'Nodes and clocks', 'node list · node skew', feed('nodes'), ({ nodes }) => {
    const sources = nodes.map(detailsOf);
    const most = largest(sources, source => source?.data?.replica_count);
    return table(['Node', 'State', 'Region', 'Zone', 'Address', 'Clock', '>Offset', '>Error bound', '>Loop load', '', '>Leaders', '', 'Disk',
      '>Last fsync', '>Uptime', 'Version'],
      nodes.map((node, i) => h('tr', { 'data-node': node.id },
        h('td.strong', swatch(node.id), node.id), h('td', badge(STATES[node.state] ?? 'warn', node.state)),
        h('td', plain(node.region)), h('td.dim', plain(node.zone)), h('td.dim', plain(node.rpc_address)),
        clockCells(node), loopCells(node), loadCells(node, sources[i], most))));
  });
}
