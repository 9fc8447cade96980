// SPDX-License-Identifier: Apache-2.0
// Shows the disk space of each node.
import { h, badge, bar, swatch, table } from './dom.js';
import { feed } from './feed.js';
import { plural, size, sum } from './format.js';
import { detailsOf } from './nodes.js';
import { panel } from './panel.js';

// A node reports no space until it has measured it.
function spaceOf(node) {
  const shown = detailsOf(node)?.fresh;
  return shown && shown.disk_free_bytes + shown.disk_reserve_bytes > 0 ? shown : null;
}

function usedCells(node) {
  if (node.disk_free_percent === undefined) return h('td.dim', { colspan: 2 }, '–');
  const used = 100 - node.disk_free_percent;
  const full = node.disk_state === 'full';
  return [h('td.number', full ? badge('bad', 'full') : `${used} %`), h('td.chart', bar(['rest', 1], [full ? 'bad' : 'main', used / 100]))];
}

function spaceCells(node) {
  const space = spaceOf(node);
  if (!space) return h('td.dim', { colspan: 5 }, node.alive ? '…' : 'no response');
  return [h('td.number', size(space.store_bytes)), h('td.number.free', size(space.disk_free_bytes)),
    h('td.number.dim', size(space.disk_reserve_bytes)), usedCells(node)];
}

export function drawCapacity() {
  panel('capacity', 'Capacity', 'node show', feed('nodes'), ({ nodes }) => {
    const known = nodes.map(spaceOf).filter(Boolean);
    const least = Math.min(...known.map(it => Math.max(0, it.disk_free_bytes - it.disk_reserve_bytes)));
    return [table(['Node', '>Stored', '>Free', '>Reserve', '>Disk used', ''],
      nodes.map(node => h('tr', { 'data-disk': node.id }, h('td.strong', swatch(node.id), node.id), spaceCells(node)))),
    known.length > 0 && h('p.caveat', `${size(sum(known, it => it.store_bytes))} stored on ${plural(known.length, 'node')}. `,
      `The fullest node has ${size(least)} available.`)];
  });
}
