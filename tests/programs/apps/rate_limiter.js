// Three clients share the limits of rate-limiter-flexible.
const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");
const { rounds, run } = require("./rounds");

run(async () => {
  const clients = [1, 2, 3].map(() => new Redis(process.env.REDIS_URL).on("error", () => {}));
  const limiters = (keyPrefix, points) =>
    clients.map((storeClient) => new RateLimiterRedis({ storeClient, keyPrefix, points, duration: 3600 }));
  const [wide, narrow] = [limiters("wide", 1e9), limiters("narrow", 2)];
  const points = [];
  let shortRounds = 0;
  for (const number of rounds()) {
    for (const result of await Promise.all(wide.map((each) => each.consume("ada")))) {
      points.push(result.consumedPoints);
    }
    const tries = await Promise.allSettled(narrow.map((each) => each.consume(`guest-${number}`)));
    for (const { reason } of tries) if (reason instanceof Error) throw reason;
    const allowed = tries.filter(({ status }) => status === "fulfilled").length;
    assert.ok(allowed <= 2, "more were allowed than the limit");
    if (allowed < 2) shortRounds++;
  }
  assert.equal(new Set(points).size, points.length, "a point was given twice");
  // ioredis retries in-flight requests, so one request per client may count twice.
  const twice = (await wide[0].get("ada")).consumedPoints - points.length;
  assert.ok(twice >= 0 && twice <= clients.length, `${twice} points too many`);
  assert.ok(shortRounds <= 1, `${shortRounds} rounds allowed too few`);
  console.log(`${points.length} points, none lost, ${twice} counted twice; no limit was passed`);
});
