// SPDX-License-Identifier: Apache-2.0
// Draws events. Those that would cover each other become one mark with a count.

const BAR_WIDTH_MIN = 5;
const GLYPH_RADIUS = 5;

// Coordinates are clamped, because a canvas loses precision far outside its area.
function boxOf(item, row, scale) {
  const x = time => clamp(scale.x(time), -1000, scale.right + 1000);
  const left = x(item.from) - (item.instant ? GLYPH_RADIUS + 1 : 0);
  const right = item.instant ? x(item.from) + GLYPH_RADIUS + 1 : Math.max(x(item.to), left + BAR_WIDTH_MIN);
  return { left, right, y: row.y, top: row.y - row.height / 2, height: row.height };
}

function covers(mark, item, box) {
  if (item.instant) return box.left < mark.right;
  return item.from < mark.to || box.right < mark.left + 2 * BAR_WIDTH_MIN;
}

function marksOf(row, scale) {
  const { eventSet } = found();
  const rank = item => item.kind.rank + (eventSet.has(item) ? 0 : KINDS.size);
  const marks = [];
  let mark;
  for (const item of row.items) {
    if (!overlaps(item, state.view)) continue;
    const box = boxOf(item, row, scale);
    if (!mark || !covers(mark, item, box)) marks.push(mark = Object.assign(box, { items: [], lead: item, to: item.to }));
    mark.items.push(item);
    mark.to = Math.max(mark.to, item.to);
    if (!item.instant) mark.right = Math.max(mark.right, box.right);
    if (rank(item) < rank(mark.lead)) mark.lead = item;
  }
  marks.forEach((each, i) => {
    each.alpha = eventSet.has(each.lead) ? 1 : 0.2;
    each.gap = (marks[i + 1]?.left ?? scale.right) - each.right;
  });
  return marks;
}

function drawHatching(pen, { left, right, top, height }) {
  for (let x = left - height; x < right; x += 7) {
    const [start, end] = [Math.max(x, left), Math.min(x + height, right)];
    pen.path([start, top + height - (start - x)], [end, top + height - (end - x)]).stroke();
  }
}

function drawBar(pen, mark) {
  const { left, right, top, height, y, alpha, lead: { kind, open } } = mark;
  const width = right - left - 1;
  if (width < 12 || height < 8) {
    pen.ink(kind.color, 0.75 * alpha).rect(left, top, width, height);
    return;
  }
  pen.ink(kind.color, (kind.shape === 'hatch' ? 0.08 : 0.26) * alpha);
  if (open) pen.path([left, top], [right - 7, top], [right, y], [right - 7, top + height], [left, top + height]).fill();
  else pen.rounded(left, top, width, height).fill();
  if (kind.shape === 'hatch') drawHatching(pen.ink(kind.color, 0.5 * alpha), mark);
  else pen.ink(kind.color, alpha).rect(left, top, 2.5, height);
}

function drawMark(pen, mark) {
  const { kind, instant } = mark.lead;
  const x = (mark.left + mark.right) / 2;
  if (!instant) {
    drawBar(pen, mark);
  } else {
    if (mark.items.length > 1) pen.ink(kind.color, 0.4 * mark.alpha).glyph(kind.shape, x + 2, mark.y - 3, GLYPH_RADIUS);
    pen.ink(kind.color, mark.alpha).glyph(kind.shape, x, mark.y, GLYPH_RADIUS);
  }
  if (mark.items.includes(state.selected)) {
    pen.ink('text', 1, 1.5).rounded(mark.left - 2, mark.top - 1.5, mark.right - mark.left + 4, mark.height + 3).stroke();
  }
}

// The label goes inside the bar if it fits, or else where there is more space.
function drawMarkLabel(pen, mark, scale) {
  const start = Math.max(mark.left, scale.left) + 7;
  const inside = Math.min(mark.right, scale.right) - start - 4;
  const beside = mark.gap - 10;
  if (mark.height < 8 || Math.max(inside, beside) < 14) return;
  const more = mark.items.length > 1 ? ` (+${formatCount(mark.items.length - 1)})` : '';
  const fit = width => (pen.measure(more) > width ? '' : (pen.fit(mark.lead.label, width - pen.measure(more)) + more).trim());
  if (inside < beside && fit(inside) !== fit(beside)) pen.label(fit(beside), mark.right + 6, mark.y, 'text', mark.alpha);
  else if (mark.lead.kind.shape === 'hatch') pen.label(fit(inside), start, mark.y, 'dim', mark.alpha);
  else pen.ink('text', mark.alpha).text(fit(inside), start, mark.y);
}
