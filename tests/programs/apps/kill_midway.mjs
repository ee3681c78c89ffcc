// For a suite of vitest: kills the node just as the suite sends its SET number KILL_AT_SET, which
// is never answered then. Reports each test that is retried.
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import { beforeEach } from "vitest";

const write = Socket.prototype.write;
let sets = 0;
Socket.prototype.write = function (bytes, ...rest) {
  if (String(bytes).includes("\r\nSET\r\n") && ++sets === Number(process.env.KILL_AT_SET)) {
    process.kill(Number(process.env.KILL_PID), "SIGKILL");
    writeSync(1, `\nkilled ${sets}\n`);
  }
  return write.call(this, bytes, ...rest);
};

let hit;
beforeEach(({ task }) => {
  if (sets < Number(process.env.KILL_AT_SET)) hit = task;
  if (task.result.retryCount > 0) {
    const excused = task === hit && sets >= Number(process.env.KILL_AT_SET);
    writeSync(1, `\n${excused ? "repeated" : "unexcused"} ${sets}\n`);
  }
});
