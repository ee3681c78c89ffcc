// Runs rate-limiter-flexible and rate-limit-redis, unchanged, against the nodes of two sites. The
// argument names the user. If it is "apart", the WAN is down, and each site has its own limit.
const assert = require("node:assert/strict");
const { setTimeout: pause } = require("node:timers/promises");
const Redis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");
const { RedisStore } = require("rate-limit-redis");
const { run } = require("./rounds");

const LIMIT = 5;
const WINDOW_S = 4;
const SPACING_MS = 150; // This is longer than a write takes to reach the other site.

// Each function returns one that counts a request, and resolves to whether it is allowed.
const LIMITERS = {
  async flexible(storeClient) {
    const limiter = new RateLimiterRedis({ storeClient, keyPrefix: "limit:flexible", points: LIMIT, duration: WINDOW_S });
    return (user) => limiter.consume(user).then(() => true, (reason) => (reason instanceof Error ? Promise.reject(reason) : false));
  },
  async express(client) {
    const store = new RedisStore({ prefix: "limit:express:", sendCommand: (...words) => client.call(...words) });
    await store.init({ windowMs: WINDOW_S * 1000 });
    return async (user) => (await store.increment(user)).totalHits <= LIMIT;
  },
};

async function check(name, clients, state) {
  const sites = await Promise.all(clients.map(LIMITERS[name]));
  for (const window of [1, 2]) {
    const ends = Date.now() + WINDOW_S * 1000 + 3 * SPACING_MS;
    let allowed = 0;
    for (let request = 0; request < 2 * (LIMIT + 2); request++) {
      allowed += await sites[request % 2](state);
      await pause(SPACING_MS);
    }
    assert.equal(allowed, state === "apart" ? 2 * LIMIT : LIMIT, `${name} in window ${window}`);
    await pause(ends - Date.now());
  }
}

run(async () => {
  const clients = process.env.SITE_URLS.split(",").map((url) => new Redis(url));
  await Promise.all(Object.keys(LIMITERS).map((name) => check(name, clients, process.argv[2])));
});
