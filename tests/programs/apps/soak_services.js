// The Node.js programs of the soak: soak_services.js bullmq | limiter. They run until the file "enough" exists.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { setTimeout: pause } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");
const { run } = require("./rounds");

const TRANSIENT = /^(NOQUORUM|NOREPLICAS|TRYAGAIN|LOADING)|max retries per request|aborted due to connection close/;
// A transaction fails with EXECABORT if one of its commands, or EXEC itself, was refused.
const isTransient = (error) => error.previousErrors?.length
  ? error.previousErrors.every(isTransient)
  : TRANSIENT.test(error.message.replace("EXECABORT Transaction discarded because of: ", ""));
const WINDOW_S = 10;
const tell = (error) => console.log(`error ${error.message}`);

async function repeat(word, step) {
  for (let number = 1; !fs.existsSync("enough"); number++) {
    const pace = pause(1000 / process.env.ROUNDS_PER_S);
    try {
      await step(number);
      console.log(`${word} ${number}`);
    } catch (error) {
      if (!isTransient(error)) throw error;
      console.log(`error ${error.message}\nunsure ${number}`);
    }
    await pace;
  }
}

const programs = {
  async bullmq(url) {
    const options = { connection: { url } };
    const queue = new Queue("mail", options).on("error", tell);
    const work = async (job) => console.log(`done ${job.data.number}`);
    new Worker("mail", work, { ...options, concurrency: 4 }).on("error", tell);
    await repeat("queued", (number) =>
      queue.add("plain", { number }, { jobId: `job-${number}`, delay: number % 10 ? 0 : 500, removeOnComplete: 500 }));
    while ((await queue.getJobCountByTypes("waiting", "active", "delayed")) > 0) await pause(200);
  },

  async limiter(url) {
    const storeClient = new Redis(url).on("error", tell);
    const total = new RateLimiterRedis({ storeClient, keyPrefix: "total", points: 1e9, duration: 0 });
    const guests = new RateLimiterRedis({ storeClient, keyPrefix: "guest", points: 2, duration: WINDOW_S });
    const refused = (reason) => (reason instanceof Error ? Promise.reject(reason) : false);
    let counted = 0;
    await repeat("done", async (number) => {
      const { consumedPoints } = await total.consume("all");
      assert.ok(consumedPoints > counted, `the count went from ${counted} to ${consumedPoints}`);
      counted = consumedPoints;
      const ends = Date.now() + WINDOW_S * 1000;
      const allowed = await Promise.all([1, 2, 3].map(() => guests.consume(number).catch(refused)));
      assert.ok(allowed.includes(false) || Date.now() >= ends, `guest ${number} passed the limit`);
    });
  },
};

run((name) => programs[name](process.env.REDIS_URL));
