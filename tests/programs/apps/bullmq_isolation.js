// BullMQ with its default prefix and three workers: bullmq_isolation.js delayed | duplicates | concurrency URL...
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { setTimeout: pause } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const { run, until } = require("./rounds");

const JOBS = 40;
const JOB_MS = 10;

const scenarios = {
  delayed: (queues, number) => queues[number % 3].add("job", { number }, { delay: 300 }),
  duplicates: (queues, number) => Promise.all(queues.map((queue) => queue.add("job", { number }, { jobId: `job-${number}` }))),
  concurrency: (queues, number) => queues[number % 3].add("job", { number }),
};

run(async (scenario, ...urls) => {
  const nodes = [0, 1, 2].map((index) => ({ connection: { url: urls[index % urls.length] } }));
  const [runs, errors] = [[], []];
  const record = (error) => errors.push(error.message);
  let [added, active, mostActive] = [0, 0, 0];

  async function work(job) {
    if (runs.push(job.data.number) === JOBS / 4) console.log("midway");
    mostActive = Math.max(mostActive, ++active);
    await pause(JOB_MS);
    active--;
  }

  const queues = nodes.map((options) => new Queue("isolation", options).on("error", record));
  if (scenario === "concurrency") await queues[0].setGlobalConcurrency(1);
  await Promise.all(nodes.map((options) => new Worker("isolation", work, options).on("error", record).waitUntilReady()));
  for (let isLastBatch = false; !isLastBatch; ) {
    isLastBatch = !process.env.AWAIT_KILL || fs.existsSync("killed");
    await Promise.all(Array.from({ length: JOBS }, () => scenarios[scenario](queues, added++)));
    await until(async () => errors.length > 0 || (await queues[0].getCompletedCount()) >= added);
  }
  assert.deepEqual(errors, []);
  assert.deepEqual(runs.sort((a, b) => a - b), [...Array(added).keys()], "each job runs once");
  assert.equal(await queues[0].getJobCountByTypes("waiting", "active", "delayed", "failed"), 0);
  if (scenario === "concurrency") assert.equal(mostActive, 1);
});
