// SPDX-License-Identifier: Apache-2.0
// The viewer's state, and the actions that change it.

const SPAN_MIN = 100;
const AUTO_SPEED_SECONDS = 10;  // to cross the view

const spanOf = range => range.to - range.from;
const widen = (range, margin) => ({ from: range.from - margin, to: range.to + margin });
const overlaps = (a, b) => a.from <= b.to && b.from <= a.to;
const bounds = widen(period, Math.max(spanOf(period) / 100, 1000));

const state = {
  view: bounds,
  now: period.from,
  playing: false,
  speed: 0,
  selected: null,
  tab: 'events',
  query: '',
  shard: null,
  hiddenKinds: new Set([...KINDS.values()].filter(kind => kind.initiallyHidden)),
};

function update(changes = {}) {
  Object.assign(state, changes);
  document.dispatchEvent(new Event('statechange'));
}

const filtered = () => filterItems(state.hiddenKinds, state.shard);
const found = () => searchItems(filtered(), state.query);
const listed = () => found()[state.tab];

function setView(from, wantedSpan) {
  const span = clamp(wantedSpan, SPAN_MIN, spanOf(bounds));
  const start = clamp(from, bounds.from, bounds.to - span);
  update({ view: { from: start, to: start + span } });
}

const isInView = time => state.view.from <= time && time <= state.view.to;
const pan = share => setView(state.view.from + share * spanOf(state.view), spanOf(state.view));
const centerOn = time => setView(time - spanOf(state.view) / 2, spanOf(state.view));

// `pivot` stays in place.
function zoom(factor, pivot = isInView(state.now) ? state.now : (state.view.from + state.view.to) / 2) {
  const limited = Math.max(factor, SPAN_MIN / spanOf(state.view));
  setView(pivot - (pivot - state.view.from) * limited, spanOf(state.view) * limited);
}

function zoomTo(items) {
  const range = extent(items);
  const margin = spanOf(range) * (items[0] instanceof Message ? 5 : 0.15) || Math.min(spanOf(state.view) / 2, isUtc ? 5 * SECOND : SECOND / 2);
  setView(range.from - margin, spanOf(range) + 2 * margin);
}

const withRelated = item => [item, ...(item.causes ?? []).map(it => it.cause), ...(item.effects ?? []).map(it => it.effect)];

function zoomToSelection() {
  if (state.selected) zoomTo(withRelated(state.selected));
}

function seek(time) {
  update({ now: clamp(time, period.from, period.to) });
}

function select(item) {
  update({ selected: item, now: item.from, playing: false, tab: item instanceof Message ? 'messages' : 'events' });
}

// Selects an item, and moves or zooms the view if it would be hard to see.
function reveal(item) {
  select(item);
  const span = spanOf(extent(withRelated(item)));
  if (span > 0 && span < spanOf(state.view) / 200) zoomToSelection();
  if (!isInView(item.from)) centerOn(item.from);
}

// Goes to the next or previous listed item, starting at the playhead.
function step(direction) {
  const items = listed();
  const at = state.selected?.from === state.now ? items.indexOf(state.selected) : -1;
  const nearest = direction > 0 ? items.find(it => it.from >= state.now) ?? items[0] : items.findLast(it => it.from <= state.now) ?? items.at(-1);
  const item = at < 0 ? nearest : items[at + direction];
  if (item) reveal(item);
}

function search(query) {
  update({ query });
  const other = state.tab === 'events' ? 'messages' : 'events';
  if (listed().length === 0 && found()[other].length > 0) update({ tab: other });
}

function togglePlay() {
  if (!state.playing && (state.now >= period.to || !isInView(state.now))) seek(state.view.from);
  update({ playing: !state.playing });
}

function advance(elapsedSeconds) {
  const span = spanOf(state.view);
  seek(state.now + elapsedSeconds * (state.speed * SECOND || span / AUTO_SPEED_SECONDS));
  if (state.now > state.view.from + 0.8 * span) setView(state.now - 0.8 * span, span);
  if (state.now >= period.to) update({ playing: false });
}
