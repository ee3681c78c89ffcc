// Runs each request of client_helpers_test.py with every kind of ioredis client: driver.cjs PORT ...
const assert = require('node:assert/strict');
const { createInterface } = require('node:readline');
const { Cluster, Redis } = require('ioredis');
const { UnconfirmedWrite, Versions } = require(process.env.HELPER);

const nodes = process.argv.slice(2).map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const protocols = parseInt(require('ioredis/package.json').version) >= 6 ? [2, 3] : [2];
const merge = (siblings) => Object.fromEntries(siblings.flatMap(Object.entries).sort((a, b) => a[1] - b[1]));

function variant(isCluster, buffers, protocol) {
  const [keyPrefix, prefix] = [`cluster=${isCluster},`, `buffers=${buffers},resp=${protocol}:`];
  const common = { keyPrefix, enableAutoPipelining: buffers };
  const clients = isCluster ? new Cluster(nodes, { ...common, redisOptions: { protocol } })
    : nodes.map((node) => new Redis({ ...node, ...common, protocol, maxRetriesPerRequest: Number(buffers) }));
  for (const client of [clients].flat()) client.on('error', () => {}); // The failing command also reports the error.
  const encode = (value) => (buffers ? Buffer.from(`\xff${JSON.stringify(value)}`, 'latin1') : `|${JSON.stringify(value)}`);
  const decode = (data) => {
    assert.equal(data[0], buffers ? 0xff : '|');
    return JSON.parse(data.slice(1));
  };
  return async ({ key, writers, count, attempts, read, write, field }) => {
    const versions = new Versions(clients,
      { merge, prefix, buffers, encode, decode, attempts, readOptions: read, writeOptions: write });
    let resumed = 0;
    const increment = async (writer) => {
      for (let done = 0; done < count; done++) {
        try {
          await versions.update(key, async (old) => ({ ...old, [writer]: (old[writer] ?? 0) + 1 }), { field });
        } catch (error) {
          if (!(error instanceof UnconfirmedWrite)) throw error;
          resumed++;
          await versions.resume(error);
        }
      }
    };
    try {
      await Promise.all([...writers].map(increment));
      return [keyPrefix + prefix, [await versions.get(Buffer.from(key), { field }), resumed]];
    } catch (error) {
      return [keyPrefix + prefix, error.message];
    }
  };
}

const variants = [false, true].flatMap((isCluster) => [false, true].flatMap(
  (buffers) => protocols.map((protocol) => variant(isCluster, buffers, protocol))));
createInterface({ input: process.stdin }).on('close', () => process.exit()).on('line', async (line) => {
  console.log(JSON.stringify(Object.fromEntries(await Promise.all(variants.map((run) => run(JSON.parse(line)))))));
});
