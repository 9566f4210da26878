// producer.js URL MESSAGES ALLOWED: appends the strings of the JSON file MESSAGES, and closes the stream. Each byte in the file ALLOWED
// allows one message. The first error ends the program. It prints how often it got each status.
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { DurableStream, IdempotentProducer } = require("@durable-streams/client");

const PACE_MS = 4;
const [url, file, allowed] = process.argv.slice(2);
const statuses = {};
const producer = new IdempotentProducer(new DurableStream({ url, contentType: "text/plain" }), "producer", {
  lingerMs: 0,
  async fetch(...request) {
    const response = await fetch(...request);
    statuses[response.status] = (statuses[response.status] ?? 0) + 1;
    return response;
  },
  onError(error) {
    console.error(String(error));
    process.exit(1);
  },
});

async function turnOf(number) {
  do await sleep(PACE_MS);
  while (fs.statSync(allowed).size <= number);
}

async function main() {
  const messages = JSON.parse(fs.readFileSync(file, "utf8"));
  for (const [number, message] of messages.entries()) {
    await turnOf(number);
    producer.append(message);
  }
  await producer.close();
  console.log(JSON.stringify(statuses));
}

main();
