// `node client.js URL GROUP`: six users of the agent. Each way to talk to it is used with plain answers and with streams.
const { ClientFactory } = require("@a2a-js/sdk/client");
const { User, closeConnections, live, report } = require("../users");

const [url, group] = process.argv.slice(2);
const card = { name: "counter", capabilities: { streaming: true }, supportedInterfaces: [{ url, protocolBinding: "JSONRPC", protocolVersion: "1.0" }] };

// Returns the task or message with which the answer begins.
async function send(client, streams, text, ids) {
  const request = { message: { messageId: require("crypto").randomUUID(), role: 1, parts: [{ content: { $case: "text", value: text } }], ...ids } };
  if (!streams) return client.sendMessage(request);
  let first;
  for await (const event of client.sendMessageStream(request)) first ??= event.payload.value;
  return first;
}

async function* day(way, streams) {
  const client = await new ClientFactory().createFromAgentCard(card);
  let ids = {};
  for (let number = 1; ; number++) {
    const answer = await send(client, streams, way, ids);
    ids = way === "one task" ? { taskId: ids.taskId ?? answer.id } : { contextId: answer.contextId };
    const message = way === "no task" ? answer : (await client.getTask({ id: ids.taskId ?? answer.id })).status.message;
    const [host, count] = message.parts[0].content.value.split(" ");
    if (Number(count) !== number) throw new Error(`message ${number} counts as ${count} at ${host}`);
    yield host;
  }
}

closeConnections();
for (const way of ["one task", "new tasks", "no task"])
  for (const streams of [false, true]) live(new User(`${group} ${way}${streams ? " streamed" : ""}`), () => day(way, streams));
report();
