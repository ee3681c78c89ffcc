// Writes through a client that finds its node by Sentinel, and checks that nothing is lost.
const assert = require("node:assert");
const Redis = require("ioredis");
const { createSentinel } = require("redis");
const { rounds, run } = require("./rounds");

const sentinels = process.env.SENTINEL_PORTS.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const report = (error) => console.log(error.message);
const LIBRARIES = {
  ioredis: () => new Redis({ name: "orders", sentinels, failoverDetector: true }).on("error", report),
  "node-redis": () => createSentinel({ name: "orders", sentinelRootNodes: sentinels }).on("error", report).connect(),
};

run(async (library) => {
  const client = await LIBRARIES[library]();
  const keys = [];
  for (const number of rounds()) {
    await client.set(`key:${number}`, "value");
    keys.push(`key:${number}`);
  }
  assert.equal(await client.exists(keys), keys.length);
});
