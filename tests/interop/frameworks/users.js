// Users that a program plays. story.py says what it asks them.
const users = [];

class User {
  constructor(name, thing) {
    Object.assign(this, { name, id: name, thing, host: null, room: null, steps: 0, troubles: [] });
    users.push(this);
  }
  step(host, room) {
    Object.assign(this, { host, room, steps: this.steps + 1 });
  }
  trouble(what) {
    this.troubles.push(String(what));
  }
}

// `day()` yields the host of each step. After an exception another day begins.
async function live(user, day, pauseMs = 250) {
  const pause = () => new Promise((done) => setTimeout(done, pauseMs));
  for (;;) {
    try {
      for await (const host of day()) {
        user.step(host);
        await pause();
      }
    } catch (error) {
      user.trouble(error.cause ? `${error}: ${error.cause}` : error);
      await pause();
    }
  }
}

// Each request of `fetch` gets a connection of its own, and so comes in at the next host.
function closeConnections() {
  const plain = fetch;
  globalThis.fetch = (url, options) => {
    const headers = new Headers(options?.headers);
    headers.set("Connection", "close");
    return plain(url, { ...options, headers });
  };
}

// `prepare` can do something for the lines `verify` and `rest`, and the answer waits for it.
function report(prepare = {}) {
  const lines = require("readline").createInterface({ input: process.stdin });
  lines.on("close", () => process.exit()).on("line", async (line) => {
    await prepare[line]?.();
    console.log(JSON.stringify(users.map((user) => ({ ...user, troubles: user.troubles.splice(0) }))));
  });
}

module.exports = { User, closeConnections, live, report };
