// Runs a socket.io server and one client for each node URL.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { createAdapter } = require("@socket.io/redis-adapter");
const { createClient } = require("redis");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { run, until } = require("./rounds");

const TIMEOUT_MS = 30000;
const LINES = [...Array(50).keys()];

async function open(url, name) {
  const publisher = await createClient({ url }).connect();
  const subscriber = await publisher.duplicate().connect();
  const listener = http.createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const adapter = createAdapter(publisher, subscriber, { requestsTimeout: TIMEOUT_MS });
  const server = new Server(listener, { adapter });
  server.on("connection", (socket) => socket.join("room")).on("who", (answer) => answer(name));
  const guest = io(`http://127.0.0.1:${listener.address().port}`, { transports: ["websocket"] });
  const heard = [[], [], []];
  guest.on("line", (from, line) => heard[from].push(line)).on("who", (answer) => answer(name));
  await once(guest, "connect");
  return { name, server, subscriber, heard };
}

// The adapter waits for as many answers as PUBSUB NUMSUB counts servers.
async function assertAllAnswer(sites) {
  const names = sites.map(({ name }) => name);
  for (const { name, server } of sites) {
    await until(async () => (await server.of("/").adapter.serverCount()) === sites.length);
    assert.equal((await server.in("room").fetchSockets()).length, sites.length);
    assert.deepEqual((await server.timeout(TIMEOUT_MS).emitWithAck("who")).sort(), names);
    assert.deepEqual([name, ...(await server.serverSideEmitWithAck("who"))].sort(), names);
  }
}

run(async (...urls) => {
  const sites = await Promise.all(urls.map(open));
  await assertAllAnswer(sites);
  for (const line of LINES) {
    for (const { name, server } of sites) server.to("room").emit("line", name, line);
  }
  for (const { heard } of sites) {
    await until(() => heard.every((lines) => lines.includes(LINES.at(-1))));
    assert.deepEqual(heard, [LINES, LINES, LINES]);
  }
  sites.pop().subscriber.destroy();
  await assertAllAnswer(sites);
});
