// SPDX-License-Identifier: Apache-2.0
// Assigns events to rows. A lane has a lifeline for instants and messages, and rows of bars below it.
// The layout does not depend on the zoom, so nothing jumps while zooming.

const ROWS_MAX = { faults: 6, leaders: 32, calls: 3, gaps: 2 };  // by track, from top to bottom
const LABELED_LEADER_ROWS_MAX = 14;

// Short bars of different kinds prefer separate rows, so that both stay visible when zoomed out.
function packRows(bars, rowsMax) {
  const rows = [];
  const clearance = spanOf(period) / 200;
  for (const bar of bars) {
    const free = rows.filter(row => row.end <= bar.from);
    let row = free.find(({ items }) => items.at(-1).kind === bar.kind || items.at(-1).from + clearance <= bar.from);
    if (!row && rows.length >= 3) row = free[0];
    if (!row && rows.length < rowsMax) rows.push(row = { items: [], end: bar.to });
    row ??= rows.at(-1);
    row.items.push(bar);
    row.end = Math.max(row.end, bar.to);
  }
  return rows;
}

function packLane(id, items) {
  const tracks = groupBy(items, item => (item.instant ? 'lifeline' : item.kind.track));
  const rows = Object.entries(ROWS_MAX).flatMap(([track, max]) => packRows(tracks.get(track) ?? [], max).map(row => ({ ...row, track })));
  return { id, rows, lifeline: { items: tracks.get('lifeline') ?? [], height: 14 } };
}

const layOut = memoize(items => {
  const byLane = new Map([...laneLabels.keys()].map(id => [id, []]));
  for (const item of items) for (const id of item.lanes) byLane.get(id).push(item);
  const lanes = [...byLane].map(([id, own]) => packLane(id, own));
  const thinLeaders = lanes.flatMap(lane => lane.rows).filter(row => row.track === 'leaders').length > LABELED_LEADER_ROWS_MAX;
  const barHeight = messages.length || lanes.length > 6 ? 14 : 20;
  const positions = new Map(items.map(item => [item, []]));  // its row in each of its lanes
  let y = 0;
  for (const lane of lanes) {
    lane.top = y;
    lane.lifeline.y = y + barHeight;
    y += barHeight + 10;
    for (const row of lane.rows) {
      row.height = row.track === 'leaders' && thinLeaders ? 3 : barHeight;
      row.y = y + row.height / 2;
      y += row.height + 2;
    }
    lane.bottom = y = Math.max(y + barHeight - 10, lane.top + (lane.id ? 48 : 0));
    for (const row of [lane.lifeline, ...lane.rows]) for (const item of row.items) positions.get(item).push(row);
  }
  return { lanes, positions, height: y, lifelines: new Map(lanes.map(lane => [lane.id, lane.lifeline.y])) };
});

const layout = () => layOut(filtered().events);
