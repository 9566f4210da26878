#!/usr/bin/env bash
# @durable-streams/tanstack-ai-transport 0.0.9 with @tanstack/ai-client 1.4.0 (Node.js 20.20): a page that opens a stored chat gets only
# its text. The transport folds the stored chunks into a snapshot, and leaves the tool calls out. Seen for an answer with a text and a call:
# a page that was open has both parts, a page that opens later has the text, and one with `emitSnapshotOnSubscribe: false` has both.
#
# This matters because a reload seems to have lost data that the stream still has.
#
# Installs the packages and the protocol's reference server in a temporary folder, and runs them on the loopback. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --prefix . --silent --no-audit --no-fund --ignore-scripts \
    @durable-streams/tanstack-ai-transport@0.0.9 @durable-streams/server@0.3.7 @tanstack/ai-client@1.4.0 @tanstack/ai@1.11.0

timeout 60 node --input-type=module - <<'JS'
import { setTimeout as pause } from "node:timers/promises";
import { DurableStreamTestServer } from "@durable-streams/server";
import { durableStreamConnection, ensureDurableChatSessionStream, toDurableChatSessionResponse }
  from "@durable-streams/tanstack-ai-transport";
import { ChatClient } from "@tanstack/ai-client";

const EXPECTED = { open: ["tool-call", "text"], later: ["text"], withoutSnapshot: ["tool-call", "text"] };
const writeUrl = `${await new DurableStreamTestServer({ port: 0 }).start()}/chat`;

async function openPage(options) {
  const page = new ChatClient({ threadId: "tea", connection: durableStreamConnection({ sendUrl: writeUrl, ...options }) });
  page.subscribe();
  while (page.getConnectionStatus() === "connecting") await pause(10);
  return page;
}

// The text comes last, so a page that shows it has had the call.
async function partsOf(page) {
  const types = () => page.getMessages().flatMap(({ parts }) => parts.map(({ type }) => type));
  while (!types().includes("text")) await pause(10);
  return types();
}

async function* answer() {
  yield { type: "RUN_STARTED", threadId: "tea", runId: "run" };
  yield { type: "TOOL_CALL_START", toolCallId: "call", toolCallName: "boil", parentMessageId: "answer" };
  yield { type: "TOOL_CALL_ARGS", toolCallId: "call", delta: "{}" };
  yield { type: "TOOL_CALL_END", toolCallId: "call" };
  yield { type: "TEXT_MESSAGE_START", messageId: "answer", role: "assistant" };
  yield { type: "TEXT_MESSAGE_CONTENT", messageId: "answer", delta: "The kettle is on." };
  yield { type: "TEXT_MESSAGE_END", messageId: "answer" };
  yield { type: "RUN_FINISHED", threadId: "tea", runId: "run" };
}

await ensureDurableChatSessionStream({ writeUrl });
const first = await openPage();
await toDurableChatSessionResponse({ stream: { writeUrl }, newMessages: [], responseStream: answer(), mode: "await" });
const seen = {
  open: await partsOf(first),
  later: await partsOf(await openPage()),
  withoutSnapshot: await partsOf(await openPage({ emitSnapshotOnSubscribe: false })),
};
console.log(JSON.stringify(seen));
const changed = JSON.stringify(seen) !== JSON.stringify(EXPECTED);
if (changed) console.error(`changed; it was ${JSON.stringify(EXPECTED)}`);
process.exit(changed ? 1 : 0);
JS
