// The clients of one server. Each line of the input is [COMMAND, ARGUMENTS] in JSON, and gets its result as a line of JSON.
// A closed socket, a wrong message or a silent server ends the program with 1.
// usage: node clients.js TEXT, where TEXT is a part of each expected message
const { once } = require("events");
const { createInterface } = require("readline");
const { setTimeout: pause } = require("timers/promises");
const WebSocket = require("ws");

const OPENS_AT_ONCE = 32;
const PATIENCE_MS = 60_000;
const BROADCAST_PAUSE_MS = 50; // each broadcast finds a server at rest
const expected = process.argv[2];
const sockets = [];
let pings = 0;
let silence;

function fail(reason) {
  console.error(`with ${sockets.length} sockets: ${reason}`);
  process.exit(1);
}

async function open({ url, hello }) {
  const socket = new WebSocket(url, { perMessageDeflate: false });
  socket.on("error", fail);
  socket.on("close", (code, reason) => fail(`one was closed with ${code} ${reason}`));
  socket.on("ping", () => pings++);
  await once(socket, "open");
  if (hello) {
    socket.send(hello);
    await once(socket, "message");
  }
  socket.on("message", (message) => {
    if (!socket.arrived || !message.includes(expected)) fail(`an unexpected message: ${message}`);
    socket.arrived();
    socket.arrived = null;
  });
  sockets.push(socket);
  silence.refresh();
}

const arrival = (socket) => new Promise((resolve) => (socket.arrived = resolve));

// Runs `step` at least once, and until the time is over. Returns the milliseconds of each run.
async function repeat(seconds, step, pauseMs = 0) {
  const times = [];
  const end = performance.now() + 1000 * seconds;
  do {
    const start = performance.now();
    await step();
    times.push(performance.now() - start);
    if (pauseMs) await pause(pauseMs);
  } while (performance.now() < end);
  return times;
}

const summary = (times) => ({ total: times.length, p50_ms: Float64Array.from(times).sort()[times.length >> 1] });

const commands = {
  // Opens a socket for each {url, hello}. `hello` is an optional first message, which the server answers.
  async connect({ targets }) {
    const remaining = targets.values();
    await Promise.all(Array.from({ length: OPENS_AT_ONCE }, async () => {
      for (const target of remaining) await open(target);
    }));
    return sockets.length;
  },

  // Each socket has one message in flight. None is in flight at the end, so the total is exact.
  async echo({ seconds, message }) {
    const times = await Promise.all(sockets.map((socket) => repeat(seconds, () => {
      socket.send(message);
      return arrival(socket);
    })));
    return summary(times.flat());
  },

  // A broadcast lasts from the POST until the last socket has the message.
  async broadcast({ seconds, url, body }) {
    return summary(await repeat(seconds, async () => {
      const arrivals = sockets.map(arrival);
      const response = await fetch(url, { method: "POST", body });
      const text = await response.text();
      if (!response.ok) fail(`a broadcast got ${response.status} ${text}`);
      await Promise.all(arrivals);
    }, BROADCAST_PAUSE_MS));
  },

  // Returns the number of pings that came in this time.
  async rest({ seconds }) {
    pings = 0;
    await pause(1000 * seconds);
    return pings;
  },
};

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [name, values] = JSON.parse(line);
  silence = setTimeout(fail, PATIENCE_MS + 1000 * (values.seconds ?? 0), `${name} has not ended`);
  console.log(JSON.stringify(await commands[name](values)));
  clearTimeout(silence);
});
