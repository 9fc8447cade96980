// SPDX-License-Identifier: Apache-2.0
// Commits, and what became of one whose answer was lost.
'use strict';
const { randomFillSync } = require('node:crypto');
const documents = require('./documents.js');
const warn = require('./warn.js');
const { isSettled } = require('./call.js');
const { ConditionFailed, DeadlineExceeded, FailedPrecondition, Unavailable, UnknownOutcome, named } = require('./errors.js');
const { keyOf } = require('./mutations.js');

const COMMITTED = 'COMMIT_RESULT_COMMITTED';
const ABORTED = 'COMMIT_RESULT_ABORTED';
const OUT_OF_BOUNDS = 'the counter would go out of bounds';
const TIME_BYTES = 6; // of a transaction ID
const GENERATED = 0x0c1d; // follows the time in a generated ID, and promises that only one request uses it
const DAY_MS = 86400000;

const entropy = Buffer.alloc(640); // Each call for random bytes has a high fixed cost.
let entropyLeft = 0;
let entropyMs; // It serves one millisecond only, so that clones of a virtual machine do not share it.

// Returns the key whose shard keeps the outcome: the first one written, else that of the first effect, else the first one tested.
function homeOf(mutations, conditions) {
  const first = mutations.find((mutation) => !mutation.emit && !mutation.consume) ?? mutations[0];
  return first ? keyOf(first) : conditions[0]?.key ?? Buffer.alloc(0);
}

function unknown({ fullName: keyspace }, txnId, key, cause) {
  const message = `transaction ${txnId.toString('hex')} may have been committed${keyspace.includes('@') ? ` in ${keyspace}` : ''}`;
  return Object.assign(new UnknownOutcome(`${message}: ${cause?.message ?? String(cause)}`, { keyspace, key, txnId, cause }), { address: cause?.address ?? '' });
}

// Any other class would promise that nothing was written.
function resultLost({ fullName: keyspace }, what, txnId, key, cause) {
  return new UnknownOutcome(`the ${what} was applied, but its result could not be retrieved`, { keyspace, key, txnId, cause });
}

const methodOf = (request) => (request.writes ? 'DocWrite' : 'Commit');

// Returns the outcome of a transaction. One that has none is aborted permanently, even if a request is still in flight.
async function settle(call, txnId, key) {
  const request = { keyspace: call.keyspace, txnId, key, settle: true };
  for (;;) {
    try {
      const answer = await call.once('TxnStatus', request);
      if (answer.known) return answer;
      throw new Unavailable('the transaction is prepared but not decided yet');
    } catch (error) {
      await call.recover(error);
    }
  }
}

// Settles a commit that is in doubt, within a timeout of its own.
// Its `request` returns the whole outcome. TxnStatus also works if the request itself cannot get through.
async function resolve(call, txnId, key, request) {
  const sequel = Object.assign(call.sequel(), { goesFirst: true, mayBatch: false });
  const method = request && methodOf(request);
  const whole = request && await sequel.once(method, { ...request, settle: true }).catch(() => {});
  return whole || settle(sequel, txnId, key).catch((error) => { throw unknown(call, txnId, key, error); });
}

// Returns the error to report for a commit that was settled as aborted.
function withoutDoubt(error) {
  if (!(error instanceof UnknownOutcome)) return error;
  const aborted = new DeadlineExceeded(`the commit timed out and was aborted; last error: ${error.message}`);
  return Object.assign(aborted, { address: error.address }); // The message already names it.
}

