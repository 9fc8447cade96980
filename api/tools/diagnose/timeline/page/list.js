// SPDX-License-Identifier: Apache-2.0
// The list of items. Only the rows in view exist in the document.

const ROW_HEIGHT = 26;
const spansDays = isUtc && formatDate(period.from) !== formatDate(period.to);

function listRow(item, index, count) {
  const time = (spansDays ? `${formatDate(item.from).slice(5)} ` : '') + formatTime(item.from).padStart(formatTime(period.to).length);
  const shard = item.shard === undefined || item.text.includes(`shard ${item.shard}`) ? '' : `shard ${item.shard}`;
  const row = h('div.row', { id: `row-${index}`, role: 'option', 'aria-selected': item === state.selected, 'aria-posinset': index + 1, 'aria-setsize': count },
    h('time', time), h('span.kind', swatch(item.kind), item.kind.name, item.id && h('span.dim', ` ${item.id}`)),
    h('span.text', truncate(item.text, 300).replace(/\s+/g, ' ')), h('span.dim', [shard, formatLength(item)].filter(Boolean).join(', ')));
  row.style.top = `${index * ROW_HEIGHT}px`;
  row.addEventListener('click', () => reveal(item));
  return row;
}

// The list follows the selection, or the playhead once that has moved on.
const scrollList = memoize((items, selected, now) => {
  const list = byId('list');
  byId('rows').style.height = `${items.length * ROW_HEIGHT}px`;
  let index = selected?.from === now ? items.indexOf(selected) : -1;
  if (index < 0) index = items.findLastIndex(item => item.from < now);
  list.scrollTop = clamp(list.scrollTop, (index + 2) * ROW_HEIGHT - list.clientHeight, index * ROW_HEIGHT);
});

const showRows = memoize((items, first, count, selected) => {
  const rows = items.slice(first, first + count).map((item, i) => listRow(item, first + i, items.length));
  const empty = events.length + messages.length ? 'Nothing matches the search and filters.' : 'No events were found in this period.';
  show('rows', items.length ? rows : h('p.empty', empty));
  byId('list').setAttribute('aria-activedescendant', rows[items.indexOf(selected) - first]?.id ?? '');
});

const showTabs = memoize((matches, current) => {
  for (const [tab, title, all] of [['events', 'Events', events], ['messages', 'Messages', messages]]) {
    const count = matches[tab].length;
    show(`tab-${tab}`, `${title} (${count < all.length ? `${formatCount(count)} of ` : ''}${formatCount(all.length)})`);
    byId(`tab-${tab}`).setAttribute('aria-pressed', tab === current);
  }
});

function showList() {
  const list = byId('list');
  showTabs(found(), state.tab);
  scrollList(listed(), state.selected, state.now);
  showRows(listed(), Math.max(0, Math.floor(list.scrollTop / ROW_HEIGHT) - 5), Math.ceil(list.clientHeight / ROW_HEIGHT) + 10, state.selected);
}
