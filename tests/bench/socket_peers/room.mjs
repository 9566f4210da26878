// Each path is a Durable Object, whose sockets may hibernate. A message changes one row and is echoed.
// A POST is a broadcast, and a plain GET returns the number of messages.
export class Room {
  constructor(state) {
    this.state = state;
    this.sql = state.storage.sql;
    this.sql.exec("CREATE TABLE IF NOT EXISTS counter AS SELECT 0 AS messages");
  }

  async fetch(request) {
    if (request.headers.has("Upgrade")) {
      const ends = new WebSocketPair();
      this.state.acceptWebSocket(ends[1]);
      return new Response(null, { status: 101, webSocket: ends[0] });
    }
    if (request.method === "GET") return Response.json(this.sql.exec("SELECT messages FROM counter").one().messages);
    const text = await request.text();
    this.state.getWebSockets().forEach((socket) => socket.send(text));
    return new Response(null, { status: 204 });
  }

  webSocketMessage(socket, text) {
    this.sql.exec("UPDATE counter SET messages = messages + 1");
    socket.send(text);
  }
}

export default { fetch: (request, { rooms }) => rooms.getByName(new URL(request.url).pathname).fetch(request) };
