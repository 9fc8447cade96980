// SPDX-License-Identifier: Apache-2.0
// The selected item with its causes, effects and evidence.

const LINKS_PER_PAGE = 20;
const HELP = [
  ['Zoom', 'Ctrl+scroll, double-click, + and −'],
  ['Pan', 'Drag, Shift+scroll, a and d'],
  ['Move the playhead', 'Drag on the axis, ← and →'],
  ['Play or pause', 'Space'],
  ['Next, previous item', 'j and k'],
  ['Zoom to item, to all', 'z and 0'],
  ['Search', '/, then Enter for the next match'],
  ['Show only one kind', 'Shift+click its filter'],
];

const definitions = pairs => h('dl', pairs.filter(([, value]) => value).map(([name, value]) => [h('dt', name), h('dd', `${value}`)]));
const headline = item => h('div', swatch(item.kind), h('b', truncate(item.label || item.kind.name, 200)), item.id && h('span.dim', ` ${item.id}`));

function linkTo(item, arrow) {
  const link = h(arrow.inferred ? 'button.link.inferred' : 'button.link', headline(item), h('div.dim', arrow.inferred && 'Inferred: ', arrow.text));
  link.addEventListener('click', () => {
    reveal(item);
    byId('list').focus({ preventScroll: true });
  });
  return link;
}

// `end` is 'cause' or 'effect'.
function linkPage(links, end) {
  const page = links.slice(0, LINKS_PER_PAGE).map(arrow => linkTo(arrow[end], arrow));
  const rest = links.slice(LINKS_PER_PAGE);
  if (rest.length === 0) return page;
  const more = h('button.more', `Show more (${formatCount(rest.length)} left)`);
  more.addEventListener('click', () => more.replaceWith(...linkPage(rest, end)));
  return [...page, more];
}

function eventDetails(event) {
  const section = (title, content) => content.length > 0 && [h('h3', title), content];
  return [
    definitions([
      ['Where', laneNames(event) + (event.shard === undefined ? '' : `, shard ${event.shard}`)],
      [event.instant ? 'Time' : 'Start', formatMoment(event.from)],
      ['End', !event.instant && `${event.open ? 'unknown' : formatMoment(event.to)} (${formatLength(event)})`],
    ]),
    section('Causes', linkPage(event.causes, 'cause')),
    section('Evidence', event.lines.map(line => h('pre', line))),
    section('Effects', linkPage(event.effects, 'effect')),
  ];
}

function messageDetails(message) {
  return definitions([
    ['Sent', formatMoment(message.from)],
    ['Delivered', message.outcome === DELIVERED && `${formatMoment(message.to)} (${formatLength(message)})`],
  ]);
}

const showDetails = memoize(item => {
  if (item) show('details', headline(item), h('p', item.text), item instanceof Message ? messageDetails(item) : eventDetails(item));
  else show('details', h('p', 'Select an item in the timeline or the list.'), definitions(HELP));
  byId('details').scrollTop = 0;
  byId('zoom-item').hidden = !item;
});
