// The Yjs server and its provider.
import assert from "node:assert/strict";
import { YjsProvider } from "@durable-streams/y-durable-streams";
import { YjsServer } from "@durable-streams/y-durable-streams/server";
import * as Y from "yjs";
import { API } from "./stage.mjs";

export const keyOf = (docId) => `yjs/app/docs/${docId}`;

export async function startServer() {
  const server = new YjsServer({ dsServerUrl: API });
  await server.start();
  return server;
}

/** Resolves to a user who has the whole document. An error of the provider ends the program. */
export async function open(server, docId, providerOptions = {}) {
  const doc = new Y.Doc();
  const text = doc.getText("text");
  const provider = new YjsProvider({ doc, docId, baseUrl: `${server.url}/v1/yjs/app`, connect: false, ...providerOptions });
  provider.on("error", (error) => process.nextTick(assert.ifError, error));
  await provider.connect();
  return {
    read: () => text.toString(),
    clear: () => text.delete(0, text.length),
    leave: () => provider.disconnect(),
    type(words) {
      text.insert(text.length, words);
      return provider.flush();
    },
  };
}
