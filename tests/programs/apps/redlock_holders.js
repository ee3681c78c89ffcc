// Three clients compete for a lock using redlock, which treats the cluster as a single server.
const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { default: Redlock } = require("redlock");
const { rounds, run } = require("./rounds");

const TTL_MS = 10000;
let inside = 0;
let held = 0;
let late = 0;
let unsure = 0;

async function hold(redlock) {
  let lock = await redlock.acquire(["lock"], TTL_MS, { retryCount: -1 });
  assert.equal(++inside, 1, "the lock has two holders");
  if (lock.expiration - Date.now() > TTL_MS / 10) {
    lock = await lock.extend(TTL_MS);
  } else {
    // A lock whose reply was lost stays taken until it expires. redlock counts the next lock's
    // lifetime from its first attempt, and so refuses to extend it.
    assert.ok(lock.attempts.length > 50, "the wait was for the server, not for the lock");
    late++;
  }
  inside--;
  held++;
  // If ioredis retries a release whose reply was lost, the lock is already gone.
  await lock.release().catch(() => unsure++);
}

run(async () => {
  const connect = () => new Redis(process.env.REDIS_URL).on("error", () => {});
  const holders = [1, 2, 3].map(() => new Redlock([connect()], { retryDelay: 20, retryJitter: 10 }));
  for (const _ of rounds()) await Promise.all(holders.map(hold));
  assert.ok(unsure <= 1, `${unsure} releases failed`);
  assert.ok(late <= holders.length, `${late} locks were late`);
  console.log(`held ${held} times, never by two; ${late} were late, and ${unsure} releases failed`);
});
