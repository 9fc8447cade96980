// SPDX-License-Identifier: Apache-2.0
// Single gRPC calls at one node. Each failure leaves here as a LightconeError.
'use strict';
const grpc = require('@grpc/grpc-js');
const liveness = require('./liveness.js');
const warn = require('./warn.js');
const { onAbort } = require('./abort.js');
const { clearTimeout, performance, setTimeout } = require('./clock.js');
const { SCHEMA, codecOf } = require('./codec.js');
const { Cancelled, DeadlineExceeded, InvalidArgument, NotSupported, ResourceExhausted, Unavailable, fromDetail } = require('./errors.js');

const MESSAGE_MAX = 17 << 20; // A node's gRPC refuses more without a detail, which would look like a lost answer.
const GRACE_MS = 10; // After a blocked event loop, timers fire before the messages that arrived meanwhile are read.
const PROXY_LIMIT = 1 << 20; // nginx's default. Once a response has begun, it resets the stream instead of sending 413.
const TOO_LARGE = /http.*status\D{0,8}413\b/i;
const IDEMPOTENT = ['Amend', 'IndexChange', 'IndexVerify']; // and the Admin methods
const DETAIL = codecOf('ErrorDetail');
const same = (bytes) => bytes;

const METHODS = { Check: { path: '/grpc.health.v1.Health/Check', responseDeserialize: same } };
for (const service of ['Data', 'Outbox', 'Admin']) {
  for (const { name, requestType, responseType } of SCHEMA.lookupService(service).methodsArray) {
    METHODS[name] = {
      path: `/lightcone.v1.${service}/${name}`,
      isAdmin: service === 'Admin',
      requestSerialize: codecOf(requestType).encode,
      responseDeserialize: codecOf(responseType).decode,
    };
  }
}

function encode(method, request) {
  const data = METHODS[method].requestSerialize(request);
  if (data.length > MESSAGE_MAX) throw new InvalidArgument(`the request has ${data.length} bytes; the limit is ${MESSAGE_MAX}`, { limit: MESSAGE_MAX });
  return data;
}

const isAdmin = (method) => METHODS[method].isAdmin;

const silence = ({ address }) => new DeadlineExceeded('the node did not respond in time', { address });

// Returns when a wait ends: after `silenceMs()` in which no request gets a response, or after `timeoutMs` in all.
// Both start over while a large response is arriving. The deadline is fixed.
function dueOf(link, { began, timeoutMs, silenceMs, deadline }) {
  const since = Math.max(began, link.receivingAt);
  return Math.min(deadline, since + timeoutMs, silenceMs ? Math.max(since, link.progressAt) + silenceMs() : Infinity);
}

function waiting(attemptMs, limitMs, deadline = Infinity, signal = undefined) {
  return { began: performance.now(), timeoutMs: Math.max(attemptMs, limitMs), silenceMs: () => attemptMs, deadline, signal };
}

// Calls `giveUp` when the wait is due. Returns a function that disarms it.
function watchProgress(link, wait, giveUp) {
  let alarm;
  function arm(isGrace) {
    const leftMs = dueOf(link, wait) - performance.now();
    if (leftMs > 0) alarm = setTimeout(arm, Math.ceil(leftMs), false);
    else if (isGrace) giveUp();
    else alarm = setTimeout(arm, GRACE_MS, true);
  }
  arm(false);
  return () => {
    link.hasDelivered = true;
    clearTimeout(alarm);
  };
}

function translate(nodes, link, method, error, signal) {
  const [detail] = error.metadata?.get('lightcone-error-bin') ?? [];
  if (detail) {
    const fields = DETAIL.decode(detail);
    // A node cannot know that this package repeats only idempotent changes.
    if ((isAdmin(method) || IDEMPOTENT.includes(method)) && fields.action === 'ACTION_GIVE_UP') delete fields.action;
    const reported = fromDetail(fields, link);
    if (reported.reason === 'WRONG_CLUSTER') nodes.cluster.foreign.add(link.address);
    return reported;
  }
  if (nodes.isClosed) return new Cancelled('the database is closed');
  if (error.code === grpc.status.CANCELLED && signal?.aborted) return new Cancelled('the call was aborted', { address: link.address });
  if (link.abandoned) return new Unavailable(link.abandoned, { address: link.address });
  if (error.code === grpc.status.UNIMPLEMENTED && method === 'Hello') return new NotSupported(error.details, { address: link.address });
  if (TOO_LARGE.test(error.details)) {
    const message = "a proxy rejected the request as too large (HTTP status 413); raise its limit, such as nginx's client_max_body_size";
    return new ResourceExhausted(message, { address: link.address });
  }
  if (error.code === grpc.status.DEADLINE_EXCEEDED) return silence(link);
  return new Unavailable(`the node cannot be reached: ${error.details ?? error.message}`, { address: link.address });
}

// Returns the last arguments of a gRPC call. With a `deadline`, the timeout is only for the node, because gRPC could not extend it.
function settings(nodes, link, { timeoutMs, nodeTimeoutMs = timeoutMs, headers, deadline }) {
  const metadata = grpc.Metadata.fromHttp2Headers({ ...headers, ...nodes.cluster.headers });
  if (link.token) metadata.set('authorization', `Bearer ${link.token}`);
  if (deadline) metadata.set('grpc-timeout', `${Math.ceil(nodeTimeoutMs)}m`);
  return [metadata, deadline ? {} : { deadline: Math.ceil(Date.now() + timeoutMs) }];
}

