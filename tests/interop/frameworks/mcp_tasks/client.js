// `node client.js URL OPTIONS TOOL BOOK...`: calls the tool for each book, and prints a line with each result or error.
// OPTIONS is `default`, or `new` for the revision 2026-07-28 with tasks.
const { Client, StreamableHTTPClientTransport } = require("@modelcontextprotocol/client");
const { TasksClientExtension } = require("@modelcontextprotocol/client/ext/tasks");
const { closeConnections } = require("../users.js");

const [url, options, name, ...books] = process.argv.slice(2);
const YES = { action: "accept", content: { sure: true } };
const tasks = new TasksClientExtension();
const OPTIONS = { default: {}, new: { versionNegotiation: { mode: "auto" }, extensions: [tasks] } };
const client = new Client({ name: "reader", version: "1" }, { capabilities: { elicitation: {} }, ...OPTIONS[options] });

async function runTask(call) {
  const { taskId } = (await tasks.callTool(call)).task;
  const onUpdate = ({ status }) => status === "input_required" && tasks.update(taskId, { sure: YES });
  return (await tasks.waitFor(taskId, { onUpdate })).result;
}

async function main() {
  closeConnections();
  client.setRequestHandler("elicitation/create", () => YES);
  await client.connect(new StreamableHTTPClientTransport(new URL(`${url}/mcp`)));
  await client.listTools();
  for (const book of books) {
    const call = { name, arguments: { book } };
    const result = name === "print" ? runTask(call) : client.callTool(call);
    console.log(await result.then(({ content }) => content[0].text, String));
  }
  await client.close();
}

main();
