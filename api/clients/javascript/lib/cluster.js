// SPDX-License-Identifier: Apache-2.0
// What all connections of a database know about its cluster: the ID, and the addresses behind the URL's names.
'use strict';
const { lookup } = require('node:dns/promises');
const { isIP } = require('node:net');
const { performance } = require('./clock.js');

const LOOKUP_INTERVAL_MS = 1000;
const NO_EPOCH = '0'.repeat(16);

const split = (address) => /^\[?(.*?)\]?:(\d+)$/.exec(address).slice(1);

// gRPC's DNS resolver also takes an IP address, but then waits for `setImmediate`, which tests may have mocked.
function targetOf(address) {
  const family = isIP(split(address)[0]);
  return family ? `ipv${family}:${address}` : `dns:///${address}`;
}

// Returns the name itself if it has at most one address per family: that is one host, and gRPC picks the family.
async function lookUp(name) {
  const [host, port] = split(name);
  const found = new Map((await lookup(host, { all: true })).map(({ address, family }) => [address, family]));
  if (found.size === new Set(found.values()).size) return [name];
  return [...found].map(([ip, family]) => (family === 6 ? `[${ip}]:${port}` : `${ip}:${port}`));
}

class Cluster {
  id = ''; // in hex, of the first cluster that was reached; it never changes
  foreign = new Set(); // addresses that last led to another cluster
  unsupported = new Set(); // addresses that last led to a node that is too old
  preferred; // the address that spreading chose, which ranks first
  #epoch = NO_EPOCH; // the newest seen; a node refuses it after a reset of all nodes
  #lookups = 0; // in progress
  #resolved;
  #nextLookup; // by name; infinite during a lookup

  constructor(listed) {
    this.#resolved = new Map(listed.map((name) => [name, [name]]));
    this.#nextLookup = new Map(listed.filter((name) => !isIP(split(name)[0])).map((name) => [name, 0]));
    this.addresses = [...this.#resolved.keys()];
  }

  get headers() {
    return { 'lightcone-epoch': this.#epoch, ...(this.id && { 'lightcone-cluster': this.id }) };
  }

  get hasEpoch() {
    return this.#epoch !== NO_EPOCH;
  }

  // Listens to the `metadata` event of every call.
  onHeaders = (metadata) => {
    const [epoch] = metadata.get('lightcone-epoch');
    if (epoch > this.#epoch) this.#epoch = epoch;
  };

  get mayHaveSeveral() {
    return this.addresses.length > 1 || this.#lookups > 0;
  }

  // Returns the other addresses, in the order of failover.
  others(address) {
    const { addresses } = this;
    const at = addresses.includes(address) ? addresses.indexOf(address) : this.#listedBefore(address).length;
    return [...addresses.slice(at), ...addresses.slice(0, at)].filter((other) => other !== address);
  }

  alternatives(address) {
    return this.others(address).filter((other) => !this.foreign.has(other) && !this.unsupported.has(other));
  }

  // Returns the addresses that rank before this one.
  earlier(address) {
    if (!this.addresses.includes(this.preferred)) return this.#listedBefore(address);
    return address === this.preferred ? [] : [...new Set([this.preferred, ...this.#listedBefore(address)])];
  }

  // Returns the addresses that the URL lists before this one. Those of one name rank equally.
  #listedBefore(address) {
    const found = [];
    for (const [name, addresses] of this.#resolved) {
      if (address === name || addresses.includes(address)) break;
      found.push(...addresses);
    }
    return found;
  }

  // Resolves the names in the background, so that a slow resolver delays no call. Until then, gRPC picks one address of a name.
  refresh() {
    for (const [name, due] of this.#nextLookup) {
      if (performance.now() >= due) this.#resolve(name);
    }
  }

  async #resolve(name) {
    const old = this.#resolved.get(name);
    this.#nextLookup.set(name, Infinity);
    this.#lookups += 1;
    const found = await lookUp(name).catch(() => old); // The last answer stands. If there is none, gRPC reports why.
    this.#lookups -= 1;
    // Resolvers rotate their answers, which would make failover skip addresses.
    this.#resolved.set(name, [...new Set([...old.filter((it) => found.includes(it)), ...found])]);
    this.addresses = [...new Set([...this.#resolved.values()].flat())];
    this.#nextLookup.set(name, performance.now() + LOOKUP_INTERVAL_MS);
  }
}

module.exports = { Cluster, targetOf, split };
