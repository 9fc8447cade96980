// SPDX-License-Identifier: Apache-2.0
// Filters and search.

// Items without a shard, such as faults, concern every shard.
const filterItems = memoize((hiddenKinds, shard) => {
  const passes = item => !hiddenKinds.has(item.kind) && (shard === null || (item.shard ?? shard) === shard);
  return { events: events.filter(passes), messages: messages.filter(passes) };
});

function searchText(item) {
  item.searchText ??= [item.id, item.kind.name, item.label, item.text, laneNames(item), item.shard && `shard ${item.shard}`, item.lines?.join('\n')].join('\n');
  return item.searchText;
}

// Every term must match. A phrase such as "term 3" is one term, and does not match "term 30".
function parseQuery(query) {
  return [...query.matchAll(/(node|shard|term|index|commit|entries)\s+(\d+)(?!\S)|\S+/gi)].map(([word, field, number]) => {
    const pattern = field ? `${field} (\\d+/)*${number}(?!\\d)` : word.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
    return new RegExp(pattern, 'i');
  });
}

const searchItems = memoize((items, query) => {
  const terms = parseQuery(query);
  const matches = item => terms.every(term => term.test(searchText(item)));
  const found = { events: items.events.filter(matches), messages: items.messages.filter(matches) };
  return { ...found, eventSet: new Set(found.events), messagesByKind: groupBy(found.messages, it => it.kind) };
});
