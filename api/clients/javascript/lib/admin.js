// SPDX-License-Identifier: Apache-2.0
// Creates keyspaces and topics, and deletes topics. All calls are idempotent.
'use strict';
const { FailedPrecondition, InvalidArgument, Unavailable } = require('./errors.js');
const { endOf } = require('./expiry.js');
const { checkType, toFlag, toInteger } = require('./options.js');
const { toKeys } = require('./values.js');

const KEYSPACE = ['replicas', 'shards', 'splits', 'ttlMs', 'textKeys', 'strict'];
const TOPIC = ['deliveriesMax', 'refusalsMax', 'visibilityMs', 'bytesMax'];

// Returns false if the request fails with the status that means there was nothing to do.
async function change(call, method, request, harmlessStatus) {
  try {
    await call.ask(method, request);
    return true;
  } catch (error) {
    if (error?.status !== harmlessStatus) throw error;
    return false;
  }
}

// Waits until a node lists the object, which a concurrent call may have only just created.
async function find(call, method, request, select) {
  for (;;) {
    const found = select(await call.ask(method, request));
    if (found) return found;
    await call.recover(new Unavailable('the change has not reached this node yet'));
  }
}

async function createKeyspace(call, name, options) {
  const { replicas, shards, splits = [], textKeys = true } = options;
  const ttlMs = options.ttlMs === undefined ? undefined : endOf(options).ttlMs ?? '0';
  const request = { name, ttlMs, replicas: toInteger(replicas, 'replicas', 1, 9), shardCount: toInteger(shards, 'shards', 1, 4096), splits: toKeys(splits) };
  request.textKeys = toFlag(textKeys, 'textKeys') && shards !== undefined;
  request.strict = toFlag(options.strict ?? true, 'strict'); // not the default on a node of release 0.5
  request.noStrict = !request.strict;
  checkType(name, 'string', 'the keyspace name');
  if (shards && splits.length > 0) throw new InvalidArgument('createKeyspace takes shards or splits, not both');
  const select = ({ keyspaces }) => keyspaces.find((it) => it.name.split('@')[0] === name && !it.deletion);
  const isCreated = await change(call, 'KeyspaceCreate', request, 'ALREADY_EXISTS');
  const keyspace = await find(call, 'KeyspaceList', {}, select);
  if ((options.strict ?? keyspace.strict) !== keyspace.strict) {
    throw new FailedPrecondition(`keyspace ${name} exists with strict ${keyspace.strict}, which cannot be changed`);
  }
  const actual = { ttlMs: String(keyspace.ttlMs), replicas: keyspace.policy?.voters || keyspace.replicas };
  for (const [setting, value] of Object.entries(actual)) {
    if ((request[setting] ?? value) === value) continue;
    throw new FailedPrecondition(`keyspace ${name} exists with ${setting} ${value}, not ${request[setting]}; see \`lightcone keyspace alter\``);
  }
  return isCreated;
}

async function createTopic(call, name, options) {
  const topic = { keyspace: call.keyspace, name: checkType(name, 'string', 'the topic') };
  const settings = {
    deliveriesMax: toInteger(options.deliveriesMax, 'deliveriesMax', 0, 1000),
    refusalsMax: toInteger(options.refusalsMax, 'refusalsMax', 0, 1000),
    visibilityMs: toInteger(options.visibilityMs, 'visibilityMs', 100, 12 * 3600000),
    bytesMax: toInteger(options.bytesMax, 'bytesMax', 1),
  };
  const isCreated = await change(call, 'TopicCreate', topic, 'ALREADY_EXISTS');
  const actual = await find(call, 'TopicList', topic, ({ topics }) => topics.find((it) => it.name === name));
  if (TOPIC.every((setting) => [undefined, Number(actual[setting])].includes(settings[setting]))) return isCreated;
  await call.ask('TopicAlter', { ...topic, ...settings });
  return isCreated;
}

async function deleteTopic(call, name, { force }) {
  const topic = { keyspace: call.keyspace, name: checkType(name, 'string', 'the topic') };
  if (await change(call, 'TopicDelete', { ...topic, force: toFlag(force, 'force') }, 'NOT_FOUND')) return true;
  await call.ask('TopicList', topic); // throws if it is the keyspace that is missing
  return false;
}

module.exports = { KEYSPACE, TOPIC, createKeyspace, createTopic, deleteTopic };
