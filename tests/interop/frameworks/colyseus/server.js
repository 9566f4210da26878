// `node server.js HOST PORT`: games that are found by their lobby's name. Each lives in this process's memory.
const { Room, Server } = require("@colyseus/core");
const { schema, t } = require("@colyseus/schema");
const { WebSocketTransport } = require("@colyseus/ws-transport");

const [host, port] = process.argv.slice(2);
const State = schema({ players: t.map("string"), moves: t.number(), host: t.string() });

class Game extends Room {
  onCreate() {
    this.state = new State().assign({ moves: 0, host });
    this.onMessage("move", () => this.state.moves++);
    this.onMessage("map", (client, map) => client.send("map", map.length));
  }
  onJoin(client, { name }) {
    this.state.players.set(client.sessionId, name);
  }
  onLeave(client) {
    console.log(`gone ${this.state.players.get(client.sessionId)}`);
    this.state.players.delete(client.sessionId);
  }
}

const server = new Server({ greet: false, transport: new WebSocketTransport({ maxPayload: 4e6 }) });
server.define("game", Game).filterBy(["lobby"]);
server.listen(port, "127.0.0.1");
