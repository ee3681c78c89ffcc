// Connects a client to each port of action_cable.ru. Each must receive every message once.
const assert = require("node:assert/strict");
const WebSocket = require("ws");
const { run, until } = require("./rounds");

const LINES = [...Array(50).keys()];
const identifier = JSON.stringify({ channel: "RoomChannel" });

function enter(port) {
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, "actioncable-v1-json");
  const send = (command, data) => socket.send(JSON.stringify({ command, identifier, data }));
  const heard = [[], [], []];
  return new Promise((entered) => {
    socket.on("message", (text) => {
      const { type, message } = JSON.parse(text);
      if (type === "welcome") send("subscribe");
      else if (type === "confirm_subscription") entered({ send, heard });
      else if (!type) heard[message.from].push(message.line);
    });
    socket.on("close", () => assert.fail("a server closed its connection"));
  });
}

run(async (...ports) => {
  const guests = await Promise.all(ports.map(enter));
  guests.forEach(({ send }, from) => send("message", JSON.stringify({ action: "speak", from, lines: LINES })));
  for (const { heard } of guests) {
    await until(() => heard.every((lines) => lines.length >= LINES.length));
    // Action Cable delivers messages from a thread pool, so their order is undefined.
    for (const lines of heard) assert.deepEqual(lines.sort((a, b) => a - b), LINES);
  }
});
