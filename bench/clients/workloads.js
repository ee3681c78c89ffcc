// The Node.js clients of bench/apps.py: workloads.js ROLE COUNT
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { setTimeout: pause } = require("node:timers/promises");
const Redis = require("ioredis");

const CONCURRENCY = 50; // BullMQ jobs that one process adds at once
const CONNECTIONS = 16; // Connections per process in the other workloads
const REPORT_EVERY_MS = 20;
const bull = { prefix: process.env.BULL_PREFIX ?? "bull", connection: { url: process.env.REDIS_URL } };
const payload = "x".repeat(100);
let done = 0;

function fail(error) {
  console.error(error);
  process.exit(1);
}

// Reports that this process is connected, and waits for the start signal.
async function ready() {
  const started = once(process, "SIGUSR2");
  console.log("ready");
  await started;
}

async function connections() {
  const clients = Array.from({ length: CONNECTIONS }, () => new Redis(process.env.REDIS_URL).on("error", fail));
  await Promise.all(clients.map((client) => client.ping()));
  return clients;
}

// Calls action(client, number) `count` times, with one call outstanding for each element of `clients`.
async function distribute(clients, count, action) {
  let next = 0;
  await Promise.all(clients.map(async (client) => {
    while (next < count) await action(client, next++);
  }));
}

async function bullQueue() {
  const { Queue } = require("bullmq");
  const queue = new Queue("jobs", bull).on("error", fail);
  await queue.waitUntilReady();
  return queue;
}

const roles = {
  async "bullmq-backlog"(count) {
    const BULK = 500;
    const queue = await bullQueue();
    for (let left = count; left > 0; left -= BULK) {
      await queue.addBulk(Array.from({ length: Math.min(left, BULK) }, () => ({ name: "job", data: { payload } })));
    }
    await ready();
  },

  async "bullmq-producer"(count) {
    const queue = await bullQueue();
    await ready();
    await distribute(Array(CONCURRENCY).fill(queue), count, () => queue.add("job", { payload }));
  },

  // Keeps the workers busy without building a backlog, and adds its `count` jobs after a second signal.
  async "bullmq-warm-producer"(count) {
    const queue = await bullQueue();
    const addJobs = (jobs) => distribute(Array(CONCURRENCY).fill(queue), jobs, () => queue.add("job", { payload }));
    await ready();
    let isWarm = false;
    process.once("SIGUSR2", () => (isWarm = true));
    while (!isWarm) await ((await queue.getWaitingCount()) < CONCURRENCY ? addJobs(CONCURRENCY) : pause(5));
    await addJobs(count);
  },

  async "bullmq-worker"(concurrency) {
    const { Worker } = require("bullmq");
    const worker = new Worker("jobs", async () => {}, { ...bull, concurrency, autorun: false });
    worker.on("error", fail).on("failed", (_, error) => fail(error)).on("completed", () => done++);
    await worker.waitUntilReady();
    await ready();
    await worker.run();
  },

  async limiter(count) {
    const [USERS, WINDOW_MS] = [100, 1000];
    const clients = await connections();
    await ready();
    await distribute(clients, count, async (client, number) => {
      const [key, now] = [`limit:${Math.floor(Math.random() * USERS)}`, Date.now()];
      const replies = await client.multi().zremrangebyscore(key, 0, now - WINDOW_MS)
        .zadd(key, now, `${process.pid}:${number}`).zcard(key).pexpire(key, WINDOW_MS).exec();
      for (const [error] of replies) assert.ifError(error);
      done++;
    });
  },

  async "stream-producer"(count) {
    const clients = await connections();
    await ready();
    await distribute(clients, count, (client) => client.xadd("events", "*", "payload", payload));
  },

  async "stream-consumer"() {
    const clients = await connections();
    await ready();
    await distribute(clients, Infinity, async (client) => {
      const name = `${process.pid}:${clients.indexOf(client)}`;
      const [[, entries]] = await client.xreadgroup("GROUP", "group", name, "COUNT", 10, "BLOCK", 0, "STREAMS", "events", ">");
      assert.equal(await client.xack("events", "group", ...entries.map(([id]) => id)), entries.length);
      done += entries.length;
    });
  },
};

setInterval(() => done > 0 && console.log(`done ${done}`), REPORT_EVERY_MS);
roles[process.argv[2]](Number(process.argv[3])).catch(fail);
