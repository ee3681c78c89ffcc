// Reads, merges and writes Kindred's versioned values with ioredis. index.d.ts documents the interface.
// This file does not import ioredis, which a package that npm has linked from a directory could not find.
'use strict';

const { setTimeout: delay } = require('node:timers/promises');

class UnconfirmedWrite extends Error {
  name = 'UnconfirmedWrite';

  constructor(write, cause) {
    super(`The write of '${write.key}' is unconfirmed (${cause.message}). Pass this error to resume(), ` +
      'because another update() could apply the change twice.', { cause });
    this.write = write;
  }
}

function isTransient(error) {
  return error.name !== 'ReplyError' || /^(NOQUORUM|NOREPLICAS|TRYAGAIN|LOADING)/.test(error.message);
}

/** ioredis does not know the key of these commands, so this names it for a Cluster to route by. */
function call(client, name, key, rest) {
  const sendCommand = (command) => client.sendCommand(Object.assign(command, { getKeys: () => [key] }));
  return client.callBuffer.call({ options: {}, sendCommand }, name, key, ...rest);
}

class Versions {
  #clients;
  #options;
  #prefix;
  #preferred = 0;

  constructor(clients, {
    merge, prefix = '', buffers = false, encode = (value) => value, decode = (data) => data, attempts = 20,
    readOptions = [], writeOptions = [],
  } = {}) {
    this.#clients = [clients].flat();
    if (typeof merge !== 'function') throw new TypeError('Pass a merge function in the options.');
    if (!this.#clients.length || !(attempts >= 1))
      throw new RangeError('Pass at least one client, and allow at least one attempt.');
    const [keyPrefix, ...others] = this.#clients.map((client) => Buffer.from(client.options.keyPrefix ?? ''));
    if (others.some((other) => !other.equals(keyPrefix))) throw new RangeError('Give all clients the same keyPrefix.');
    this.#prefix = Buffer.concat([keyPrefix, Buffer.from(prefix)]);
    this.#options = { merge, buffers, encode, decode, attempts, readOptions, writeOptions };
  }

  async get(key, { field } = {}) {
    return (await this.#read(this.#place(key, field))).value;
  }

  async update(key, change, { field } = {}) {
    const place = this.#place(key, field);
    const { context, value } = await this.#read(place);
    const changed = await change(value);
    if (changed === undefined) throw new TypeError('The change function returned nothing. It must return the new value.');
    await this.#write({ ...place, context, data: this.#data(changed) });
    return changed;
  }

  async resume(error) {
    await this.#write(error.write);
  }

  #place(key, field) {
    return { key: Buffer.concat([this.#prefix, Buffer.from(key)]), field };
  }

  #data(value) {
    const data = this.#options.encode(value);
    if (typeof data !== 'string' && !Buffer.isBuffer(data))
      throw new TypeError('A value must be a string or a Buffer. Pass an encode function that returns one.');
    return Buffer.from(data);
  }

  async #send(name, { key, field }, ...rest) {
    if (field !== undefined) rest.push('FIELD', field);
    for (let attempt = 1, index = this.#preferred; ; attempt++) {
      try {
        return await call(this.#clients[index], name, key, rest);
      } catch (error) {
        if (!isTransient(error)) throw error;
        this.#preferred = index = (index + 1) % this.#clients.length;
        if (attempt >= this.#options.attempts) throw error;
      }
      await delay((1 + Math.random()) * 5 * Math.min(2 ** attempt, 100));
    }
  }

  async #read(place, ...own) {
    const { merge, decode, buffers, readOptions } = this.#options;
    const [context, siblings] = await this.#send('DGET', place, ...readOptions);
    return { context, value: await merge([...siblings, ...own].map((data) => decode(buffers ? data : data.toString()))) };
  }

  async #write(write) {
    // A retry sends the same context and data. A newer context would discard other clients' writes,
    // and changing a newer value could apply the change twice.
    let { context, data } = write;
    try {
      for (let attempt = 1; ; attempt++) {
        try {
          return await this.#send('DPUT', write, context, data, ...this.#options.writeOptions);
        } catch (error) {
          if (!error.message.includes('max-siblings=') || attempt >= this.#options.attempts) throw error;
        }
        // There is no room for another sibling, so merge it now as the next reader would have.
        const merged = await this.#read(write, Buffer.from(data));
        [context, data] = [merged.context, this.#data(merged.value)];
      }
    } catch (error) {
      // Even a refusal proves nothing, because ioredis may have sent the command more than once.
      throw new UnconfirmedWrite(write, error);
    }
  }
}

module.exports = { UnconfirmedWrite, Versions };
