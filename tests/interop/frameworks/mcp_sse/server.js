// `node server.js HOST PORT`: the same as server.py. This SDK gives the id another name and form.
const { McpServer } = require("@modelcontextprotocol/sdk/server/mcp.js");
const { SSEServerTransport } = require("@modelcontextprotocol/sdk/server/sse.js");

const [host, port] = process.argv.slice(2);
const app = require("express")(), sessions = new Map();

app.get("/sse", (_, response) => {
  const server = new McpServer({ name: "counter", version: "1" }), transport = new SSEServerTransport("/messages", response);
  let count = 0;
  server.registerTool("more", {}, () => ({ content: [{ type: "text", text: `${host} ${++count}` }] }));
  sessions.set(transport.sessionId, transport);
  response.on("close", () => sessions.delete(transport.sessionId));
  return server.connect(transport);
});
app.post("/messages", (request, response) => sessions.get(request.query.sessionId)?.handlePostMessage(request, response) ?? response.sendStatus(404));
app.listen(port, "127.0.0.1");
