// A Yjs document passes two snapshots, and its owner dies between them.
import { killOwner, until } from "./stage.mjs";
import { keyOf, open, startServer } from "./yjs.mjs";

const server = await startServer();
const author = await open(server, "notes");
const watcher = await open(server, "notes");
const snapshot = () => server.getDocumentState("app", "notes").snapshotOffset;

// The server takes a snapshot after each MiB of updates.
async function passSnapshot() {
  const before = snapshot();
  author.clear();
  for (let piece = 0; piece < 11; piece++) await author.type("x".repeat(100_000));
  await until(() => snapshot() !== before, "the server has taken a snapshot");
}

async function typeAndCompare(line) {
  await author.type(line);
  // A new server has to find the snapshot in ringside.
  const newcomer = await open(await startServer(), "notes");
  await until(() => [watcher, newcomer].every((user) => user.read() === author.read()), `all have the text up to "${line}"`);
}

await passSnapshot();
await typeAndCompare("after the first snapshot");
await killOwner(keyOf("notes"));
await typeAndCompare("after the kill");
await passSnapshot();
await typeAndCompare("after the second snapshot");
process.exit();