// A transaction has no `mutations` here, but `guarded`: those of its writes that can fail like a condition.
function conditionFailed({ failedCondition: position, failedKey, stockElsewhere = 0n }, { conditions = [], mutations = [], guarded = [] } = {}) {
  const shortage = stockElsewhere === 0n ? '' : `this home's share of the stock is too small, and it could not borrow enough; other homes hold ${stockElsewhere}`;
  const failed = (key, what) => new ConditionFailed(`${named(key)}: ${shortage || what}`, { key, stockElsewhere });
  if (position < conditions.length) return failed(conditions[position].key, 'the condition does not hold');
  const mutation = mutations[position - conditions.length];
  const suspects = mutation ? [mutation] : guarded.filter((it) => !failedKey?.length || Buffer.from(keyOf(it)).equals(failedKey));
  const causes = new Set(suspects.map((it) => (it.consume ? 'the outbox message was already consumed' : OUT_OF_BOUNDS)));
  const what = [...causes].sort().join(', or ') || OUT_OF_BOUNDS;
  if (failedKey?.length > 0) return failed(failedKey, what);
  return suspects.length === 1 ? failed(keyOf(suspects[0]), what) : new ConditionFailed(what);
}

// Returns the timestamp of what was committed, or throws why it was not.
function timestampOf(call, outcome, request) {
  call.nodes.observe(outcome.timestamp);
  if (outcome.result === COMMITTED) return outcome.timestamp;
  if (outcome.result === 'COMMIT_RESULT_CONDITION_FAILED') throw conditionFailed(outcome, request);
  throw new FailedPrecondition('the commit was rejected: a key holds a value of another type, or a range delete covers too many keys');
}

// Returns the outcome of a write whose retries have ended with this error, or throws. Settling uses up the id, so it comes last.
async function conclude(call, error, request, home, maySettle) {
  if (!call.isInDoubt || (isSettled(error) && error.txnId.equals(request.txnId))) throw error;
  if (!maySettle) throw unknown(call, request.txnId, home, error);
  const resolved = await resolve(call, request.txnId, home, request);
  if (resolved.result === ABORTED) throw withoutDoubt(error);
  return resolved;
}

// Repeats a commit under its id until a node reports the outcome.
async function send(call, request, maySettle) {
  const outcome = await call.ask('Commit', request).catch((error) => conclude(call, error, request, homeOf(request.mutations, request.conditions), maySettle));
  warn.fromNode(outcome, request.mutations);
  return outcome;
}

async function commit(call, request, maySettle) {
  return timestampOf(call, await send(call, request, maySettle), request);
}

// Commits one increment, and returns the counter's new value.
async function increment(call, request, maySettle) {
  const outcome = await send(call, request, maySettle);
  timestampOf(call, outcome, request);
  const lost = (cause) => { throw resultLost(call, 'increment', request.txnId, keyOf(request.mutations[0]), cause); };
  // TxnStatus returns no values. Resending the commit returns them without applying it again.
  const { counters: [counter] } = outcome.counters ? outcome : await call.sequel().ask('Commit', request).catch(lost);
  return counter ? counter.value : lost();
}

// Like `conclude`, for a DocWrite. Returns the whole response, even with a rejection.
async function concludeDocuments(call, error, request) {
  const resolved = await conclude(call, error, request, documents.homeOf(request), true);
  return resolved.documents ? resolved : call.sequel().ask('DocWrite', request).catch(() => resolved); // as in `increment`
}

// Starts with the time, because nodes store outcomes in ID order.
function newTxnId() {
  const id = Buffer.alloc(16);
  const now = Date.now();
  if (now !== entropyMs) [entropyMs, entropyLeft] = [now, 0];
  for (let i = TIME_BYTES + 2; i < id.length; i += 1) {
    entropyLeft = (entropyLeft || randomFillSync(entropy).length) - 1;
    id[i] = entropy[entropyLeft];
  }
  id.writeUIntBE(Math.abs(now) % 2 ** 48, 0, TIME_BYTES);
  id.writeUInt16BE(GENERATED, TIME_BYTES);
  return id;
}

// Returns whether the ID was generated over a day ago, so that its commit may only be settled.
function isLateRetry(txnId) {
  const id = Buffer.from(txnId);
  return id.readUInt16BE(TIME_BYTES) === GENERATED && id.readUIntBE(0, TIME_BYTES) + DAY_MS < Date.now();
}

module.exports = {
  COMMITTED, ABORTED, newTxnId, isLateRetry, homeOf, unknown, resultLost, settle, resolve, withoutDoubt, timestampOf, commit, increment, concludeDocuments,
};
