// SPDX-License-Identifier: Apache-2.0
// The page's data. An item is an event or a message. Times are in microseconds.

const data = JSON.parse(byId('data').textContent);
const byTime = (a, b) => a.from - b.from;
const clamp = (value, low, high) => Math.max(low, Math.min(high, value));

function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return groups;
}

function extent(items) {
  return { from: items.reduce((min, it) => Math.min(min, it.from), Infinity), to: items.reduce((max, it) => Math.max(max, it.to), -Infinity) };
}

function readEvent({ id, kind, lanes, from, to, open = false, label = '', text = label, lines = [], shard }) {
  return {
    id, from, open, label, text, lines, shard,
    kind: kindOf(kind),
    lanes: lanes?.length ? lanes : [0],
    to: Math.max(from, to ?? (open ? data.to : from)),
    instant: to === undefined && !open,
    causes: [],
    effects: [],
  };
}

const events = (data.items ?? []).map(readEvent).sort(byTime);
const laneLabels = new Map((data.lanes ?? []).map(lane => [lane.id, lane.label]));
for (const id of events.flatMap(event => event.lanes)) if (!laneLabels.has(id)) laneLabels.set(id, id ? `node ${id}` : 'cluster');
const laneNames = (item, separator = ', ') => item.lanes.map(id => laneLabels.get(id)).join(separator);

const eventsById = new Map(events.map(event => [event.id, event]));
const arrows = (data.arrows ?? [])
  .map(({ from, to, text, inferred = false }) => ({ cause: eventsById.get(from), effect: eventsById.get(to), text, inferred }))
  .filter(arrow => arrow.cause && arrow.effect);
for (const arrow of arrows) {
  arrow.cause.effects.push(arrow);
  arrow.effect.causes.push(arrow);
}

const DELIVERED = 0;
const IN_FLIGHT = 1;

class Message {
  constructor(label, type, [sent, duration, sender, receiver, outcome, ...values]) {
    this.label = label;
    this.kind = kindOf(type.kind);
    this.from = sent;
    this.to = sent + duration;
    this.lanes = [sender, receiver];
    this.outcome = outcome;
    this.lost = outcome > IN_FLIGHT;
    this.fields = type.fields;
    this.values = values;
    this.shard = type.fields[0] === 'shard' ? values[0] : undefined;
  }

  get text() {
    const fields = this.fields.map((name, i) => `${name} ${this.values[i]}`);
    return [this.label, laneNames(this, ' → '), ...fields, data.messages.outcomes[this.outcome]].join(', ');
  }
}

const messages = Object.entries(data.messages?.types ?? {}).flatMap(([name, type]) => type.rows.map(row => new Message(name, type, row))).sort(byTime);
const roles = (data.roles ?? []).map(([from, to, lane, shard, role, term]) => ({ from, to: to ?? Infinity, lane, shard, role, term }));
const outages = events.filter(event => event.kind.id === 'down');

const rolesAt = memoize(time => roles.filter(it => it.from <= time && time < it.to));
const isDown = (lane, time) => outages.some(it => it.lanes.includes(lane) && it.from <= time && (time < it.to || it.open));

// An event can begin before the requested period, or end after it.
const period = extent([data, ...events]);
