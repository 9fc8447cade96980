// SPDX-License-Identifier: Apache-2.0
// The toolbar, the filters and the keyboard.

function nudge(direction) {
  seek(state.now + direction * spanOf(state.view) / 100);
  if (!isInView(state.now)) centerOn(state.now);
}

const COMMANDS = [
  { button: 'play', keys: [' '], run: togglePlay },
  { button: 'next', keys: ['j'], run: () => step(1) },
  { button: 'previous', keys: ['k'], run: () => step(-1) },
  { button: 'zoom-in', keys: ['+', '=', 'w'], run: () => zoom(0.5) },
  { button: 'zoom-out', keys: ['-', 's'], run: () => zoom(2) },
  { button: 'zoom-all', keys: ['0'], run: () => update({ view: bounds }) },
  { button: 'zoom-item', keys: ['z'], run: zoomToSelection },
  { button: 'tab-events', keys: [], run: () => update({ tab: 'events' }) },
  { button: 'tab-messages', keys: [], run: () => update({ tab: 'messages' }) },
  { keys: ['a'], run: () => pan(-0.2) },
  { keys: ['d'], run: () => pan(0.2) },
  { keys: ['ArrowLeft'], run: () => nudge(-1) },
  { keys: ['ArrowRight'], run: () => nudge(1) },
  { keys: ['/'], run: () => byId('search').focus() },
  { keys: ['Escape', '?'], run: () => update({ selected: null }) },
];

function actionFor({ key, target, shiftKey }) {
  if (target.id === 'search') return { Enter: () => step(shiftKey ? -1 : 1), Escape: () => target.blur() }[key];
  if (target.matches('select') || (target.matches('button') && key === ' ')) return undefined;
  const inList = target.id === 'list' && { ArrowDown: () => step(1), ArrowUp: () => step(-1), Enter: zoomToSelection }[key];
  return inList || COMMANDS.find(command => command.keys.includes(key))?.run;
}

function pressKey(event) {
  const action = !event.ctrlKey && !event.metaKey && !event.altKey && actionFor(event);
  if (!action) return;
  event.preventDefault();
  action();
}

// With `alone`, shows only this kind, or all kinds if it is already the only one.
function toggleKind(kind, alone) {
  const others = [...KINDS.values()].filter(other => other !== kind);
  let hiddenKinds = new Set(state.hiddenKinds);
  if (alone) hiddenKinds = new Set(others.every(other => hiddenKinds.has(other)) ? [] : others);
  else if (!hiddenKinds.delete(kind)) hiddenKinds.add(kind);
  update({ hiddenKinds });
}

function kindFilter([kind, items]) {
  const button = h('button', { 'data-kind': kind.id }, swatch(kind), kind.name, h('span.dim', ` ${formatCount(items.length)}`));
  button.addEventListener('click', event => toggleKind(kind, event.shiftKey));
  return button;
}

function bindControls() {
  const items = events.concat(messages);
  const shards = [...new Set(items.concat(roles).map(item => item.shard))].filter(shard => shard !== undefined).sort((a, b) => a - b);
  show('kinds', [...groupBy(items, item => item.kind)].sort(([a], [b]) => a.rank - b.rank).map(kindFilter));
  byId('shard').append(...shards.map(shard => new Option(`Shard ${shard}`, shard)));
  byId('shard').hidden = shards.length === 0;
  byId('speed').append(...(isUtc ? [0.1, 1, 10, 60, 600] : [0.001, 0.01, 0.1, 1, 10]).map(speed => new Option(`${speed}×`, speed)));
  byId('shard').addEventListener('change', ({ target }) => update({ shard: target.value ? Number(target.value) : null }));
  byId('speed').addEventListener('change', ({ target }) => update({ speed: Number(target.value) }));
  byId('search').addEventListener('input', ({ target }) => search(target.value));
  for (const { button, run } of COMMANDS) if (button) byId(button).addEventListener('click', run);
  document.addEventListener('keydown', pressKey);
}

const showPlayButton = memoize(playing => show('play', playing ? 'Pause' : 'Play'));

function showControls() {
  showPlayButton(state.playing);
  show('now', formatTime(state.now));
  byId('axis').setAttribute('aria-valuenow', Math.round(100 * (state.now - period.from) / (spanOf(period) || 1)));
  byId('axis').setAttribute('aria-valuetext', formatMoment(state.now));
  for (const button of byId('kinds').children) button.setAttribute('aria-pressed', !state.hiddenKinds.has(kindOf(button.dataset.kind)));
}
