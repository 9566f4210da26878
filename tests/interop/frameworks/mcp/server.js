// `node server.js HOST PORT`: the same as fastmcp/server.py, with the JavaScript SDK.
const { randomUUID } = require("crypto");
const { McpServer } = require("@modelcontextprotocol/sdk/server/mcp.js");
const { StreamableHTTPServerTransport } = require("@modelcontextprotocol/sdk/server/streamableHttp.js");
const express = require("express");
const { z } = require("zod");

const [host, port] = process.argv.slice(2);
const sessions = new Map();

async function begin() {
  let count = 0;
  const server = new McpServer({ name: "notes", version: "1.0.0" });
  server.registerTool("add", { inputSchema: { note: z.string() } }, async ({ note }) => {
    count++;
    await new Promise((done) => setTimeout(done, 100));
    server.sendToolListChanged();
    return { content: [{ type: "text", text: `${host} ${count} ${note}` }] };
  });
  const transport = new StreamableHTTPServerTransport({
    sessionIdGenerator: randomUUID,
    onsessioninitialized: (id) => sessions.set(id, transport),
  });
  transport.onclose = () => sessions.delete(transport.sessionId);
  await server.connect(transport);
  return transport;
}

const app = express().use(express.json({ limit: "10mb" }));
app.all("/mcp", async (request, response) => {
  const id = request.headers["mcp-session-id"];
  const transport = id ? sessions.get(id) : await begin();
  if (!transport) return response.status(404).end();
  await transport.handleRequest(request, response, request.body);
});
app.listen(port, "127.0.0.1");
