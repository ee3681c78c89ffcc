// BullMQ: bullmq_jobs.js work | produce | later | backlog | crowded | spread PREFIX [JOBS]
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { Queue, QueueEvents, Worker } = require("bullmq");
const { rounds, run, until } = require("./rounds");

const tell = (error) => console.log(error.message);

async function double(job) {
  if (job.name === "fails once" && job.attemptsMade === 0) throw new Error("the first try fails");
  console.log(`done ${job.data.number}`);
  return 2 * job.data.number;
}

const roles = {
  async work(options) {
    // A job that was fetched on the broken connection is requeued when its lock expires.
    const patience = { lockDuration: 10000, stalledInterval: 2000 };
    const worker = new Worker("mail", double, { ...options, ...patience, autorun: false });
    await worker.on("error", tell).waitUntilReady();
    console.log("working");
    await worker.run();
  },

  async produce(options) {
    const queue = new Queue("mail", options).on("error", tell);
    for (const number of rounds()) {
      try {
        // The job ID prevents a duplicate when ioredis retries after a broken connection.
        await queue.add("plain", { number }, { jobId: `job-${number}` });
        console.log(`queued ${number}`);
      } catch (error) {
        console.log(`${error.message}\nunsure ${number}`);
      }
    }
  },

  // One script makes up to 1,000 jobs due; others remove any number.
  async backlog(options) {
    const queue = new Queue("backlog", options);
    const add = (count, opts) => queue.addBulk(Array.from({ length: count }, () => ({ name: "plain", data: {}, opts })));
    const ways = { drained: () => queue.drain(), cleaned: () => queue.clean(0, 0, "wait"), obliterated: () => queue.obliterate() };
    for (const [name, empty] of Object.entries(ways)) {
      for (const count of [300, 1100]) {
        await add(count, { timestamp: Date.now() - 60000 });
        await empty();
        assert.equal(await queue.count(), 0);
      }
      console.log(name);
    }
    await add(1100, { timestamp: Date.now() - 60000, delay: 1 });
    console.log("delayed");
    const done = [];
    const work = async (job) => void done.push(job.id);
    for (let i = 0; i < 3; i++) new Worker("backlog", work, options).on("error", tell);
    await until(() => done.length >= 550);
    await until(async () => (await queue.getCompletedCount()) === 1100);
    assert.equal(done.length, 1100);
  },

  // A worker takes the oldest of very many jobs, while more are added.
  async crowded(options) {
    const [WAITING, WORKED_OFF, BULK] = [50000, 3000, 500];
    const queue = new Queue("crowded", options);
    let queued = 0;
    console.time("filled");
    while (queued < WAITING) {
      await queue.addBulk(Array.from({ length: BULK }, () => ({ name: "plain", data: { number: queued++ } })));
      if (queued % 5000 === 0) console.timeLog("filled", `for ${queued} jobs`);
    }
    console.time("worked off");
    const done = [];
    const worker = new Worker("crowded", async (job) => void done.push(job.data.number), options);
    const errors = [];
    worker.on("error", (error) => errors.push(error.message));
    while (done.length < WORKED_OFF && errors.length === 0) await queue.add("plain", { number: queued++ });
    await worker.close();
    console.timeEnd("worked off");
    console.log(`${done.length} jobs done while ${queued - WAITING} were queued`);
    assert.deepEqual(errors, []);
    assert.deepEqual(done, [...done.keys()], "each once, the oldest first");
    assert.ok(queued - WAITING >= WORKED_OFF / 10, "the producer gets its turns");
    assert.equal(await queue.getCompletedCount(), done.length);
    assert.equal(await queue.getJobCountByTypes("waiting", "active"), queued - done.length);
  },

  // Each node has a producer and a worker. Without a count, jobs are added until the file "enough" exists.
  async spread({ prefix }, count) {
    const nodes = process.env.REDIS_URLS.split(",").map((url) => ({ prefix, connection: { url } }));
    const [done, errors] = [[], []];
    const work = async (job) => console.log(`done ${done.push(job.data.number)}`);
    const queues = nodes.map((options) => new Queue("spread", options));
    for (const options of nodes) {
      new Worker("spread", work, { ...options, concurrency: 50 })
        .on("error", (error) => errors.push(error.message));
    }
    let queued = 0;
    await Promise.all(queues.map(async (queue) => {
      while (count ? queued < Number(count) : !fs.existsSync("enough")) {
        await queue.add("plain", { number: queued++ });
        if (!count) await until(() => queued - done.length < 100);
      }
    }));
    await until(async () => (await queues[0].getCompletedCount()) === queued);
    assert.deepEqual(errors, []);
    assert.deepEqual(done.sort((a, b) => a - b), [...Array(queued).keys()], "each job runs once");
  },

  async later(options) {
    const queue = new Queue("mail", options);
    const events = new QueueEvents("mail", { ...options, lastEventId: "0" });
    const job = await queue.add("fails once", { number: 21 }, { delay: 200, attempts: 2, priority: 1 });
    assert.equal(await job.waitUntilFinished(events, 60000), 42);
    await until(async () => (await queue.getJobCountByTypes("waiting", "active", "delayed")) === 0);
    assert.equal(await queue.getFailedCount(), 0);
  },
};

run((role, prefix, count) => roles[role]({ prefix, connection: { url: process.env.REDIS_URL } }, count));
