// TanStack AI's client: two pages follow a chat that has no stream yet. The owner dies in the middle of the first answer.
import assert from "node:assert/strict";
import { durableStreamConnection, materializeSnapshotFromDurableStream, toDurableChatSessionResponse }
  from "@durable-streams/tanstack-ai-transport";
import { ChatClient } from "@tanstack/ai-client";
import { API, INGRESS, TOKENS, follow, killOwner, serveApp, tokens, until } from "./stage.mjs";

const url = `${INGRESS}/chats/tea/log`;
const texts = (messages) => messages.map(({ parts }) => parts.map(({ content }) => content).join(""));

async function openPage() {
  const page = new ChatClient({ threadId: "tea", connection: durableStreamConnection({ sendUrl: url }), onError: assert.ifError });
  page.subscribe();
  await until(() => page.getConnectionStatus() !== "connecting", "the page follows the chat");
  assert.equal(page.getConnectionStatus(), "connected", page.getError());
  return page;
}

async function* answer() {
  const run = { threadId: "tea", runId: "run" };
  const messageId = "answer";
  yield { type: "RUN_STARTED", ...run };
  yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
  for await (const delta of tokens(() => texts(watcher.getMessages())[1], () => killOwner("tea"))) {
    yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta };
  }
  yield { type: "TEXT_MESSAGE_END", messageId };
  yield { type: "RUN_FINISHED", ...run };
}

await serveApp((request, body) => {
  if (request.method === "GET") return follow("log");
  const stream = { writeUrl: `${API}/v1/stream/tea/log` };
  return toDurableChatSessionResponse({ stream, newMessages: body.messages.slice(-1), responseStream: answer() });
});

const asker = await openPage();
const watcher = await openPage();
const expected = ["Which tea?", TOKENS.join("")];
await asker.sendMessage(expected[0]);
await until(() => !watcher.getSessionGenerating(), "the other page has the end of the answer");
for (const page of [asker, watcher, await openPage()]) assert.deepEqual(texts(page.getMessages()), expected);
assert.deepEqual(texts((await materializeSnapshotFromDurableStream({ readUrl: url })).messages), expected);
process.exit();
