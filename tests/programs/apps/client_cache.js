// client_cache.js READER WRITER...: reads through node-redis' own cache at the first URL, writes
// rising numbers at the others, and reports four times a second until it is ended.
const { setTimeout: pause } = require("node:timers/promises");
const { BasicClientSideCache, createClient, ErrorReply } = require("redis");
const { run, until } = require("./rounds");

const KEYS = 10000;
const TICK_MS = 50;
const READS_A_TICK = 100;
const READS_UNDER_WAY_MAX = 200;

const keys = Array.from({ length: KEYS }, (_, number) => ({ name: `item:${number}`, sent: 0, writes: [] }));
const cache = new BasicClientSideCache({ maxEntries: KEYS, ttl: 0 });
const outdated = new Set(); // written, and not yet read with the new value
const underWay = new Set();
let oldestMs = 0;
let written = 0;

// An isolated node may return errors, but must not serve stale values.
function refused(error) {
  if (!(error instanceof ErrorReply && /^(NOQUORUM|NOREPLICAS|TRYAGAIN)/.test(error.message))) throw error;
  return false;
}

async function read(client, key) {
  if (underWay.has(key)) return;
  underWay.add(key);
  const asked = performance.now();
  const value = await client.get(key.name).catch(refused);
  underWay.delete(key);
  if (value === null) throw new Error(`${key.name} is gone`);
  const next = value !== false && key.writes.find(({ number }) => number > Number(value));
  if (next) oldestMs = Math.max(oldestMs, asked - next.at);
  else outdated.delete(key);
}

async function write(client, key) {
  const number = ++key.sent;
  if (!(await client.set(key.name, String(number)).catch(refused))) return;
  key.writes.push({ number, at: performance.now() });
  outdated.add(key);
  written++;
}

let hitsReported = 0;
function report() {
  const hits = cache.stats().hitCount;
  console.log(`hits ${hits - hitsReported}\noldest_ms ${Math.round(oldestMs)}`);
  if (written > 0) console.log(`written ${written}`);
  if (cache.size() >= 0.95 * KEYS) console.log(`warm ${cache.size()}`);
  [hitsReported, oldestMs, written] = [hits, 0, 0];
}

run(async (readerUrl, ...writerUrls) => {
  const reader = await createClient({ url: readerUrl, RESP: 3, clientSideCache: cache }).connect();
  const writers = await Promise.all(writerUrls.map((url) => createClient({ url }).connect()));
  for (let first = 0; first < KEYS; first += 100) {
    const pairs = keys.slice(first, first + 100).map(({ name }) => [name, "0"]);
    await until(() => writers[0].mSet(pairs).catch(refused));
  }
  setInterval(report, 250);
  // Nothing waits for a reply: a request that hangs must not hide what the cache serves meanwhile.
  for (let reads = 0, writes = 0; ; await pause(TICK_MS)) {
    for (let left = READS_A_TICK; left > 0 && underWay.size < READS_UNDER_WAY_MAX; left--) {
      read(reader, keys[reads++ % KEYS]);
    }
    for (const key of outdated) read(reader, key);
    for (const writer of writers) write(writer, keys[(37 * writes++) % KEYS]);
  }
});
