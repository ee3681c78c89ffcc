// Three clients take turns by redlock, which is given the cluster as its one server.
const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { default: Redlock } = require("redlock");
const { rounds, run } = require("./rounds");

const LIFETIME_MS = 10000;
let inside = 0;
let held = 0;
let unsure = 0;

async function hold(redlock) {
  let lock = await redlock.acquire(["lock"], LIFETIME_MS, { retryCount: -1 });
  assert.equal(++inside, 1, "the lock has two holders");
  lock = await lock.extend(LIFETIME_MS);
  inside--;
  held++;
  // A release that ioredis sends again, as its reply was lost, finds no lock.
  await lock.release().catch(() => unsure++);
}

run(async () => {
  const connect = () => new Redis(process.env.REDIS_URL).on("error", () => {});
  const holders = [1, 2, 3].map(() => new Redlock([connect()], { retryDelay: 20, retryJitter: 10 }));
  for (const _ of rounds()) await Promise.all(holders.map(hold));
  assert.ok(unsure <= 1, `${unsure} releases failed`);
  console.log(`held ${held} times, never by two; ${unsure} releases failed`);
});
