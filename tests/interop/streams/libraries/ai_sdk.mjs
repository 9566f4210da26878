// The AI SDK's transport: one page asks, a reloaded page resumes, and the owner dies in the middle of the answer.
import assert from "node:assert/strict";
import { createDurableChatTransport, toDurableStreamResponse } from "@durable-streams/aisdk-transport";
import { readUIMessageStream } from "ai";
import { API, INGRESS, TOKENS, follow, killOwner, serveApp, tokens, until } from "./stage.mjs";

const readUrl = "/chats/tea/answer";
const transport = createDurableChatTransport({ api: `${INGRESS}/chats/tea`, reconnectApi: `${INGRESS}/chats/tea/running` });
const shown = {};
let resumed;

async function show(page, stream) {
  for await (const message of readUIMessageStream({ stream, terminateOnError: true })) shown[page] = message.parts[0]?.text;
}

async function reloadAndKill() {
  resumed = show("reloaded", await transport.reconnectToStream({ chatId: "tea" }));
  await until(() => shown.reloaded === shown.first, "the reloaded page has caught up");
  await killOwner("tea");
}

async function* answer() {
  yield { type: "text-start", id: "text" };
  for await (const delta of tokens(() => shown.first, reloadAndKill)) yield { type: "text-delta", id: "text", delta };
  yield { type: "text-end", id: "text" };
}

await serveApp((request) => {
  if (request.method === "POST") {
    return toDurableStreamResponse({ source: answer(), stream: { writeUrl: `${API}/v1/stream/tea/answer`, readUrl } });
  }
  return request.url.endsWith("/running") ? Response.json({ streamUrl: readUrl }) : follow("answer");
});

await show("first", await transport.sendMessages({ trigger: "submit-message", chatId: "tea", messages: [] }));
await resumed;
assert.deepEqual(shown, { first: TOKENS.join(""), reloaded: TOKENS.join("") });
process.exit();
