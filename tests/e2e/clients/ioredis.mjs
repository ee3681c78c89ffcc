// Kindred from Node, by npm's ioredis: ioredis.mjs plain|cluster PROTOCOL PORT ...
import { strict as assert } from 'node:assert';
import { createRequire } from 'node:module';
import { once } from 'node:events';
import { Versions } from '../../../examples/ioredis/index.js';

const require = createRequire(process.env.NODE_PACKAGES + '/');
const { Cluster, Redis } = require('ioredis');
const KEYS = 60;
const PATIENCE_MS = 20000;
const [mode, protocol, ...ports] = process.argv.slice(2);
const options = { protocol: Number(protocol), connectTimeout: 2000 };

// snippet
/** Connects to the first node that responds. Any node can serve any key. */
async function anyNode(ports) {
  for (const port of ports) {
    const client = new Redis({
      ...options, host: '127.0.0.1', port: Number(port), lazyConnect: true,
      retryStrategy: null, maxRetriesPerRequest: 0,
    });
    client.on('error', () => {}); // The failing command also reports the error.
    try {
      await client.connect();
      return client;
    } catch {
      continue;
    }
  }
  throw new Error('no node answers');
}

/** Returns a cluster client, which sends each command to a node that holds the key. */
async function cluster(ports) {
  const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
  return new Cluster(nodes, { redisOptions: options });
}

/** Reads all versions of the cart, merges them, adds the item and writes the result. */
async function addToCart(client, item) {
  const union = (lists) => [...new Set(lists.flat())].sort();
  const carts = new Versions(client, { merge: union, decode: (text) => text.split(' '), encode: (items) => items.join(' ') });
  await carts.update('cart', (items) => union([items, [item]]));
}
// end of snippet

const steps = {
  async crud(client) {
    assert.equal(await client.set('io', '1'), 'OK');
    assert.equal(await client.get('io'), '1');
    assert.equal(await client.incrby('io', 41), 42);
    assert.equal(await client.set('io', 'x', 'NX'), null);
    assert.equal(await client.del('io'), 1);
    assert.equal(await client.get('io'), null);
  },

  async pipeline(client) {
    const tag = mode === 'cluster' ? '{io}' : ''; // A cluster pipeline must use one node.
    const commands = [...Array(100).keys()].map((number) => ['set', `io:${tag}${number}`, number]);
    assert.deepEqual(await client.pipeline(commands).exec(), Array(100).fill([null, 'OK']));
  },

  async transaction(client) {
    const replies = await client.multi().set('{io}a', '1').incr('{io}a').get('{io}a').exec();
    assert.deepEqual(replies, [[null, 'OK'], [null, 2], [null, '2']]);
  },

  async expiry(client) {
    await client.set('io', '1', 'EX', 100);
    const left = await client.ttl('io');
    assert.ok(left > 90 && left <= 100);
    await client.pexpire('io', 1);
    const deadline = Date.now() + PATIENCE_MS;
    while (await client.exists('io')) assert.ok(Date.now() < deadline);
  },

  async scan(client) {
    const found = new Set();
    for (const node of mode === 'cluster' ? client.nodes('master') : [client]) // Each node scans the whole cluster.
      for await (const keys of node.scanStream({ match: 'io:*', count: 50 }))
        for (const key of keys) found.add(key);
    assert.equal(found.size, 100);
  },

  async versions(client) {
    await client.call('DPUT', 'cart', '', 'apples');
    await client.call('DPUT', 'cart', '', 'pears');
    await addToCart(client, 'plums');
    assert.deepEqual((await client.call('DGET', 'cart'))[1], ['apples pears plums']);
    await client.del('cart');
  },
};

/** Keeps writing after the client's node is killed, retrying failed requests. */
async function survive(client) {
  const started = Date.now();
  let errors = 0;
  for (let number = 0; number < KEYS; number++) {
    for (;;) {
      try {
        await client.set(`io:after:${number}`, number);
        break;
      } catch (error) {
        if (Date.now() - started > PATIENCE_MS) throw error;
        errors++;
        console.log(`tried again after: ${error.message}`);
        if (mode === 'plain') client = await anyNode(ports);
      }
    }
  }
  for (let number = 0; number < KEYS; number++)
    assert.equal(await client.get(`io:after:${number}`), `${number}`);
  console.log(`survived: ${errors} errors, ${Date.now() - started} ms`);
}

const client = await (mode === 'cluster' ? cluster(ports) : anyNode(ports));
await client.ping();
console.log('connect');
for (const [name, step] of Object.entries(steps)) {
  await step(client);
  console.log(name);
}
console.log('lose a node');
await once(process.stdin, 'data');
await survive(client);
process.exit(0);
