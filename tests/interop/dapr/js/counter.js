// Counter: an actor written with Dapr's JavaScript SDK, which finds the ports in APP_PORT and DAPR_HTTP_PORT. `counter.js serve`
// hosts it. `counter.js client` reads calls from its input, a line METHOD ID [ARG] for each, and prints a line of JSON for the
// answer: {"result": ...} or {"error": "..."}.
const readline = require("node:readline");
const { AbstractActor, ActorId, ActorProxyBuilder, DaprClient, DaprServer, Temporal } = require("@dapr/dapr");

const ms = (n) => Temporal.Duration.from({ milliseconds: n });

class Counter extends AbstractActor {
  async read(key, otherwise) {
    const [found, value] = await this.getStateManager().tryGetState(key);
    return found ? value : otherwise;
  }

  async raise(key, by) {
    const value = (await this.read(key, 0)) + by;
    await this.getStateManager().setState(key, value);
    return value;
  }

  async Increment(by) {
    return this.raise("count", by);
  }

  async Get() {
    return this.read("count", 0);
  }

  async Remind(n) {
    // As text: an object given here would come back as the string "[object Object]"
    await this.registerActorReminder("r", ms(n), ms(n), undefined, JSON.stringify({ note: "hello" }));
  }

  async receiveReminder(data) {
    await this.raise("reminded", 1);
    await this.getStateManager().setState("note", data);
  }

  async Tick(n) {
    await this.registerActorTimer("t", "onTick", ms(n), ms(n));
  }

  async onTick() {
    await this.raise("ticks", 1);
  }

  async Stop() {
    await this.unregisterActorReminder("r");
    await this.unregisterActorTimer("t");
  }

  async Seen() {
    return {
      reminded: await this.read("reminded", 0),
      ticks: await this.read("ticks", 0),
      note: await this.read("note", null),
    };
  }

  async Fail() {
    throw new Error("the counter is out of order");
  }

  async Relay(id) {
    return new ActorProxyBuilder(Counter, this.getDaprClient()).build(new ActorId(id)).Increment(1);
  }
}

async function serve() {
  const actor = { actorIdleTimeout: "5s", actorScanInterval: "1s", reentrancy: { enabled: true } };
  const server = new DaprServer({ clientOptions: { actor } });
  await server.actor.init();
  await server.actor.registerActor(Counter);
  await server.start();
}

async function client() {
  const dapr = new DaprClient({ logger: { level: "error" } });
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [method, id, arg] = line.split(" ");
    const args = arg === undefined ? [] : [method === "Relay" ? arg : Number(arg)];
    const answer = {};
    try {
      const counter = new ActorProxyBuilder(Counter, dapr).build(new ActorId(id));
      answer.result = (await counter[method](...args)) ?? null;
    } catch (error) {
      answer.error = error.message;
    }
    console.log(JSON.stringify(answer));
  }
  await dapr.stop();
}

(process.argv[2] === "serve" ? serve() : client()).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
