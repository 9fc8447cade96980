// SPDX-License-Identifier: Apache-2.0
// The time axis, and the overview of the whole period above it.

const DECIMAL_STEPS = Array.from({ length: 17 }, (_, power) => [1, 2, 5].map(digit => digit * 10 ** power)).flat();
const CLOCK_STEPS = [
  ...DECIMAL_STEPS.filter(size => size < SECOND),
  ...[SECOND, MINUTE].flatMap(unit => [1, 2, 5, 10, 15, 30].map(count => count * unit)),
  ...[1, 2, 3, 6, 12].map(count => count * HOUR),
  ...DECIMAL_STEPS.map(count => count * DAY),
];

function tickLabel(time, interval) {
  if (isUtc && time % DAY === 0) return formatDate(time);
  const label = formatTime(time, clamp(6 - Math.floor(Math.log10(interval)), 0, 6));
  return isUtc && interval >= MINUTE ? label.slice(0, 5) : label;
}

function ticksOf(scale) {
  const spacing = scale.perPixel < 1000 ? 110 : isUtc ? 90 : 70;
  const interval = (isUtc ? CLOCK_STEPS : DECIMAL_STEPS).find(size => size >= spacing * scale.perPixel);
  const ticks = [];
  for (let time = Math.ceil(Math.max(state.view.from, 0) / interval) * interval; time <= state.view.to; time += interval) {
    ticks.push({ x: Math.round(scale.x(time)), label: tickLabel(time, interval) });
  }
  return ticks;
}

function drawAxis() {
  const pen = new Pen('axis');
  const scale = scaleOf(state.view);
  pen.ink('line').rect(0, pen.height - 1, pen.width, 1);
  pen.ink('dim').text(isUtc ? `${scale.left > 100 ? `${formatDate(state.view.from)} ` : ''}UTC` : 'Elapsed', 12, 14);
  for (const { x, label } of ticksOf(scale)) {
    pen.ink('line').rect(x, 8, 1, pen.height);
    if (x + 5 + pen.measure(label) < pen.width) pen.ink('dim').text(label, x + 5, 14);
  }
  if (isInView(state.now)) pen.ink('blue').glyph('down', scale.x(state.now), pen.height - 5, 5);
}

// Merges each kind's events into runs of pixels, on three levels: faults, instants and the rest.
const overviewRuns = memoize((items, _width) => {
  const scale = scaleOf(bounds);
  const runs = [];
  for (const [kind, own] of groupBy(items, item => item.kind)) {
    const level = kind.track !== 'faults' || kind.id === 'degraded' ? 2 : Number(kind.shape !== 'square');
    let run;
    for (const item of own) {
      const x = scale.x(item.from);
      if (!run || x > run.right) runs.push(run = { kind, level, left: x, right: x });
      run.right = Math.max(run.right, x + 3, scale.x(item.to));
    }
  }
  return runs.sort((a, b) => b.kind.rank - a.kind.rank);
});

function drawOverview() {
  const pen = new Pen('overview');
  const scale = scaleOf(bounds);
  pen.ink('line').rect(0, 0, pen.width, pen.height);
  pen.ink('sunk').rect(0, 1, pen.width, pen.height - 2);
  pen.ink('dim').text(`${scale.left > 100 ? 'Overview, ' : ''}${formatDuration(spanOf(period))}`, 12, pen.height / 2);
  for (const { kind, level, left, right } of overviewRuns(found().events, scale.right)) {
    pen.ink(kind.color, level === 2 ? 0.5 : 0.9).rect(left, 7 + 7 * level, right - left, 5);
  }
  const width = Math.max(spanOf(state.view) / scale.perPixel - 2, 12);
  const left = scale.x((state.view.from + state.view.to) / 2) - width / 2;
  pen.ink('blue', 0.08).rounded(left, 2.5, width, pen.height - 5).fill();
  pen.ink('blue').context.stroke();
  pen.rect(scale.x(state.now), 3, 1, pen.height - 6);
}
