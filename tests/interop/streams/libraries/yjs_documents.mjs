// Users write 2,000 Yjs documents, and an owner dies while they do. Other users then read each document.
import assert from "node:assert/strict";
import { killOwner } from "./stage.mjs";
import { keyOf, open, startServer } from "./yjs.mjs";

const USERS = 16;
const documents = Array.from({ length: 2000 }, (_, number) => `document-${number}`);
const server = await startServer();

async function visitAll(visit) {
  const left = documents.values();
  await Promise.all(Array.from({ length: USERS }, async () => {
    for (const name of left) {
      // With SSE the Yjs server would keep a connection to ringside for each user who has left.
      const user = await open(server, name, { liveMode: "long-poll" });
      await visit(user, name);
      await user.leave();
    }
  }));
}

await visitAll(async (user, name) => {
  if (name === documents[documents.length / 2]) await killOwner(keyOf(name));
  await user.type(`text of ${name}`);
});
await visitAll((user, name) => assert.equal(user.read(), `text of ${name}`));
process.exit();
