#!/usr/bin/env bash
# @durable-streams/y-durable-streams 0.2.7 (Node.js 20.20): YjsProvider never sends an edit that was made before it had connected.
# It sends the later edits, but Yjs cannot apply them without the first. The provider reports "synced" and no error. Seen when an author
# types "one" and then " two": a second user gets "one two" if the author was connected for both, and "" if only for the second.
#
# This matters because users of Yjs expect offline edits to merge. One key pressed while a page connects hides what its user types later.
#
# Installs the package and the protocol's reference server in a temporary folder, and runs them on the loopback. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --prefix . --silent --no-audit --no-fund --ignore-scripts \
    @durable-streams/y-durable-streams@0.2.7 @durable-streams/server@0.3.7 yjs@13.6.33

timeout 60 node --input-type=module - <<'JS'
import { DurableStreamTestServer } from "@durable-streams/server";
import { YjsProvider } from "@durable-streams/y-durable-streams";
import { YjsServer } from "@durable-streams/y-durable-streams/server";
import * as Y from "yjs";

const EXPECTED = { errors: 0, patient: { synced: true, reader: "one two" }, early: { synced: true, reader: "" } };
const dsServerUrl = await new DurableStreamTestServer({ port: 0 }).start();
const baseUrl = `${await new YjsServer({ dsServerUrl }).start()}/v1/yjs/app`;
const seen = { errors: 0 };

function open(docId) {
  const doc = new Y.Doc();
  const provider = new YjsProvider({ doc, baseUrl, docId });
  provider.on("error", () => seen.errors++);
  return { provider, text: doc.getText("text"), ready: new Promise((resolve) => provider.once("synced", resolve)) };
}

for (const name of ["patient", "early"]) {
  const author = open(name);
  if (name === "patient") await author.ready;
  author.text.insert(0, "one");
  const synced = await author.ready;
  author.text.insert(3, " two");
  await author.provider.flush();
  const reader = open(name);
  await reader.ready;
  seen[name] = { synced, reader: reader.text.toString() };
}
console.log(JSON.stringify(seen));
const changed = JSON.stringify(seen) !== JSON.stringify(EXPECTED);
if (changed) console.error(`changed; it was ${JSON.stringify(EXPECTED)}`);
process.exit(changed ? 1 : 0);
JS
