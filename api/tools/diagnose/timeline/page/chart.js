// SPDX-License-Identifier: Apache-2.0
// Draws the lanes. The canvas covers only the part that is scrolled into view.

let drawn = { marks: [], lines: [] };

function drawGrid(pen, lanes, scale, viewport) {
  for (const { x } of ticksOf(scale)) pen.ink('line', 0.55).rect(x, viewport.top, 1, pen.height);
  for (const lane of lanes) {
    pen.ink('line').rect(0, lane.top - 1, pen.width, 1);
    if (messages.length > 0 && lane.id !== 0) pen.ink('gray', 0.7).rect(0, lane.lifeline.y, pen.width, 1);
  }
}

function drawLaneLabels(pen, lanes, scale) {
  const width = scale.left - 14;
  for (const { id, top, bottom, lifeline } of lanes) {
    const status = laneStatus(id);
    pen.ink('line').rect(0, top - 1, scale.left, bottom - top + 1);
    pen.ink('sunk').rect(0, top, scale.left - 1, bottom - top);
    pen.ink('text').font('600 12px').context.fillText(truncate(laneLabels.get(id), 20), 12, lifeline.y, width);
    pen.ink(status === 'down' ? 'red' : 'dim').font('11px').context.fillText(status, 12, lifeline.y + 17, width);
  }
}

const scrollToLane = memoize(item => {
  const scroller = byId('lanes');
  const ys = layout().positions.get(item)?.map(row => row.y) ?? item?.lanes.map(id => layout().lifelines.get(id));
  if (ys?.every(y => y < scroller.scrollTop || y > scroller.scrollTop + scroller.clientHeight)) scroller.scrollTop = ys[0] - scroller.clientHeight / 2;
});

function drawChart() {
  const scroller = byId('lanes');
  byId('lanes-content').style.height = `${layout().height}px`;
  byId('chart').style.height = `${scroller.clientHeight}px`;
  scrollToLane(state.selected);
  const pen = new Pen('chart');
  const scale = scaleOf(state.view);
  const viewport = { top: scroller.scrollTop, bottom: scroller.scrollTop + pen.height };
  const lanes = layout().lanes.filter(lane => lane.bottom > viewport.top && lane.top < viewport.bottom);
  const marks = lanes.flatMap(lane => [lane.lifeline, ...lane.rows]).flatMap(row => marksOf(row, scale));
  pen.context.translate(0, -viewport.top);
  drawGrid(pen, lanes, scale, viewport);
  for (const mark of marks) if (!mark.lead.instant) drawMark(pen, mark);
  const { lines, hint } = drawMessages(pen, scale);
  if (isInView(state.now)) pen.ink('blue', 0.8).rect(scale.x(state.now) - 0.5, viewport.top, 1, pen.height);
  for (const mark of marks) if (mark.lead.instant) drawMark(pen, mark);
  for (const mark of marks) drawMarkLabel(pen, mark, scale);
  const arrowHint = drawArrows(pen, scale, viewport);
  if (events.length === 0) pen.font('14px').label('No events', (scale.left + scale.right - pen.measure('No events')) / 2, viewport.top + pen.height / 2, 'dim');
  drawLaneLabels(pen, lanes, scale);
  show('crowded', hint || arrowHint);
  byId('chart').setAttribute('aria-label', `Timeline of ${formatDuration(spanOf(state.view))} from ${formatMoment(state.view.from)}`);
  drawn = { marks, lines };
}

// Returns the items at a point of the canvas. Small targets win over the bars behind them.
function itemsAt(x, canvasY) {
  if (x < scaleOf(state.view).left) return [];
  const y = canvasY + byId('lanes').scrollTop;
  const within = slack => drawn.marks.findLast(it => x >= it.left - slack && x <= it.right + slack && Math.abs(y - it.y) <= it.height / 2 + 1);
  const mark = within(0) ?? within(4);
  const [line] = drawn.lines.filter(it => distanceTo(it, x, y) < 4).sort((a, b) => distanceTo(a, x, y) - distanceTo(b, x, y));
  if (line && (!mark || mark.right - mark.left > 40)) return [line.message];
  return mark ? [mark.lead, ...mark.items.filter(item => item !== mark.lead)] : [];
}
