// `node server.js HOST PORT`: an MCP server without sessions, which keeps its tasks and open questions in memory.
// Each tool takes a book, and its result is "HOST KEY".
const { randomUUID } = require("node:crypto");
const { createServer } = require("node:http");
const { toNodeHandler } = require("@modelcontextprotocol/node");
const { McpServer, createMcpHandler, inputRequired } = require("@modelcontextprotocol/server");
const { InMemoryTaskStore, TasksExtension } = require("@modelcontextprotocol/server/ext/tasks");
const { z } = require("zod");

const [host, port] = process.argv.slice(2);
const store = new InMemoryTaskStore();
const openQuestions = new Set();
// Only some clients send this header, so a route must not rely on it.
const inputSchema = z.object({ book: z.string().meta({ "x-mcp-header": "Book" }) });
const inputRequests = { sure: inputRequired.elicit({ message: "Are you sure?", requestedSchema: z.object({ sure: z.boolean() }) }) };

function place(context) {
  const key = decodeURIComponent(context.http.req.headers.get("Ringside-Key"));
  return { content: [{ type: "text", text: `${host} ${key}` }] };
}

function makeServer() {
  const tasks = new TasksExtension(store, { defaultPollIntervalMs: 10 });
  const server = new McpServer({ name: "books", version: "1" }, { extensions: [tasks] });
  server.registerTool("find", { inputSchema }, (_, context) => place(context));
  server.registerTool("lend", { inputSchema }, (_, context) => {
    const answered = context.mcpReq.requestState();
    if (answered) {
      if (!openQuestions.delete(answered)) throw new Error(`${host} has not asked this question`);
      return place(context);
    }
    const requestState = randomUUID();
    openQuestions.add(requestState);
    return inputRequired({ inputRequests, requestState });
  });
  server.registerTool("print", { inputSchema }, async (_, context) => {
    const task = await tasks.create(context);
    const work = store.handle(task.taskId);
    work.requireInput(inputRequests).then(() => work.complete(place(context)));
    return task;
  });
  return server;
}

createServer(toNodeHandler(createMcpHandler(makeServer))).listen(port, "127.0.0.1");
