// `node client.js URL GROUP`: users with a session each.
const { Client } = require("@modelcontextprotocol/sdk/client/index.js");
const { SSEClientTransport } = require("@modelcontextprotocol/sdk/client/sse.js");
const { User, closeConnections, live, report } = require("../users");

const [url, group] = process.argv.slice(2);
// A stream begins at a new host only when the others have about a dozen each.
const USERS = 12, PAUSE_MS = 600;

async function* day() {
  const client = new Client({ name: "client", version: "1" });
  // The client would open a broken stream again, and wait for the answers of the old one.
  const broken = new Promise((_, reject) => (client.onerror = reject));
  try {
    await Promise.race([broken, client.connect(new SSEClientTransport(new URL(`${url}/sse`)))]);
    for (let number = 1; ; number++) {
      const [host, count] = (await Promise.race([broken, client.callTool({ name: "more" })])).content[0].text.split(" ");
      if (Number(count) !== number) throw new Error(`call ${number} counts as ${count} at ${host}`);
      yield host;
    }
  } finally {
    await client.close();
  }
}

closeConnections();
for (let number = 0; number < USERS; number++) live(new User(`${group} ${number}`), day, PAUSE_MS);
report();
