// SPDX-License-Identifier: Apache-2.0
// Draws messages between lifelines. A kind with too many of them is drawn as each sender's rate.

const PIXELS_PER_LINE_MIN = 2;
const MESSAGE_LABELS_MAX = 80;
const LOST_GAP = 9;  // pixels between a lost message and its receiver's lifeline

const pointOn = ({ x0, y0, x1, y1 }, share) => [x0 + (x1 - x0) * share, y0 + (y1 - y0) * share];

function lineOf(message, scale) {
  const [y0, y1] = message.lanes.map(id => layout().lifelines.get(id));
  return { message, x0: scale.x(message.from), y0, x1: scale.x(message.to), y1: message.lost ? y1 - Math.sign(y1 - y0) * LOST_GAP : y1 };
}

function drawLine(pen, line, alpha, width) {
  const { message, x0, y0, x1, y1 } = line;
  const shareAt = x => clamp((x - x0) / (x1 - x0 || 1e-9), 0, 1);
  pen.ink(message.kind.color, alpha, width).path(pointOn(line, shareAt(0)), pointOn(line, shareAt(pen.width))).stroke();
  if (message.outcome === DELIVERED) pen.arrowhead(x1, y1, Math.atan2(y1 - y0, x1 - x0), 4 + 2 * width);
  if (message.lost) {
    for (const dy of [-3, 3]) pen.ink('red', Math.min(1, 2 * alpha), 1.5).path([x1 - 3, y1 - dy], [x1 + 3, y1 + dy]).stroke();
  }
}

function drawRates(pen, kind, visible, scale) {
  pen.ink(kind.color, 0.4);
  for (const [lane, sent] of groupBy(visible, message => message.lanes[0])) {
    const counts = new Uint32Array(scale.right >> 1);
    for (const message of sent) counts[Math.floor(scale.x(message.from) / 2)]++;
    const y = layout().lifelines.get(lane);
    counts.forEach((count, i) => count && pen.rect(2 * i, y, 2, -Math.min(12, 2 * Math.log2(1 + count))));
  }
}

function drawLineLabels(pen, lines) {
  const taken = [];
  for (const line of lines) {
    const width = pen.measure(line.message.label) + 8;
    const isFree = ([x, y]) => taken.every(other => Math.abs(other.y - y) > 14 || Math.abs(other.x - x) > (other.width + width) / 2);
    const [x, y] = [0.5, 0.3, 0.7].map(share => pointOn(line, share)).find(isFree) ?? [];
    if (x === undefined || line.x1 - line.x0 < 12) continue;
    taken.push({ x, y, width });
    pen.label(line.message.label, x - width / 2, y, line.message.kind.color);
  }
}

// Returns the lines that it drew, and a hint if there are more messages.
function drawMessages(pen, scale) {
  const lines = [];
  let summarized = 0;
  let crossing = 0;
  for (const [kind, own] of found().messagesByKind) {
    const visible = own.filter(message => overlaps(message, state.view));
    // Messages that cross the whole view are dropped first, because zooming in does not reduce their number.
    const local = visible.filter(message => isInView(message.from) || isInView(message.to));
    const shown = [visible, local].find(it => it.length <= pen.width / PIXELS_PER_LINE_MIN) ?? [];
    if (shown.length === 0) drawRates(pen, kind, local, scale);
    summarized += Math.max(local.length - shown.length, 0);
    crossing += shown === visible ? 0 : visible.length - local.length;
    lines.push(...shown.map(message => lineOf(message, scale)));
  }
  for (const line of lines) drawLine(pen, line, clamp(70 / lines.length, 0.25, 0.8), 1);
  if (state.selected instanceof Message) drawLine(pen, lineOf(state.selected, scale), 1, 2.5);
  if (lines.length <= MESSAGE_LABELS_MAX) drawLineLabels(pen, lines);
  for (const line of lines) {
    const progress = (state.now - line.message.from) / spanOf(line.message);
    if (progress >= 0 && progress < 1) pen.ink(line.message.kind.color).glyph('dot', ...pointOn(line, progress), 3.5);
  }
  if (summarized) return { lines, hint: `${formatCount(summarized)} messages are drawn as rates: zoom in to see each.` };
  return { lines, hint: crossing ? `${formatCount(crossing)} delayed messages cross this view and are not drawn.` : '' };
}

function distanceTo(line, x, y) {
  const [dx, dy] = [line.x1 - line.x0, line.y1 - line.y0];
  const [nearX, nearY] = pointOn(line, clamp(((x - line.x0) * dx + (y - line.y0) * dy) / (dx * dx + dy * dy), 0, 1));
  return Math.hypot(x - nearX, y - nearY);
}
