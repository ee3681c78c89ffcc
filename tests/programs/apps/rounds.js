// Keeps a program running before, during and after the failure of its node.
const fs = require("node:fs");
const { setTimeout: pause } = require("node:timers/promises");

const ROUNDS_PER_PHASE = 50;

exports.rounds = function* () {
  for (let number = 1, left = ROUNDS_PER_PHASE; left > 0; number++) {
    if (number === ROUNDS_PER_PHASE) console.log("midway");
    yield number;
    if (fs.existsSync("killed")) left--;
  }
};

exports.until = async (condition) => {
  const deadline = performance.now() + 60000;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`still not: ${condition}`);
    await pause(20);
  }
};

// Ends the process with `main`, whatever connections are still open.
exports.run = (main) => main(...process.argv.slice(2)).then(() => process.exit(0));
