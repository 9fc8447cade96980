// SPDX-License-Identifier: Apache-2.0
// Mouse and touch input on the three canvases.

// `start` gets the x of the press, and returns the handler for later positions. A press without movement is a click.
function onDrag(id, start, click) {
  const canvas = byId(id);
  let drag = null;
  canvas.addEventListener('pointerdown', event => {
    if (event.button !== 0) return;
    canvas.setPointerCapture(event.pointerId);
    drag = { x: event.offsetX, moved: false, move: start(event.offsetX) };
  });
  canvas.addEventListener('pointermove', event => {
    if (!drag) return;
    drag.moved ||= Math.abs(event.offsetX - drag.x) > 3;
    if (drag.moved) drag.move(event.offsetX);
  });
  canvas.addEventListener('pointerup', event => {
    if (drag && !drag.moved) click(event.offsetX, event.offsetY);
    drag = null;
  });
  canvas.addEventListener('pointercancel', () => { drag = null; });
}

function startPan(startX, perPixel) {
  const { view } = state;
  return x => setView(view.from + (x - startX) * perPixel, spanOf(view));
}

// Dragging the view's frame moves it. Dragging elsewhere selects a new range.
function startOverviewDrag(startX) {
  const scale = scaleOf(bounds);
  if (isInView(scale.time(startX)) && spanOf(state.view) < 0.9 * spanOf(bounds)) return startPan(startX, scale.perPixel);
  return x => setView(scale.time(Math.min(x, startX)), Math.abs(x - startX) * scale.perPixel);
}

const scrub = x => seek(scaleOf(state.view).time(x));

// Repeated clicks cycle through the items of a mark.
function clickChart(x, y) {
  const items = itemsAt(x, y);
  if (items.length > 0) {
    select(items[(items.indexOf(state.selected) + 1) % items.length]);
  } else {
    update({ selected: null });
    scrub(x);
  }
}

function doubleClickChart({ offsetX, offsetY }) {
  const items = itemsAt(offsetX, offsetY);
  if (items.length > 0) zoomTo(items.flatMap(withRelated));
  else zoom(1 / 3, scaleOf(state.view).time(offsetX));
}

// Plain vertical scrolling is left to the browser. A touchpad pinch arrives as Ctrl+scroll.
function wheelChart(event) {
  const scale = scaleOf(state.view);
  if (event.ctrlKey || event.metaKey) zoom(Math.exp(clamp(event.deltaY, -40, 40) / 100), scale.time(event.offsetX));
  else if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) pan((event.deltaX || event.deltaY) / (scale.right - scale.left));
  else return;
  event.preventDefault();
}

function hoverChart({ offsetX, offsetY, clientX, clientY, buttons }) {
  const [item, ...others] = buttons ? [] : itemsAt(offsetX, offsetY);
  const tooltip = byId('tooltip');
  byId('chart').style.cursor = item ? 'pointer' : 'grab';
  tooltip.hidden = !item;
  if (!item) return;
  show('tooltip', headline(item), h('p', truncate(item.text, 300)), h('p.dim', [formatTime(item.from), formatLength(item)].filter(Boolean).join(', ')),
    others.length > 0 && h('p.dim', `${formatCount(others.length)} more here. Double-click to zoom in.`));
  tooltip.style.left = `${clamp(clientX + 14, 0, innerWidth - tooltip.offsetWidth - 20)}px`;
  tooltip.style.top = `${clamp(clientY + 16, 0, innerHeight - tooltip.offsetHeight)}px`;
}

function bindPointer() {
  onDrag('overview', startOverviewDrag, x => centerOn(scaleOf(bounds).time(x)));
  onDrag('axis', () => scrub, scrub);
  onDrag('chart', x => startPan(x, -scaleOf(state.view).perPixel), clickChart);
  const chart = byId('chart');
  chart.addEventListener('dblclick', doubleClickChart);
  chart.addEventListener('wheel', wheelChart, { passive: false });
  chart.addEventListener('pointermove', hoverChart);
  for (const type of ['pointerleave', 'pointerdown', 'wheel']) chart.addEventListener(type, () => { byId('tooltip').hidden = true; });
}
