// SPDX-License-Identifier: Apache-2.0
// Single gRPC calls at one node. Each failure leaves here as a LightconeError.
'use strict';
const grpc = require('@grpc/grpc-js');
const protobuf = require('protobufjs');
const liveness = require('./liveness.js');
const schema = require('./schema.js');
const { onAbort } = require('./abort.js');
const { Cancelled, DeadlineExceeded, InvalidArgument, NotSupported, Unavailable, fromDetail } = require('./errors.js');

const MESSAGE_MAX = 17 << 20; // A node's gRPC refuses more without a detail, which would look like a lost answer.
const GRACE_MS = 10;
const SCHEMA = protobuf.parse(schema).root.resolveAll().lookup('lightcone.v1');
const same = (bytes) => bytes;
const decode = (type, bytes) => type.toObject(type.decode(bytes), { longs: String, enums: String, defaults: true, oneofs: true });

const METHODS = { Check: { path: '/grpc.health.v1.Health/Check', responseDeserialize: same } };
for (const service of ['Data', 'Outbox', 'Admin']) {
  for (const { name, resolvedRequestType: request, resolvedResponseType: response } of SCHEMA.lookupService(service).methodsArray) {
    METHODS[name] = {
      path: `/lightcone.v1.${service}/${name}`,
      requestSerialize: (fields) => request.encode(request.fromObject(fields)).finish(),
      responseDeserialize: (bytes) => decode(response, bytes),
    };
  }
}

function encode(method, request) {
  const data = METHODS[method].requestSerialize(request);
  if (data.length > MESSAGE_MAX) throw new InvalidArgument(`the request has ${data.length} bytes; the limit is ${MESSAGE_MAX}`, { limit: MESSAGE_MAX });
  return data;
}

const isAdmin = (method) => METHODS[method].path.includes('.Admin/');

const silence = ({ address }) => new DeadlineExceeded('the node did not respond in time', { address });

function translate(nodes, link, error, signal) {
  const [detail] = error.metadata?.get('lightcone-error-bin') ?? [];
  if (detail) return fromDetail(decode(SCHEMA.lookupType('ErrorDetail'), detail), link.address);
  if (nodes.isClosed) return new Cancelled('the database is closed');
  if (error.code === grpc.status.CANCELLED && signal?.aborted) return new Cancelled('the call was aborted', { address: link.address });
  if (link.isFrozen) return new Unavailable('the node is not responding', { address: link.address });
  if (error.code === grpc.status.DEADLINE_EXCEEDED) return silence(link);
  return new Unavailable(`the node cannot be reached: ${error.details ?? error.message}`, { address: link.address });
}

// Returns the last arguments of a gRPC call.
function settings(link, { timeoutMs, headers = {} }) {
  const metadata = grpc.Metadata.fromHttp2Headers(headers);
  if (link.token) metadata.set('authorization', `Bearer ${link.token}`);
  return [metadata, { deadline: Math.ceil(Date.now() + timeoutMs) }];
}

async function unary(nodes, link, method, request, options) {
  const { path: name, responseDeserialize } = METHODS[method];
  const began = performance.now();
  let call;
  let unsubscribe;
  try {
    const answer = await new Promise((resolve, reject) => {
      call = link.client.makeUnaryRequest(name, same, responseDeserialize, request, ...settings(link, options), (error, value) => (error ? reject(error) : resolve(value)));
      link.calls.add(call);
      unsubscribe = onAbort(options.signal, () => call.cancel());
    });
    link.hasAnswered = true;
    liveness.answered(nodes, link, performance.now() - began);
    return answer;
  } catch (error) {
    if (error.code === grpc.status.UNIMPLEMENTED && isAdmin(method)) {
      throw new NotSupported(`the node does not support ${method}; upgrade the cluster`, { address: link.address });
    }
    throw translate(nodes, link, error, options.signal);
  } finally {
    unsubscribe?.();
    nodes.release(link, call);
  }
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
  #isSilent = false;

  constructor(nodes, link, method, request, options) {
    const { path: name, responseDeserialize } = METHODS[method];
    this.link = link;
    this.#nodes = nodes;
    this.#method = method;
    this.#call = request
      ? link.client.makeServerStreamRequest(name, same, responseDeserialize, encode(method, request), ...settings(link, options))
      : link.client.makeBidiStreamRequest(name, same, responseDeserialize, ...settings(link, options));
    // grpc-js emits an error without destroying the stream, so it would miss an iterator that has not begun.
    this.#call.on('error', (error) => this.#call.destroy(error));
    this.#messages = this.#call[Symbol.asyncIterator]();
    this.#call.on('status', ({ code }) => { this.isComplete = code === grpc.status.OK; });
    link.calls.add(this.#call);
    this.#signal = options.signal;
    this.#unsubscribe = onAbort(options.signal, () => this.#call.cancel());
  }

  send(request) {
    const data = encode(this.#method, request);
    if (this.#call.writable) this.#call.write(data);
  }

  halfClose() {
    if (this.#call.writable) this.#call.end();
  }

  // Returns the next message. The end of the stream, and a silence of `patienceMs`, are errors.
  async receive(patienceMs) {
    const giveUp = () => {
      this.#isSilent = true;
      this.#call.cancel();
    };
    // After a blocked event loop, timers fire before the messages that arrived meanwhile are read.
    let alarm = setTimeout(() => { alarm = setTimeout(giveUp, GRACE_MS); }, patienceMs);
    const { value, done } = await this.#messages.next()
      .catch((error) => { throw this.#isSilent ? silence(this.link) : translate(this.#nodes, this.link, error, this.#signal); })
      .finally(() => clearTimeout(alarm));
    if (done) throw new Unavailable('the node closed the stream', { address: this.link.address });
    this.link.answers += 1;
    return value;
  }

  close() {
    this.#unsubscribe();
    this.#call.cancel();
    this.#nodes.release(this.link, this.#call);
  }
}

module.exports = { encode, isAdmin, unary, Stream };