async function unary(nodes, link, method, request, options) {
  const { path: name, responseDeserialize } = METHODS[method];
  const began = performance.now();
  let call;
  let unsubscribe;
  let disarm;
  let isSilent = false;
  try {
    const answer = await new Promise((resolve, reject) => {
      call = link.client.makeUnaryRequest(name, same, responseDeserialize, request, ...settings(nodes, link, options), (error, value) => (error ? reject(error) : resolve(value)));
      link.calls.add(call.on('metadata', nodes.cluster.onHeaders));
      unsubscribe = onAbort(options.signal, () => call.cancel());
      const giveUp = () => {
        isSilent = true;
        call.cancel();
      };
      if (options.deadline) disarm = watchProgress(link, options, giveUp);
      else disarm = clearTimeout.bind(null, setTimeout(giveUp, options.timeoutMs + GRACE_MS)); // gRPC's own timer may be mocked.
    });
    link.hasAnswered = true;
    link.hasDelivered = true;
    link.progressAt = performance.now();
    liveness.answered(nodes, link, link.progressAt - began);
    if (method !== 'Commit') warn.fromNode(answer); // That needs the mutations.
    return answer;
  } catch (error) {
    throw isSilent ? silence(link) : translate(nodes, link, method, error, options.signal);
  } finally {
    disarm?.();
    unsubscribe?.();
    nodes.release(link, call);
  }
}

function duplex(nodes, link, method, options) {
  return link.client.makeBidiStreamRequest(METHODS[method].path, same, METHODS[method].responseDeserialize, ...settings(nodes, link, options))
    .on('metadata', nodes.cluster.onHeaders);
}

// A call that streams its answers. Without a `request` it streams its requests too.
class Stream {
  isComplete = false; // the node closed it with OK
  #signal;
  #unsubscribe;
  #nodes;
  #method;
  #call;
  #messages;
  #slot; // held until the first response
  #place; // held until `close`
  #hasResponded = false; // to the last `receive`
  #isSilent = false;
  #sent = 0; // bytes

  constructor(nodes, link, method, request, options) {
    const { path: name, responseDeserialize } = METHODS[method];
    this.link = link;
    this.#nodes = nodes;
    this.#method = method;
    this.#slot = options.slot;
    this.#place = options.place;
    this.#call = request
      ? link.client.makeServerStreamRequest(name, same, responseDeserialize, request, ...settings(nodes, link, options)).on('metadata', nodes.cluster.onHeaders)
      : duplex(nodes, link, method, options);
    // grpc-js emits an error without destroying the stream, so it would miss an iterator that has not begun.
    this.#call.on('error', (error) => this.#call.destroy(error));
    this.#messages = this.#call[Symbol.asyncIterator]();
    this.#call.on('status', ({ code }) => { this.isComplete = code === grpc.status.OK; });
    link.calls.add(this.#call);
    if (method === 'Watch') link.watches.add(this);
    this.#signal = options.signal;
    this.#unsubscribe = onAbort(options.signal, () => this.#call.cancel());
  }

  send(request) {
    this.write(encode(this.#method, request));
  }

  write(data) {
    if (this.#call.writable) this.#call.write(data);
    this.#sent += data.length;
  }

  halfClose() {
    if (this.#call.writable) this.#call.end();
  }

  // Returns the next message; the end of the stream is an error. Waits for `attemptMs`, or up to `limitMs` while other requests get responses.
  async receive(attemptMs, limitMs = 0, deadline = Infinity) {
    const disarm = watchProgress(this.link, waiting(attemptMs, limitMs, deadline), () => {
      this.#isSilent = true;
      this.#call.cancel();
    });
    // A transaction that has begun goes ahead of new ones.
    const slot = this.#slot ?? (this.#method === 'Transact' ? this.#nodes.throttles.steps.skipQueue() : undefined);
    this.#slot = undefined;
    this.#hasResponded = false;
    const { value, done } = await this.#messages.next().catch((error) => {
      slot?.leave();
      throw this.#explain(error);
    }).finally(disarm);
    this.#hasResponded = !done;
    slot?.leave(!done);
    if (done) throw new Unavailable('the node closed the stream', { address: this.link.address });
    this.link.answers += 1;
    if (limitMs > 0) this.link.progressAt = performance.now();
    return value;
  }

  #explain(error) {
    if (this.#isSilent) return silence(this.link);
    const failure = translate(this.#nodes, this.link, this.#method, error, this.#signal);
    if (!(this.#sent > PROXY_LIMIT && failure instanceof Unavailable && failure.message.includes('RST_STREAM'))) return failure;
    const message = `the stream was reset after ${this.#sent} bytes; a proxy may limit its size, as nginx's client_max_body_size does`;
    return new Unavailable(message, { address: this.link.address });
  }

  close() {
    this.#unsubscribe();
    this.#slot?.leave();
    this.#place?.leave(this.#hasResponded);
    this.#call.cancel();
    this.link.watches.delete(this);
    this.#nodes.release(this.link, this.#call);
  }
}

module.exports = { GRACE_MS, dueOf, duplex, encode, isAdmin, silence, translate, unary, waiting, Stream };
